--- Fires `resync` at a subscribed node that may have missed an event.
--
-- - A member has sent an event that the node has not confirmed. It asks that node to fire `resync`, until the node answers or has no
--   subscription left. One request for each node and emitter is in flight, however many events it stands for.
-- - That member may stop before the node is back. So a node also fires `resync` itself after an outage of its own.
-- - An event that a later one of its publisher has overtaken, as in a member that was frozen, is refused and so counts as missed.
--   The request for `resync` overtakes in the same way the unconfirmed event, and all earlier ones of its publisher.
-- @module holt.emitter.missed
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local events = require("holt.script.emitter")
local lists = require("holt.util.lists")
local object = require("holt.objects.object")
local registry = require("holt.objects.registry")
local requests = require("holt.emitter.send_queue.requests")

local M = {}

local RETRY_DELAY = 1 -- seconds
local TIMEOUT_MAX = 8 -- seconds; the timeout of a request doubles up to this, so that requests do not fill a narrow link
local MERGE_DELAY = 0.1 -- seconds for which the reasons for one `resync` are merged
local OUTAGE_MIN = 1 -- seconds without a link, after which a client fires `resync`
local PUBLISHERS_MAX = 4096 -- An inbox knows the highest stamps of this many recent publishers, and of at most twice as many.
local STAMPS_MIN = 6 -- This many stamps fit into the smallest frame.
local REPLACED = { wrong_kind = true, option_conflict = true } -- Another object has the emitter's name.

---@class holt.Node
---@field _resync_debts? table<string, table<integer, holt.ResyncDebt>> By the name of the emitter and the id of the subscribed node.

---@class holt.Inbox
---@field is_resync_due? boolean
---@field recent_stamps table<string, integer> The highest stamp of each recent publisher.
---@field older_stamps table<string, integer> The former `recent_stamps`.
---@field publisher_count integer How many publishers have ever been added to `recent_stamps`.

---A node that has yet to be asked to fire `resync`, or to answer.
---@class holt.ResyncDebt
---@field subject string
---@field timeout number Of the next request.
---@field is_due boolean An event was not confirmed, and no request that stands for it is in flight or was answered.
---@field is_asking boolean A request is in flight.
---@field stamps table<string, integer> By publisher: the lowest stamp that the node may still handle after `resync`.
---@field stamps_max? number How many stamps a request may carry, once one has failed.

--- At the subscriber ---------------------------------------------------------------------------------------------------

---Fire `resync` at all handles of the emitter, soon. Requests that have queued up behind a silent link give one event.
---@param inbox holt.Inbox
function M.fire(inbox)
  if inbox.is_resync_due then
    return
  end
  inbox.is_resync_due = true
  core.go_uncounted(function()
    core.sleep(MERGE_DELAY)
    inbox.is_resync_due = false
    for _, handle in ipairs(registry.open_objects(inbox.node, "emitter", inbox.name)) do
      handle.events:fire("resync")
    end
  end)
end

---Take note of a stamp. It returns false, and `resync` follows, if the inbox has had a higher stamp of that publisher.
---@type fun(inbox: holt.Inbox, publisher: string, stamp: integer): boolean
function M.admit(inbox, publisher, stamp)
  local recent = inbox.recent_stamps
  local highest = recent[publisher]
  if stamp < (highest or inbox.older_stamps[publisher] or 0) then
    M.fire(inbox)
    return false
  end
  recent[publisher] = stamp
  if not highest then
    inbox.publisher_count = inbox.publisher_count + 1
    if inbox.publisher_count % PUBLISHERS_MAX == 0 then
      inbox.older_stamps = recent
      inbox.recent_stamps = {}
    end
  end
  return true
end

-- A subscriber reads the state again at `resync`, so the event waits until the cluster serves this node.
---@param node holt.Node
local function fire_after_outage(node)
  local id = node.emitter_id
  local names = lists.filter(lists.keys(node.inboxes), function(name) return next(node.inboxes[name].entries) ~= nil end)
  while names[1] and node:is_open() and not core.cluster_wait(node, "barrier", math.huge) do
    core.sleep(RETRY_DELAY)
  end
  if core.cluster_self(node) ~= id then -- Under a new id the node subscribes again, and fires the event after that.
    return
  end
  for _, name in ipairs(names) do
    local inbox = node.inboxes[name]
    if inbox then
      M.fire(inbox)
    end
  end
end

