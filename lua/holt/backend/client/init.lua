--- The backend of a client, which asks its member. holt.backend.member describes each field.
-- @module holt.backend.client
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local producer = require("holt.backend.client.producer")
local reads = require("holt.backend.client.reads")
local registry = require("holt.objects.registry")
local snapshots = require("holt.backend.client.snapshot")
local targets = require("holt.backend.client.target")

local NEEDS_ENTRY = { writes = true, checks = true }

---Run the body of a transaction once. If it has read nothing, no question has carried its barrier. A draft is then sent at once, since
---a later write of this client would overtake it during a barrier. Any other result waits for the barrier, and so needs a quorum too.
---@param series holt.Series
---@return string|nil state
---@return holt.Error? err
local function attempt(series, ...)
  local results, err = snapshots.attempt(series, ...)
  if not results then
    return nil, err
  end
  local state = results[1]
  if series.needs_barrier and not NEEDS_ENTRY[state] then
    local ok, problem = core.cluster_wait(series.node, "barrier", math.max(0, series.deadline - core.now()))
    if not ok then
      return nil, problem
    end
  end
  series.needs_barrier = nil
  return state
end

---@type holt.Backend
return {
  may_lead = false,
  reads_locally = false,
  concurrent_reruns = 16, -- Reads take a round trip, so a single rerun would leave the key idle for most of the time.
  has_one_link = true,
  words = {
    joined = { "info", "is a client of the cluster '%s'" },
    rejoining = { "warn", "the cluster '%s' has no session of this client, so the client opens a new one; "
      .. "a session ends when the cluster is restored, or after cluster.client_timeout without a link" },
    waiting = { "warn", "is not served by the cluster '%s' yet: %s" },
  },

  readers = reads,
  read_fresh = ask.read_fresh,
  await_barrier = function(node, timeout)
    if ask.has_barrier() and not snapshots.of(node) then -- A snapshot read may repeat an earlier reply, and ask nothing.
      return true
    end
    return core.cluster_wait(node, "barrier", timeout)
  end,
  limit_read = snapshots.limit,
  await_state = function()
    return true
  end,
  attempt = attempt,
  get = reads.get,
  prefetch_items = reads.prefetch_items,
  with_keys = reads.with_keys,
  get_all = reads.get_all,
  with_views = reads.with_views,
  with_contents = reads.with_contents,
  expiry_of = reads.expiry_of,
  check = reads.check,
  open_copy = function(map, box)
    return require("holt.backend.client.copy").open(map, box)
  end,
  reads_copy = reads.copy_of,
  only_produces = producer.only_produces,
  describe = function(node, name)
    if not producer.only_produces(node, name, "read") then
      return registry.describe(node, name)
    end
    local seen, err = producer.describe(node, name)
    return seen and seen.about, err
  end,
  holders = function(box, timeout)
    local target = targets.of(box)
    return ask.call(target.node, timeout or core.cap_timeout(target.timeout), "locks.holders", target.name)
  end,
  further_subjects = function(node, prefix)
    return ask.call(node, 1, "subjects.served", prefix) or {}
  end,
  may_be_heard = function(node, subject)
    return ask.call(node, 0.25, "subjects.may_be_heard", subject) ~= false -- Without an answer, assume a listener.
  end,
  further_boots = function(node, timeout)
    return ask.call(node, timeout, "graph.boots")
  end,
  holds_state = function(node, what)
    return errors.fail("unsupported", ("%s needs a member, and '%s' is a client; run it where a member runs"):format(what, node.name))
  end,

  is_turn_out = function(map)
    return assert(snapshots.of(map.node)).has_met_turn == true
  end,
  await_turn = function(map, key, ticket, deadline)
    local timeout = math.max(0, deadline - core.now())
    return ask.wait(map.node, timeout, "turns.await", targets.of(map[1]).text, key, ticket) == true
  end,
  place = require("holt.backend.client.lock").place,
  watch_lock = require("holt.backend.client.lock").watch,
  watches = function(map)
    return require("holt.backend.client.polls").new(map[1])
  end,
  follow = function() end, -- the member follows the object, and answers the question of the task
}
