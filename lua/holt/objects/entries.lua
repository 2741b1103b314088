--- Helpers for the trees of `core.object_entries`, and for their pages. In a page, revision 0 removes the key.
-- @module holt.objects.entries
local core = require("holt.core")

local M = {}

---One entry of a page; without a value, a removal.
---@param key string
---@param value string|false
---@param revision integer
---@return string
function M.pack(key, value, revision)
  return string.pack("<s4s4i8", key, value or "", value and revision or 0)
end

---@param entries holt.Entries
local function drain(entries)
  while entries:drain() do
    core.sleep(0)
  end
  entries:close()
end

---Free a tree without holding up the loop.
---@param entries? holt.Entries
function M.free(entries)
  if entries and entries:drain() then
    core.go_uncounted(drain, entries)
  end
end

---An iterator over the pages that `step(place)` gives with the next place. The loop turns between two pages.
---@param step fun(place?: string): string, string|false
---@return fun(): string|nil
local function paced(step)
  local page, place
  return function()
    if page and not place then
      return nil
    elseif page then
      core.sleep(0)
    end
    page, place = step(place or nil)
    return page
  end
end

---The pages of the keys above `after`, up to `upto`.
---@param entries holt.Entries
---@param after? string|false
---@param upto? string|false
---@return fun(): string|nil
function M.pages(entries, after, upto)
  return paced(function(place)
    local page, last = entries:scan(place or after, upto, nil, 0)
    return page, last
  end)
end

---The pages that turn `old` into `new`. Some may be empty.
---@param old holt.Entries
---@param new holt.Entries
---@return fun(): string|nil
function M.difference(old, new)
  return paced(function(place)
    return new:diff(old, place)
  end)
end

return M
