-- holt emitter, at a node's control socket and with --connect.
-- Tags: sample=3
local json = require("holt.json")
local provide = require("spec.helper.keys").provide
local test = require("holt.test")

local TIMEOUT = "--timeout=" .. require("holt.test.waiting").timeout

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { members = 1 } }
  assert(node:ready(600))
  alerts, got = node:emitter("alerts", { codecs = { photo = "raw" }, request_timeout = 3600 }), {}
  assert(alerts:subscribe("fire", function(...) got = table.pack(...) end, { meta = { floor = 1 } }))
  assert(alerts:subscribe("photo", function(bytes) got = { bytes } end))
  assert(alerts:subscribe("flood", function() return nil, "no pump" end))
  assert(alerts:subscribe("thaw", function() holt.channel(1):receive() end))
  assert(node:map("prices"):set("tea", 3))
  node:emitter("unused")
  is_started = true]]

local function start(flags)
  local node = test.start { name = "m", script = SCRIPT, flags = flags or {} }
  node:wait_for("is_started")
  return node
end

local function results_of(program)
  return program:wait(), program:output("stdout"), program:output("stderr")
end

for _, way in ipairs { "--control", "--connect" } do
  describe("holt emitter " .. way, function()
    local node
    lazy_setup(function()
      node = start()
    end)

    local function emitter(word, ...)
      local target = way == "--control" and node.control or node:address()
      return results_of(test.holt("emitter", word, way, target, TIMEOUT, ...))
    end

    it("publishes values, and prints the nodes that have handled them", function()
      assert.same({ 0, "m", "" }, { emitter("publish", "alerts", "fire", "attic", "null", '{"floor": 2}') })
      assert.same({ 3, "attic", { floor = 2 } }, node:eval("{ got.n, got[1], got[3] }"))
      assert.equal(0, (emitter("publish", "alerts", "photo", "7", "--text")))
      assert.same({ "7" }, node:eval("got"))
    end)

    it("exits with 7 if no node subscribes, and with 1 if a subscriber fails", function()
      local code, _, complaint = emitter("publish", "alerts", "frost")
      assert.equal(7, code)
      assert.matches("no node subscribes to 'frost'", complaint)
      local printed
      code, printed = emitter("publish", "alerts", "flood", "--json")
      assert.same({ 1, { handled = { "m" }, silent = {}, failed = { { node = "m", code = "script_error", error = "no pump",
        may_have_run = true } } } }, { code, json.decode(printed) })
    end)

    it("exits with 6 after its own timeout, and names the node that has not responded", function()
      local code, complaint
      test.wait_until(function() -- On a busy machine the time may be over before the event is sent.
        local _
        code, _, complaint = emitter("publish", "alerts", "thaw", "--timeout=1")
        return complaint:find("m may have got the event")
      end)
      assert.equal(6, code)
    end)

    it("lists the subscribers", function()
      local lines = { "event  node  meta", 'fire   m     {"floor":1}', "flood  m     -", "photo  m     -", "thaw   m     -" }
      assert.same({ 0, table.concat(lines, "\n"), "" }, { emitter("subscribers", "alerts") })
      assert.same({ 0, '{"event":"fire","meta":{"floor":1},"node":"m"}', "" }, { emitter("subscribers", "alerts", "fire", "--json") })
    end)

    it("creates no emitter, and refuses another kind of object", function()
      for name, code in pairs { absent = "[not_found]", prices = "[wrong_kind]" } do
        local exit, _, complaint = emitter("publish", name, "fire")
        assert.equal(1, exit)
        assert.matches(code, complaint, 1, true)
      end
    end)
  end)
end

describe("holt emitter", function()
  it("finds an emitter that the script has opened, before its first subscriber", function()
    local node = start()
    assert.equal(7, (test.holt("emitter", "publish", "unused", "fire", "--control", node.control, TIMEOUT):wait()))
  end)

  it("keeps to the rules of its certificate", function()
    local folder = test.folder() .. "/keys"
    provide(folder, "m")
    local node = start { "--keys", folder .. "/m.keys" }
    local function as(name, rules, ...)
      assert.equal(0, (test.holt("keys", "issue", name, "--dir", folder, "--allow", "use >", table.unpack(rules)):wait()))
      local keys = ("%s/%s.keys"):format(folder, name)
      return results_of(test.holt("emitter", ..., "alerts", "fire", "--connect", node:address(), "--keys", keys, TIMEOUT))
    end
    assert.equal(1, (as("stranger", {}, "subscribers")))
    assert.equal(0, (as("viewer", { "--allow", "read alerts" }, "subscribers")))
    local code, _, complaint = as("reader", { "--allow", "read alerts" }, "publish")
    assert.same({ 1, {} }, { code, node:eval("got") })
    assert.matches("call _holt.emitter.*", complaint, 1, true)
    assert.same({ 0, "m", "" }, { as("publisher", { "--allow", "read alerts", "--allow", "call _holt.emitter.*" }, "publish") })

    assert.equal(0, (test.holt("keys", "issue", "deaf", "--dir", folder, "--allow", "use >", "--allow", "write alerts"):wait()))
    local deaf = test.start { name = "deaf", listen = false, connect = { node }, flags = { "--keys", folder .. "/deaf.keys" }, script = [[
      node = require("holt").node { cluster = { client = true } }
      is_subscribed = node:emitter("alerts", { codecs = { photo = "raw" } }):subscribe("fire", print)]] }
    deaf:wait_for("is_subscribed")
    code, _, complaint = results_of(test.holt("emitter", "publish", "alerts", "fire", "--control", node.control, TIMEOUT))
    assert.equal(1, code)
    assert.matches("the certificate of deaf .* needs: %-%-allow 'serve _holt%.emitter%.%*'", complaint)
    assert.not_matches("call _holt.emitter.*", complaint, 1, true)
  end)
end)
