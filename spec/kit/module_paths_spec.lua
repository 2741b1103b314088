-- Where the nodes of a spec find modules.
local holt = require "holt"
local test = require "holt.test"

describe("the nodes of a spec", function()
  it("search lpath and cpath of .busted after their own paths", function()
    if os.getenv("LD_PRELOAD") then
      return pending("holt test cannot load a module that was built with a sanitizer")
    end
    test.write("shop/.busted", 'return { _all = { lpath = "lib/?.lua", cpath = "native/?.so" } }')
    test.write("shop/native/lfs-own.so", assert(holt.file.read(package.searchpath("lfs", package.cpath))))
    for _, name in ipairs { "lib/tax", "lib/price", "app/price", "lib/rate", "vendor/rate" } do
      test.write(("shop/%s.lua"):format(name), ("return %q"):format(name))
    end
    test.write("shop/app/node.lua", [[
      package.path = package.path .. ";vendor/?.lua"
      local rate = require "rate"
      assert(require("lfs-own").chdir "app")
      print(("found %s %s %s"):format(rate, require "price", require "tax"))
      require("holt").node {}
    ]])
    test.write("shop/topology.lua", 'require "tax" return { script = "app/node.lua", base_port = 7001, nodes = { "a" } }')
    test.write("shop/spec/node_spec.lua", [[
      local test = require "holt.test"
      local FOUND = "found vendor/rate app/price lib/tax"
      it("up", function() test.up("topology.lua"):wait_output(FOUND) end)
      it("start", function() test.start { name = "a", file = "app/node.lua" }:wait_output(FOUND) end)
      it("holt run", function() test.holt("run", "app/node.lua"):wait_output(FOUND) end)
    ]])
    local run = test.holt { "test", directory = test.folder() .. "/shop" }
    run:wait()
    assert.matches("3 successes / 0 failures / 0 errors", run:output(), 1, true)
  end)
end)
