--- What the runtime itself has to say: `on`, `once`, `off` for named events. Each handler runs in a task of its own.
-- That task begins on a later turn of the loop, so it first checks that `off` has not removed its listener meanwhile.
-- @module holt.script.emitter
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local indexed_list = require("holt.util.indexed_list")
local invoke = require("holt.script.invoke")
local lanes = require("holt.script.lane")
local lists = require("holt.util.lists")
local log = require("holt.log")
local log_limit = require("holt.script.log_limit")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local spawn = require("holt.script.spawn")
local terms = require("holt.script.terms")

local M = {}

local NONE = {}
local WEAK_KEYS = { __mode = "k" }
local SUBJECT = "'%s' of %s" -- It names an event in the log.
local HELD_UP = "%s: %s: the listener at %s has held up later calls for %d s; "
  .. "move its long work into holt.go, or give it the option 'concurrency'"
local RULES = { concurrency = { "integer", min = 1 } }
local BY_FUNCTION, EMPTY = { field = "f" }, indexed_list.EMPTY

---@class holt.Emitter
---@field private handlers table<string, holt.IndexedList> By name. No list is empty.
---@field private retired? table<string, table<function, table<table, true>>> By name and function: the listeners that have left without
---`off`. Calls that have yet to begin keep them alive.
---@field package log_limit? holt.LogLimit
---@field package lane? holt.Lane The listeners of an emitter with a bound run one at a time.
---@field is_replaying? boolean The present events are old ones, which only holt's own listeners get.
---@field private names string[]
---@field private what string
---@field node? holt.Node Its close waits for the handlers under way.
---@field source? holt.Node The events come from this node also across a reload, so a listener that returns late has missed some.
---@field outlives_terms? boolean Its listeners do not end with the term that has added them.
---@field private on_change? fun(name: string, count: integer)
---@field advise? fun(method: string, name: string): string What a script may have meant by a name that is not among the events.
local Emitter = {}
Emitter.__index = Emitter
Emitter.__name = "holt.events"

---@param what string What raises these events, for messages: "node.events".
---@param names string[] The events there are.
---@param on_change? fun(name: string, count: integer) Told how many handlers a name has now.
---@return holt.Emitter
function M.new(what, names, on_change)
  return setmetatable({ handlers = {}, names = names, what = what, on_change = on_change }, Emitter)
end

-- The listeners of this name have changed.
local function note_change(self, name)
  local count = (self.handlers[name] or EMPTY).count
  if count == 0 then
    self.handlers[name] = nil
  end
  if self.on_change then
    self.on_change(name, count)
  end
end

-- The listener hears no further event. Its pending calls still run, unless `off` follows.
local function retire(self, listener)
  self.handlers[listener.name]:remove(listener)
  self.retired = self.retired or {}
  local by_function = self.retired[listener.name] or setmetatable({}, WEAK_KEYS)
  local set = by_function[listener.f] or setmetatable({}, WEAK_KEYS)
  self.retired[listener.name], by_function[listener.f], set[listener] = by_function, set, true
end

-- Take away the handlers of a run of the script.
local function forget(self, run, reason)
  local source = reason == "reload" and self.source
  for name, list in pairs(self.handlers) do
    local count = list.count
    for _, handler in ipairs(list:items()) do
      if handler.owner == run then
        retire(self, handler)
        if source and not options.is_own(handler.f) then
          scope.note_ended_listener(source, SUBJECT, name, self.what)
        end
      end
    end
    if list.count < count then
      note_change(self, name)
    end
  end
end

local function is_listening(listener)
  return (listener.emitter.handlers[listener.name] or EMPTY):has(listener)
end

-- Listeners go on hearing during a stop: nothing would bring these events again.
local LISTENER = scope.kind({
  name = "listener",
  is_weak = true,
  drain = function(group, reason)
    for emitter in pairs((reason == "reload" or reason == "refused") and group.members or {}) do
      forget(emitter, group.scope, reason)
    end
  end,
  dismiss = function(listener)
    if is_listening(listener) then
      retire(listener.emitter, listener)
      note_change(listener.emitter, listener.name)
    end
  end,
})

local function check_name(self, method, name)
  local what = ("%s:%s"):format(self.what, method)
  arguments.expect(what, name, "string", "the name of an event")
  if not lists.find(self.names, name) then
    local advice = self.advise and self.advise(method, name) or ""
    arguments.refuse(what, "there is no event '%s'%s%s", name, options.suggest(name, self.names), advice)
  end
