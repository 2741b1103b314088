--- The `readers` of a client's backend: a reader of `core` calls the function of its name here, which asks the member. Keys and
-- values travel as bytes, so codecs run here.
-- @module holt.backend.client.reads
local core = require("holt.core")
local snapshots = require("holt.backend.client.snapshot")
local object = require("holt.objects.object")
local isolation = require("holt.objects.object.isolation")
local reading = require("holt.objects.object.reading")
local targets = require("holt.backend.client.target")
local views = require("holt.backend.client.view")

local M = {}

local PAGE, PAGE_MAX = 32 << 10, 512 << 10 -- bytes of a loop's second page, and of later ones, which double while they come quickly
local LOOKUP_PAGE = 16 << 10 -- A member declines a lookup for a record of more bytes.
local COUNT = core.constants.place.count
local NO_OPTIONS = {}

local running = isolation.running
local encode, decode, decoded = core.msgpack_encode, core.msgpack_decode, object.decoded

---@param target holt.Target
---@param reader string
---@return string
local function read_of(target, reader, ...)
  return (assert(encode(reader, target.text, ...)))
end

---@param reply string|nil
---@param err? holt.Error
---@return any ...
local function results(reply, err)
  if not reply then
    return nil, err
  end
  return select(2, assert(decode(reply)))
end

---@param target holt.Target
---@param reader string
---@return any ...
local function read(target, reader, ...)
  views.tidy()
  return results(snapshots.read(target, read_of(target, reader, ...)))
end

---@param box holt.Box
---@param revision integer|nil
---@param bytes any
---@param is_turn_out? boolean The updates of its key take turns.
---@return integer|nil revision
---@return any value
local function item_of(box, revision, bytes, is_turn_out)
  local snapshot = is_turn_out and snapshots.of(targets.of(box).node)
  if snapshot then
    snapshot.has_met_turn = true
  end
  if not revision then
    return nil, bytes
  end
  local ok, value = core.object_decode(box, bytes)
  return ok and revision, value
end

---@param box holt.Box
---@param reader string
---@param key any
---@return any ...
local function read_key(box, reader, key)
  local bytes, err = core.object_encode(box, key, true)
  if not bytes then
    return nil, err
  end
  return read(targets.of(box), reader, bytes)
end

---Ask with a lookup (runtime/consensus/clients/lookup.h), which is much cheaper than the general reads.
---@param target holt.Target
---@param is_one_question boolean
---@param question? string
---@param err? holt.Error Why there is no question.
---@return string|nil reply Nil without an error: the caller uses the general reads.
---@return holt.Error? err
local function look_up(target, is_one_question, question, err)
  if not question then
    return nil, err
  end
  views.tidy()
  return snapshots.look_up(target, question, is_one_question)
end

---The same for a reply of this form about the whole object. A snapshot read needs a stamp for that, which a lookup lacks.
---@param box holt.Box
---@param form "figures"|"page"
---@return string|nil reply
---@return holt.Error? err
local function look_up_object(box, form)
  local target = targets.of(box)
  if snapshots.of(target.node) then
    return nil
  end
  return look_up(target, true, core.lookup_of_form(box, form))
end

--- Values and figures -------------------------------------------------------------------------------------------------

---@param box holt.Box
---@param key any
---@return integer|nil revision
---@return any value
function M.object_item(box, key)
  local target = targets.of(box)
  local snapshot = snapshots.of(target.node)
  if not snapshot then
    local reply, err = look_up(target, true, core.lookup_of_key(box, key))
    if reply then
      return core.lookup_item(box, reply)
    elseif err then
      return nil, err
    end
  end
  local bytes, problem = core.object_encode(box, key, true)
  if not bytes then
    return nil, problem
  end
  local item = read_of(target, "object_item", bytes)
  views.tidy()
  if snapshot and not snapshot.at then
    local ok, err = snapshots.prefetch_items(box, { bytes }, { item })
    if not ok then
      return nil, err
    end
  end
  return item_of(box, results(snapshots.read(target, item)))
end

---@param box holt.Box
---@param keys string[] As bytes.
---@return true|nil ok
---@return holt.Error? err
function M.prefetch_items(box, keys)
  local target = targets.of(box)
  local reads = {}
  for i, key in ipairs(keys) do
    reads[i] = read_of(target, "object_item", key)
  end
  return snapshots.prefetch_items(box, keys, reads)
