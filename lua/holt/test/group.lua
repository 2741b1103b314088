--- Several nodes of a spec at once: `nodes.ada`, `nodes[1]`, and the verbs of a node for all of them.
-- @module holt.test.group
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local incidents = require("holt.test.incidents")
local links = require("holt.test.links")
local lists = require("holt.util.lists")
local node = require("holt.test.node")
local options = require("holt.util.options")
local waiting = require("holt.test.waiting")

local M = {}

---@alias holt.test.Others holt.test.Node|holt.test.Group|string Nodes, or the name of one that the spec made.

---@class holt.test.Group
---@field [integer] holt.test.Node In the order of the topology.
---@field [string] holt.test.Node By name.
---@field kill fun(self: holt.test.Group)
---@field stop fun(self: holt.test.Group, signal?: string): table<string, integer> The exit codes.
---@field pause fun(self: holt.test.Group)
---@field resume fun(self: holt.test.Group)
---@field restart fun(self: holt.test.Group)
---@field eval fun(self: holt.test.Group, code: function|string, ...: any): table<string, any> What each returns first.
---@field emit fun(self: holt.test.Group, subject: string, ...: any)
---@field wait_for fun(self: holt.test.Group, condition: string|function, timeout?: number): table<string, any>
---@field wait_eval fun(self: holt.test.Group, f: function, ...: any): table<string, any>
---@field wait_output fun(self: holt.test.Group, pattern: string, opts?: number|table): table<string, string>
---@field cut fun(self: holt.test.Group, other?: holt.test.Others, how?: { silent?: boolean, timeout?: number })
---@field heal fun(self: holt.test.Group, other?: holt.test.Others, opts?: { timeout?: number })
---@field delay fun(self: holt.test.Group, seconds: number, other?: holt.test.Others, opts?: { timeout?: number })
---@field settle fun(self: holt.test.Group, timeout?: number)
local Group = {}
M.Group = Group

local function describe_unknown(name, names)
  local near = options.nearest(name, names)
  local hint = near and (", did you mean '%s'?"):format(near) or ""
  return ("there is no node '%s'%s; there are: %s"):format(name, hint, table.concat(names, ", "))
end

Group.__index = function(self, key)
  local method = rawget(Group, key)
  if method ~= nil or type(key) ~= "string" or key:sub(1, 1) == "_" then
    return method
  end
  local names = lists.pluck(self, "name")
  if self[1] and type(self[1][key]) == "function" then
    waiting.fail(("'%s' is a method of one node, not of a group; the nodes are: %s"):format(key, table.concat(names, ", ")))
  end
  waiting.fail(describe_unknown(key, names))
end

---A group of these nodes.
---@param nodes holt.test.Node[]
---@return holt.test.Group
function M.new(nodes)
  options.warn_of_hole("test.group", nodes)
  local self = {}
  for i, member in ipairs(nodes) do
    if rawget(Group, member.name) then
      waiting.fail(("a node cannot be called '%s' in a group, because a method has that name"):format(member.name))
    end
    self[i], self[member.name] = member, member
  end
  return setmetatable(self, Group)
end

-- Run f(node) for all at once; what it returns, by the name of the node.
local function each(self, f)
  local tasks, results = {}, {}
  for i, member in ipairs(self) do
    tasks[i] = core.go_quiet(f, member)
  end
  local problem
  for i, task in ipairs(tasks) do
    local ok, value = task:join()
    if ok then
      results[self[i].name] = value
    else
      problem = problem or errors.is(value) and value.message or errors.text(value)
    end
  end
  if problem then
    waiting.fail(problem)
  end
  return results
end

local TAKES_ONLY_TIMEOUT = { kill = true, stop = true, restart = true }

