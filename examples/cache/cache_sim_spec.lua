-- Tags: redis
local test = require "holt.test"

-- A table stands in for Redis.
local function without_redis()
  local entries = {}
  require("holt").redis = function()
    return {
      get = function(key) return entries[key] end,
      set = function(key, value) entries[key] = value end,
      remove = function(key) entries[key] = nil end,
      clear = error, size = error, keys = error, -- the script needs none of these
    }
  end
end

test.sim("two nodes that make a page at once agree on one, and do without the cache when cut off", {
  script = "examples/cache/cache.lua", nodes = 2, args = { "6379" }, setup = without_redis,
}, function(s)
  s:ready()
  s:go("n1", "print('got ' .. page('news'))")
  assert.equal(s:eval("n2", "page('news')"), s:wait_output("n1", "got (.-)\n"))
  s:cut()
  assert.equal("the page sports, made by n2", s:eval("n2", "page('sports')"))
end)
