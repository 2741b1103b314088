--- The readers of `core` on an offline copy. Each takes the copy, and then the arguments of the reader of its name.
-- @module holt.backend.client.copy.readers
local core = require("holt.core")
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local object = require("holt.objects.object")
local snapshots = require("holt.backend.client.snapshot")
local targets = require("holt.backend.client.target")

local M = {}

local PAGE = 256 -- entries

---@param copy holt.Copy
---@param box holt.Box
---@param key? string
---@return holt.Entries|nil
---@return holt.Error? err
local function tree_of(copy, box, key)
  local pinned = copy.pinned[coroutine.running()]
  if pinned and key then
    return pinned
  end
  return copy:await(key, snapshots.take_timeout(targets.of(box)))
end

---@param copy holt.Copy
---@param box holt.Box
---@param key any
---@return integer|nil revision
---@return any value
function M.object_item(copy, box, key)
  local bytes, problem = core.object_encode(box, key, true)
  if not bytes then
    return nil, problem
  end
  local tree, err = tree_of(copy, box, bytes)
  if not tree then
    return nil, err
  end
  local revision, stored = tree:get(bytes)
  if not stored then
    return nil
  end
  local ok, value = core.object_decode(box, stored)
  return ok and revision, value
end

---Run `f(map, keys)` on one revision, which has the client's earlier writes to these keys.
---A write that is answered while `f` runs would make its next read wait for a newer revision, so `f` reads from a tree of its own.
---@param copy holt.Copy
---@param map holt.Map
---@param keys any[]
---@param f function
---@return any ...
function M.with_keys(copy, map, keys, f)
  local deadline = core.now() + snapshots.take_timeout(targets.of(map[1]))
  local before
  repeat
    before = copy.entries
    for _, key in ipairs(keys) do
      local tree, err = copy:await(core.object_encode(map[1], key, true), math.max(0, deadline - core.now()))
      if not tree then
        return nil, err
      end
    end
  until copy.entries == before
  if not before then -- There are no keys.
    return f(map, keys)
  end
  local thread, view = coroutine.running(), before:share()
  copy.pinned[thread] = view
  local _ <close> = defer(function()
    copy.pinned[thread] = nil
    entries.free(view)
  end)
  return f(map, keys)
end

---@param copy holt.Copy
---@param box holt.Box
---@return any ...
function M.object_size(copy, box)
  local tree, err = tree_of(copy, box)
  if not tree then
    return nil, err
  end
  return tree:size(), copy.revision
end

---@param copy holt.Copy
---@param box holt.Box
---@param since? integer
---@return any ...
function M.object_past(copy, box, since)
  local tree, err = tree_of(copy, box)
  if not tree then
    return nil, err
  end
  return copy.history:after(since or copy.revision)
end

---@param copy holt.Copy
---@param box holt.Box
---@param is_raw? boolean|"ordered"
---@param prefix? string
---@param after? string
---@param limit? integer
---@return any ...
function M.object_pairs(copy, box, is_raw, prefix, after, limit)
  local tree, err = tree_of(copy, box)
  if not tree then
    return nil, err
  end
  local view = tree:share(targets.of(box).has_prefixes and prefix or nil)
  local left = limit or math.maxinteger
  local page, last = view:scan(after, false, math.max(1, math.min(left, PAGE)), 0)
  local at = 1
  local function next_entry(with_revision)
    if at > #page and last then
      at, page, last = 1, view:scan(last, false, PAGE, 0)
    end
    if at > #page or left == 0 then
      return entries.free(view)
    end
    local key, value, revision, following = core.page_entry(page, at)
    at, left = following, left - 1
    if is_raw then
      return key, object.decoded(box, value), revision
    elseif with_revision then
      return object.decoded(box, key, true), object.decoded(box, value), revision
    end
    return object.decoded(box, key, true), object.decoded(box, value)
  end
  return next_entry, nil, nil, defer(entries.free, view), copy.revision
end

return M
