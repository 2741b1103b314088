-- A rate limit that several nodes share: it counts each customer's requests in a window of time, on all nodes together.
--
--   holt run examples/limiter/limiter.lua --name a --listen :7601 --data false
--   holt run examples/limiter/limiter.lua --name b --connect :7601 --data false
local holt = require("holt")

local LIMIT, WINDOW = 5, 10 -- requests, seconds

local node = holt.node { cluster = { name = "limiter", members = 2 } }
local used = node:map("used", { ttl = 2 * WINDOW }) -- old counts expire

---Whether the customer may have one more request now: true and how many are left, or false.
function allow(customer) -- luacheck: ignore 111
  local key = ("%s %d"):format(customer, os.time() // WINDOW)
  local ok, is_allowed, left = node:txn(function(t)
    local count = t:get(used, key) or 0
    if count >= LIMIT then
      return false
    end
    t:set(used, key, count + 1)
    return true, LIMIT - count - 1
  end)
  if not ok then
    return nil, is_allowed -- the error, for example no majority
  end
  return is_allowed, left
end

assert(node:ready { timeout = 60 })
node:serve("hello", function(customer)
  local is_allowed, left = allow(customer) -- luacheck: ignore 113
  if not is_allowed then
    error("too many requests", 0)
  end
  return ("hello %s, %d left"):format(customer, left)
end)

print(("try, more than %d times: holt call hello ada --node %s"):format(LIMIT, node.name))
