-- A device that may only append starts with the data directory of another name, which has unsent entries.
local test = require("holt.test")

local HUB = [[
  node = require("holt").node { cluster = { name = "shops", members = 3 } }
  log = assert(node:journal("sales", { codec = "json", authors = %s }))
  handled = {}
  if node.name == "hub2" then
    log:on("Sale", function(n) table.insert(handled, n) end, { group = "billing" })
  end
]]
local DEVICE = [[
  node = require("holt").node { cluster = { name = "shops", client = true } }
  log = assert(node:journal("sales", { codec = "json", fetch = false, keep = { confirmed_by = { majority = true }, time = 600 } }))
]]
local TOPOLOGY = [[
  local allow = { "use shops", "append sales" }
  return { base_port = 7001, authority = "keys", options = { data = "data/{name}" }, nodes = {
    { name = "hub1", script = %q, connect = { "hub2", "hub3" } },
    { name = "hub2", script = %q, connect = { "hub3" } },
    { name = "hub3", script = %q },
    { name = "old", script = %q, client = true, connect = { "hub1" }, allow = allow },
    { name = "new", script = %q, client = true, connect = { "hub1" }, allow = allow },
  } }
]]
local COUNT = "local n = 0 for _ in log:read { filter = 'Sale' } do n = n + 1 end return n"

-- `authors` is that option at the hub to which the devices connect, as Lua.
local function setup(name, authors)
  local first, other = test.write(name .. "_first.lua", HUB:format(authors)), test.write("hub.lua", HUB:format("nil"))
  local device = test.write("device.lua", DEVICE)
  return { topology = test.write(name .. ".lua", TOPOLOGY:format(first, other, other, device, device)), seeds = 1 }
end

-- Sale 1 is written under the old name and stays unsent. Sale 2 is written under the new name.
local function rename(s)
  s:ready()
  s:run(5)
  s:cut("old")
  s:eval("old", "assert(log:emit('Sale', 1))")
  s:stop("old")
  s:restore_disk("new", s:copy_disk("old"))
  s:restart("new")
  s:run(5)
  s:eval("new", "assert(log:emit('Sale', 2))")
  s:run(90)
end

describe("the unsent entries of a renamed device", function()
  test.sim("are confirmed, and retention drops them", setup("open", "nil"), function(s)
    rename(s)
    assert.same({ 1, 2 }, s:eval("hub2", "handled"))
    assert.same({ 0, 1 }, s:eval("new", "{ log:stats().unshared, log:stats().holders_in_step }"))
    s:run(900)
    assert.equal(0, s:eval("new", COUNT))
    assert.not_matches("journal 'sales'", s:output("new"))
  end)

  test.sim("are reported as refused, and handled once they are accepted", setup("closed", "{ 'new', 'hub2', 'hub3' }"), function(s)
    rename(s)
    assert.same({ 2 }, s:eval("hub2", "handled"))
    assert.matches("entries of 'old' that new sent were refused", s:output("hub1"))
    assert.equal(1, select(2, s:output("new"):gsub("'hub1' has confirmed newer entries of this node, but not", "")))
    assert.matches("has refused entries[^\n]*before this node had them", s:output("hub2"))
    assert.matches("has refused entries[^\n]*group 'billing'", s:output("hub2"))
    s:stop("hub1")
    s:run(90)
    assert.same({ 2, 1 }, s:eval("hub2", "handled"))
    assert.equal(0, s:eval("new", "log:stats().unshared"))
  end)
end)
