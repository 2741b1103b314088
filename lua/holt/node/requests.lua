--- Request and reply: the methods with which a node serves a subject and calls one.
-- @module holt.node.requests
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local errors = require("holt.errors")
local handlers = require("holt.script.handlers")
local invoke = require("holt.script.invoke")
local links = require("holt.node.links")
local options = require("holt.util.options")
local peers = require("holt.link.peers")
local pubsub = require("holt.node.pubsub")
local trace = require("holt.trace")

local M = {}

local SERVE_RULES = { concurrency = { "integer", min = 1 } }
local CALL_RULES = { timeout = { "seconds" }, wait = { "seconds" } }

local Node = {}
M.methods = Node

local Service = {}
Service.__index = Service

---Answer no further request; those received before are still answered. False when it is closed already.
function Service:close()
  if getmetatable(self) ~= Service then
    error(("service:close: call it with a colon, on a service; got %s"):format(type(self)), 2)
  end
  return handlers.unserve(self.node, self.served)
end

Service.__close = Service.close

function Service:__tostring()
  return ("holt.service (%s)"):format(self.subject)
end

---Answer requests for a subject: what `f(request)` returns is the reply, what it raises is the caller's error.
function Node:serve(subject, f, opts)
  pubsub.check_subject("node:serve", "subject", subject, false)
  f = pubsub.check_handler("node:serve", f)
  local concurrency = options.check("node:serve", opts, SERVE_RULES).concurrency
  local served, err = handlers.serve(self, subject, f, concurrency)
  if not served then
    return nil, err
  end
  return setmetatable({ node = self, subject = subject, served = served }, Service)
end

local WAYS_KNOWN = 0.5 -- seconds that this node needs after a link came up to learn which services it reaches
local RETRY_PAUSE = 0.01 -- seconds until a call without a route is repeated
local RETRY_PAUSE_MAX = 0.25 -- With the option `wait`, that pause doubles up to this many seconds.

-- Whether a link is up, and its notice still waits in the queue.
-- Two nodes that have dialled each other have two peers for one link, and only one of these may be told.
local function has_untold_link(node)
  local is_told = {}
  for _, status in ipairs(core.node_peers(node, true)) do
    local peer = node[peers.KEY][status.number]
    if status.up and not is_told[status.name] then
      is_told[status.name] = peer ~= nil and peer.is_up == true
    end
  end
  for _, is_link_told in pairs(is_told) do
    if not is_link_told then
      return true
    end
  end
  return false
end

-- Whether a route to a service may still appear. Clients come all the time, so those that came after the call began do not count.
local function may_find_way(node, began)
  local linked = math.max(node[peers.LINKED] or -math.huge, math.min(node[peers.CLIENT_LINKED] or -math.huge, began))
  return core.now() < linked + WAYS_KNOWN or links.is_dialling(node) or has_untold_link(node)
end

local function ask(node, subject, count, request, deadline)
  local timeout = math.max(0, deadline - core.now())
  if count == 0 then
    return core.node_call(node, subject, timeout)
  end
  return core.node_call(node, subject, timeout, request)
end

-- The result of a call. A call without a route is repeated while a route may still appear.
local function conclude(node, subject, count, request, began, deadline, ...)
  local result, err = ...
  if result ~= nil or not errors.is(err) then
    return ...
  elseif not errors.is_marked(err) then
    invoke.restore_returned(err)
    return ...
  end
  local has_no_way = err.code == "no_responder" and err.may_have_run == false
  if err.remote and err.remote.code == "no_responder_outside" then
    err.code, err.message, err.may_have_run, err.remote = "no_responder", err.remote.message, false, nil -- a bridge has found none
  end
  if not has_no_way or core.now() >= deadline or not may_find_way(node, began) then
    return ...
  end
  core.sleep(RETRY_PAUSE)
  return conclude(node, subject, count, request, began, deadline, ask(node, subject, count, request, deadline))
end

local function call_in_span(node, subject, count, request, began, deadline)
  local span <close> = trace.enter(trace.current(), require("holt.trace.bus").describe_call, subject)
  return span:pass(conclude(node, subject, count, request, began, deadline, ask(node, subject, count, request, deadline)))
end

-- Whether these results of a call say that no handler has run or will, and that a later attempt may reach one.
local function is_repeatable(result, err)
  if result ~= nil or not errors.is_marked(err) then
    return false
  end
  return err.may_have_run == false and errors.is_transient(err, "no_responder", "unreachable", "buffer_full")
end

-- Each attempt has its own timeout, and the last one begins when `wait` is over.
local function repeat_call(node, subject, request, timeout, wait)
  local give_up_at = core.now() + wait
  local pauses = backoff.new(RETRY_PAUSE, RETRY_PAUSE_MAX)
  while true do
    local began = core.now()
    local deadline = began + timeout
    local results = table.pack(conclude(node, subject, 1, request, began, deadline, ask(node, subject, 1, request, deadline)))
    local time_left = give_up_at - core.now()
    if time_left <= 0 or not is_repeatable(results[1], results[2]) then
      return table.unpack(results, 1, results.n)
    end
    core.sleep(math.min(pauses:next_delay(), math.max(time_left, RETRY_PAUSE)))
  end
end

local function call_with_wait(node, subject, ...)
  if not trace.is_on then
    return repeat_call(node, subject, ...)
  end
  local span <close> = trace.enter(trace.current(), require("holt.trace.bus").describe_call, subject)
  return span:pass(repeat_call(node, subject, ...))
end

---Ask the nearest node that serves the subject, and wait for what its handler returns.
function Node:call(subject, ...)
  local count = select("#", ...)
  local request, opts = ...
  pubsub.check_subject("node:call", "subject", subject, false)
  if count > 2 or (opts ~= nil and type(opts) ~= "table") then
    error("node:call: takes a subject, one request and a table of options; put several values into one table", 2)
  end
  local timeout = opts ~= nil and options.check("node:call", opts, CALL_RULES).timeout or self.cluster_settings.request_timeout
  if opts and opts.wait then
    return call_with_wait(self, subject, request, timeout, opts.wait)
  end
  local began = core.now()
  local deadline = began + timeout
  if trace.is_on then
    return call_in_span(self, subject, count, request, began, deadline)
  end
  return conclude(self, subject, count, request, began, deadline, ask(self, subject, count, request, deadline))
end

options.take_none(Service, "service:", "close")

return M
