-- The procedure of docs/run/upgrade.md, forward and back, under load. A `holt up` of the previous release runs throughout.
-- Tags: release
local holt = require("holt")
local launcher = require("spec.helper.launcher")
local lists = require("holt.util.lists")
local releases = require("spec.helper.releases")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local MEMBERS = { "m1", "m2", "m3" }
local TILLS = { "t1", "t2" }
local ROUNDS = seeds.sample_of(5, 2) -- Each till completes so many between two steps of the upgrade.

local TOPOLOGY = [[
  local members = { "127.0.0.1:%d", "127.0.0.1:%d", "127.0.0.1:%d" }
  local nodes = {}
  for i, address in ipairs(members) do
    nodes[i] = { name = "m" .. i, script = "member.lua", listen = address, connect = { table.unpack(members, 1, i - 1) } }
  end
  for i = 1, 2 do
    table.insert(nodes, { name = "t" .. i, script = "till.lua", listen = false, connect = members })
  end
  return { nodes = nodes, options = { defaults = "0.9", data = "data/{name}", request_timeout = 60, backoff_max = 0.2 } }
]]

-- A node notes what it has seen in files, which outlast its restarts.
local NOTES = [[
  function note(what, text)
    local file <close> = assert(io.open(node.name .. "." .. what, "a"))
    file:write(text, "\n")
  end
]]

-- The members work off the jobs, and hold each run open until the end.
local MEMBER = NOTES .. [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3, election_timeout = 0.5, snapshot_threshold = 100 } }
  node:on("sold", function(id) note("events", id) end)
  sales = assert(node:journal("sales", { codec = "json" }))
  stock = node:map("stock")
  assert(node:emitter("news"):subscribe("sold", function(id) note("news", id) end))
  node:queue("bills"):work(function(id) assert(node:map("billed"):set(id, true)) end, { visibility = 3 })
  orders = node:workflow("orders", { visibility = 3 }, function(w, id)
    local packed = w:step("pack", function() return "packed " .. id end)
    w:wait("ship")
    return packed
  end)
]]

-- A round passes one id through each kind of object. It is noted once all have acknowledged it.
local TILL = NOTES .. [[
  holt = require "holt"
  node = holt.node { cluster = { client = true } }
  stock = node:map("stock", { offline = true })
  sales = assert(node:journal("sales", { codec = "json" }))

  local function sell(id)
    assert(node:lock("till", { wait = 60 })):close()
    assert(stock:set(id, id))
    assert(node:map("totals"):update("sold", function(count) return (count or 0) + 1 end))
    assert(node:queue("bills"):put(id))
    assert(node:workflow("orders"):start(id, id))
    assert(sales:emit("Sold", { id = id }))
    assert(node:emit("sold", id))
    for _, member in ipairs(assert(node:emitter("news"):publish("sold", id))) do
      note("published", member .. " " .. id)
    end
    assert(node:flush())
    note("sold", id)
  end

  local work = holt.go(function()
    assert(node:ready(60))
    while not is_over and not holt.stopping() do
      sell(holt.uuid.v4())
      holt.sleep(0.1)
    end
  end)
  function finish()
    is_over = true
    work:join()
  end
  holt.on_stop(finish)
]]

-- The ids of %s that this node lacks in the journal, the map or the results of the jobs.
local MISSING = [[
  local in_journal, missing = {}, {}
  for entry in sales:read({}) do
    in_journal[entry.payload.id] = true
  end
  for id in (%q):gmatch("%%S+") do
    local is_whole = in_journal[id] and stock:get(id) == id and node:map("billed"):get(id)
    if not is_whole then
      table.insert(missing, id)
    end
  end
  return table.concat(missing, " ")
]]

local function notes(names, what)
  local lines = {}
  for _, name in ipairs(names) do
    local file <close> = assert(io.open(("%s/%s.%s"):format(test.folder(), name, what), "a+"))
    for line in file:lines() do
      table.insert(lines, line)
    end
  end
  table.sort(lines)
  return lines
end

local function release_of(program)
  return holt.process.run({ program, "--version" }).stdout:match("^holt (%S+)")
end

