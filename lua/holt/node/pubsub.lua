--- Publish and subscribe: the methods with which a node emits events and listens to them.
-- @module holt.node.pubsub
local core = require("holt.core")
local handlers = require("holt.script.handlers")
local options = require("holt.util.options")

local M = {}

local ON_RULES = { concurrency = { "integer", min = 1 }, group = { "string" } }
local GROUP_MAX, GROUP_PATTERN_MAX = 64, 237 -- bytes: HOLT_NAME_MAX, HOLT_GROUP_PATTERN_MAX

local Node = {}
M.methods = Node

---Send an event to every other node that listens to it. Waits where a present peer's window is full.
Node.emit = core.node_emit

-- Misuse is told at the line of the script that called the method.
local function check_subject(method, what, subject, is_pattern)
  local problem = type(subject) ~= "string" and ("the %s must be a string, got %s"):format(what, type(subject))
    or core.subject_problem(subject, is_pattern)
  if problem then
    error(("node:%s: %s"):format(method, problem), 4)
  end
end

local function check_handler(method, f)
  if type(f) ~= "function" then
    local hint = f == nil and "; write function(…) … end there, or the name of one without brackets" or ""
    error(("node:%s: the handler must be a function, got %s%s"):format(method, type(f), hint), 4)
  end
end

local function check_subscription(method, pattern, f, is_optional)
  check_subject(method, "pattern", pattern, true)
  if f ~= nil or not is_optional then
    check_handler(method, f)
  end
end

local function check_group(group, pattern)
  if group == "" or #group > GROUP_MAX or group:find("\0", 1, true) then
    error(("node:on: option 'group' must be a name of 1 to %d bytes, without a zero byte"):format(GROUP_MAX), 3)
  elseif #pattern > GROUP_PATTERN_MAX then
    error(("node:on: the pattern has %d bytes, at most %d are allowed with a group"):format(#pattern, GROUP_PATTERN_MAX), 3)
  end
end

---Run `f(...)` for each event whose subject the pattern covers: `*` is one word, `>` one or more at the end.
function Node:on(pattern, f, opts)
  check_subscription("on", pattern, f)
  local concurrency, group
  if opts ~= nil then
    opts = options.check("node:on", opts, ON_RULES)
    concurrency, group = opts.concurrency, opts.group
  end
  if group then
    check_group(group, pattern)
  end
  local ok, err = handlers.on(self, pattern, f, false, concurrency, group)
  if not ok then
    return nil, err
  end
  return self
end

---The same, for the next event only.
function Node:once(pattern, f)
  check_subscription("once", pattern, f)
  local ok, err = handlers.on(self, pattern, f, true)
  if not ok then
    return nil, err
  end
  return self
end

---Take a handler away; without one all of that pattern.
function Node:off(pattern, f)
  check_subscription("off", pattern, f, true)
  return handlers.off(self, pattern, f)
end

M.check_handler = check_handler
M.check_subject = check_subject

return M
