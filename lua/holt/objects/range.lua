--- The options `prefix`, `after` and `limit` of a loop over keys: checking them, and applying them to the entries of a transaction.
-- @module holt.objects.range
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local options = require("holt.util.options")

local M = {}

local FIRST = loop.FIRST

M.RULES = { prefix = { "string" }, after = { "any" }, limit = { "integer", min = 0 } }

---By handle: the latest keys of its last loop without a range. A page may read one key more than it shows.
---@type table<table, fun(): any, any>
local unordered = setmetatable({}, { __mode = "k" })
local iterators = setmetatable({}, { __mode = "kv" }) ---@type table<table, function> By handle: the iterator of that loop.

---@class holt.KeyRange
---@field prefix? string
---@field after? string A key as bytes.
---@field limit? integer

---@param handle table
---@param what string
---@param after any
local function check_paging(handle, what, after)
  local latest_keys, iterator = unordered[handle], iterators[handle]
  unordered[handle] = nil
  if not latest_keys or after == nil then
    return
  elseif iterator and loop.is_in_for(coroutine.running(), iterator) then -- An inner loop is no next page.
    return
  end
  local previous, last = latest_keys()
  if last ~= nil and (after == last or after == previous) then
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

---As `loop.over`, for the entries of a view. It notes how far a loop without a range gets, because a page with `after` has another order.
---@param handle table
---@param range holt.KeyRange
---@param next_entry function
---@param view any
---@param gives_values boolean It leaves the keys out.
---@return function iterator
---@return nil
---@return table first
function M.over(handle, range, next_entry, view, gives_values)
  local previous, last
  local function iterator(_, control)
    if control == FIRST then
      loop.enter(iterator, view)
    end
    local key, value = next_entry()
    previous, last = last, key
    if gives_values then
      return value
    end
    return key, value
  end
  if not next(range) and handle.spec.key == codecs.msgpack then
    iterators[handle] = iterator
    unordered[handle] = function() return previous, last end
  end
  return iterator, nil, FIRST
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
