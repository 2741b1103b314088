--- The backend of a member, and of a node without a cluster: the objects are here. holt.backend.client is the other backend.
--
-- `node.backend` is chosen when the node is made. Handles use it for all that differs between the two:
--
-- - *Read*: the readers of `core`, such as `core.object_get`. C reads the local state, or calls the backend's `readers`.
-- - *Submit*: `core.command` and its short forms. The cluster in C proposes the command, or sends it to a member.
-- - *Wait*: for a lock, or for the turn of an update.
-- - *Follow*: the changes of an object.
--
-- Emitters, jobs and schedules add their own fields: see holt.node.layers.
-- Every node loads its backend, so a backend requires the modules of the objects only when it needs them.
-- @module holt.backend.member
local core = require("holt.core")
local must = require("holt.util.must")
local registry = require("holt.objects.registry")

---@class holt.Backend
---@field readers? table<string, function> They take the place of the readers of `core` with the same names.
local M = {
  may_lead = true,
  reads_locally = true, -- false: a read is a round trip to a member
  concurrent_reruns = 1, -- This many transactions that have lost a conflict on one key run again at once.
  has_one_link = false, -- true: it has one link at a time, and is no vertex of the graph
  words = { -- level and text for the log; a text gets the name of the cluster
    joined = { "info", "joined the cluster '%s'" },
    rejoining = { "info", "was taken out of the cluster '%s', and joins again" },
    waiting = { "warn", "is not in the cluster '%s' yet: %s" },
  },
}

--- Read ---------------------------------------------------------------------------------------------------------------

---Run `read(...)`, which must see every write that this node can know of. A member does not wait for that, because its inputs do.
---While it may lack such a write, the result is `nil, err`. Only at a starting member the read waits.
---@type fun(readable: holt.Readable, opts: holt.ReadOptions, read: function, ...: any): ...
function M.read_fresh(readable, opts, read, ...)
  if opts.linearizable or core.member_is_fresh(readable.node) then -- A linearizable `read` begins with `await_barrier`.
    return read(...)
  end
  local subject = readable.name == "" and "a read" or ("%s '%s'"):format(readable.kind, readable.name)
  local has_started, err = core.member_await_fresh(readable.node, subject, opts.timeout or core.cap_timeout(readable.timeout))
  if has_started then
    return read(...)
  elseif err and err.code == "no_quorum" and core.cluster_has_state(readable.node) then
    err.message = err.message .. "; a read with stale = true returns what this member has"
  end
  return nil, err
end

---Before a linearizable read: make sure that it will see every write that has been acknowledged anywhere.
---@type fun(node: holt.Node, timeout: number): boolean|nil, holt.Error?
function M.await_barrier(node, timeout)
  return core.cluster_wait(node, "barrier", timeout)
end

---In a transaction: fetch the entries with these keys together, before they are read. A member has them already.
---@type fun(box: holt.Box, keys: string[]): true|nil, holt.Error?
function M.prefetch_items()
  return true
end

---Give the next read of this task a time-out. A local read takes no time.
---@type fun(name: string, seconds: number)
function M.limit_read() end

---Before a local read with a time-out of its own: wait that long for the state. A client's read waits at its member instead.
---@type fun(node: holt.Node, timeout: number): boolean|nil, holt.Error?
function M.await_state(node, timeout)
  if core.cluster_has_state(node) then
    return true
  end
  return core.cluster_wait(node, "state", timeout)
end

---Run the body of a transaction by `run(t, body, is_optimistic)`, on one state. Gives its result, or nil and why its reads have failed.
---@type fun(series: holt.Series, run: function, t: holt.TxnRun, body: function, is_optimistic?: boolean): any, holt.Error?
function M.attempt(_, run, t, body, is_optimistic)
  return run(t, body, is_optimistic)
end

---`map:get` for a key that needs no check, and with no other options than `stale` and `try`.
---@type fun(map: holt.Map, key: any, opts?: holt.ReadOptions): ...
function M.get(map, key, opts)
  return require("holt.objects.object.reading").read(map, "get", opts, core.object_get, map[1], key)
end

---Run `f(map, keys)`, which gets these keys, on one state.
---@type fun(map: holt.Map, keys: any[], f: function): ...
function M.with_keys(map, keys, f)
  return f(map, keys)
