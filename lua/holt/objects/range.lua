--- The options `prefix`, `after` and `limit` of a loop over keys: checking them, and applying them to the entries of a transaction.
-- @module holt.objects.range
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local must = require("holt.util.must")
local options = require("holt.util.options")

local M = {}

M.RULES = { prefix = { "string" }, after = { "any" }, limit = { "integer", min = 0 } }

local unordered_at = setmetatable({}, { __mode = "k" }) ---@type table<table, string> By handle: the line of its last loop without a range.

---@class holt.KeyRange
---@field prefix? string
---@field after? string A key as bytes.
---@field limit? integer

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
  return { prefix = opts.prefix, after = after ~= nil and must(core.object_encode(handle[1], after, true)) or nil, limit = opts.limit }
end

---Warn of a loop whose `after` continues a first page without a range, which had another order.
---@param handle table
---@param what string
---@param range holt.KeyRange
function M.check_paging(handle, what, range)
  if range.limit or range.prefix or handle.spec.key ~= codecs.msgpack then
    return
  elseif not range.after then
    unordered_at[handle] = options.script_line()
  elseif unordered_at[handle] and unordered_at[handle] == options.script_line() then
    options.warn(what .. ": pages can skip or repeat keys, because the first page was not read in key order; give 'limit' to each page")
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