end

-- The events of a listener that wait for the bound, or for their turn.
local function backlog_of(listener)
  local bound = listener.emitter.bounded
  if not bound or not is_listening(listener) then
    return 0
  end
  return (bound.counts[listener.name] or 0) + (listener.waiting or 0)
end

-- A listener with a `concurrency` above 1 has a lane of its own. All others of the emitter share one.
---@param self holt.Emitter
---@param concurrency integer
---@return holt.Lane
local function lane_for(self, concurrency)
  local function on_hold_up(f, seconds)
    local place = core.place_of(f)
    M.log(self, "error", "held up " .. place, HELD_UP:format(self.node.name, self.what, place, seconds))
  end
  if concurrency > 1 then
    return lanes.new(concurrency, on_hold_up)
  end
  self.lane = self.lane or lanes.new(1, on_hold_up)
  return self.lane
end

---@param self holt.Emitter
---@param method "on"|"once"
---@param name string
---@param f function
---@param opts? any Options, or a surplus argument.
---@param is_own? boolean The listener is holt's own: it gets replayed events too, and waits for no other listener.
local function add(self, method, name, f, opts, is_own)
  local what, is_once = ("%s:%s"):format(self.what, method), method == "once"
  check_name(self, method, name)
  f = arguments.handler(what, f)
  local concurrency
  if not self.bounded then
    options.surplus_options(what, opts)
  elseif opts then
    concurrency = options.check_trailing(what, opts, RULES).concurrency
  end
  local run = scope.current()
  run = run and (run.state == "preparing" or run.state == "active") and run or nil
  local owner = run or scope.process
  local listener = { f = f, is_once = is_once, what = "listener", owner = owner, node = self.node, emitter = self, name = name }
  listener.record = records.of_script(self.node, "listener", ("%s %s"):format(self.what, name), f, owner)
  listener.call = invoke.call
  listener.is_own = is_own
  listener.is_patient = concurrency == 1
  if not self.outlives_terms then
    listener.term = terms.adopt(LISTENER, listener, f)
  end
  if self.bounded and not is_own then
    lanes.join(lane_for(self, concurrency or 1), listener)
  end
  records.add_backlog(listener.record, listener, backlog_of)
  records.tie(listener.record, listener, is_listening)
  self.handlers[name] = self.handlers[name] or indexed_list.new(BY_FUNCTION)
  self.handlers[name]:add(listener) -- It is a holt.Spawner.
  if run then
    scope.group(run, LISTENER).members[self] = true
  end
  if self.source and not options.is_own(f) then
    scope.note_listener(self.source, SUBJECT, name, self.what)
  end
  note_change(self, name)
end
M.add = add

---Add a listener of holt itself.
---@param self holt.Emitter
---@param name string
---@param f function
function M.add_own(self, name, f)
  add(self, "on", name, f, nil, true)
end

---Whether the script listens to this event.
---@param self holt.Emitter
---@param name string
---@return boolean
function M.is_heard_by_script(self, name)
  return lists.any((self.handlers[name] or EMPTY):items(), function(listener) return not listener.is_own end)
end

---Give a class the methods `on`, `once` and `off` of the emitter that each of its objects has.
---@param class table
---@param field string Holds that emitter.
function M.delegate(class, field)
  for _, method in ipairs({ "on", "once" }) do
    class[method] = function(self, name, f, opts)
      add(self[field], method, name, f, opts)
      return self
    end
  end
  function class:off(name, f)
    return self[field]:off(name, f)
  end
end

---Run `f` each time.
---@param name string
---@param f function
---@return holt.Emitter self
function Emitter:on(name, f)
  add(self, "on", name, f)
  return self
end

---Run `f` the next time only.
---@param name string
---@param f function
---@return holt.Emitter self
function Emitter:once(name, f)
  add(self, "once", name, f)
  return self
end

-- Withdraw the pending calls of retired listeners. Returns whether the call of a `once` was among them.
local function silence_retired(self, name, f)
  local by_function, was_due = (self.retired or {})[name] or {}, false
  for its_f, set in pairs(f and { [f] = by_function[f] } or by_function) do
    by_function[its_f] = nil
    for listener in pairs(set) do
      was_due = was_due or listener.is_due == true
      listener.is_off = true
    end
  end
  return was_due
end

