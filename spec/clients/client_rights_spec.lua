-- Clients with narrow certificates, or at a member that lacks what they need.
local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = tonumber(arg[1] or 1) } }
]]
local CLIENT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", client = true } }
  assert(node:ready(600))
]]

local function keys(verb, name, ...)
  local words = { "keys", verb, "--dir", test.folder() .. "/keys", name }
  for _, rule in ipairs({ ... }) do
    table.move({ "--allow", rule }, 1, 2, #words + 1, words)
  end
  local program = test.holt(words)
  assert.equal(0, program:wait(), program:output())
  return "--keys=" .. program:output("stdout")
end

local function start(name, member, script, flag)
  local client = test.start { name = name, script = CLIENT .. script .. "\nis_up = true", listen = false,
    control = name .. "-at-" .. member.name, flags = { "--connect", member:address(), flag } }
  client:wait_for("is_up")
  return client
end

local function run(...)
  local program = test.holt(...)
  return program:wait(), program:output()
end

describe("a client with rules", function()
  it("subscribes and publishes without a warning, and leaves the subscription of a live namesake alone", function()
    keys("init")
    local m1 = test.start { name = "m1", script = MEMBER, args = { "2" }, flags = { keys("issue", "m1") } }
    local m2 = test.start { name = "m2", script = MEMBER, args = { "2" }, connect = { m1 }, flags = { keys("issue", "m2") } }
    local ear = keys("issue", "ear", "use shop", "write alarms", "serve _holt.emitter.*")
    local script = [[
      local ask = require "holt.collections.client.ask"
      local call = ask.call
      function ask.call(node, timeout, name, ...)
        is_tidy = is_tidy or name == "emitters.await_end"
        return call(node, timeout, name, ...)
      end
      assert(node:emitter("alarms"):subscribe("fire", function() end))
    ]]
    local first, second = start("ear", m1, script, ear), start("ear", m2, script, ear)
    second:wait_for("is_tidy")
    local mouth = start("mouth", m1, "", keys("issue", "mouth", "use shop", "read alarms", "call _holt.emitter.*"))
    assert.same({ "ear", "ear" }, mouth:eval([[node:barrier() and node:emitter("alarms"):publish("fire")]]))
    for _, node in ipairs({ m1, m2, first, second, mouth }) do
      assert.not_matches("may not", node:output())
    end
  end)

  it("is told by each verb that it may not read an object", function()
    keys("init")
    local hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
    hub:wait_for([[node:map("photos"):set("a", 1)]])
    local poor = keys("issue", "poor", "use shop")
    for _, verb in ipairs({ "get", "watch", "export", "destroy" }) do
      local code, said = run(verb, "photos", "--connect", hub:address(), poor)
      assert.equal(1, code)
      assert.matches("may not read 'photos'.*%[denied%]", said)
    end
  end)
end)

describe("a client at a member without its journal", function()
  it("warns, and leaves the group to a client that has entries", function()
    local hub = test.start { name = "hub", script = MEMBER }
    local script = [[
      log = assert(node:journal("shop", { codec = "json" }))
      assert(log:on("Order", function(n) print("billed " .. n) end, { group = "billing" }))
    ]]
    local empty, author = start("empty", hub, script), start("author", hub, script)
    author:eval([[assert(log:emit("Order", 1))]])
    author:wait_output("billed 1")
    empty:wait_output("member 'hub' does not share the journal")
  end)
end)

describe("the verbs on objects without entries", function()
  it("print and watch a counter, and name the kind of the others", function()
    local hub = test.start { name = "hub", script = MEMBER }
    hub:wait_for([[node:counter("hits"):add(7)]])
    hub:eval([[door = assert(node:lock("door", { ttl = 60 }))]])
    local function far(verb, name)
      return select(2, run(verb, name, "--connect", hub:address()))
    end
    assert.equal("7", far("get", "hits"))
    assert.matches("'hits' is a counter, not a map", far("keys", "hits"))
    assert.matches("'lock:door' is a semaphore, not a map", far("get", "lock:door"))
    local watch = test.holt("watch", "hits", "--count", "1", "--connect", hub:address())
    watch:wait_output("watching counter")
    hub:eval([[node:counter("hits"):add(2)]])
    assert.same({ 0, "update 9" }, { watch:wait(), watch:output("stdout") })
  end)
end)

describe("a client that no member serves", function()
  it("leads its errors with the cause", function()
    local client = test.start { name = "c", listen = false, flags = { "--connect", "127.0.0.1:" .. test.free_port() },
      script = [[node = require("holt").node { cluster = { name = "shop", client = true } }]] }
    assert.matches("^ready: no member serves this client: .*%[no_quorum%]", client:eval("tostring(select(2, node:ready(0.05)))"))
  end)
end)
