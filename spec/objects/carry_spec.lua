local core = require("holt.core")
local nodes = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  local others = {}
  for address in (arg[1] or ""):gmatch("[^,]+") do others[#others + 1] = address end
  node = holt.node { connect = others,
    cluster = { name = "NAME", members = MEMBERS, election_timeout = 0.3, heartbeat = 0.03, max_entry_bytes = 4096 } }
]]

local function start(name, members, others, folder)
  local addresses = {}
  for i, node in ipairs(others or {}) do
    addresses[i] = node:address()
  end
  return nodes.start({
    name = name,
    script = SCRIPT:gsub("MEMBERS", members):gsub("NAME", "carry"),
    args = { table.concat(addresses, ",") },
    flags = folder and { "--data=" .. folder },
  })
end

local function holt(...)
  local program = nodes.holt(...)
  local code = program:wait()
  return code, program:output("stdout"), program:output("stderr")
end

local function on(node, verb, ...)
  return holt(verb, "--control=" .. node.control, ...)
end

local FILL = [[
  local holt = require "holt"
  assert(node:ready(600))
  local map = node:map("stock")
  map:set("apple", 10)
  map:set(7, { 1, 2, {} })
  map:set("bytes", "\255\0")
  map:set("deep", { list = holt.json.keep_lists(holt.json.decode("[[],{}]")), bytes = "\255" })
  map:set("whole", 9.0)
  map:set("no", false)
  map:set("keys", { [5] = "x", a = 1 })
  map:set("null", holt.null)
  map:set("nan", 0/0)
  map:set("short", 1, { ttl = 1000 })
  local own = node:map("own", { codec = { encode = function(v) return "<" .. v end, decode = function(b) return b:sub(2) end } })
  own:set("a", "b")
  node:record("conf", { codecs = { photo = "raw" } }):set("photo", "\1\2")
  node:counter("visits"):add(5)
  local queue = node:queue("jobs")
  queue:push("first", "second")
  queue:put("later", { delay = 1000 })
  queue:put("urgent", { priority = 5, id = "one" })
  queue:put("k1", { key = "k" })
  queue:put("k2", { key = "k" })
  node:lock("door")
  return true]]

-- What FILL has put in.
local function assert_filled(node)
  assert.same({ "urgent", "first", "second", "k1" }, node:eval("return node:queue('jobs'):export().items"))
  assert.is_true(node:eval([[
    local map = node:map("stock")
    local keys, nan = map:get("keys"), map:get("nan")
    return map:get("bytes") == "\255\0" and math.type(map:get("whole")) == "float" and keys[5] == "x" and nan ~= nan
      and map:get("no") == false and map:ttl_of("short") > 900 and node:counter("visits"):get() == 5 and map:size() == 10]]))
  local text = select(2, on(node, "export", "jobs"))
  assert.matches('"item":"later","delay":%d+%.%d+,', text)
  assert.matches('"item":"k2","group":"k",', text)
end

