-- After `off` has returned, no call of the listener begins.
local emitter = require("holt.script.emitter")
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")

describe("a listener", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 } }
    local entries = {}
    local store, kept = { remove = error, clear = error, size = error, keys = error }, nil
    function store.get(key) return entries[key] end
    function store.set(key, value) entries[key] = value end
    function store.atomic(change) kept = change(kept) end
    remote = node:remote_map("remote", { store = node.name == "n1" and store or nil })

    -- The first listener removes the second, whose task exists by then. Returns how often each of them was called.
    function count_calls(source, event, cause)
      local first, second = 0, 0
      local function removed() second = second + 1 end
      source:on(event, function()
        first = first + 1
        source:off(event, removed)
      end)
      source:on(event, removed)
      holt.sleep(1)
      cause(source)
      holt.sleep(3)
      return { first > 0, second }
    end
  ]]

  -- The source, its event, and the body of a function that causes the event.
  local SOURCES = {
    map = { "node:map(name)", "insert", "it:set('a', 1)" },
    record = { "node:record(name)", "update", "it:set('a', 1) it:set('a', 2)" },
    counter = { "node:counter(name)", "update", "it:set(1)" },
    queue = { "node:queue(name)", "add", "it:push(1)" },
    remote_map = { "remote", "insert", "it:set(name, 1)" },
    emitter = { "node:emitter(name)", "close", "it:close()" },
    subscriptions = { "node:emitter(name).subscriptions", "added", "node:emitter(name):subscribe('x', print)" },
    offline_map = { "node:map(name, { offline = true })", "insert", "it:set('a', 1)" },
    lock = { "node:lock(name, { ttl = 9 }).events", "lost", "it:fire('lost')" },
    journal = { "node:journal(name).events", "error", "it:fire('error')" },
    errors = { "node.events", "error", "holt.go(error, 'on purpose')" },
  }

  it("is not called after off, at any source of a member or a client", function()
    local options = { script = test.write("node.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1, errors = "ignore" }
    test.sim("a member and a client", options, function(s)
      s:ready()
      for _, node in ipairs({ "n1", "c1" }) do
        for _, kind in ipairs(lists.keys(SOURCES)) do
          local code = ("local name = ... return count_calls(%s, %q, function(it) %s end)"):format(table.unpack(SOURCES[kind]))
          assert.same({ true, 0 }, s:eval(node, code, kind .. "_" .. node), kind .. " at " .. node)
        end
      end
    end)
  end)
end)

describe("off", function()
  local events, calls
  local function count()
    calls = calls + 1
  end

  local function run_pending()
    assert(holt.go(function() end):join())
    return calls
  end

  before_each(function()
    events, calls = emitter.new("events", { "change", "other" }), 0
  end)

  it("ends a burst from within the listener", function()
    events:on("change", function()
      count()
      return calls == 3 and events:off("change")
    end)
    for _ = 1, 20 do
      events:fire("change")
    end
    assert.equal(3, run_pending())
  end)

  it("withdraws the pending call of once, and says so", function()
    events:once("change", count):fire("change")
    assert.same({ true, false }, { events:off("change", count), events:off("change", count) })
    assert.equal(0, run_pending())
  end)

  it("finds no listener of once that has been called", function()
    events:once("change", count):fire("change")
    assert.same({ 1, false }, { run_pending(), events:off("change", count) })
  end)

  it("leaves the pending calls of other events, and of a second registration", function()
    events:on("change", count):on("change", count):once("other", count)
    events:fire("change")
    events:fire("other")
    events:off("change", count)
    assert.equal(2, run_pending())
  end)

  it("is not undone by adding the function again", function()
    events:on("change", count):fire("change")
    events:off("change", count)
    events:on("change", count)
    assert.equal(0, run_pending())
  end)

  it("withdraws the calls that a close leaves pending", function()
    events:on("change", count):on("other", count)
    events:fire("change")
    events:fire("other")
    emitter.clear(events)
    events:off("change", count)
    assert.equal(1, run_pending())
  end)
end)