end

---The most common read goes straight to its lookup. It gives the results of `reading.read`, which takes every unusual case.
---@param map holt.Map
---@param key any
---@param opts? holt.ReadOptions
---@return any ...
function M.get(map, key, opts)
  local box = map[1]
  local target = targets.of(box)
  local is_unusual = running.body or target.copy or snapshots.of(target.node)
  local question = not is_unusual and core.lookup_of_key(box, key)
  if not question then
    return reading.read(map, "get", opts, core.object_get, box, key)
  end
  opts = opts or NO_OPTIONS
  views.tidy()
  local reply, err = snapshots.look_up(target, question, true, not reading.is_stale(map, opts))
  local revision, value
  if reply then
    revision, value = core.lookup_item(box, reply)
  elseif not err then
    revision, value = item_of(box, read_key(box, "object_item", key))
  end
  if revision then
    return value
  end
  err = err or value
  if err then
    return reading.conclude(map, opts, nil, err)
  end
  return nil
end

---@param box holt.Box
---@param key any
---@return any ...
function M.object_get(box, key)
  local revision, value = M.object_item(box, key)
  if revision or value == nil then
    return value
  end
  return nil, value
end

---@param box holt.Box
---@return integer|nil revision
---@return any item
function M.object_peek(box)
  return item_of(box, read(targets.of(box), "object_peek"))
end

---@param box holt.Box
---@param key any
---@return any ...
function M.object_ttl(box, key)
  return read_key(box, "object_ttl", key)
end

---@param box holt.Box
---@param key any
---@return "expires"|"none"|"no_ttl"|nil
---@return holt.Error? err
function M.expiry_of(box, key)
  local target = targets.of(box)
  local bytes = assert(core.object_encode(box, key, true))
  local item = read_of(target, "object_item", bytes)
  local reply, err = assert(snapshots.of(target.node)).replies[item], nil ---@type string|nil, holt.Error?
  if not reply then -- The transaction has read the entry from a copy of the whole map.
    reply, err = snapshots.read(target, item)
  end
  if not reply then
    return nil, err
  end
  local _, _, _, expires = results(reply)
  if expires ~= nil then
    return expires and "expires" or "none"
  end
  -- This read has no stamp, because a stamp would make the transaction depend on the whole map.
  local ttl, problem = results(snapshots.ask(target, "reads.one", 0, read_of(target, "object_ttl", bytes)))
  if ttl == nil then
    return nil, problem
  end
  return ttl and "expires" or "no_ttl"
end

---@param box holt.Box
---@param since? integer
---@param prefix? string
---@return any ...
function M.object_past(box, since, prefix)
  local target = targets.of(box)
  return read(target, "object_past", since, target.has_prefixes and prefix or nil)
end

---@param box holt.Box
---@return any ...
function M.object_size(box)
  local target = targets.of(box)
  if target.kind == "map" or target.kind == "record" then
    local reply, err = look_up_object(box, "figures")
    if reply then
      local size, revision, side_count = string.unpack("<xi8i8i8", reply)
      return size, revision, side_count
    elseif err then
      return nil, err
    end
  end
  return read(target, "object_size")
end

---@param box holt.Box
---@param place integer
---@return any ...
function M.object_number(box, place)
  if place == COUNT then
    local reply, err = look_up_object(box, "figures")
    if reply then
      local _, _, _, number = string.unpack("<xi8i8i8i8", reply)
      return number
    elseif err then
      return nil, err
    end
  end
  return read(targets.of(box), "object_number", place)
end

for _, reader in ipairs({ "object_expired", "object_ends", "object_marks", "object_old_keys", "object_jobs" }) do
  M[reader] = function(box, ...)
    return read(targets.of(box), reader, ...)
  end
end

for _, reader in ipairs({ "queue_job", "queue_first_of_key", "queue_remembers", "queue_tenant" }) do
  M[reader] = function(node, name, ...)
    local target = targets.named(node, "queue", name)
    if not target then
      return reader == "queue_remembers" and 0 or nil
    end
    return read(target, reader, ...)
  end
end

