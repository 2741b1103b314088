-- The option `defaults`, which lets one script, command and topology file start both this release and 0.9.0.
local control = require("holt.control")
local holt = require("holt")
local launcher = require("spec.helper.launcher")
local misuse = require("spec.helper.misuse")
local test = require("holt.test")

local SCRIPT = "require('holt').node { transport = 'memory', defaults = %q }:close() print('opened')"

local function outcome(command)
  command.directory = test.folder()
  local program = test.holt(command)
  return program:wait(), program:output("stdout") .. program:output("stderr")
end

-- The commands that give a node this value, by the way that it takes.
local function commands(value)
  local plain = test.write("plain.lua", SCRIPT:format(nil))
  local text = "return { script = 'plain.lua', base_port = %d, nodes = { 'a' }, options = { defaults = %q } }"
  return {
    option = { "run", test.write("given.lua", SCRIPT:format(value)) },
    flag = { "run", plain, "--defaults", value },
    variable = { "run", plain, env = { HOLT_DEFAULTS = value } },
    topology = { "run", test.write("site.lua", text:format(test.free_port(), value)), "--name", "a" },
  }
end

describe("the option defaults", function()
  it('takes "0.9" by every way, without a warning', function()
    for way, command in pairs(commands("0.9")) do
      assert.same({ 0, "opened" }, { outcome(command) }, way)
    end
  end)

  it("refuses any other value by every way, and says what to do", function()
    local refused = commands("0.8")
    refused.up = { "up", "site.lua", "--defaults", "0.8" }
    for way, command in pairs(refused) do
      local code, output = outcome(command)
      assert.not_equal(0, code, way)
      assert.matches('defaults.* cannot be the string "0.8"; remove it, and check the script', output:lower(), 1, false, way)
    end
    assert.matches("cannot be 0.9; remove it", misuse(holt.node, { defaults = 0.9 }), 1, true)
  end)

  it("is suggested by no help and no message", function()
    assert.not_matches("defaults", misuse(holt.node, { default = true }):match("unknown option.*"))
    for _, verb in ipairs({ "run", "up" }) do
      assert.not_matches("%-%-defaults", (select(2, outcome { verb, "--help" })))
    end
  end)

  it("may be removed by a reload", function()
    local script = test.write("old.lua", "node = require('holt').node { defaults = '0.9' }")
    test.sim("a reload", { script = script, nodes = 1, seeds = 1 }, function(s)
      assert.same({}, (s:reload("n1", { script = test.write("new.lua", "node = require('holt').node {}") })))
    end)
  end)

  it("is passed on by holt up, to a node that tells holt up of 0.9.0 to await its top level", function()
    launcher.up("", "'a'", "", "--defaults", "0.9")
    assert.same({ value = "0.9", origin = "flags" }, launcher.eval("a", "node:settings().defaults"))
    local client = assert(control.connect(test.folder() .. "/s/a.sock"))
    local status = assert(client:request({ op = "status" }, 60))
    client:close()
    assert.is_true(status.restart_awaits_top_level)
  end)
end)
