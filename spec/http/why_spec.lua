-- `holt why` among many nodes, and among certificates with rules.
-- Tags: http
local json = require("holt.json")
local test = require("holt.test")

local SCRIPT = 'holt = require "holt" node = holt.node {} node:serve("ping." .. node.name, function() return true end)'

local function run(...)
  local program = test.holt(...)
  assert.equal(0, program:wait(), program:output("stderr"))
  return program:output("stdout"), program:output("stderr")
end

local function emit(node)
  node:eval('assert(node:flush()) node:emit("door")')
  local steps = json.decode((run("why", "--control", node.control, "--json"))).steps
  return steps[#steps].id
end

describe("holt why", function()
  it("folds the nodes that an event was not meant for; its JSON has each", function()
    local hub = test.start({ name = "hub", script = SCRIPT, flags = { "--trace" } })
    for i = 1, 6 do
      local script = SCRIPT .. (i == 6 and ' node:on("door", function() end)' or "")
      test.start({ name = "n" .. i, script = script, connect = { hub } })
      hub:wait_for(("node:call('ping.n%d')"):format(i))
    end
    local id, life, notes
    test.wait_until(function() -- A new link gets all events until the interests behind it are known.
      id = emit(hub)
      life, notes = run("why", id, "--control", hub.control)
      return life:find("not sent to n1, n2, n3 and 2 more: ")
    end, nil, function() return life end)
    assert.equal(1, select(2, life:gsub("not sent", "")))
    assert.matches("forwarded to n6", life)
    assert.matches("n6 keeps no steps.*each of n1, n2, n3 and 2 more keeps no steps", notes)
    local text = run("why", id, "--control", hub.control, "--json")
    assert.same({ 5, 6 }, { select(2, text:gsub('"unwanted"', "")), #json.decode(text).missing })
  end)

  it("tells a missing rule from a missing --trace #slow", function()
    local folder = test.folder() .. "/keys"
    run("keys", "init", "--dir", folder)
    local function start(name, peer, flag, ...)
      run("keys", "issue", name, "--dir", folder, ...)
      local flags = { "--keys", ("%s/%s.keys"):format(folder, name), flag }
      return test.start({ name = name, script = SCRIPT, connect = { peer }, flags = flags })
    end
    local hub = start("hub", nil, "--trace")
    local far = start("far", hub, "--trace")
    local limited = start("limited", hub, "--trace", "--allow", "serve ping.*", "--allow", "emit door")
    start("plain", hub)
    far:wait_for("node:call('ping.limited') and node:call('ping.plain')")
    for _, node in ipairs({ hub, far }) do
      local _, notes = run("why", emit(node), "--control", node.control)
      assert.matches("limited may not answer: the certificate needs the rule 'serve _holt.inspect.*'", notes, 1, true)
      assert.matches("plain keeps no steps", notes)
    end
    local _, notes = run("why", emit(limited), "--control", limited.control)
    assert.matches("hub[^\n]* did not answer: [^\n]*certificate", notes)
  end)
end)
