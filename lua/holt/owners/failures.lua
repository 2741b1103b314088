--- The failing keys of one host.
--
-- A key fails from an error of its function until a later start serves, returns, or has run for `RECOVERY` seconds.
-- @module holt.owners.failures
local core = require("holt.core")
local errors = require("holt.errors")
local log_limit = require("holt.script.log_limit")
local records = require("holt.script.records")
local show = require("holt.util.show")
local terms = require("holt.script.terms")

local M = {}

local ERROR_BYTES = 300
local LISTED_MAX = 10 -- Keys in the node's status.

---Seconds for which a function must run to count as recovered.
M.RECOVERY = terms.RECOVERY

---@class holt.FailingKey
---@field key string As text.
---@field is_string? true The key is a string. This tells `"42"` from `42`, which have the same text.
---@field error string

---@class holt.KeyFailure: holt.FailingKey
---@field restarted_at? number When the function has started again.

---@class holt.OwnerFailures
---@field log holt.LogLimit All keys share the code, so one cause can make thousands fail at once.
---@field private by_key table<string, holt.KeyFailure> By encoded key.
local Failures = {}
Failures.__index = Failures

---@param map holt.Map
---@return holt.OwnerFailures
function M.new(map)
  local label = ("%s: map '%s'"):format(map.node.name, map.name)
  return setmetatable({ by_key = {}, log = log_limit.new(map.node, label, "errors of owners") }, Failures)
end

---@param encoded_key string
---@param key any
---@param err any
function Failures:add(encoded_key, key, err)
  self.by_key[encoded_key] = {
    key = records.key_text(key),
    is_string = type(key) == "string" or nil,
    error = show.utf8(show.cut(errors.text(err), ERROR_BYTES)),
  }
end

---@param encoded_key string
function Failures:remove(encoded_key)
  self.by_key[encoded_key] = nil
end

---@param encoded_key string
function Failures:note_restart(encoded_key)
  local failure = self.by_key[encoded_key]
  if failure then
    failure.restarted_at = core.now()
  end
end

---@param failure holt.KeyFailure
---@param now number
---@return boolean
local function has_recovered(failure, now)
  return failure.restarted_at ~= nil and now - failure.restarted_at >= M.RECOVERY
end

---@param encoded_key string
---@return string|nil error Nil unless the key fails.
function Failures:error_of(encoded_key)
  local failure = self.by_key[encoded_key]
  if failure and not has_recovered(failure, core.now()) then
    return failure.error
  end
end

---Keep `list` sorted and short. Sorting all failures would hold the loop.
---@param list holt.FailingKey[]
---@param failure holt.KeyFailure
local function insert_if_early(list, failure)
  local place = #list + 1
  while place > 1 and failure.key < list[place - 1].key do
    place = place - 1
  end
  if place <= LISTED_MAX then
    table.insert(list, place, { key = failure.key, is_string = failure.is_string, error = failure.error })
    list[LISTED_MAX + 1] = nil
  end
end

---@return integer count
---@return holt.FailingKey[] first The first few, in the order of their texts.
function Failures:summary()
  local now = core.now()
  local count = 0
  local first = {}
  for _, failure in pairs(self.by_key) do
    if not has_recovered(failure, now) then
      count = count + 1
      insert_if_early(first, failure)
    end
  end
  return count, first
end

return M
