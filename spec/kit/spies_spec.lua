-- The stubs and spies of busted, on the handles of a node in the spec's own process.
local holt = require("holt")

local INSTRUCTIONS_MAX = 1000000

-- The check fails as soon as it has run that many instructions of Lua.
local function assert_called_with(method, ...)
  debug.sethook(function()
    debug.sethook()
    error("the comparison follows the cycles of the node")
  end, "", INSTRUCTIONS_MAX)
  local ok, err = pcall(assert.stub(method).was_called_with, ...)
  debug.sethook()
  assert(ok, err)
end

describe("a stub", function()
  local node

  before_each(function()
    node = holt.node({ cluster = { members = 1 }, handler_warning = 0 })
    assert(node:ready(600))
  end)
  after_each(function()
    node:close()
  end)

  it("compares the node or handle that it was called on in few steps", function()
    node:on("order.new", function() end)
    local handles = { emit = node, get = node:map("orders"), put = node:queue("mail"), add = node:counter("visits"),
      start = node:workflow("ship", function() end), read = node:journal("sales", { codec = "msgpack" }),
      pause = node:queue("bills"):work(function() end) }
    for name, handle in pairs(handles) do
      local method = stub(handle, name)
      handle[name](handle, "ada")
      assert_called_with(method, handle, "ada")
      method:revert()
      assert.same({ false, false }, { {} == handle, handle == {} }, name)
    end
  end)

  it("tells nodes and handles apart", function()
    local other <close> = holt.node({})
    local mail, called = node:queue("mail"), spy.new(function() end)
    called(node, mail)
    assert.spy(called).was_called_with(node, mail)
    assert.spy(called).was_not_called_with(other, mail)
    assert.spy(called).was_not_called_with(node, node:queue("bills"))
    assert.same({ false, false }, { node == other, node == { node[1] } })
  end)
end)
