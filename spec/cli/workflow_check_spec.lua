local json = require("holt.json")
local lists = require("holt.util.lists")
local test = require("holt.test")

local RUNS = 230
local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 1 }, data = %q }
  node:http { listen = "127.0.0.1:%d" }
  node:map("probe"):set("loaded", true)
  print("loading")
  invoice = node:workflow("invoice", function(w, number)
    %s
    w:step("charge", function() io.stderr:write("charged\n") end)
    w:wait("close")
  end)
  node:workflow(... or "other", function() end)
]]
local TAX = [[if number % 100 == 0 then w:step("tax", function() error("a step has run") end) end]]

describe("a script that passes over an attempted step", function()
  it("is refused by the check, but with strict = false gets only a warning, unless the check has --strict", function()
    local code = [[
      node = require("holt").node { cluster = { members = 1 } }
      invoice = node:workflow("invoice", { attempts = 1, strict = %s }, function(w)
        %s
        w:step("charge", function() return nil, "the answer is lost" end)
      end)]]
    local node = test.run(test.write("passing.lua", code:format(nil, "")), { name = "a" })
    node:wait_for("invoice and node:ready(1)")
    node:eval("invoice:start('i')")
    node:wait_for("invoice:get('i').state == 'stuck'")
    local path = test.write("passing.lua", code:format(nil, "w:step('tax', print)"))
    local function says(exit, pattern, ...)
      local program = test.holt(table.unpack(lists.joined({ ... }, { "--control", node.control })))
      assert.equal(exit, program:wait())
      assert.matches(pattern, program:output("stdout") .. program:output("stderr"))
    end
    says(0, "\n1 +charge .* a, version 1 +step 'charge': the answer is lost", "workflow", "get", "invoice", "i")
    says(1, "passes over step 'charge'.*strict = false.*0 of 1 open runs fit", "workflow", "check", path)
    test.write("passing.lua", code:format(false, "w:step('tax', print)"))
    says(0, "^warning: .*reaches step 'tax' and passes over step 'charge'.*1 of 1 open runs fit", "workflow", "check", path)
    says(1, "passes over step 'charge'.*0 of 1 open runs fit", "workflow", "check", path, "--strict")
    says(0, "passes over step 'charge'", "reload")
  end)
end)

describe("a script for open runs", function()
  local node, port

  local function script(name, line)
    return test.write(name, SCRIPT:format(test.folder() .. "/data", port, line))
  end

  local function holt(...)
    local program = test.holt(...)
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  before_each(function()
    port = test.free_ports(1)
    node = test.start { name = "a", script = SCRIPT:format(test.folder() .. "/data", port, "") }
    node:wait_for("invoice and node:ready(1)")
    node:eval(("assert(node:txn(function(t) for i = 1, %d do t:start(invoice, 'i' .. i, i) end end))"):format(RUNS))
    node:wait_for("invoice:counts().running == 0")
  end)

  it("is checked against all of them, and changes nothing #slow", function()
    node:eval("node:map('probe'):remove('loaded')")
    for _, at in ipairs({ { "--control", node.control }, { "--connect", node:address() } }) do
      local exit, output, talk = holt("workflow", "check", script("same.lua", ""), at[1], at[2], "--", "unknown")
      assert.same({ 0, "invoice: 230 of 230 open runs fit\nunknown: 0 of 0 open runs fit", "loading" }, { exit, output, talk })
      exit, output = holt("workflow", "check", script("next.lua", TAX), "--json", at[1], at[2])
      local misfits = json.decode(output:match("[^\n]+")).misfits
      assert.same({ 1, 2, "i100", "i200" }, { exit, #misfits, misfits[1].id, misfits[2].id })
    end
    assert.same({ 0, 2 }, { node:eval("node:map('probe'):size(), #node:workflows()") })
    for _, source in ipairs({ "", "(", "error('no')", "os.exit(0)", "require('holt').exit(0)" }) do
      assert.equal(1, (holt("workflow", "check", test.write("bad.lua", source), "--control", node.control)), source)
    end
  end)

  it("that does not fit is reloaded only by force", function()
    script("a.lua", TAX)
    assert.equal(1, (holt("reload", "--control", node.control)))
    local exit, _, talk = holt("reload", "--force", "--control", node.control)
    assert.equal(0, exit)
    assert.matches("run 'i100' of workflow 'invoice' would be stuck", talk, 1, true)
  end)
end)
