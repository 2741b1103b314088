--- Subscribers with `concurrency = 1`. All their calls take turns, whoever publishes, also those of `publish`. They pass the lanes of the
-- inbox, and then wait for the one permit of their handle. So the inbox bounds them, and a stop or reload waits for them.
-- @module holt.emitter.serial
local branches = require("holt.script.branches")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local missed = require("holt.emitter.missed")
local indexed_list = require("holt.util.indexed_list")
local lists = require("holt.util.lists")
local semaphore = require("holt.util.semaphore")

local M = {}

local ROOM_POLL = 0.01 -- Seconds. The inbox in C gives no notice when it has room again.

local permits = setmetatable({}, { __mode = "k" }) ---@type table<holt.SharedEmitter, holt.LocalSemaphore>
local running = {} ---@type table<lightuserdata, holt.SharedEmitter> By task: the handle whose permit it holds.

---@param subscribers? holt.IndexedList
---@return holt.Subscriber|nil
local function find_serial(subscribers)
  return lists.first((subscribers or indexed_list.EMPTY):items(), function(subscriber)
    return subscriber.is_serial and not subscriber.is_muted
  end)
end

---Keep a `publish` for such a subscriber out of a full inbox, where it would overtake other publishers' events of `notify`.
---@param inbox holt.Inbox
---@param event string
---@param timeout number
---@return true|nil ok
---@return holt.Error? err
function M.await_room(inbox, event, timeout)
  local deadline = core.now() + timeout
  while not core.inbox_room(inbox.box) and find_serial(inbox.subscribers[event]) do
    if core.now() >= deadline then
      return nil, errors.new("busy", ("emitter '%s': the queue of its subscribers is full"):format(inbox.name), { may_have_run = false })
    end
    core.sleep(ROOM_POLL)
  end
  return true
end

---`Inbox:publish` with a timeout, because the call that holds the permit may be waiting for the publisher.
---@type fun(inbox: holt.Inbox, event: string, bytes: string, timeout?: number, is_nested?: boolean): boolean|nil, any
function M.publish_locally(inbox, event, bytes, timeout, is_nested)
  local subscriber = find_serial(inbox.subscribers[event])
  if not subscriber then
    return inbox:publish(event, bytes, timeout, is_nested)
  end
  timeout = math.min(subscriber.emitter.timeout, timeout or math.huge)
  local deadline = core.now() + timeout
  local ok, err = M.await_room(inbox, event, timeout)
  if not ok then
    missed.fire(inbox)
    return nil, err
  end
  return inbox:publish(event, bytes, math.max(0, deadline - core.now()), is_nested)
end

---@type fun(self: holt.SharedEmitter, event: string, bytes: string): ...
function M.publish_unless_reentrant(self, event, bytes)
  local handle = running[branches.root_task()]
  if handle and handle.inbox == self.inbox and find_serial(handle._own_subscribers:with(event)) then
    local text = "emitter:publish: '%s' would wait for the subscriber that publishes it (concurrency = 1); call notify instead"
    return nil, errors.new("invalid", text:format(event), { may_have_run = false })
  end
  return self.sender.publish(self, event, bytes)
end

---The function that the inbox calls for such a subscriber.
---@param subscriber holt.Subscriber
---@return function
function M.wrap(subscriber)
  local self = subscriber.emitter
  self.inbox.has_had_serial = true
  local permit = permits[self] or semaphore.new(1)
  permits[self] = permit
  return function(...)
    local _ <close> = permit:acquire()
    if subscriber.is_canceled then
      return errors.fail("canceled", "the node stopped before the subscriber's turn")
    end
    local task = assert(core.current())
    local _ <close> = defer(function() running[task] = nil end)
    running[task] = self
    return subscriber.f(...)
  end
end

return M
