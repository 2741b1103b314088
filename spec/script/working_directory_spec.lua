-- A script that changes its working directory.
local test = require "holt.test"

local SCRIPT = [[
  local folder = ...
  assert(require("lfs").chdir(folder .. "/spool"))
  require("holt").node {}
  print(("tax %s, form %s"):format(require "tax", require "form"))
]]

describe("a script that has changed its working directory", function()
  for _, name in ipairs { "billing", "odd;name?" } do
    it("finds the modules beside it first, and reloads with them, in the directory " .. name, function()
      local folder = test.write(name .. "/node.lua", SCRIPT):match("^(.*)/")
      test.write(name .. "/tax.lua", "return 19")
      test.write(name .. "/spool/tax.lua", "return 0")
      test.write(name .. "/spool/form.lua", "return 'A'")
      local address = "127.0.0.1:" .. test.free_port()
      local run = test.holt { "run", "node.lua", "--name=a", "--listen", address, "--", folder, directory = folder }
      assert.equal("tax 19, form A", run:wait_output("tax .*"))

      test.write(name .. "/tax.lua", "return 21")
      local reload = test.holt("reload", "a")
      assert.equal(0, (reload:wait()), reload:output())
      run:wait_output("tax 21, form A")
    end)
  end
end)
