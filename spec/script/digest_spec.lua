local test = require("holt.test")

local FILES = {
  ["node.lua"] = [[
    require("prices")
    node = require("holt").node { schema = (arg[0]:gsub("node.lua$", "sale.proto")) }]],
  ["prices.lua"] = "return 1",
  ["sale.proto"] = 'syntax = "proto3"; import "item.proto"; message Sale { Item item = 1; }',
  ["item.proto"] = 'syntax = "proto3"; message Item { string name = 1; }',
}

describe("the digest of a script", function()
  after_each(test.stop_all)

  local function start(name, changed)
    assert.equal(0, (test.program({ "mkdir", test.folder() .. "/" .. name }):wait()))
    for file, text in pairs(FILES) do
      test.write(name .. "/" .. file, changed[file] or text)
    end
    return test.start({ name = name, file = ("%s/%s/node.lua"):format(test.folder(), name) })
  end

  local function reload(node)
    return node:eval("require('holt.reload').run() ~= nil")
  end

  for file, more in pairs({ ["node.lua"] = " x = 1", ["prices.lua"] = "0", ["item.proto"] = " message Other {}" }) do
    it("follows " .. file .. " at a reload, in any folder", function()
      local a, b = start("a", {}), start("b", { [file] = FILES[file] .. more })
      test.write("a/" .. file, FILES[file] .. more)
      assert.are_not.same(b:status().script, a:status().script)
      assert.is_true(reload(a))
      assert.same(b:status().script, a:status().script)
    end)
  end

  it("stays after a refused reload", function()
    local a = start("a", {})
    local before = a:status().script.digest
    test.write("a/prices.lua", "error('no')")
    assert.is_false(reload(a))
    assert.equal(before, a:status().script.digest)
  end)
end)
