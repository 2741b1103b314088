-- What the listeners of a starting member hear.
-- Tags: sample=3
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d, snapshot_threshold = %d } }
  map = node:map("map", %s)
  heard = {}
  function hear(key) table.insert(heard, key) end
  function count() table.insert(heard, "resync:" .. map:size()) end
  %s
]]
local LISTEN = [[map:on("insert", hear):on("resync", count)]]
local WARNING = "its listeners do not get the changes from before this start; [^\n]*'resync'[^\n]*after ready%(%)"

local function simulate(given, body)
  local members = given.members or 3
  local script = SCRIPT:format(members, given.snapshots or 10000, given.options or "{}", given.code or LISTEN)
  test.sim("replay", { script = test.write("node.lua", script), nodes = given.nodes or members, seeds = given.seeds or 1 }, function(s)
    s:ready()
    s:run(1)
    body(s)
  end)
end

local function restart(s, name)
  s:stop(name)
  s:restart(name)
  s:ready()
  s:run(1)
end

local FILL = "for i = 1, %d do assert(map:set(i, i)) end"

describe("the listeners of a restarted member", function()
  local SHAPES = {
    { "from its log", { members = 1 }, 3 },
    { "from a snapshot", { members = 1, snapshots = 5 }, 40 },
    { "beyond events_max", { options = "{ events_max = 2 }" }, 40 },
    { "at an offline map", { options = "{ offline = true }" }, 3 },
  }
  for _, shape in ipairs(SHAPES) do
    it("hear one resync and then new changes, " .. shape[1], function()
      simulate(shape[2], function(s)
        s:eval("n1", FILL:format(shape[3]))
        restart(s, "n1")
        s:eval("n1", "assert(map:set('new', 1))")
        s:run(1)
        assert.same({ "resync:" .. shape[3], "new" }, s:eval("n1", "heard"))
        assert.not_matches("listeners", s:output("n1"))
      end)
    end)
  end

  it("hear nothing of the changes of its downtime, also if those come in a snapshot", function()
    for _, snapshots in ipairs({ 5, 10000 }) do
      simulate({ snapshots = snapshots }, function(s)
        s:stop("n3")
        s:eval("n1", FILL:format(60))
        s:restart("n3")
        s:run(5)
        assert.same({ "resync:60" }, s:eval("n3", "heard"))
      end)
    end
  end)

  it("hear a write that their script makes at once", function()
    simulate({ code = LISTEN .. " holt.go(function() map:set(node.name .. holt.now(), 1) end)", seeds = 3 }, function(s)
      restart(s, "n2")
      local heard = s:eval("n2", "heard")
      assert.equal(2, #heard)
      assert.matches("^resync", heard[1])
      assert.matches("^n2", heard[2])
    end)
  end)

  it("hear no change twice if the member is alone at first", function()
    simulate({}, function(s)
      s:eval("n1", FILL:format(3))
      for i = 1, 3 do
        s:crash("n" .. i)
      end
      s:restart("n1")
      s:run(10)
      s:restart("n2")
      s:run(10)
      for _, event in ipairs(s:eval("n1", "heard")) do
        assert.matches("^resync", tostring(event))
      end
    end)
  end)

  it("get one warning for each kind of object if none listens to resync, and once stays due", function()
    local code = [[
      counter, queue, record = node:counter("counter"), node:queue("queue"), node:record("record")
      map:once("insert", hear)
      counter:on("update", hear)
      queue:on("add", hear)
      record:on("insert", hear)]]
    simulate({ members = 1, code = code }, function(s)
      s:eval("n1", "map:set('old', 1) map:set('older', 1) counter:set(5) queue:push('job') record:set('a', 1)")
      restart(s, "n1")
      assert.same({}, s:eval("n1", "heard"))
      assert.equal(4, select(2, s:output("n1"):gsub(WARNING, "")))
      assert.same({ "new" }, s:eval("n1", "map:set('new', 1) holt.sleep(0.1) return heard"))
    end)
  end)

  it("hear one resync at a remote map", function()
    local code = [[
      local entries = {}
      local store = { get = function(key) return entries[key] end, set = function(key, value) entries[key] = value end,
        remove = error, clear = error, size = error, keys = error }
      remote = node:remote_map("remote", { store = store }):on("insert", hear):on("resync", function() hear("resync") end)]]
    simulate({ members = 1, code = code }, function(s)
      s:eval("n1", "assert(remote:set('old', 1))")
      restart(s, "n1")
      assert.same({ "resync", "new" }, s:eval("n1", "assert(remote:set('new', 1)) holt.sleep(0.1) return heard"))
    end)
  end)

  it("cause no warning if they come after ready, or are holt's own", function()
    local code = "map:on('close', print) node:presence('map') assert(map:ready(60)) map:on('insert', hear)"
    simulate({ members = 1, code = code }, function(s)
      s:eval("n1", FILL:format(3))
      restart(s, "n1")
      assert.not_matches("listeners", s:output("n1"))
      assert.same({}, s:eval("n1", "heard"))
    end)
  end)
end)

describe("the listeners of a new cluster", function()
  it("hear the initial values and the first writes at every member", function()
    local given = { options = "{ initial = { first = 1 } }", code = LISTEN .. " map:set(node.name, 1, { timeout = 60 })", seeds = 5 }
    for _, nodes in ipairs({ 3, 5 }) do
      given.nodes = nodes
      simulate(given, function(s)
        for i = 1, nodes do
          local heard = s:eval("n" .. i, "table.sort(heard) return table.concat(heard, ' ')")
          assert.equal(nodes == 3 and "first n1 n2 n3" or "first n1 n2 n3 n4 n5", heard)
        end
      end)
    end
  end)
end)

describe("the subscriber of a restarted member", function()
  it("gets the events that have waited for its script before the later ones of their publisher", function()
    local code = [[
      news = node:emitter("news")
      if node.name == "n2" then
        assert(node:ready(60))
        holt.sleep(0.5)
        assert(news:subscribe("x", function(name, seconds) holt.sleep(seconds) hear(name) end))
      end]]
    simulate({ code = code }, function(s)
      s:stop("n2")
      s:eval("n1", "assert(news:notify('x', 'early', 3))")
      s:restart("n2")
      s:run(2)
      s:eval("n1", "assert(news:notify('x', 'later', 0))")
      s:run(5)
      assert.same({ "early", "later" }, s:eval("n2", "heard"))
    end)
  end)
end)
