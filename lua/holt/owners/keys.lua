--- A host's copy of the keys of its map, each with its revision. It reads keys and values as bytes, so no codec can stop it.
--
-- After missed changes it lists the keys again. A key with another revision may have been removed meanwhile, so its owner restarts.
-- @module holt.owners.keys
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local watch = require("holt.objects.watch")

local M = {}

local PAGE_ENTRIES = 1000
local PAGE_BYTES = 1 << 20

---The revision that a key has in the cluster now.
---@param map holt.Map
---@param encoded_key string
---@param timeout number
---@return integer|nil revision Nil if the key is absent, or the read has failed.
---@return holt.Error? err
function M.read_revision(map, encoded_key, timeout)
  local box = object.view(map, codecs.raw, codecs.raw)
  local _ <close> = defer(core.object_close, box)
  local reading = { linearizable = true, timeout = timeout, try = true }
  local revision, problem = object.read(map, "entry", reading, core.object_item, box, encoded_key)
  if revision then
    return revision
  end
  return nil, problem
end

---@class holt.KeyPage
---@field keys string[] Encoded, in their order.
---@field revisions integer[]
---@field revision integer Of the state that it was read from.
---@field has_more boolean

---@param map holt.Map
---@param box holt.Box It decodes nothing.
---@param after? string
---@return holt.KeyPage
local function read_page(map, box, after)
  must(object.prepare(map, { linearizable = true }))
  local next_entry, _, _, view, revision = must(core.object_pairs(box, true, nil, after, PAGE_ENTRIES))
  local _ <close> = view
  local page = { keys = {}, revisions = {}, revision = revision, has_more = false }
  local bytes = 0
  for encoded_key, value, key_revision in next_entry do
    table.insert(page.keys, encoded_key)
    table.insert(page.revisions, key_revision)
    bytes = bytes + #encoded_key + #value
    if #page.keys == PAGE_ENTRIES or bytes >= PAGE_BYTES then
      page.has_more = true
      break
    end
  end
  return page
end

---@param host holt.OwnerHost
---@param map holt.Map
---@return integer revision The host has all changes up to it.
local function list(host, map)
  local box = object.view(map, codecs.raw, codecs.raw)
  local _ <close> = defer(core.object_close, box)
  local listed = {}
  local revision, after
  repeat
    local page = read_page(map, box, after)
    revision = revision or page.revision
    for i, encoded_key in ipairs(page.keys) do
      listed[encoded_key] = true
      host:list_key(encoded_key, page.revisions[i])
      after = encoded_key
    end
    core.sleep(0)
  until not page.has_more
  host:remove_keys(function(encoded_key) return not listed[encoded_key] end)
  return revision
end

---@param host holt.OwnerHost
---@param change holt.Change
local function apply(host, change)
  if change.type == "clear" then
    host:remove_keys(function(_, revision) return revision <= change.revision end)
  elseif change.type == "insert" or change.type == "update" then
    host:write_key(change.key, change.revision)
  else
    host:remove_key(change.key, change.revision)
  end
end

---The revision after which the host's last watch can be resumed.
---@param host holt.OwnerHost
---@return integer|nil
local function resumable_revision(host)
  local last = host.key_watch
  if last and last.cluster_id == core.cluster_id(host.node) and last.era == core.client_era(host.node) then
    return last.revision
  end
end

---@param host holt.OwnerHost
---@param changes holt.Watch
local function apply_all(host, changes)
  for change in changes do
    apply(host, change)
  end
end

---It returns when the handle of the map is closed, and raises the errors of its reads. The next call resumes where this one has stopped.
---@param host holt.OwnerHost
function M.follow(host)
  local map = host.map
  local since = resumable_revision(host)
  if not since then
    host.key_watch = nil
    since = list(host, map)
  end
  local changes <close> = watch.raw(map, since)
  host.key_watch = changes
  host.has_keys = true
  host.changed:wake_all()
  local ok, err = pcall(apply_all, host, changes)
  if errors.has_code(err, "compacted") then
    host.key_watch = nil
  elseif not ok then
    error(err, 0)
  end
end

return M
