--- Handlers of events and of requests, as resources of a scope.
--
-- - Their scope prepares: they are only noted down.
-- - It becomes active: each takes the place of the former run's handler of the same subject, so what waits goes to the new one, in order.
-- - It drains for the next run: the handlers that were not replaced are taken away.
-- - Their node drains: events wait unacknowledged, so their senders keep them for its next start; other nodes' requests are refused, so
--   their callers try another responder.
-- - Handlers with a `group` leave it before either, and at `off`: they take the events that origins have chosen them for.
-- @module holt.script.handlers
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local indexed_list = require("holt.util.indexed_list")
local lists = require("holt.util.lists")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local terms = require("holt.script.terms")

local M = {}

local FLUSH_TIMEOUT = 1 -- seconds for which a node that leaves its groups waits for a silent one
local RETURN_TIMEOUT = 300 -- seconds for which a client without a member keeps a leaving handler, for the events that wait there
local QUIET = 0.05 -- seconds, besides a round trip, in which it must hear no event from before it left
-- After a reload, a node polls for this many seconds whether others offer its ended services, since a client gets no notice of offers.
local TAKEOVER_TIMEOUT = 30
local EVENT, REQUEST = "the event '%s'", "the request '%s'" -- These name a subject in the log.
local NOTED_INDEX = { field = "pattern", next = { field = "f" } }
local SERVICE_INDEX = { field = "subject" }

---A handler of events.
---@class holt.NotedHandler
---@field pattern string
---@field f function
---@field is_once boolean
---@field concurrency? integer
---@field group? string
---@field hears_own? boolean
---@field id? integer Tells it from other handlers with the same function.
---@field noted? holt.IndexedList The list in which it waits while its scope prepares.
---@field counters? userdata Of its record.
---@field node? holt.Node It is set with `term`.
---@field term? holt.Term

---@class holt.ResourceGroup
---@field noted? holt.IndexedList The handlers of events, or the services, that wait while the scope prepares.

---What a script holds of a service.
---@class holt.Served
---@field subject string
---@field f function
---@field concurrency? integer
---@field scope holt.Scope
---@field counters? userdata Of its record.
---@field number? integer The binding's, while it serves.
---@field noted? holt.IndexedList The list in which it waits while its scope prepares.
---@field node holt.Node
---@field term? holt.Term

local served = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, holt.Served>> By node and subject.

-- The handlers of terms, by function. The runtime has only their wrappers, so it cannot find them for `off`.
local wrapped = setmetatable({}, { __mode = "k" }) ---@type table<function, table<holt.NotedHandler, true>>

---@param group holt.ResourceGroup
---@param visit holt.WorkVisitor
---@param are_requests boolean
---@param format string
---@param only_earlier? boolean See core.node_work.
---@return boolean
local function visit_running(group, visit, are_requests, format, only_earlier)
  local list = core.node_work(group.node, group.scope.number, are_requests, only_earlier)
  for i = 1, #list, 2 do
    if visit(list[i] or nil, format, list[i + 1]) then
      return true
    end
  end
  return false
end

-- The scope that takes what the running code sets up. A run that has ended takes nothing more.
---@return holt.Scope
local function owner()
  local run = scope.current()
  return run and (run.state == "preparing" or run.state == "active") and run or scope.process
end

--- Events --------------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param handler holt.NotedHandler
---@param run holt.Scope
---@return true|nil ok
---@return holt.Error? err
local function subscribe(node, handler, run)
  local on = handler.is_once and core.node_once or core.node_on
  return on(node, handler.pattern, terms.bind(handler, handler.f), handler.concurrency, run.number, handler.group, handler.counters,
    handler.id, handler.hears_own)
end

-- A handler takes the place of a former one with the same key.
---@param handler holt.NotedHandler
---@return string
local function key_of(handler)
  return ("%s %s %s %s"):format(handler.is_once, handler.hears_own == true, handler.pattern, handler.group or "")
end

-- The subscriptions of the runs before this one, by key.
---@param group holt.ResourceGroup
---@return holt.IndexedList
local function former_subscriptions(group)
  local formers = indexed_list.new({ field = "key" })
  for _, run in ipairs(scope.preceding(group.scope)) do
    for _, handler in ipairs(core.node_subscriptions(group.node, run.number)) do
      handler.key = key_of(handler)
      formers:add(handler)
    end
  end
  return formers
