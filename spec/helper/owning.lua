--- Real nodes that own the keys of the map `rooms`, for the specs of the command and the dashboard.
local test = require("holt.test")

local M = {}

---The owner of a key fails with the key's value if that is a text. `here` has the keys whose function has run at this node.
M.SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = %s, request_timeout = 30 }
  rooms, here = node:map("rooms"), {}
  function own()
    owners = assert(rooms:own(function(key, owner)
      here[key] = true
      local value = rooms:get(key)
      if type(value) == "string" then return nil, value end
      owner:serve(function() return node.name end)
    end, { ttl = 600 }))
  end]]

---A key and an error that would do harm as markup, or at a terminal.
M.ODD_KEY, M.ODD_ERROR = "<img src=x>\27[31m\n\255", "<b>no disk</b>\27[2J"

---@param name string
---@param given? table Further fields for `test.start`. With `connect`, the node is a client.
---@return table node
function M.start(name, given)
  given = given or {}
  given.name = name
  given.script = M.SCRIPT:format(given.connect and "{ client = true }" or "{ members = 1 }")
  if given.connect then
    given.listen = false
  end
  local node = test.start(given)
  node:wait_for("own and node:ready(1)")
  return node
end

---Let the nodes own the map, and wait until they have equal shares. Their number must divide 256.
---@param nodes table[]
function M.share(nodes)
  test.group(nodes):eval("own()")
  nodes[1]:wait_for(([[
    local counts = {}
    for key, id in node:map("holt.owners.rooms"):pairs() do
      if math.type(key) then counts[id] = (counts[id] or 0) + 1 end
    end
    local equal = 0
    for _, count in pairs(counts) do
      if count == %d then equal = equal + 1 end
    end
    return equal == %d]]):format(256 // #nodes, #nodes))
end

---Insert the keys 1 to `count`, and ask each for its node.
---@param node table
---@param count integer
---@return table<string, integer[]> keys By the name of the node.
function M.fill(node, count)
  return node:eval(([[
    local keys = {}
    for key = 1, %d do
      assert(rooms:set(key, true))
      local name = assert(rooms:call(key))
      keys[name] = keys[name] or {}
      table.insert(keys[name], key)
    end
    return keys]]):format(count))
end

---Insert a key whose owner fails, and wait for that.
---@param nodes table[] All owning nodes.
---@param key string
---@param message string
---@return table node The one that has the key.
function M.fail(nodes, key, message)
  nodes[1]:eval(("assert(rooms:set(%s, %q))"):format(M.literal(key), message))
  return test.wait_until(function()
    for _, node in ipairs(nodes) do
      if node:eval(("here[%s] and node:status().owners[1].failing"):format(M.literal(key))) then
        return node
      end
    end
  end)
end

---@param text string Any bytes.
---@return string code In ASCII.
function M.literal(text)
  return '"' .. text:gsub(".", function(byte) return ("\\%03d"):format(byte:byte()) end) .. '"'
end

return M
