--- Publish and subscribe: the methods with which a node emits events and listens to them.
-- @module holt.node.pubsub
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local handlers = require("holt.script.handlers")
local options = require("holt.util.options")

local M = {}

local ON_RULES = { concurrency = { "integer", min = 1 }, group = { "string" } }
local GROUP_MAX, GROUP_PATTERN_MAX = 64, 237 -- bytes: HOLT_NAME_MAX, HOLT_GROUP_PATTERN_MAX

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

local function check_group(group, pattern)
  if group == "" or #group > GROUP_MAX or group:find("\0", 1, true) then
    arguments.refuse("node:on", "option 'group' must be a name of 1 to %d bytes, without a zero byte", GROUP_MAX)
  elseif #pattern > GROUP_PATTERN_MAX then
    arguments.refuse("node:on", "the pattern has %d bytes, at most %d are allowed with a group", #pattern, GROUP_PATTERN_MAX)
  end
end

local function subscribe(node, what, pattern, f, opts)
  M.check_subject(what, "pattern", pattern, true)
  f = M.check_handler(what, f)
  opts = options.check(what, opts, ON_RULES)
  if opts.group then
    check_group(opts.group, pattern)
  end
  local ok, err = handlers.on(node, pattern, f, what == "node:once", opts.concurrency or defaults.on.concurrency, opts.group)
  if not ok then
    return nil, err
  end
  return node
end

---Run `f(...)` for each event whose subject the pattern covers: `*` is one word, `>` one or more at the end.
function Node:on(pattern, f, opts)
  return subscribe(self, "node:on", pattern, f, opts)
end

---The same, for the next event only.
function Node:once(pattern, f)
  return subscribe(self, "node:once", pattern, f)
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