---Take a handler away; without `f` all of that name but holt's own. No call of it begins afterwards.
---@param name string
---@param f? function
---@return boolean found
function Emitter:off(name, f)
  local what = ("%s:off"):format(self.what)
  check_name(self, "off", name)
  if f ~= nil then
    f = arguments.handler(what, f)
  end
  local list = self.handlers[name] or EMPTY
  local meant = f and { list:with(f):next() } or lists.filter(list:items(), function(listener) return not listener.is_own end)
  for _, handler in ipairs(meant) do
    handler.is_off = true
    list:remove(handler)
  end
  note_change(self, name)
  if f and meant[1] then
    return true
  end
  return silence_retired(self, name, f) or meant[1] ~= nil
end

---Take all handlers away, without telling `on_change`.
---@param self holt.Emitter
function M.clear(self)
  for _, list in pairs(self.handlers) do
    for _, handler in ipairs(list:items()) do
      retire(self, handler)
    end
  end
  self.handlers = {}
end

-- The handlers that hear an event now; those of `once` are taken away. Handlers of a reload that has not succeeded yet hear nothing.
local function take_hearers(self, name)
  local list = self.handlers[name] or EMPTY
  local count, hearers, heard = list.count, list:items(), 0
  local is_old = self.is_replaying and name ~= "close"
  for i = 1, count do
    local handler = hearers[i]
    hearers[i] = nil
    local is_meant = not is_old or handler.is_own
    if is_meant and handler.owner.state ~= "preparing" then
      heard = heard + 1
      hearers[heard] = handler
      if handler.is_once then
        handler.is_due = true
        retire(self, handler)
      end
    end
  end
  if list.count < count then
    note_change(self, name)
  end
  return hearers
end

---Whether somebody listens.
---@param name string
---@return boolean
function Emitter:has(name, surplus)
  if surplus then -- A wrapper would slow down each event.
    options.surplus_options("events:has", surplus)
  end
  if type(self) ~= "table" then
    error("has is a method: call it with a colon, events:has(…)", 2)
  end
  return self.handlers[name] ~= nil
end

-- Call a listener in the task that was made for it.
---@param listener table
---@param ... any
local function call(listener, ...)
  if not listener.is_off then
    listener.is_due = nil
    return spawn.run(listener, listener.f, ...)
  end
end

-- Call a listener whose errors must cause no `error` event.
---@param listener table
---@param tell fun(format: string, ...: any) A function of the log.
---@param ... any
local function call_quietly(listener, tell, ...)
  if listener.is_off then
    return
  end
  listener.is_due = nil
  local _ <close> = listener.term and terms.enter(listener.term)
  local outcome, problem = invoke.try(listener.record, listener.f, ...)
  if outcome == "failed" then
    invoke.log_failure(listener.record, problem)
  elseif outcome == "raised" then
    records.count_error(listener.record, problem.value)
    local report = invoke.announce(problem, ("handler of '%s'"):format(listener.name), function()
      return false, listener.name == "dropped"
    end)
    tell("a %s raised an error itself: %s\n%s", report.what, core.error_text(problem.value), problem.traceback)
  end
end

---Run the handlers of `name`, each in a task of its own.
---@param name string
---@param ... any
---@return boolean heard
function Emitter:fire(name, ...)
  if not self:has(name) then
    return false
  end
  -- Errors in these handlers are only logged: a handler of `error` must not cause another error event, and one of `dropped` may read
  -- the name of a missing peer.
  local tell = name == "error" and log.error or name == "dropped" and (...) == nil and log.info
  local hearers = take_hearers(self, name)
  for _, handler in ipairs(hearers) do
    if tell then
      core.go_quiet(call_quietly, handler, tell, ...)
    else
      core.go_detached(handler.f, call, handler, ...)
    end
  end
  return #hearers > 0
end

--- A bound for handlers that are slow ------------------------------------------------------------------------------

---Write a line that a backlog could repeat for each of its events. The log gets one a minute about each subject.
---@param self holt.Emitter It must have a node.
---@param level "warn"|"error"
---@param subject string
---@param text string
function M.log(self, level, subject, text)
  local node = assert(self.node)
  self.log_limit = self.log_limit or log_limit.new(node, ("%s: %s"):format(node.name, self.what), "lines about its listeners")
  if self.log_limit:admits(subject) then
    core.log(level, text)
  end
end

local function decode_and_run(bound, handler, decode, ...)
  return bound.run(handler, pcall(decode, ...))
end

