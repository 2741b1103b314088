-- The option `dead` of a journal's handler, and `log:skip` at a failing handler. Several specs repeat what users of Kafka's dead-letter
-- topics have reported: an offset that passes a letter which was not stored, and endless retries of a letter that is too large.
-- Tags: sample=2
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node, got, attempts = holt.node { cluster = { members = 1 } }, {}, 0
  log = assert(node:journal("scans", { codec = "msgpack" }))
  other = assert(node:journal("rejected", { codec = "json", max_entry_bytes = 16384 }))
  queue = node:queue "rejected"
  log.events:on("error", function() end)
  function handle(scan)
    if scan.is_bad then
      attempts, scan.n = attempts + 1, "changed"
      holt.sleep(scan.seconds or 0)
      assert(is_mended, "no such parcel")
    end
    got[#got + 1] = scan.n
  end
  function write(bad, options)
    assert(log:emit("Scan", { n = 1 }))
    local entry = log:get(assert(log:emit("Scan", bad or { n = 2, is_bad = true }, options)))
    assert(log:emit("Scan", { n = 3 }))
    at = entry and entry.position
    return entry and { hash = entry.hash, time = entry.time }
  end
  function letters()
    local list = {}
    for entry in other:read { filter = "Letter" } do list[#list + 1] = entry.payload end
    for letter in function() return (queue:pop()) end do list[#list + 1] = letter end
    return list
  end
]]

local function scenario(name, f)
  it(name, function()
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = 1, seeds = 1, data = true }, function(s)
      s:ready()
      f(s, function(code, ...)
        local result = s:eval("n1", code, ...)
        s:run(3)
        return result
      end)
    end)
  end)
end

