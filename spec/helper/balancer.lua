--- A small TCP balancer, for real processes and for a simulated machine.
local holt = require("holt")
local lists = require("holt.util.lists")

local M = {}

local function pipe(from, to)
  for bytes in function() return from:read() end do
    to:write(bytes)
  end
  to:shutdown()
end

local function connect_to_first(addresses)
  for _, address in ipairs(addresses) do
    local connection = holt.net.connect(address, { timeout = 0.5 })
    if connection then
      return connection, address
    end
  end
end

---Returns a copy of the list in a random order.
function M.shuffled(addresses)
  local list = {}
  for index, address in ipairs(addresses) do
    table.insert(list, math.random(index), address)
  end
  return list
end

---Returns a copy of the list that begins after the address of the previous connection.
function M.rotated(addresses, previous)
  local offset = previous and lists.find(addresses, previous) or 0
  local list = {}
  for index = 1, #addresses do
    list[index] = addresses[(offset + index - 1) % #addresses + 1]
  end
  return list
end

---Forwards each connection to the first backend that accepts it.
---@param address string
---@param backends string[]
---@param order fun(backends: string[], previous?: string): string[]
---@return holt.Server
function M.listen(address, backends, order)
  local previous
  return assert(holt.net.listen(address, function(near)
    local far <close>, backend = connect_to_first(order(backends, previous))
    if far then
      previous = backend
      local answers = holt.go(pipe, far, near)
      pipe(near, far)
      answers:join()
    end
  end))
end

return M
