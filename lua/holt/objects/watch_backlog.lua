--- The number of changes that a watch has not returned yet. Those that it has not fetched are read once more, only to count them.
-- @module holt.objects.watch_backlog
local core = require("holt.core")

local M = {}

local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision

local function is_wanted(watch, key_bytes)
  if key_bytes and watch.key_bytes then
    return key_bytes == watch.key_bytes
  elseif not watch.prefix or not key_bytes then
    return true
  end
  local _, key = core.object_decode(watch.map[1], key_bytes, true)
  return type(key) == "string" and key:sub(1, #watch.prefix) == watch.prefix
end

---@param watch table
---@param read fun(source: any, since: integer, prefix?: string): any, any As core.object_past.
---@param source any
local function count_on(watch, read, source)
  while not watch.is_over and not watch.map.closed do
    if watch.counted_upto <= watch.next then
      watch.counted_upto, watch.unfetched = watch.next, 0
    end
    local since = watch.counted_upto
    local list, upto = read(source, since, watch.prefix)
    if list == nil or upto <= since then
      return
    end
    local known_upto = math.max(watch.next, watch.counted_upto) -- Both may have moved during the read.
    for at = 1, list and #list or 0, FIELDS do
      if list[at + 4] > known_upto and is_wanted(watch, list[at + 1]) then
        watch.unfetched = watch.unfetched + 1
      end
    end
    watch.counted_upto = math.max(known_upto, upto)
    if list and #list == 0 and not watch.map.watches.peek then -- A member's list is empty only at the end.
      return
    end
  end
end

---Bring the count of a client up to date. It waits for the member.
---@param watch table
function M.ask(watch)
  if not watch.map.watches.peek then
    count_on(watch, core.object_past, watch.map[1])
  end
end

---It does not wait, so at a client it is as of the last `ask`.
---@param watch table
---@return integer
function M.of(watch)
  if not watch.began then
    return 0
  end
  local source = watch.map.watches
  if source.peek and not watch.waiter then
    count_on(watch, source.peek, source)
  end
  local fetched = #watch.waiting - watch.at + 1
  return fetched + (watch.counted_upto > watch.next and watch.unfetched or 0)
end

---Count anew, up to a revision. It may wait.
---@param watch table
---@param last? integer
---@return integer|nil count nil if `last` is unknown, or the changes cannot be read.
function M.upto(watch, last)
  if not last then
    return nil
  end
  local count, since = 0, watch.next
  for at = watch.at, #watch.waiting do
    count = count + (watch.waiting[at].revision <= last and 1 or 0)
  end
  while since < last do
    local list, upto = core.object_past(watch.map[1], since, watch.prefix)
    if not list or upto <= since then
      return nil
    end
    for at = 1, #list, FIELDS do
      if list[at + 4] <= last and is_wanted(watch, list[at + 1]) then
        count = count + 1
      end
    end
    since = upto
  end
  return count
end

return M