describe("a journal's handler with dead", function()
  for _, options in ipairs({ "group = 'g', dead = queue", "cursor = 'c', dead = other" }) do
    scenario("stores one letter with the stored payload, also if the entry comes again: " .. options, function(_, run)
      local entry = run("write(nil, { key = 'p2' })")
      run(("log:on('Scan', handle, { retries = 1, %s })"):format(options))
      assert.same({ { 1, 3 }, 2 }, run("{ got, attempts }"))
      run("log:off('Scan')")
      run("log:cursor('c', 'start') log:drop_place('Scan', { group = 'g' })")
      run(("log:on('Scan', handle, { retries = 0, %s })"):format(options))
      assert.same({ { 1, 3, 1, 3 }, 3 }, run("{ got, attempts }"))
      local letters = run("letters()")
      assert.matches("no such parcel", letters[1].error)
      assert.same({ { journal = "scans", name = "Scan", hash = entry.hash, key = "p2", node = "n1", time = entry.time,
        payload = { n = 2, is_bad = true }, error = letters[1].error } }, letters)
    end)
  end

  scenario("gives up only the bad entry of a batch, with a letter for each group", function(_, run)
    run([[write()
      for _, group in ipairs { "g", "h" } do
        log:on("Scan", function(scans) for _, scan in ipairs(scans) do assert(not scan.is_bad) end end,
          { group = group, batch = 10, retries = 0, dead = queue })
      end]])
    local letters = run("letters()")
    assert.same({ 2, 2, 2 }, { #letters, letters[1].payload.n, letters[2].payload.n })
  end)

  scenario("leaves out a payload that is too large or that the codec refuses, and a key that is no text", function(_, run)
    run([[other:register_codec("Letter", { decode = holt.json.decode,
        encode = function(letter) return utf8.len(letter.key or "") and holt.json.encode(letter) end })
      write({ is_bad = true, text = ("x"):rep(20000) }) write({ is_bad = true, weight = math.huge }) write(nil, { key = "\xff" })
      log:on("Scan", handle, { cursor = "c", retries = 0, dead = other })]])
    local letters = run("letters()")
    assert.same({ 3, 6 }, { #letters, run("#got") })
    assert.same({}, { letters[1].payload, letters[2].payload, letters[3].key })
    assert.same({ n = 2, is_bad = true }, letters[3].payload)
  end)

  for _, kind in ipairs({ "cursor", "group" }) do
    for cause, bad in pairs({ failing = "write()", unreadable = [[
      log:register_codec("Scan", { encode = function(scan) return tostring(scan.n) end,
        decode = function(text) return { n = assert(text ~= "2" and tonumber(text), "torn") } end })
      write()]] }) do
      scenario(("holds a %s while a letter is refused, also over a stop: %s"):format(kind, cause), function(s, run)
        local ON = ("log:on('Scan', handle, { %s = 'a', retries = 0, dead = other })"):format(kind)
        run(bad)
        run("other:close() " .. ON)
        local stall = run("log:stats().stalls[1]")
        assert.matches("cannot store its dead letter in 'rejected'", stall.message)
        assert.equal(0, run("return select(2, log:skip(...))", stall.position))
        s:run(40)
        assert.same({ { 1 }, 1 }, run("{ got, #log:stats().stalls }"))
        s:restart("n1")
        s:ready()
        run(bad:gsub("write%(%)", "") .. " " .. ON)
        local letters = run("letters()")
        assert.same({ { 3 }, 1, "Scan" }, { run("got"), #letters, letters[1].name })
        assert.equal(cause == "failing", letters[1].payload ~= nil)
      end)
    end
  end

  scenario("goes on when a full queue has room", function(_, run)
    run([[queue = node:queue("small", { max_jobs = 1 }) assert(queue:put("first")) write()
      log:on("Scan", handle, { group = "g", retries = 0, dead = queue })]])
    assert.same({ { 1 }, "stuck_handler" }, run("{ got, log:stats().stalls[1].code }"))
    assert.equal("first", run("(queue:pop())"))
    run("holt.sleep(10)")
    assert.same({ { 1, 3 }, 1, 1 }, run("{ got, attempts, #letters(), log:stats().stalls }"))
  end)

  scenario("raises for a target that cannot take letters", function(_, run)
    for dead, message in pairs({
      ["log"] = "a queue, or another journal",
      ["node:map('m')"] = "a queue, or another journal",
      ["'rejected'"] = 'not its name; write dead = node:queue%("rejected"%)',
      ["node:journal('raw')"] = "give it the codec",
      ["node:queue('bytes', { codec = 'raw' })"] = "give it the codec",
    }) do
      assert.matches(message, run(("select(2, pcall(log.on, log, 'Scan', handle, { dead = %s }))"):format(dead)))
    end
  end)
end)

describe("log:skip", function()
  scenario("gives up a failing entry at once, which the default retries never do", function(s, run)
    run("write() log:on('Scan', handle, { group = 'g', dead = queue })")
    s:run(60)
    assert.same({}, run("letters()"))
    assert.matches(("holt journal skip scans %d --node n1"):format(run("at")), run("log:stats().stalls[1].message"), 1, true)
    assert.same({ true, 0 }, run("{ log:skip(at - 1) }"))
    assert.same({ true, 1, 0, { 1, 3 } }, run([[
      local before, ok, count = attempts, log:skip(at)
      holt.sleep(0.5)
      return { ok, count, attempts - before, got }]]))
    assert.same({ 1, 0 }, run("{ #letters(), (select(2, log:skip(at))), log:stats().stalls }"))
  end)

  scenario("leaves a slower handler its retries at that entry", function(_, run)
    run("write() log:on('Scan', handle, { cursor = 'fast' })")
    run("log:skip(at + 1)")
    run("got = {} log:on('Scan', handle, { cursor = 'slow', dead = queue })")
    run("is_mended = true holt.sleep(10)")
    assert.same({ { 1, "changed", 3 }, {} }, run("{ got, letters() }"))
  end)

  for outcome, count in pairs({ ["true"] = 0, ["false"] = 1 }) do
    scenario("lets an attempt in progress finish, whose success is " .. outcome, function(s, run)
      run("write({ is_bad = true, seconds = 20 }) log:on('Scan', handle, { cursor = 'c', dead = queue })")
      assert.same({ true, 0 }, run("{ log:skip(at) }"))
      s:run(20)
      assert.same({ true, 1 }, run("is_mended = " .. outcome .. " return { log:skip(at) }"))
      assert.same({ 1 }, run("got"))
      s:run(20)
      assert.same({ 2, count, 3 }, run("{ attempts, #letters(), got[#got] }"))
    end)
  end
end)