for _, verb in ipairs({ "kill", "stop", "pause", "resume", "restart", "eval", "emit", "wait_for", "wait_eval", "wait_output" }) do
  Group[verb] = function(self, ...)
    local values = table.pack(...)
    if TAKES_ONLY_TIMEOUT[verb] and type(values[values.n]) == "table" then -- The tasks of `each` do not know the line of the spec.
      values[values.n] = { timeout = arguments.trailing_timeout("group:" .. verb, values[values.n]) }
    end
    return each(self, function(member)
      return member[verb](member, table.unpack(values, 1, values.n))
    end)
  end
end

Group.pause = options.optionless("group:pause", Group.pause, 1)
Group.resume = options.optionless("group:resume", Group.resume, 1)

-- --- Links, for nodes and groups --------------------------------------------------------------------------------

-- A name that no node has is a slip, unless that node starts later.
local function check_name(name)
  local names = lists.pluck(lists.joined(node.all(), require("holt.node").all()), "name")
  if name == "*" or lists.find(names, name) or links.ask("knows", name) then
    return
  elseif incidents.is_pedantic() then
    waiting.fail(describe_unknown(name, names))
  end
  core.log("warn", describe_unknown(name, names))
end

-- The names of a node, of a group or list of nodes, or of nothing in particular: then all.
local function names_of(what)
  if what == nil then
    return { "*" }
  elseif type(what) == "string" then
    check_name(what)
    return { what }
  elseif getmetatable(what) == node.Node then
    if rawget(what, "_is_direct") then
      waiting.fail(("node %s has direct links, which cannot be cut or delayed: start it with test.run, not test.start"):format(what.name))
    end
    return { what.name }
  end
  local names = {}
  for i, item in ipairs(what) do
    names[i] = names_of(item)[1]
  end
  return names
end

-- The options may stand in the place of the other nodes. Unlike a list of nodes, they have only named fields.
local function skip_others(other, opts)
  local is_plain = type(other) == "table" and not getmetatable(other)
  if is_plain and type(next(other)) == "string" and other[1] == nil then
    return arguments.skip_optional(other, opts)
  end
  return other, opts
end

-- Whether test.up or test.run has started a node that is not among these.
local function has_others(names)
  return lists.any(node.all(), function(one) return not one._is_direct and not lists.find(names, one.name) end)
end

---Cut the links to other nodes; the group of all nodes cuts each from each. Links end at once, and new ones are refused until `heal`.
---@param other? holt.test.Others Default all others.
---@param how? { silent?: boolean, timeout?: number } silent: links stay, and bytes are held up.
local function cut(self, other, how)
  other, how = skip_others(other, how)
  how = options.check("cut", how, { silent = { "boolean" }, timeout = { "seconds" } })
  local names = names_of(self)
  local spares_group = other == nil and has_others(names)
  links.ask_within(how.timeout, "cut", names, names_of(other), { is_hard = not how.silent, spared = spares_group and names or nil })
end

---Let bytes pass again.
---@param other? holt.test.Others Default all others.
---@param opts? { timeout?: number }
local function heal(self, other, opts)
  other, opts = skip_others(other, opts)
  links.ask_within(arguments.trailing_timeout("heal", opts), "heal", names_of(self), names_of(other))
end

---Make all bytes take this long, each way.
---@param seconds number 0 ends the delay.
---@param other? holt.test.Others Default all others.
---@param opts? { timeout?: number }
local function delay(self, seconds, other, opts)
  other, opts = skip_others(other, opts)
  links.ask_within(arguments.trailing_timeout("delay", opts), "delay", names_of(self), names_of(other), seconds)
end

---Limit the bandwidth of each link, each way.
---@param rate number Bytes a second; 0 ends the limit.
---@param other? holt.test.Others Default all others.
---@param opts? { timeout?: number }
local function throttle(self, rate, other, opts)
  other, opts = skip_others(other, opts)
  links.ask_within(arguments.trailing_timeout("throttle", opts), "throttle", names_of(self), names_of(other), links.rate(rate))
end

for _, class in ipairs({ node.Node, Group }) do
  class.cut, class.heal, class.delay, class.throttle = cut, heal, delay, throttle
end

return M