end

---@param group holt.ResourceGroup
local function start_handlers(group)
  local noted = group.noted
  if not noted then
    return
  end
  local node, run, formers, more = assert(group.node), group.scope, former_subscriptions(group), {}
  for _, handler in ipairs(noted:items()) do
    handler.noted = nil
    local former = formers:with(key_of(handler)):next()
    formers:remove(former)
    local is_replaced = former and core.node_resubscribe(node, handler.pattern, former.id, handler.f, handler.concurrency, run.number,
      handler.group, handler.counters, handler.id, handler.hears_own)
    if not is_replaced then
      more[#more + 1] = handler
    end
  end
  for _, handler in ipairs(more) do
    local ok, err = subscribe(node, handler, run)
    if not ok then
      table.insert(run.notes, ("the handler of '%s' is missing: %s"):format(handler.pattern, tostring(err)))
    end
  end
  group.noted = nil
end

local leaving = setmetatable({}, { __mode = "k" }) ---@type table<holt.ResourceGroup, holt.Task>

-- Wait until all origins know that these handlers leave their groups, and the events from before that have begun. No message says
-- that the last such event has come, so it waits for a quiet period.
---@param node holt.Node
---@param run? integer Without it, the handlers of all runs.
---@param deadline number
local function await_chosen(node, run, deadline)
  local function round_trip()
    core.node_flush(node, math.max(0, math.min(FLUSH_TIMEOUT, deadline - core.now())))
  end
  round_trip()
  local known = core.now()
  repeat
    core.sleep(QUIET)
    round_trip()
  until core.now() - core.node_group_lag(node, run) > known + QUIET / 10 or core.now() >= deadline
end

-- The next run is active: take away the handlers that it has not replaced. They first handle the events that a member has held for them.
---@param group holt.ResourceGroup
local function retire_handlers(group)
  local node, run = assert(group.node), group.scope.number
  for _, handler in ipairs(core.node_subscriptions(node, run)) do
    scope.note_ended_listener(node, EVENT, handler.pattern)
  end
  core.node_off_run(node, run, true)
  if core.node_leave_groups(node, run) then
    leaving[group] = core.go_quiet(function()
      await_chosen(node, run, math.huge)
      core.node_off_run(node, run)
      leaving[group] = nil
    end)
  end
end

-- The node drains. Half of its time is left for the handlers that have begun.
---@param group holt.ResourceGroup
local function hold_events(group)
  local node = assert(group.node)
  if not core.node_leave_groups(node) then
    return core.node_hold(node, true)
  end
  local deadline = core.now() + drain.timeout_of(node) / 2
  leaving[group] = core.go_quiet(function()
    await_chosen(node, nil, deadline)
    core.node_hold(node, true)
    leaving[group] = nil
  end)
end

-- An event or a gap counts as dealt with once its handler has begun. So the next start has to learn if one has not come to its end.
---@param group holt.ResourceGroup
---@param spared table<lightuserdata, true>
---@return boolean
local function leaves_events_unfinished(group, spared)
  local node = assert(group.node)
  if visit_running(group, function(task) return not spared[task] end, false, "") then
    return true
  elseif group.scope ~= scope.process then
    return false
  end
  return lists.any(records.list(node), function(record)
    local is_of_gaps = record.kind == "listener" and record.name == "node.events gap"
    return is_of_gaps and record.running + record.errors > 0
  end)
end

local HANDLER = scope.kind({
  name = "handler",
  start = start_handlers,
  drain = function(group, reason)
    if reason ~= "stop" and reason ~= "close" then
      retire_handlers(group)
    elseif group.scope == scope.process then -- every node has this one
      hold_events(group)
    end
  end,
  work = function(group, visit)
    return visit_running(group, visit, false, "the handler of '%s'") or leaving[group] and visit(nil, "leaving the groups of handlers")
  end,
  cancel = function(group, spared, reason)
    local is_end_of_node = reason == "stop" or reason == "close"
    if is_end_of_node and leaves_events_unfinished(group, spared) then
      core.node_note_unfinished(group.node)
    end
    if is_end_of_node and leaving[group] then
      leaving[group]:cancel()
      leaving[group] = nil
      core.node_hold(group.node, true)
    end
    if reason == "stop" then -- a program that closes one of its nodes goes on, and so do the handlers
      core.node_cancel_work(group.node, group.scope.number, false, spared)
    end
  end,
  dismiss = function(handler)
    M.remove(handler.node, handler)
  end,
})

local last_id = 0

---As core.node_on, or core.node_once.
---@param node holt.Node
---@param handler holt.NotedHandler
---@return true|nil ok
---@return holt.Error? err
function M.on(node, handler)
  local run = owner()
  local group = scope.group(run, HANDLER, node)
  scope.note_listener(node, EVENT, handler.pattern)
  last_id = last_id + 1
  handler.id = last_id
  handler.counters = records.of_script(node, "event", handler.pattern, handler.f, run).counters
  handler.term = terms.adopt(HANDLER, handler, handler.f)
  if handler.term then
    handler.node = node
    wrapped[handler.f] = wrapped[handler.f] or setmetatable({}, { __mode = "k" })
    wrapped[handler.f][handler] = true
  end
  if run.state ~= "preparing" then
    return subscribe(node, handler, run)
  end
  group.noted = group.noted or indexed_list.new(NOTED_INDEX)
  group.noted:add(handler)
  handler.noted = group.noted
  return true
end

local next_batch = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, integer> It is set while `end_batches` runs.

-- End the handlers that `off` has taken out of their groups. Those that it takes out meanwhile form the next batch.
---@param node holt.Node
local function end_batches(node)
  repeat
    local batch = next_batch[node]
    next_batch[node] = batch + 1
    if node.backend.has_one_link then
      core.node_flush(node, RETURN_TIMEOUT)
    end
    await_chosen(node, nil, math.huge)
  until not core.node_off_batch(node, batch)
  next_batch[node] = nil
end

---@param node holt.Node
---@param pattern string
---@param f? function|integer The handler, or its id.
---@return boolean found
local function unsubscribe(node, pattern, f)
  local found, is_leaving = core.node_off(node, pattern, f, next_batch[node] or 1)
  if is_leaving and not next_batch[node] then
    next_batch[node] = 1
    core.go_quiet(end_batches, node)
  end
  return found
end

-- Take away the newest handler that a term has set with this function.
---@param node holt.Node
---@param pattern string
---@param f? function
---@return boolean found
local function unsubscribe_wrapped(node, pattern, f)
  local ids = {}
  for handler in pairs(wrapped[f] or {}) do
    if handler.node == node and handler.pattern == pattern then
      ids[#ids + 1] = handler.id
    end
  end
  table.sort(ids, function(a, b) return a > b end)
  return lists.any(ids, function(id) return unsubscribe(node, pattern, id) end)
end

---As core.node_off. A run that prepares takes away only its own handlers.
---@param node holt.Node
---@param pattern string
---@param f? function
---@return boolean found
function M.off(node, pattern, f)
  local run = owner()
  if run.state ~= "preparing" then
    return unsubscribe_wrapped(node, pattern, f) or unsubscribe(node, pattern, f)
  end
  local noted = scope.group(run, HANDLER, node).noted or indexed_list.EMPTY
  local same = noted:with(pattern):with(f)
  local meant = f and { same:last() } or same:items()
  for _, handler in ipairs(meant) do
    noted:remove(handler)
  end
  return meant[1] ~= nil
end

---Take away the very handler that `on` was given.
---@param node holt.Node
---@param handler holt.NotedHandler
---@return boolean found
function M.remove(node, handler)
  if handler.noted then
    return handler.noted:remove(handler)
  end
  return unsubscribe(node, handler.pattern, handler.id)
end

--- Requests ------------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param service holt.Served
---@param former? holt.Served It serves the subject now, and is replaced without a gap.
---@return integer|nil number
---@return holt.Error? err
local function serve(node, service, former)
  local run = service.scope.number
  local f = terms.bind(service, service.f)
  local number, err = former and core.node_reserve(node, former.number, f, service.concurrency, run, service.counters), nil
  if not number then
    number, err = core.node_serve(node, service.subject, f, service.concurrency, false, run, service.counters)
  end
  if number then
    service.number, served[node][service.subject] = number, service
  end
  return number, err
end

---As core.node_unserve.
---@param node holt.Node
---@param service holt.Served
---@return boolean was_open
function M.unserve(node, service)
  if served[node][service.subject] == service then
    served[node][service.subject] = nil
    return core.node_unserve(node, service.number)
  end
  return service.scope.state == "preparing" and assert(service.noted):remove(service)
end

---Find out which of the services that a reload has ended are offered by another node, such as a standby that gets their lock.
---@param node holt.Node
---@param run holt.Scope The run that the reload has begun.
---@param subjects string[]
local function watch_takeovers(node, run, subjects)
  local deadline = core.now() + TAKEOVER_TIMEOUT
  local pauses = backoff.new(nil, nil, false)
  core.node_flush(node, FLUSH_TIMEOUT) -- A client's member must first learn that the client's own offers have ended.
  while run == scope.latest and node:is_open() do
    local offered = lists.set(core.node_subjects(node, true))
    local remaining = {}
    for _, subject in ipairs(subjects) do
      if offered[subject] or lists.find(node.backend.further_subjects(node, subject), subject) then
        scope.note_takeover(run, node, REQUEST, subject)
      else
        table.insert(remaining, subject)
      end
    end
    subjects = remaining
    if not subjects[1] or not pauses:sleep(deadline) then
      return
    end
  end
end

local SERVICE = scope.kind({
  name = "service",
  start = function(group)
    for _, service in ipairs((group.noted or indexed_list.EMPTY):items()) do
      service.noted = nil
      local number, err = serve(group.node, service, served[group.node][service.subject])
      if not number then
        table.insert(group.scope.notes, ("'%s' is not served: %s"):format(service.subject, tostring(err)))
      end
    end
    group.noted = nil
  end,
  drain = function(group, reason)
    if reason == "stop" or reason == "close" then
      return core.node_withdraw(group.node)
    end
    local ended = {}
    for _, service in pairs(served[group.node]) do
      if service.scope == group.scope then
        scope.note_ended_listener(group.node, REQUEST, service.subject)
        M.unserve(group.node, service)
        table.insert(ended, service.subject)
      end
    end
    if ended[1] then
      core.go_quiet(watch_takeovers, group.node, scope.latest, ended)
    end
  end,
  work = function(group, visit, is_serving)
    return visit_running(group, visit, true, "the handler of requests for '%s'", is_serving)
  end,
  cancel = function(group, spared, reason)
    if reason == "stop" or reason == "close" then
      core.node_cancel_work(group.node, group.scope.number, true, spared)
    end
  end,
  dismiss = function(service)
    M.unserve(service.node, service)
  end,
})

---As core.node_serve.
---@param node holt.Node
---@param subject string
---@param f function
---@param concurrency? integer
---@return holt.Served|nil service For `unserve`.
---@return holt.Error? err
function M.serve(node, subject, f, concurrency)
  local run = owner()
  local group = scope.group(run, SERVICE, node)
  local service = { subject = subject, f = f, concurrency = concurrency, scope = run, node = node }
  service.term = terms.adopt(SERVICE, service, f)
  scope.note_listener(node, REQUEST, subject)
  service.counters = records.of_script(node, "service", subject, f, run).counters
  if run.state ~= "preparing" then
    local number, err = serve(node, service)
    return number and service, err
  end
  group.noted = group.noted or indexed_list.new(SERVICE_INDEX)
  if group.noted:with(subject).count > 0 then
    return errors.fail("exists", ("this script serves '%s' twice; close the earlier handle first"):format(subject))
  end
  group.noted:add(service)
  service.noted = group.noted
  return service
end

---A node was made: it drains also for the handlers that holt's own modules set.
---@param node holt.Node
function M.attach(node)
  served[node] = {}
  scope.group(scope.process, HANDLER, node)
  scope.group(scope.process, SERVICE, node)
end

return M
