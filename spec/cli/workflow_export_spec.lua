-- Exports and imports of workflows beside running workers.
local test = require("holt.test")

local RUNS = 40

-- Each round of a run adds 1 in its child, and takes 1 in the parent. The rounds go on until `is_ending` is set.
local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  balance, ends = node:counter("balance"), node:counter("ends")
  part = node:workflow("part", function(w) w:txn("add", function(t) t:add(balance, 1) end) end)
  whole = node:workflow("whole", function(w)
    assert(w:join(w:start("part", part)))
    w:txn("take", function(t) t:add(balance, -1) end)
    if not w:step("ends", function() return is_ending end) then w:again() end
    w:txn("end", function(t) t:add(ends, 1) end)
  end)
  assert(node:ready(600))
  is_up = true
]]

local function start(name, script, member)
  local node = test.start { name = name, script = script, connect = { member }, listen = not member and nil }
  node:wait_for("is_up")
  return node
end

local function shell(node, verb, ...)
  local program = test.holt(verb, "--control=" .. node.control, ...)
  assert.equal(0, program:wait(), program:output("stderr"))
end

describe("an export of busy workflows #slow", function()
  for _, place in ipairs { "member", "client" } do
    it("at a " .. place .. " has every run once, also after a second import", function()
      local path = test.folder() .. "/runs.ndjson"
      local source, target = start("a", SCRIPT), start("b", "is_ending = true " .. SCRIPT)
      local client = place == "client"
        and start("c", "is_up = require('holt').node { cluster = { client = true } }:ready(600)", source)
      source:eval(("for i = 1, %d do assert(whole:start('r' .. i)) end"):format(RUNS))
      shell(client or source, "export", "workflow.whole", "workflow.part", "balance", "--output", path)
      shell(source, "export", "workflow.whole", "--output", path .. "2")
      shell(source, "export", "--output", path .. "3")
      source:eval("is_ending = true")
      target:eval("whole:start('own', nil, { delay = 9000 })")
      for _, file in ipairs { path, path .. "2" } do
        shell(target, "import", file)
        target:wait_for("whole:counts().running + whole:counts().waiting <= 1")
        assert.same({ 0, RUNS, "waiting" }, target:eval("{ balance:get(), ends:get(), whole:get('own').state }"))
      end
    end)
  end
end)