end

---The same for an `f` that returns the values by key. A client may get that result without `f`.
M.get_all = M.with_keys

---Run `f(node, list)`, which opens a view of each listed object, on one state.
---@type fun(node: holt.Node, list: table[], f: function): ...
function M.with_views(node, list, f)
  return f(node, list)
end

---Run `f(handle)`, which reads the whole object, on one state.
---@type fun(handle: holt.Object, f: function): ...
function M.with_contents(handle, f)
  return f(handle)
end

---Whether an entry that the running transaction or `with_keys` has just read has a TTL or a lease. It costs no round trip, except at
---a member of 0.9.0. That member does not report leases, so its answer is "no_ttl" in place of "none".
---@type fun(box: holt.Box, key: any): "expires"|"none"|"no_ttl"|nil, holt.Error?
function M.expiry_of(box, key)
  return core.map_lasting_revision(box, key) == 0 and "expires" or "none"
end

---Raise if a handle does not fit its object.
---@param box holt.Box
function M.check(box)
  must(core.object_size(box))
end

---Open the offline copy of a map, which then answers the reads of `box`. A member needs none.
---@type fun(map: holt.Map, box: holt.Box): holt.Copy|nil
function M.open_copy() end

---The copy that would answer a read of this box now.
---@type fun(box: holt.Box): holt.Copy|nil
function M.reads_copy() end

---The names of the holders of a lock.
---@type fun(box: holt.Box, timeout?: number): string[]|nil, holt.Error?
function M.holders(box)
  local next_holder, err, _, view = core.object_pairs(box)
  if not next_holder then
    return nil, err
  end
  local names, _ <close> = {}, view
  for _, turn in next_holder do
    names[#names + 1] = core.holder_of(turn)
  end
  return names
end

---The subjects with this prefix that other nodes serve, and that `core.node_subjects` lacks.
---@type fun(node: holt.Node, prefix: string): string[]
function M.further_subjects()
  return {}
end

---False if it is known that no listener takes an event that this node emits.
---@type fun(node: holt.Node, subject: string): boolean
M.may_be_heard = core.node_may_be_heard

---The boots of the graph's nodes, for a node that is no part of the graph.
---@type fun(node: holt.Node, timeout: number): string[]|nil
function M.further_boots()
  return {}
end

---Whether this node holds the state of the cluster, which `what` needs.
---@type fun(node: holt.Node, what?: string): true|nil, holt.Error?
function M.holds_state()
  return true
end

---Whether the node has the right `produce` to an object in place of `right`, so that its member acts for it.
---@type fun(node: holt.Node, name: string, right: "read"|"write"): boolean
function M.only_produces()
  return false
end

---The kind and the stored codecs of an object, also of one to which the node only produces.
M.describe = registry.describe

--- Wait and follow ----------------------------------------------------------------------------------------------------

---Whether a turn is out for the only key that the running transaction has read. It costs no round trip.
---@type fun(map: holt.Map|holt.Object, key: any): boolean
function M.is_turn_out(map, key)
  return core.map_turn(map[1], key) ~= false
end

---Wait for the turn that an update has asked for, and return whether it has come. The key is given as bytes.
---@type fun(map: holt.Map|holt.Object, key: string, ticket: integer, deadline: number): boolean
function M.await_turn(map, key, ticket, deadline)
  return require("holt.objects.turns.waiters").await(map.node, map.name, key, ticket, deadline)
end

---A place in a wait queue before that of the log, for a request for a lock. A member waits in the log alone.
---@type fun(door: holt.Door, limit: integer): holt.LockPlace|nil
function M.place() end

---A task that notices the destroy of a held lock. A member needs none, because it follows the lock.
---@type fun(lease: table, confirm: fun(lease: table)): holt.Task|nil
function M.watch_lock() end

---What the watches of a map wait in.
---@type fun(map: holt.Map): holt.WatchIndex|holt.Polls
function M.watches(map)
  return require("holt.objects.watch_index").new(map[1])
end

---Tasks are about to wait for changes of this object.
---@param handle holt.Object
function M.follow(handle)
  require("holt.objects.object.handle").follow(handle)
end

return M