---Fire `resync` whenever the node is back after a lost quorum, or a client after a second without a link. Call it once for a node.
---@param node holt.Node
function M.watch_outages(node)
  local is_waiting = false
  local function on_return()
    if is_waiting then
      return
    end
    is_waiting = true
    core.go_uncounted(function()
      local _ <close> = defer(function() is_waiting = false end)
      fire_after_outage(node)
    end)
  end
  events.add_own(node.events, "quorum_regained", on_return)
  if not node.backend.has_one_link then
    return
  end
  local outage_at = math.huge
  events.add_own(node.events, "peer_disconnected", function(_, err)
    local was_silent = err ~= nil and err.code == "timeout" -- The link has carried nothing for longer than OUTAGE_MIN already.
    outage_at = core.now() + (was_silent and 0 or OUTAGE_MIN)
  end)
  events.add_own(node.events, "peer_connected", function()
    if core.now() >= outage_at then
      on_return()
    end
  end)
end

--- At the sender -------------------------------------------------------------------------------------------------------

---As many of the stamps as one request may carry.
---@param debt holt.ResyncDebt
---@return table<string, integer>
local function some_stamps(debt)
  local stamps = {}
  local room = debt.stamps_max or math.huge
  for publisher, stamp in pairs(debt.stamps) do
    if room == 0 then
      break
    end
    stamps[publisher] = stamp
    room = room - 1
  end
  return stamps
end

---Forget the stamps that the node has taken. Any others need a further request, and so a further `resync`.
---@param debt holt.ResyncDebt
---@param taken table<string, integer>
local function settle(debt, taken)
  for publisher, stamp in pairs(taken) do
    if debt.stamps[publisher] == stamp then
      debt.stamps[publisher] = nil
    end
  end
  if next(debt.stamps) then
    debt.is_due = true
  end
end

---@param node holt.Node
---@param name string
---@param debt holt.ResyncDebt
local function ask(node, name, debt)
  local stamps = some_stamps(debt)
  local function on_reply(_, is_heard, err)
    debt.is_asking = false
    if is_heard ~= nil then
      debt.timeout = RETRY_DELAY
      debt.stamps_max = debt.stamps_max and 2.0 * debt.stamps_max -- A float cannot overflow.
      settle(debt, stamps)
    elseif err.code ~= "denied" then
      debt.is_due = true
      debt.stamps_max = math.max(#lists.keys(stamps) // 2, STAMPS_MIN) -- A request that is too large for the other node times out.
      debt.timeout = math.min(2 * debt.timeout, TIMEOUT_MAX)
    end
  end
  debt.is_due = false
  debt.is_asking = true
  local request = { name, requests.RESYNC, "", true, true, true, false, stamps }
  local ok, err = core.node_post(node, { debt.subject }, debt.timeout, on_reply, nil, request)
  if not ok then
    on_reply(1, nil, err)
  end
end

---@param box holt.Box
---@param id integer
---@return boolean
local function may_be_subscribed(box, id)
  local list, err = core.emitter_list(box, nil, id, "node")
  if list then
    return list[1] ~= nil
  end
  return not REPLACED[assert(err).code]
end

-- It has a box of its own, since the handle that has sent the event may be closed long before the node is back.
---@param node holt.Node
---@param name string
---@param agreement string
---@param debts table<integer, holt.ResyncDebt>
local function ask_until_answered(node, name, agreement, debts)
  local _ <close> = defer(function() node._resync_debts[name] = nil end)
  if not node:is_open() then
    return
  end
  local box = core.object_new(node, object.number("emitter"), name, agreement, codecs.raw.core, codecs.raw.core)
  local _ <close> = defer(core.object_close, box)
  while next(debts) and node:is_open() do
    for _, id in ipairs(lists.keys(debts)) do
      local debt = debts[id]
      if not debt.is_asking and debt.is_due and may_be_subscribed(box, id) then
        ask(node, name, debt)
      elseif not debt.is_asking then
        debts[id] = nil
      end
    end
    core.sleep(RETRY_DELAY)
  end
end

---The node of this send queue has not confirmed an event of the emitter. This function does not wait.
---@param emitter { node: holt.Node, name: string, agreement: string, _publisher: string }
---@param queue { id: integer, subject: string }
---@param stamp? integer The stamp of the unconfirmed request, if that request may still be on its way.
function M.note(emitter, queue, stamp)
  local node = emitter.node
  local name = emitter.name
  node._resync_debts = node._resync_debts or {}
  local debts = node._resync_debts[name]
  if not debts then
    debts = {}
    node._resync_debts[name] = debts
    core.go_uncounted(ask_until_answered, node, name, emitter.agreement, debts)
  end
  local debt = debts[queue.id] or { subject = queue.subject, timeout = RETRY_DELAY, is_due = true, is_asking = false, stamps = {} }
  debts[queue.id] = debt
  debt.is_due = true
  if stamp then
    debt.stamps[emitter._publisher] = math.max(stamp + 1, debt.stamps[emitter._publisher] or 0)
  end
end

return M
