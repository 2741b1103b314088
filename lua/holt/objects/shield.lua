--- Calls that acquire a lease or a lock. If the caller is canceled meanwhile, the lease or lock must be given back.
-- @module holt.objects.shield
local core = require("holt.core")

---@class holt.Shield
---@field take fun(): ...
---@field give_back fun(...)
---@field hurry? fun()
---@field state "awaited"|"told"|"abandoned" The caller waits, has got the results, or was canceled.
---@field results? table
local Shield = {}

---@param self holt.Shield
local function run(self)
  local results = table.pack(self.take())
  self.results = results
  if self.state == "abandoned" then
    self.give_back(table.unpack(results, 1, results.n))
  end
end

function Shield:__close()
  if self.state == "told" then
    return
  elseif self.results then
    core.go_quiet(self.give_back, table.unpack(self.results, 1, self.results.n))
    return
  end
  self.state = "abandoned"
  if self.hurry then
    self.hurry()
  end
end

---Run `take()` to its end, even if the caller is canceled. The caller gets its results; if the caller was canceled, `give_back`
---gets them.
---@param take fun(): ...
---@param give_back fun(...)
---@param hurry? fun() Runs at such a cancel, to make a `take` end that would wait for long.
---@return any ...
return function(take, give_back, hurry)
  local self <close> = setmetatable({ take = take, give_back = give_back, hurry = hurry, state = "awaited", results = nil }, Shield)
  local ok, err = core.go_quiet(run, self):join()
  core.raise_if_canceled()
  self.state = "told"
  if not ok then
    error(err, 0)
  end
  local results = assert(self.results)
  return table.unpack(results, 1, results.n)
end
