--- The options `prefix`, `after` and `limit` of a loop over keys: checking them, and applying them to the entries of a transaction.
-- @module holt.objects.range
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local must = require("holt.util.must")
local options = require("holt.util.options")

local M = {}

M.RULES = { prefix = { "string" }, after = { "any" }, limit = { "integer", min = 0 } }

---By handle: the latest keys of its last loop without a range. A page may read one key more than it shows.
---@type table<table, { previous: any, last: any }>
local unordered = setmetatable({}, { __mode = "k" })

---@class holt.KeyRange
---@field prefix? string
---@field after? string A key as bytes.
---@field limit? integer

---@param handle table
---@param what string
---@param after any
local function check_paging(handle, what, after)
  local position = unordered[handle]
  unordered[handle] = nil
  if not position or position.last == nil then
    return
  elseif after ~= nil and (after == position.last or after == position.previous) then
    options.warn(what .. ": pages can skip or repeat keys, because the first page was not read in key order; give 'limit' to each page")
  end
end

---@param handle table A map or record.
---@param what string The function, for a message: "map:pairs"
---@param opts { prefix?: string, after?: any, limit?: integer } They fit RULES.
---@return holt.KeyRange
function M.new(handle, what, opts)
  local key_codec, after = handle.spec.key, opts.after
  if opts.prefix and key_codec ~= codecs.raw and key_codec ~= codecs.msgpack then
    local text = "%s: option 'prefix' needs the key codec msgpack or raw; with another codec, compare the keys in the loop"
    error(text:format(what), options.script_level())
  elseif after ~= after then
    error(("%s: option 'after' is not a number (NaN); give the last key of the previous page"):format(what), options.script_level())
  end
  check_paging(handle, what, after)
  return { prefix = opts.prefix, after = after ~= nil and must(core.object_encode(handle[1], after, true)) or nil, limit = opts.limit }
end

---Note how far a loop without a range gets. It has another order than a page that continues it with `after`.
---@param handle table
---@param range holt.KeyRange
---@param next_entry function
---@return function next_entry
function M.track(handle, range, next_entry)
  if next(range) or handle.spec.key ~= codecs.msgpack then
    return next_entry
  end
  local position = {}
  unordered[handle] = position
  return function()
    local key, value = next_entry()
    position.previous, position.last = position.last, key
    return key, value
  end
end

---The keys that lie in a range, in its order.
---@param handle table
---@param range holt.KeyRange
---@param keys string[] As bytes.
---@return string[]
function M.select(handle, range, keys)
  local wanted = {}
  for i, place in ipairs(core.object_select(handle[1], keys, range.prefix, range.after, range.limit)) do
    wanted[i] = keys[place]
  end
  return wanted
end

return M