-- Start the first handler of an event with the results of its decoder. Returns all handlers of the event; none if the decoder has failed.
local function start_first(self, name, is_decoded, ...)
  if not is_decoded then
    local text = "%s: an event could not be decoded, so its handlers did not run: %s"
    M.log(self, "error", "decode", text:format(self.what, core.error_text((...))))
    return NONE
  end
  local hearers = take_hearers(self, name)
  local handler, bound = hearers[1], self.bounded
  if handler then
    bound.running = bound.running + 1
    core.go_detached(handler.f, bound.run, handler, true, ...)
  end
  return hearers
end

-- Run the handlers of one event, counted. Each gets values of its own from `decode`; all but the first get them in their tasks.
local function begin(self, name, decode, ...)
  local bound = self.bounded
  local hearers = start_first(self, name, pcall(decode, ...))
  for i = 2, #hearers do
    bound.running = bound.running + 1
    core.go_detached(hearers[i].f, decode_and_run, bound, hearers[i], decode, ...)
  end
end

local function go_on(self)
  local bound = self.bounded
  while bound.running < bound.tasks and bound.first <= bound.last do
    local event = bound.waiting[bound.first]
    bound.waiting[bound.first], bound.counts[event[1]] = nil, bound.counts[event[1]] - 1
    bound.first, bound.bytes = bound.first + 1, bound.bytes - event.bytes
    begin(self, table.unpack(event, 1, event.n))
  end
  if bound.missed > 0 and bound.first > bound.last then
    local missed = bound.missed
    bound.missed = 0
    bound.on_missed(missed)
  end
end

---@class holt.EmitterBound
---@field tasks integer Handlers that may run at once.
---@field count integer Events that may wait beside,
---@field bytes integer and what they may weigh.
---@field on_missed fun(missed: integer|nil) Events were left out since then; those that had waited have begun. Must not wait.

---From now on `fire_bounded` keeps to this.
---@param limits holt.EmitterBound
function Emitter:bound(limits)
  local bound = {
    tasks = limits.tasks,
    count_max = limits.count,
    bytes_max = limits.bytes,
    on_missed = limits.on_missed,
    running = 0,
    waiting = {},
    counts = {}, -- How many events of each name wait.
    first = 1,
    last = 0,
    bytes = 0,
    missed = 0,
  }
  local ending = setmetatable({}, {
    __close = function()
      bound.running = bound.running - 1
      if bound.missed > 0 or bound.first <= bound.last then
        go_on(self)
      end
    end,
  })
  function bound.run(handler, is_decoded, ...)
    local _ <close> = ending
    if is_decoded then
      call(handler, ...)
    end
  end
  self.bounded = bound
end

---Events were left out before they came here: told behind those that wait.
---@param missed integer|nil nil: nobody knows how many.
function Emitter:miss(missed)
  local bound = self.bounded
  if self.is_replaying then
    self:fire("resync", missed)
  elseif bound.first > bound.last then
    bound.on_missed(missed)
  else
    bound.missed = bound.missed + (missed or 1)
  end
end

---As `fire`; but while too many handlers run the event waits, and while too many wait it is left out and counted.
---@param bytes integer What it weighs.
---@param name string
---@param decode fun(...: any): ... Makes the values for one handler from the further arguments. An event waits undecoded, and so costs
---what it weighs.
---@param ... any
function Emitter:fire_encoded(bytes, name, decode, ...)
  local bound = self.bounded
  if not self.handlers[name] then
    return
  elseif self.is_replaying then
    if lists.find_by(self.handlers[name]:items(), "is_own", true) then
      begin(self, name, decode, ...) -- It does not wait for the bound, since the replay would be over by then.
    end
  elseif bound.missed > 0 then
    bound.missed = bound.missed + 1
  elseif bound.first > bound.last and bound.running < bound.tasks then
    begin(self, name, decode, ...)
  elseif bound.last - bound.first + 1 >= bound.count_max or (bound.bytes > 0 and bound.bytes + bytes > bound.bytes_max) then
    bound.missed = 1
  else
    local event = table.pack(name, decode, ...)
    event.bytes = bytes
    bound.last, bound.bytes = bound.last + 1, bound.bytes + bytes
    bound.waiting[bound.last], bound.counts[name] = event, (bound.counts[name] or 0) + 1
  end
end

local function pass(...)
  return ...
end

---As `fire_encoded`, for values that no handler can change.
---@param bytes integer
---@param name string
---@param ... string|number|boolean
function Emitter:fire_bounded(bytes, name, ...)
  self:fire_encoded(bytes, name, pass, ...)
end

options.take_none(Emitter, "events:", "on once off")

return M