describe("shared objects that are carried away", function()
  it("come back as they were by export and import, also when that is done twice", function()
    local a, b = start("a", 1), start("b", 1)
    a:eval(FILL)
    local file = nodes.folder() .. "/all.ndjson"
    local code, _, said = on(a, "export", "--output", file)
    assert.equal(0, code, said)
    assert.truthy(said:find("map 'own' has a schema or codec that only its script knows", 1, true))
    assert.truthy(said:find("semaphore 'lock:door' is left out", 1, true))
    local _, before = on(a, "export")
    assert.truthy(utf8.len(before))
    for _ = 1, 2 do
      assert.equal(0, (on(b, "import", file, "--replace")))
      assert_filled(b)
    end
  end)

  it("do not include the claims of owners, which would displace those of the other cluster", function()
    local a = start("a", 1)
    a:eval([[assert(node:map("rooms"):set("lobby", true) and node:map("holt.owners.rooms"):set(1, "offer"))]])
    local code, text, said = on(a, "export")
    assert.equal(0, code, said)
    assert.matches('"object":"rooms"', text, 1, true)
    assert.not_matches("holt.owners", text, 1, true)
    assert.matches("map 'holt.owners.rooms' is left out", said, 1, true)
    assert.matches('"object":"holt.owners.rooms"', select(2, on(a, "export", "holt.owners.rooms")), 1, true)
  end)

  it("fill steps as large as the log takes, while the node answers others #slow", function()
    local a, count = start("a", 1), 20000
    a:eval("assert(node:ready(600))")
    local lines = { '{"object":"big","kind":"map"}' }
    for i = 1, count do
      lines[#lines + 1] = ('{"key":%d,"value":"some text"}'):format(i)
    end
    assert.equal(0, (on(a, "import", nodes.write("big.ndjson", table.concat(lines, "\n")))))
    assert.equal(count, a:eval("return node:map('big'):size()"))
    assert.is_true(a:eval("return (select(2, require('holt.core').watch_counts()) or 0) < 1"))
  end)
end)

describe("a backup", function()
  it("keeps a leased entry until its hold ends, while an export omits it #slow", function()
    local a = start("a", 1)
    local lease = a:eval([[
      assert(node:ready(600))
      local lock = assert(node:lock("door", { ttl = 600 }))
      assert(node:map("seats"):set("ada", 1, { lease = lock }))
      return lock:detach()]])
    local _, exported, said = on(a, "export", "seats")
    assert.not_matches("ada", exported)
    assert.matches("1 leased", said)
    local file, folder = nodes.folder() .. "/all.backup", nodes.folder() .. "/restored"
    assert.equal(0, (on(a, "backup", file)))
    a:stop()
    assert.equal(0, (holt("restore", file, folder)))
    local b = start("b", 1, {}, folder)
    assert.equal(1, b:eval("assert(node:ready(600)) return node:map('seats'):get('ada')"))
    b:eval(("assert(node:release_lock('door', %q))"):format(lease))
    b:wait_for("#node:map('seats') == 0")
  end)

  it("becomes a new cluster with all that there was; a damaged or cut one changes nothing #slow", function()
    local a = start("a", 1)
    a:eval(FILL)
    local file, folder = nodes.folder() .. "/all.backup", nodes.folder() .. "/restored"
    local code, _, said = on(a, "backup", file)
    assert.equal(0, code, said)
    a:stop()

    local handle = assert(io.open(file, "rb"))
    local bytes = handle:read("a")
    handle:close()
    for at = 1, #bytes do
      local bad = core.state_new()
      local ok = bad:feed(bytes:sub(1, at - 1) .. string.char(bytes:byte(at) ~ 4) .. bytes:sub(at + 1)) and bad:finish()
      assert.is_nil(ok, "byte " .. at)
      bad = core.state_new()
      assert.is_nil(bad:feed(bytes:sub(1, at - 1)) and bad:finish(), "cut at " .. at)
    end
    code, _, said = holt("restore", nodes.write("cut.backup", bytes:sub(1, -9)), folder)
    assert.equal(1, code)
    assert.truthy(said:find("cut short: its end is missing", 1, true), said)
    assert.is_nil(io.open(folder))

    assert.equal(0, (holt("restore", file, folder)))
    code, _, said = holt("restore", file, folder)
    assert.equal(1, code)
    assert.truthy(said:find("holds the data of a member already; nothing was changed", 1, true))
    local b = start("b", 3, {}, folder)
    b:eval("assert(node:ready(600))")
    local c = start("c", 3, { b })
    c:eval("assert(node:ready(600))")
    assert_filled(c)
    assert.equal(1, c:eval("return #node:holders('door')"))
  end)
end)

describe("a cluster whose majority is gone for good", function()
  it("goes on from a survivor's folder, and another survivor does not get in with what it had", function()
    local list, folders = {}, {}
    for i = 1, 3 do
      folders[i] = nodes.folder() .. "/member" .. i
      list[i] = start("m" .. i, 3, { list[1] }, folders[i])
    end
    list[1]:eval("assert(node:ready(600)) assert(node:map('m'):set('a', 1))")
    list[2]:eval("assert(node:ready(600)) assert(node:barrier())")
    local code, _, said = holt("recover", folders[2])
    assert.equal(1, code)
    assert.truthy(said:find("is in use: stop its node first", 1, true), said)
    for i = 1, 3 do
      list[i]:kill()
    end
    local told
    code, told = holt("recover", folders[2])
    assert.equal(0, code)
    assert.matches("member m2 of the cluster 'carry'", told)
    assert.matches("map +1  m", told)
    assert.same({ 0, told, "" }, { holt("recover", folders[2]) }) -- it has changed nothing
    assert.equal(0, (holt("recover", folders[2], "--yes")))

    list[2]:restart()
    list[2]:eval("assert(node:ready(600))")
    assert.equal(1, list[2]:eval("return node:map('m'):get('a')"))
    local new = start("m3", 3, { list[2] })
    new:eval("assert(node:ready(600))")
    assert.equal(1, new:eval("return node:map('m'):get('a')"))
    list[1].given.args = { list[2]:address() }
    list[1]:restart()
    list[1]:wait_for("(node:status().cluster.problem or ''):find('belongs to another cluster', 1, true)")
    assert.equal(2, list[2]:eval("return #node:members()"))
  end)
end)
