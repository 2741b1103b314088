--- Calls that acquire a lease or a lock. If the caller is canceled meanwhile, the lease or lock must be given back.
-- @module holt.objects.shield
local core = require("holt.core")
local defer = require("holt.util.defer")

---Run `take()` to its end, even if the caller is canceled. The caller gets its results; if the caller was canceled, `give_back`
---gets them.
---@param take fun(): ...
---@param give_back fun(...)
---@param hurry? fun() Runs at such a cancel, to make a `take` end that would wait for long.
---@return any ...
return function(take, give_back, hurry)
  local results, is_told, is_alone = nil, false, false
  local task = core.go_quiet(function()
    results = table.pack(take())
    if is_alone then
      give_back(table.unpack(results, 1, results.n))
    end
  end)
  local _ <close> = defer(function()
    if not is_told and results then
      core.go_quiet(give_back, table.unpack(results, 1, results.n))
    elseif not is_told then
      is_alone = true
      if hurry then
        hurry()
      end
    end
  end)
  local ok, err = task:join()
  core.raise_if_canceled()
  is_told = true
  if not ok then
    error(err, 0)
  end
  return table.unpack(results, 1, results.n)
end
