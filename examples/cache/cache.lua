-- A cache in Redis that several nodes share: a missing page is made once, and all nodes get an event when it changes.
--
--   redis-server --bind 127.0.0.1 --port 6379 --save ""
--   holt run examples/cache/cache.lua --name a --listen :7601 --data false -- 6379
--   holt run examples/cache/cache.lua --name b --connect :7601 --data false -- 6379
--
-- The entries lie in Redis, outside of the nodes' memory; the operations go through the cluster's log, so that two nodes
-- that make the same page at the same time agree on one.
local holt = require("holt")

local node = holt.node { cluster = { name = "cache", members = 2 } }
local pages = node:remote_map("pages", { store = holt.redis { port = tonumber(arg[1]) }, request_timeout = 1 })

assert(node:ready { timeout = 60 })
pages:on("insert", function(name, text)
  print(("%s is cached: %s"):format(name, text))
end)
pages:on("remove", function(name)
  print(name .. " is out of date")
end)

local function make(name)
  holt.sleep(0.05) -- a slow question to a database
  return ("the page %s, made by %s"):format(name, node.name)
end

-- The page from the cache, or a new one.
function page(name) -- luacheck: ignore 111
  local text, err = pages:get(name, { try = true })
  if err then
    return make(name) -- the cache is unavailable: slower, but still correct
  elseif text then
    return text
  end
  text = make(name)
  local is_new, found = pages:insert(name, text)
  return is_new == false and found or text
end

-- Call this when the content of the page has changed.
function forget(name) -- luacheck: ignore 111
  return pages:remove(name)
end

print("ready")
print(([[try: holt eval 'page("home")' --node %s]]):format(node.name))
