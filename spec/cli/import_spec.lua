-- holt import on files that people write, and on wrong ones.
-- Tags: asan sample=2
local carry = require("spec.helper.carry")
local core = require("holt.core")
local nodes = require("holt.test")
local reading = require("holt.cli.lib.transfer.entries.read")

local must, on, start = carry.must, carry.on, carry.start

local QUEUE, MAP = '{"object":"q","kind":"queue"}', '{"object":"m","kind":"map"}'
local DRAIN = "local list = {} for job in function() return (node:queue('q'):reserve()) end do list[#list + 1] = job.body job:ack() end "
  .. "return list"

local function import(node, lines, ...)
  return on(node, "import", nodes.write("in.ndjson", table.concat(lines, "\n")), ...)
end

describe("holt import", function()
  it("changes nothing if a line is wrong, is too large, or meets an object of another kind or codec", function()
    local a = start("a", nil, "max_entry_bytes = 4096")
    a:eval("assert(node:queue('q'):push('kept') and node:counter('c'):set(1) and node:map('raw', { codec = 'raw' }):set('a', 'b'))")
    for _, case in ipairs({
      { '{"key":"b"}', "[1]", '{"key":"c","value":3}', 'line 5: it has no "value"\n.*line 6: it is not a JSON object.*2 lines are wrong' },
      { '{"key":"d","value":"' .. ("x"):rep(5000) .. '"}', '{"key":"e","value":1}', "line 5: .*too large" },
      { '{"key":"b","value":2}\r{"key":"c","value":3}\r', "line 5: the lines end in CR alone" },
      { '{"object":"c","kind":"map"}', "line 5: .*wrong_kind" },
      { '{"object":"raw","kind":"map"}', "line 5: .*option_conflict" },
      { '{"object":"m","kind":"queue"}', "line 5: an earlier line has given 'm' another kind" },
      { '{"object":"r","kind":"queue"}', '{"item":1,"at":"tomorrow"}', 'line 6: "at" is a number of seconds since 1970' },
      { '{"object":"r","kind":"queue"}', '{"item":1,"key":"a\\u0000"}', 'line 6: "key" is a text of at most 1024 bytes and no zero' },
    }) do
      local words = table.remove(case)
      local code, _, said = import(a, { QUEUE, '{"item":"new"}', MAP, '{"key":"a","value":1}', table.unpack(case) }, "--replace")
      assert.equal(1, code, said)
      assert.matches(words .. ".*nothing was changed", said)
    end
    assert.equal(3, a:eval("return #node:objects()"))
    assert.same({ "kept" }, a:eval(DRAIN))
  end)

  it("refuses input of which it would drop a part, and an empty input", function()
    local a = start("a")
    for words, lines in pairs({
      ['line 3: the field "priorty" is unknown; did you mean "priority"%?'] = { QUEUE, '{"item":"a"}', '{"item":"b","priorty":1}' },
      ['line 1: the field "colour" is unknown; remove it'] = { '{"object":"m","kind":"map","colour":"red"}', '{"key":1,"value":2}' },
      ["line 3: queue 'q' appears a second time"] = { QUEUE, '{"item":"a"}', QUEUE },
      ['line 2: give either "at" or "delay"'] = { QUEUE, '{"item":"a","at":1893456000,"delay":1}' },
      ["is empty"] = {},
      ["did the export fail"] = { "[]" },
    }) do
      local code, _, said = import(a, lines)
      assert.equal(1, code, said)
      assert.matches(words, said)
    end
    assert.equal(1, (import(a, { QUEUE, '{"item":1,"id":"x"}', '{"item":2,"id":"x"}' }, "--strict")))
    assert.equal(0, a:eval("#node:objects()"))
  end)

  it("takes a job for the year 9999, and the exported job of any time", function()
    local a = start("a")
    must(import(a, { QUEUE, '{"item":1,"at":253402300799}', '{"item":2,"number":5,"at":1000000000000}' }, "--strict"))
    assert.equal(2, a:eval("node:queue('q'):counts().delayed"))
  end)

  for state, code in pairs({
    ready = "q:put('old')",
    delayed = "q:put('old', { delay = 600 })",
    leased = "q:put('old') and q:reserve()",
  }) do
    it(("deletes a %s job only with --replace"):format(state), function()
      local a, lines = start("a"), { MAP, '{"key":"a","value":1}', QUEUE, '{"item":"new"}' }
      a:eval(("q = node:queue('q', { visibility = 600 }) job = assert(%s)"):format(code))
      local exit, _, said = import(a, lines)
      assert.equal(1, exit)
      assert.matches("queue 'q' has 1 job, .*%-%-replace.*nothing was changed", said)
      assert.same({ 1, 0 }, a:eval(("{ q:counts().%s, (node:map('m'):size()) }"):format(state)))
      must(import(a, lines, "--replace"))
      assert.not_matches("old", (must(on(a, "export", "q"))))
      assert.same({ "new" }, a:eval(DRAIN))
    end)
  end

  describe("beside a producer", function()
    -- A member that runs this code before each write of an import. `writes` counts them.
    local function start_with(code)
      local a = start("a")
      a:eval(([[
        q, writes = node:queue("q"), 0
        local transfer = require("holt.api.transfer")
        local answer = transfer.answer
        function transfer.answer(asked, request)
          if request.action == "write" then
            writes = writes + 1
            %s
          end
          return answer(asked, request)
        end]]):format(code))
      return a
    end

    it("keeps a job that arrives between the check and the write", function()
      local a = start_with("assert(q:put('late'))")
      local code, _, said = import(a, { QUEUE, '{"item":"new"}' })
      assert.equal(1, code)
      assert.matches("queue 'q' has 1 job, .*%-%-replace", said)
      assert.same({ "late" }, a:eval(DRAIN))
    end)

    it("never empties a queue that keeps changing", function()
      local a = start_with("assert(q:put('late')) assert(writes > 3 or q:pop())")
      local code, _, said = import(a, { QUEUE, '{"item":"new"}' })
      assert.equal(1, code)
      assert.matches("queue 'q' keeps changing.*%-%-replace", said)
      assert.same({ 3, 0 }, a:eval("{ writes, (q:size()) }"))
    end)

    it("names --replace if it is interrupted after the first step of a queue", function()
      local a = start_with("if writes == 2 then assert(node:counter('m'):set(1)) end")
      local code, _, said = import(a, { QUEUE, '{"item":"new"}', MAP, '{"key":"a","value":1}' })
      assert.equal(1, code)
      assert.matches("up to line 2 was imported; import again.*%-%-replace", said)
    end)
  end)

  it("keeps the numbers and ids of jobs and dead letters in a used queue, and sends no reply for them", function()
    local a = start("a")
    a:eval([[
      q = node:queue("q", { attempts = 1 })
      assert(q:put("kept", { reply = "r", priority = -1 }) and q:put("dead") and q:reserve():nack())
    ]])
    must(import(a, { (must(on(a, "export", "q", "q.dead"))) }, "--strict", "--replace"))
    assert.equal(0, nodes.holt("queue", "retry", "q", "1", "--control=" .. a.control):wait())
    assert.same({ "1", "0", 0 }, a:eval("{ q:reserve().id, q:reserve().id, (node:queue('r'):size()) }"))
  end)

  it("takes back an export of several names, for which the node lists no other objects", function()
    local a, b = start("a"), start("b")
    a:eval([[
      assert(node:map("m\xff"):set("k", 1) and node:queue("q"):push(2) and node:counter("other"):set(3))
      rawset(node, "objects", function() error("all objects were listed") end)]])
    must(import(b, { (must(on(a, "export", "m\xff", "q"))) }))
    assert.same({ 1, 2 }, b:eval([[{ node:map("m\xff"):get("k"), #node:objects() }]]))
    for _, absent in ipairs({ "absent", "", ("x"):rep(300) }) do
      assert.matches("there is no object '" .. absent .. "'", (select(3, on(a, "export", "q", absent))))
    end
  end)

  it("sends the replies of replaced jobs with its last step", function()
    local a = start("a")
    a:eval([[
      q = node:queue("q")
      assert(node:txn(function(t) for i = 1, 1000 do t:push(q, i) end end))
      assert(q:put("in the second step", { reply = "r" }))
    ]])
    local exported = must(on(a, "export", "q"))
    a:eval("assert(q:put('x', { id = 'lost', reply = 'r' }))")
    must(import(a, { exported }, "--replace"))
    assert.same({ "lost", 0 }, a:eval("{ node:queue('r'):pop().id, (node:queue('r'):size()) }"))
  end)

  it("takes back an export of objects whose names are not UTF-8", function()
    local a, b = start("a"), start("b")
    a:eval([[assert(node:map("m\xff\\x41"):set("k", 1) and node:queue("q\xfe"):push(2) and node:counter("plain"):set(3))]])
    local exported = must(on(a, "export"))
    must(import(b, { exported }))
    assert.same({ 1, 2, 3 }, b:eval([[{ node:map("m\xff\\x41"):get("k"), node:queue("q\xfe"):peek(), (node:counter("plain"):get()) }]]))
    assert.matches('^{"object64":"cf4=".*"item":2', (must(on(a, "export", "q\xfe"))))
    for _, verb in ipairs({ "keys", "status" }) do
      assert.matches("q\\xfe", must(on(a, verb)), 1, true)
    end
  end)

  it("obeys the options of put", function()
    local a = start("a")
    local _, said = must(import(a, {
      QUEUE,
      ('{"item":"tomorrow","key":"ada","at":%d,"id":"t"}'):format(os.time() + 86400),
      '{"item":"behind it","key":"ada"}',
      '{"item":"delayed","delay":1000}',
      '{"item":"once","id":"x","key":null}',
      '{"item":"twice","id":"x"}',
      '{"item":"forgotten","id":"y","remember":0}',
      '{"item":"urgent","priority":3.0}',
    }))
    assert.matches('line 6: the job is left out: an earlier one has the id "x"', said)
    assert.same({ "urgent", "once", "forgotten" }, a:eval(DRAIN))
    assert.same({ false, false, true }, a:eval([[
      local q = node:queue("q")
      return { (q:put(1, { id = "t" })), (q:put(1, { id = "x" })), (q:put(1, { id = "y" })) }]]))
  end)

  it("reads the lines of the release before, and the forms that editors and jq give them", function()
    local a = start("a")
    local lines = { QUEUE, '{"item":"a","priority":5,"group":"k","id":"7"}', '{"item64":"xAH/","group":"k"}', '{"item":1,"delay":999.500}' }
    for _, text in ipairs({
      table.concat(lines, "\n"),
      "\xEF\xBB\xBF" .. table.concat(lines, "\r\n\r\n") .. "\r\n",
      "[" .. table.concat(lines, ",") .. "]",
      (table.concat(lines, "\n"):gsub("[{,]", "%0\n  ")),
    }) do
      must(import(a, { text }, "--strict", "--replace"))
      assert.is_true(a:eval([[
        local first = assert(node:queue("q"):reserve())
        return first.body == "a" and first.id == "7" and node:queue("q"):size() == 0 and first:ack() and node:queue("q"):pop() == "\255"]]))
    end
  end)

  it("refuses a file that is not UTF-8, and imports nothing of it", function()
    local a = start("a")
    for text, line in pairs({ [QUEUE .. '\n{"item":"\xE4pfel"}'] = 2, [(QUEUE .. '\n{"item":1}'):gsub(".", "%0\0")] = 1 }) do
      local code, _, said = import(a, { text })
      assert.equal(1, code)
      assert.matches(("line %d: it is not UTF%%-8 text; .*iconv"):format(line), said)
    end
    assert.equal(0, a:eval("node:queue('q'):size()"))
  end)

  it("gets values of the codec json as text, whatever the order of their fields", function()
    local a = start("a")
    a:eval("for i = 1, 20 do node:map('m', { codec = 'json' }):set('k' .. i, { ['a' .. i] = 1, b = 2, c = 3, d = 4, e = 5 }) end")
    assert.equal(20, select(2, must(on(a, "export")):gsub('"value":{', "")))
  end)

  it("writes an input that is larger than what it keeps in memory #slow", function()
    local a, lines, text = start("a"), { MAP }, ("x"):rep(500000)
    for i = 1, 40 do
      lines[i + 1] = ('{"key":%d,"value":"%s%d"}'):format(i, text, i)
    end
    must(import(a, lines))
    assert.is_true(a:eval("for i = 1, 40 do assert(node:map('m'):get(i) == ('x'):rep(500000) .. i) end return true"))
  end)
end)

describe("holt export", function()
  it("exits with 1 if it leaves out an object that was named", function()
    local a = start("a")
    a:eval("assert(node:counter('c'):set(5)) door = node:lock('door', { cancel = false })")
    local code, out, said = on(a, "export", "c", "lock:door")
    assert.same({ 1, '{"object":"c","kind":"counter","number":5}' }, { code, out })
    assert.matches("only 1 of the 2 named objects", said)
    assert.equal(0, (on(a, "export")))
  end)
end)

describe("object:import", function()
  it("takes the ready jobs from items that a script has edited, with their options, and keeps the other jobs", function()
    local a = start("a")
    a:eval([[
      local from = node:queue("from")
      assert(from:put("dropped") and from:put("k1", { key = "k" }) and from:put("k2", { key = "k" }) and from:put("kept"))
      local copy = from:export()
      table.remove(copy.items, 1)
      table.insert(copy.items, "added")
      assert(node:queue("q"):import(copy))]])
    assert.equal(3, a:eval("return node:queue('q'):size()"))
    assert.same({ "k1", "kept", "added", "k2" }, a:eval(DRAIN))
  end)

  it("fits many plain items into one entry of the log, with their numbers #slow", function()
    assert.same({ 20000, "1" }, start("a", nil, "max_entry_bytes = 300000"):eval([[
      local from, to, thousand = node:queue("from"), node:queue("q"), { ("x"):rep(1000):byte(1, -1) }
      assert(from:push(0) and from:pop())
      for _ = 1, 20 do assert(from:push(table.unpack(thousand))) end
      assert(to:import(from:export()))
      return { to:size(), to:reserve().id }]]))
  end)

  it("refuses a wrong job or an unknown field at the script's line", function()
    local a = start("a")
    local refused = a:eval([[
      return select(2, pcall(function()
        node:queue("q"):import({ kind = "queue", items = {}, jobs = { { body = 1, priority = 500 } } })
      end))]])
    assert.matches("^eval:2: queue:import: jobs%[1%] is wrong: 'priority' is a whole number from %-100 to 100", refused)
    local function refusal(code)
      return a:eval(("select(2, pcall(function() %s end))"):format(code))
    end
    assert.equal("eval:1: map:import: the field 'ttl' is unknown; did you mean 'ttls'?",
      refusal("node:map('m'):import { kind = 'map', entries = { { 1, 2 } }, ttl = {} }"))
    assert.equal("eval:1: queue:import: the field 'saved_by' is unknown; remove it",
      refusal("node:queue('q'):import { kind = 'queue', items = { 1 }, saved_by = 'ada' }"))
    assert.equal(0, a:eval("node:map('m'):size() + node:queue('q'):size()"))
  end)

  it("keeps an entry without expiry in a map whose handle has a ttl", function()
    assert.is_true(start("a"):eval([[
      local map = node:map("m", { ttl = 1000 })
      assert(map:set("a", 1) and map:touch("a", 0) and map:set("b", 2))
      local copy = map:export()
      assert(map:clear() and map:import(copy))
      return map:ttl_of("a") == nil and map:ttl_of("b") > 900]]))
  end)
end)

describe("the reader of holt import", function()
  local SAMPLES = {
    '{"object":"q","kind":"queue","next":9,"paused":true}',
    '{"item":[1,{"a":2.5}],"priority":5,"group":"k","id":"7","delay":2.5,"number":3,"attempts":2,"from":"p","error64":"/w=="}',
    '{"item64":"xAH/","at":1893456000.250,"key":"k","id":"8","remember":5}',
    '{"remembered":"x","number":1,"remember":60.000}',
    '{"object64":"bQ==","kind":"map","options":"AAI="}',
    '{"key":"a","value":{"qty":3},"ttl":60.000,"initial":true}',
    '{"object":"r","kind":"record","options":"AAEAAXA="}',
    '{"key":"p","removed":true,"initial":true}',
    '{"object":"c","kind":"counter","number":-5}',
  }
  local VALUES = { "null", "true", "-1", "0", "1e400", "1e13", "0.5", '""', '"\\u0000"', '"="', "[]", "{}", '"\255"', "9223372036854775807",
    "99999999999999999999", '"' .. ("x"):rep(70000) .. '"', ("["):rep(300) .. ("]"):rep(300) }

  local function damaged(text)
    local how, at = math.random(4), math.random(#text)
    if how == 1 then
      return text:sub(1, at - 1) .. string.char(math.random(0, 255)) .. text:sub(at + 1)
    elseif how == 2 then
      return text:sub(1, at - 1) .. text:sub(at + math.random(8))
    end
    local from, to = text:find(':[^,}]+', at)
    return from and text:sub(1, from) .. VALUES[math.random(#VALUES)] .. text:sub(to + 1) or text
  end

  it("answers every damaged line with operations or with words #slow", function()
    local seed = tonumber(os.getenv("HOLT_SEED")) or 1
    math.randomseed(seed)
    local good, wrong = 0, 0
    for _ = 1, 1500 do
      local reader = reading.new(function() end)
      for _, sample in ipairs(SAMPLES) do
        local text = math.random(3) == 1 and damaged(sample) or sample
        local ok, items, problem = pcall(reader.take, reader, text)
        if not ok or not (items or type(problem) == "string") then
          error(("seed %d, line %s: %s"):format(seed, core.to_base64(text:sub(1, 300)), items))
        end
        good, wrong = good + (items and 1 or 0), wrong + (problem and 1 or 0)
      end
    end
    assert.is_true(good > 1000 and wrong > 1000)
  end)
end)