local function let_tills_work()
  for _, till in ipairs(TILLS) do
    local goal = #notes({ till }, "sold") + ROUNDS
    test.wait_until(till .. " has gone on selling", function() return #notes({ till }, "sold") >= goal end, 60)
  end
end

-- `holt` is a symbolic link, as in a package that keeps its releases side by side.
local function install(program)
  local link = test.folder() .. "/holt"
  assert(holt.process.run({ "ln", "-sfr", program, link }).ok)
  test.executable = link
end

local function restart(names)
  for _, name in ipairs(names) do
    local code, output = launcher.holt("restart", name)
    assert.equal(0, code, output)
    assert.equal(release_of(test.executable), launcher.eval(name, "holt.version"))
    let_tills_work()
  end
end

local function await_snapshots()
  local last = launcher.eval("m1", "node:status().cluster.last")
  for _, member in ipairs(MEMBERS) do
    while launcher.eval(member, "node:status().cluster.snapshot") <= last do
      let_tills_work()
    end
  end
end

local function assert_nothing_is_lost()
  local sold = notes(TILLS, "sold")
  for _, name in ipairs(lists.joined(MEMBERS, TILLS)) do
    local missing
    test.wait_until(function()
      missing = launcher.eval(name, MISSING:format(table.concat(sold, " ")))
      return missing == ""
    end, 60, function() return ("%s lacks %s"):format(name, missing) end)
  end
  assert.equal(#sold, launcher.eval("m1", "node:map('totals'):get('sold', { linearizable = true })"))

  local heard_news = {}
  for _, member in ipairs(MEMBERS) do
    assert.same(sold, notes({ member }, "events"))
    for _, id in ipairs(notes({ member }, "news")) do
      heard_news[member .. " " .. id] = true
    end
  end
  local published = notes(TILLS, "published")
  assert.is_true(#published >= 2 * #sold) -- At most one member was away.
  assert.same({}, lists.filter(published, function(line) return not heard_news[line] end))

  for _, id in ipairs(sold) do
    assert.is_true(launcher.eval("m1", ("orders:signal(%q, 'ship') and true"):format(id)))
  end
  for _, id in ipairs(sold) do
    assert.equal("packed " .. id, launcher.eval("m1", ("select(2, orders:result(%q, { wait = 50 }))"):format(id)))
  end
end

describe("a rolling upgrade", function()
  releases.previous("gives the members of a topology in memory their directories, which the way back can use", function(old, new)
    local function run(...)
      return test.holt({ directory = test.folder(), env = { HOLT_SOCKETS = test.folder() .. "/s", HOLT_TEST_MEMORY = "0" }, ... })
    end
    local function assert_stock()
      assert.equal(7, launcher.eval("m1", "assert(node:ready(60)) return node:map('stock'):get('tea', { linearizable = true })"))
    end
    launcher.write("", '"m1", "m2", "m3"', 'defaults = "0.9", cluster = { members = 3 }')
    install(os.getenv("HOLT_PREVIOUS"))
    local up = run("up")
    up:wait_output("nodes are ready")
    launcher.eval("m1", "assert(node:ready(60)) assert(node:map('stock'):set('tea', 7))")

    install(new)
    local code, output = launcher.holt("restart", "--all")
    assert.equal(0, code, output)
    up:stop()
    up = run("up")
    up:wait_output("nodes are ready")
    assert_stock()
    up:stop()

    launcher.edit('"m1", "m2", "m3"', 'defaults = "0.9", cluster = { members = 3 }, data = "data/topology/{name}"')
    test.executable = old
    up = run("up")
    up:wait_output("nodes are ready")
    assert_stock()
    up:stop()
  end)

  releases.previous("goes forward and back under load, and loses nothing", function(_, new)
    local old = os.getenv("HOLT_PREVIOUS") -- Only the topology gives it the defaults of 0.9.
    local port = test.free_ports(3)
    test.write("topology.lua", TOPOLOGY:format(port, port + 1, port + 2))
    test.write("member.lua", MEMBER)
    test.write("till.lua", TILL)
    install(old)
    local up = launcher.spawn("up")
    up:wait_output("nodes are ready")
    let_tills_work()

    install(new)
    restart(MEMBERS)
    restart(TILLS)
    await_snapshots() -- The previous release must read those of this one.
    local backup = test.folder() .. "/backup"
    assert.equal(0, (launcher.holt("backup", backup, "--node", "m1")))
    local restore = holt.process.run({ old, "restore", backup, "--data", backup .. "-restored" })
    assert.is_true(restore.ok, restore.stderr)

    install(old)
    restart(TILLS)
    restart(MEMBERS)

    for _, till in ipairs(TILLS) do
      launcher.eval(till, "finish() return true")
    end
    assert_nothing_is_lost()
    assert.equal(0, (up:stop()))
    assert.not_matches("error", up:output())
  end)
end)