---@param node holt.Node
---@param name? string
---@param is_needed? boolean
---@param kind? integer
---@param prefix? string
---@param most? integer
---@return any ...
function M.cluster_objects(node, name, is_needed, kind, prefix, most)
  return read(targets.all(node), "cluster_objects", name, is_needed, kind, prefix, most)
end

---It raises its error, since it has none at a member.
---@param node holt.Node
---@param most integer
---@param from? string
---@param prefix? string
---@return holt.QueueFigures[]
function M.queue_figures(node, most, from, prefix)
  local list, err = read(targets.all(node), "queue_figures", most, from, prefix)
  return list or error(err, 0)
end

--- Views --------------------------------------------------------------------------------------------------------------

---@param target holt.Target|nil
---@param reader string
---@return holt.ClientView|nil view
---@return any about Or the error.
---@return string? page
local function open(target, reader, ...)
  if not target then
    return nil
  end
  views.tidy()
  local opening = read_of(target, reader, ...)
  local id, revision, about, page, is_last = results(snapshots.read(target, opening, true))
  if not id then
    return nil, revision
  end
  return views.new(target, opening, id, revision, is_last), about, page
end

---@param node holt.Node
---@param name string
---@param with_initial? boolean
---@return any ...
function M.object_view(node, name, with_initial)
  return open(targets.named(node, "object", name), "object_view", with_initial)
end

---@param node holt.Node
---@param name string
---@param state? string
---@param filter? holt.ViewFilter
---@return any ...
function M.queue_view(node, name, state, filter)
  return open(targets.named(node, "queue", name), "queue_view", state, filter)
end

---As `open`, for a loop over all fields of a record. Most records fit into a lookup.
---@param box holt.Box
---@param is_raw boolean
---@return holt.ClientView|nil view
---@return any revision Or the error.
---@return string? page
local function open_record(box, is_raw)
  local target = targets.of(box)
  if not target.is_large then
    local reply, err = look_up_object(box, "page")
    if reply then
      local revision, position = string.unpack("<xi8", reply)
      return views.CLOSED, revision, reply:sub(position)
    elseif err then
      return nil, err
    end
  end
  local view, revision, page = open(target, "object_pairs", is_raw, nil, nil, nil)
  target.is_large = page ~= nil and #page >= LOOKUP_PAGE
  return view, revision, page
end

---@param box holt.Box
---@param is_raw? boolean|"ordered"
---@param prefix? string
---@param after? string
---@param limit? integer
---@return any ...
function M.object_pairs(box, is_raw, prefix, after, limit)
  local target = targets.of(box)
  local view, revision, page
  local is_range = prefix or after or limit
  if target.kind == "record" and not is_range then
    view, revision, page = open_record(box, is_raw == true)
  else
    view, revision, page = open(target, "object_pairs", is_raw == true, target.has_prefixes and prefix or nil, after, limit)
  end
  if not view or not page then
    return nil, revision
  end
  local at, count, bytes = 1, 0, PAGE
  local function next_entry(with_revision)
    while at > #page do
      if view.is_closed then
        return
      end
      local began = core.now()
      local more, is_last = view:turn("entries", bytes)
      page, at = more, 1
      bytes = core.now() - began < target.timeout / 8 and math.min(2 * bytes, PAGE_MAX) or bytes
      if is_last then
        view:close()
      end
    end
    view:keep()
    local key, value, changed
    key, value, changed, at = core.page_entry(page, at)
    count = count + 1
    if is_raw then
      return key, decoded(box, value), changed
    elseif with_revision then
      return decoded(box, key, true), decoded(box, value), changed
    end
    return target.kind == "queue" and count or decoded(box, key, true), decoded(box, value)
  end
  return next_entry, nil, nil, view, revision
end

--- Several reads of one state -----------------------------------------------------------------------------------------

---Run `f(...)`, whose reads see one state. The member gets `reads` together.
---@param target holt.Target
---@param reads string[]
---@param f function
---@return any ...
local function together(target, reads, f, ...)
  return snapshots.run(target, function(...)
    local ok, err = snapshots.prefetch(target, reads)
    if not ok then
      return nil, err
    end
    return f(...)
  end, ...)
end

