--- A small TCP balancer, for real processes and for a simulated machine.
local holt = require("holt")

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
      return connection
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

---Forwards each connection to the first of `candidates()` that accepts it.
---@param address string
---@param candidates fun(): string[]
---@return holt.Server
function M.listen(address, candidates)
  return assert(holt.net.listen(address, function(near)
    local far <close> = connect_to_first(candidates())
    if far then
      local answers = holt.go(pipe, far, near)
      pipe(near, far)
      answers:join()
    end
  end))
end

return M
