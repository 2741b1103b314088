--- A member compares one revision of a map with a client's offline copy: see holt.backend.client.copy.compare.
-- It holds that revision among the client's views. A question about a revision that it does not hold gives false.
-- @module holt.backend.server.copies
local core = require("holt.core")
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local must = require("holt.util.must")
local targets = require("holt.backend.server.targets")
local views = require("holt.backend.server.views")
local watches = require("holt.backend.server.watches")

local M = { now = {}, later = {} }

local CHUNK, PARTS = 4096, 8 -- The entries of a chunk, and the parts into which a range is split.
local RANGES_MAX, REPLY_BYTES = 256, 128 << 10
local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision
local CHANGE_COST, CHUNK_COST, REMOVAL_COST = 18, 100, 1200 -- Bytes on the link, beside keys and values.
local SAVING_MIN = 4096 -- For fewer bytes, listeners are not deprived of the single changes.

---@param asker holt.Asker
---@param id integer
---@return holt.Entries|nil
local function held(asker, id)
  local view = views.use(asker, id)
  if not view then
    return nil
  end
  must(asker:may_read(view.name))
  return view.entries
end

---@param asker holt.Asker
---@param id integer
---@param text string
---@param prefix? string
---@return integer revision
function M.now.open(asker, id, text, prefix)
  local target = targets.of(asker, text)
  assert(target.kind == "map" and math.type(id) == "integer", "not a map and an id")
  local tree = must(core.object_entries(target.ordered, prefix, true))
  local view = defer(entries.free, tree) --[[@as table]]
  view.name, view.entries = target.name, tree
  views.hold(asker, id, view)
  return must(core.cluster_revision(asker.node))
end

---The next chunk, as from `entries:scan`.
---@param asker holt.Asker
---@param id integer
---@param after string|false
---@param since integer
---@return any ...
function M.now.chunk(asker, id, after, since)
  local tree = held(asker, id)
  if not tree then
    return false
  end
  return tree:scan(after, false, CHUNK, since)
end

---@param tree holt.Entries
---@param after string|false
---@param upto string|false
---@param count integer
---@return string|table[] detail
local function detail_of(tree, after, upto, count)
  if count <= PARTS then
    local page, last = tree:scan(after, upto, PARTS, 0)
    if not last then
      return page
    end
  end
  local parts = {}
  repeat
    assert(#parts < PARTS, "not a part of a chunk")
    local _, last, found, hash = tree:scan(after, upto, (count + PARTS - 1) // PARTS)
    parts[#parts + 1] = { last, found, hash }
    after = last
  until not last
  return parts
end

---For each of the first ranges its entries as a page if they are few, or else the last key, count and hash of each of its parts.
---@param asker holt.Asker
---@param id integer
---@param ranges holt.CopyRange[]
---@return (string|table[])[]|false details
function M.now.split(asker, id, ranges)
  local tree = held(asker, id)
  if not tree then
    return false
  end
  local details, bytes, walked = {}, 0, 0
  for i = 1, math.min(#ranges, RANGES_MAX) do
    local after, upto, count = table.unpack(ranges[i], 1, 3)
    details[i] = detail_of(tree, after, upto, count)
    bytes = bytes + #must(core.msgpack_encode(details[i]))
    walked = walked + math.max(count, 0)
    if bytes >= REPLY_BYTES or walked >= CHUNK then
      break
    end
  end
  return details
end

---Whether a comparison costs clearly fewer bytes than the retained changes after a revision, as when few keys have changed often.
---It says no if listeners would miss a clear, or if the difference is too large to be told to them.
---@param target holt.ServedTarget
---@param since integer
---@param prefix? string
---@param limits { keys: integer, bytes: integer } Of the difference, with old and new values.
---@return boolean
local function is_cheaper(target, since, prefix, limits)
  local present = must(core.cluster_revision(target.node))
  local firsts, lasts, saving = {}, {}, 0 -- By key, the lengths of its first and last value; false where it is absent.
  while since < present do
    local list, upto = watches.past(target, since, prefix)
    if not list then
      return false
    end
    for at = 1, #list, FIELDS do
      local type, key, old, new = table.unpack(list, at, at + 3)
      if type == "clear" then
        return false
      elseif firsts[key] == nil then
        firsts[key] = old and #old
      end
      lasts[key] = new and #new
      saving = saving + CHANGE_COST + #key + #(old or "") + #(new or "")
    end
    since = upto
    core.sleep(0)
  end
  local keys, bytes = 0, 0
  for key, last in pairs(lasts) do
    local first = firsts[key]
    if first or last then
      keys, bytes = keys + 1, bytes + (first or 0) + (last or 0)
      saving = saving - CHANGE_COST - #key - (first or 0) - (last or REMOVAL_COST)
    end
  end
  if keys > limits.keys or bytes > limits.bytes then
    return false
  end
  return saving > SAVING_MIN + must(core.object_size(target.box)) // CHUNK * CHUNK_COST
end

---The first question of a copy. The client has passed a barrier, so this member does not lag behind the copy.
---@param asker holt.Asker
---@param text string
---@param since? integer The revision of the copy, if it has one of this cluster.
---@param prefix? string
---@param limits { keys: integer, bytes: integer }
---@param mark? integer It has vouched for that revision.
---@return boolean is_cheaper Whether to compare, although the changes may be retained.
---@return string? verdict Whether the cluster's history has that revision, as from core.cluster_judge.
function M.later.is_cheaper(asker, text, since, prefix, limits, mark)
  local target = targets.of(asker, text)
  assert(target.kind == "map", "not a map")
  if not since then
    return false
  end
  local verdict = must(core.cluster_judge(asker.node, mark, since))
  return verdict ~= "other" and is_cheaper(target, since, prefix, limits), verdict
end

return M