---Raise if the handle does not fit its object. The member is asked once, and a transaction does not depend on the reply.
---@param box holt.Box
function M.check(box)
  local _, err = core.object_size(box, true)
  if err.code ~= "again" then
    error(err, 0)
  end
  local target = targets.of(box)
  if not target.is_checked and not target.node.backend.only_produces(target.node, target.name, "read") then
    local _, refusal = snapshots.ask(target, "reads.one", 0, read_of(target, "object_size"))
    target.is_checked = not refusal or refusal.code == "denied" or error(refusal, 0)
  end
  if target.is_checked then
    core.txn_confirm(box)
  end
end

---Run `f(map, keys)`, which gets these keys.
---@param map holt.Map
---@param keys any[]
---@param f function
---@return any ...
function M.with_keys(map, keys, f)
  local copy = M.copy_of(map[1])
  if not object.must_wait(map) then
    return f(map, keys)
  elseif copy then
    return copy.readers.with_keys(copy, map, keys, f)
  end
  local target, reads = targets.of(map[1]), {}
  for i, key in ipairs(keys) do
    local bytes, err = core.object_encode(map[1], key, true)
    if not bytes then
      return nil, err
    end
    reads[i] = read_of(target, "object_item", bytes)
  end
  return together(target, reads, f, map, keys)
end

---The values of these keys, by key.
---@param map holt.Map
---@param keys any[]
---@param get_each function It computes the result where no lookup does, as `f` of `with_keys`.
---@return any ...
function M.get_all(map, keys, get_each)
  local box = map[1]
  local target = targets.of(box)
  if not (target.copy or snapshots.of(target.node)) then
    local asked = {} -- Another task may change `keys` before the reply comes.
    local reply, err = look_up(target, false, core.lookup_of_keys(box, keys, asked))
    if reply then
      return core.lookup_values(box, reply, asked)
    elseif err then
      return nil, err
    end
  end
  return M.with_keys(map, keys, get_each)
end

---Run `f(node, list)`, which opens a view of each listed object.
---@param node holt.Node
---@param list { name: string, kind: string }[]
---@param f function
---@return any ...
function M.with_views(node, list, f)
  local reads, target = {}, nil
  for i, found in ipairs(list) do
    if found.kind == "queue" then
      target = assert(targets.named(node, "queue", found.name))
      reads[i] = read_of(target, "queue_view", nil, nil)
    else
      target = assert(targets.named(node, "object", found.name))
      reads[i] = read_of(target, "object_view", true)
    end
  end
  if not target then
    return f(node, list)
  end
  return together(target, reads, f, node, list)
end

---Run `f(handle)`, which exports the object.
---@param handle holt.Object
---@param f function
---@return any ...
function M.with_contents(handle, f)
  if handle.kind == "remote_map" or not object.must_wait(handle) then
    return f(handle)
  end
  local target, kind = targets.of(handle[1]), handle.kind
  local reads = { read_of(target, "object_size") }
  if kind == "counter" then
    reads[2] = read_of(target, "object_number", core.constants.place.count)
  elseif kind == "queue" then
    reads[2] = read_of(target, "object_ends")
    reads[3] = read_of(assert(targets.named(handle.node, kind, handle.name)), "queue_view", nil, nil)
  elseif kind == "map" or kind == "record" then
    reads[2] = read_of(assert(targets.named(handle.node, "object", handle.name)), "object_view", true)
  end
  if kind == "queue" or kind == "map" or kind == "record" then
    reads[#reads + 1] = read_of(target, "object_pairs", false, nil, nil, nil)
  end
  return together(target, reads, f, handle)
end

--- Offline copies -----------------------------------------------------------------------------------------------------

---The copy that answers a read of this box now. The reads of a transaction go to the cluster.
---@param box holt.Box
---@return holt.Copy|nil
function M.copy_of(box)
  local copy = targets.of(box).copy
  if copy and not snapshots.of(copy.node) then
    return copy
  end
end

for _, reader in ipairs({ "object_item", "object_size", "object_past", "object_pairs" }) do
  local ask_member = M[reader]
  M[reader] = function(box, ...)
    local copy = M.copy_of(box)
    if copy then
      return copy.readers[reader](copy, box, ...)
    end
    return ask_member(box, ...)
  end
end

return M
