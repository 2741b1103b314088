--- Publish and subscribe: the methods with which a node emits events and listens to them.
-- @module holt.node.pubsub
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local handlers = require("holt.script.handlers")
local options = require("holt.util.options")

local M = {}

local ON_RULES = { concurrency = { "integer", min = 1 }, group = { "string" }, own = { "boolean" } }
local ONCE_RULES = { own = ON_RULES.own }
local GROUP_MAX = core.constants.limit.name -- bytes
local GROUP_PATTERN_MAX = core.constants.limit.group_pattern -- bytes

local Node = {}
M.methods = Node

---Send an event to every other node that listens to it. Waits where a present peer's window is full.
Node.emit = core.node_emit

function M.check_subject(what, word, subject, is_pattern)
  arguments.refuse_if(what, core.subject_problem(arguments.string(what, word, subject), is_pattern))
end

function M.check_handler(what, f)
  if f == nil then
    arguments.refuse(what, "the handler must be a function, got nil; write function(…) … end there, or the name of one without brackets")
  end
  return arguments.handler(what, f)
end

local function check_group(what, pattern, opts)
  local group = opts.group
  if group == "" or #group > GROUP_MAX or group:find("\0", 1, true) then
    arguments.refuse(what, "option 'group' must be a name of 1 to %d bytes, without a zero byte", GROUP_MAX)
  elseif #pattern > GROUP_PATTERN_MAX then
    arguments.refuse(what, "the pattern has %d bytes, at most %d are allowed with a group", #pattern, GROUP_PATTERN_MAX)
  elseif opts.own then
    arguments.refuse(what, "option 'own' does not go with 'group', because a group receives only events from other nodes; use two handlers")
  end
end

-- The handler that the arguments of `on`, `once` or `subscribe` describe.
---@return holt.NotedHandler
local function handler_of(what, pattern, f, opts)
  M.check_subject(what, "pattern", pattern, true)
  f = M.check_handler(what, f)
  opts = options.check(what, opts, ON_RULES)
  if opts.group then
    check_group(what, pattern, opts)
  end
  return {
    pattern = pattern,
    f = f,
    is_once = what == "node:once",
    concurrency = opts.concurrency or defaults.on.concurrency,
    group = opts.group,
    hears_own = opts.own,
  }
end

---Its peers withhold such events, and report no gap for them.
---@param node holt.Node
---@param handler holt.NotedHandler
local function warn_if_denied(node, handler)
  local rules = node.own_rules
  if rules and not handler.hears_own and not rules:allow_some("hear", handler.pattern) then
    local text = "node '%s': this handler will get no events over TLS, since the certificate does not allow 'hear %s'"
    options.warn(text:format(node.name, handler.pattern))
  end
end

-- Set the handler, and return `result`.
local function add(node, handler, result)
  local ok, err = handlers.on(node, handler)
  if not ok then
    return nil, err
  end
  warn_if_denied(node, handler)
  node.hears_own = node.hears_own or handler.hears_own
  return result
end

---Run `f(...)` for each event whose subject the pattern covers: `*` is one word, `>` one or more at the end.
function Node:on(pattern, f, opts)
  return add(self, handler_of("node:on", pattern, f, opts), self)
end

-- The options that `once` takes. A value that is no table is a surplus argument.
local function once_options(given)
  if type(given) ~= "table" then
    return nil
  elseif given.group ~= nil then
    arguments.refuse("node:once", "it takes no option 'group'; use node:subscribe, and close the subscription in the handler")
  end
  return options.check("node:once", given, ONCE_RULES)
end

---The same, for the next event only.
function Node:once(pattern, f, opts)
  local handler = handler_of("node:once", pattern, f, once_options(opts))
  return add(self, handler, self)
end

local Subscription = {}
Subscription.__index = Subscription

---Take this handler away, and no other. False when it is gone already.
function Subscription:close()
  if getmetatable(self) ~= Subscription then
    error(("subscription:close: call it with a colon, on a subscription; got %s"):format(type(self)), 2)
  end
  return handlers.remove(self.node, self.handler)
end

Subscription.__close = Subscription.close
options.take_none(Subscription, "subscription:", "close")

function Subscription:__tostring()
  return ("holt.subscription (%s)"):format(self.pattern)
end

---As `on`, but returns a subscription that can be closed.
function Node:subscribe(pattern, f, opts)
  local handler = handler_of("node:subscribe", pattern, f, opts)
  return add(self, handler, setmetatable({ node = self, pattern = pattern, handler = handler }, Subscription))
end

---Take a handler away; without one all of that pattern.
function Node:off(pattern, f)
  M.check_subject("node:off", "pattern", pattern, true)
  if f ~= nil then
    f = M.check_handler("node:off", f)
  end
  return handlers.off(self, pattern, f)
end

return M
