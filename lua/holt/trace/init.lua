--- Traces: the context of the running task, and the spans that begin in it.
--
-- Tracing is on while there is a sink. While it is off, callers test `is_on` and call nothing, and no other file of this folder is loaded.
-- holt.trace.context describes the bytes of a context.
-- @module holt.trace
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

local current, trace_child, trace_root = core.current, core.trace_child, core.trace_root
local trace_sampled_root = core.trace_sampled_root

M.is_on = false

---The current contexts by task, where `true` stands for the main thread. The value false means that the task is not traced.
---@type table<lightuserdata|true, string|false>
M.contexts = core.trace_contexts
local contexts = M.contexts

local sinks = {} ---@type fun(span: holt.SpanRecord)[]
local switch_listeners = {} ---@type fun(is_on: boolean)[]
---@module "holt.trace.span"
local sampled -- It is loaded with the first sink.
local root_ratio = 1.0
local child_ratio ---@type number|nil Without it, a span is sampled if its parent is.

--- Contexts ------------------------------------------------------------------------------------------------------------

local function nothing() end

---A span that is not sampled. It only carries a context: { task, previous context } while that is current.
---Once it is closed, it is used again for another span, so keep no reference to it.
---@class holt.InnerSpan
---@field context? string What to send or store.
---@field is_sampled boolean
---@field set fun(self: holt.InnerSpan, key: string, value: any)
---@field fail fun(self: holt.InnerSpan, err: any)
---@field link fun(self: holt.InnerSpan, context: string|nil)
---@field rename fun(self: holt.InnerSpan, name: string)
---@field discard fun(self: holt.InnerSpan)
---@field finish fun(self: holt.InnerSpan)
---@field end_at_exit fun(self: holt.InnerSpan)
---@field pass fun(self: holt.InnerSpan, ...: any): ...
local Unsampled = { is_sampled = false, set = nothing, fail = nothing, link = nothing, rename = nothing, discard = nothing }
Unsampled.__index = Unsampled
Unsampled.finish, Unsampled.end_at_exit = nothing, nothing
Unsampled.pass = function(_, ...) return ... end

-- The closed spans, from `spare.first` on, until the collector frees them. Each has the next as its third item.
---@type table<string, any>
local spare = setmetatable({}, { __mode = "v" })

-- A span in a coroutine has stopped being the current one if that coroutine has yielded.
Unsampled.__close = function(self)
  local task, context = self[1], self.context
  if not task then
    return
  elseif not context or contexts[task] == context then
    contexts[task] = self[2]
  end
  self[1], self[3] = false, spare.first
  spare.first = self -- This comes last, because a script's hook may raise at any instruction.
end

local SUPPRESSED = setmetatable({}, Unsampled)

---@return string|nil context That of the running task.
function M.current()
  return contexts[current() or true] or nil
end

---What a task or a timer inherits from the running task, for `within`.
---@return string|false|nil
function M.inherited()
  return contexts[current() or true]
end

---Make `context` the current one until the result is closed.
---@param context string|false|nil
---@return holt.InnerSpan
function M.within(context)
  local task = current() or true
  ---@type any
  local restorer = spare.first or setmetatable({ false, false, false }, Unsampled)
  spare.first, restorer[3] = restorer[3], false
  restorer[1], restorer[2], restorer.context = task, contexts[task], nil
  contexts[task] = context
  return restorer
end

---Until the result is closed, the running task makes no spans and sends no context.
---@return holt.InnerSpan
function M.suppress()
  return M.within(false)
end

---A function that runs `f` in the present context, for a task that the running one starts.
---@param f function
---@return function
function M.bind(f)
  local context = M.inherited()
  if context == nil then
    return f
  end
  return function(...)
    local _ <close> = M.within(context)
    return f(...)
  end
end

--- Spans ---------------------------------------------------------------------------------------------------------------

---Returns the name, the kind and the attributes of a span. It is called only if the span is sampled.
---@alias holt.SpanDescriber fun(...: any): string, holt.SpanKind, table?

---Begin a span, and make it the current one until it is closed.
---@param parent string|nil Without a parent the span begins a trace.
---@param describe holt.SpanDescriber
---@param a? any This and the next two are the arguments of `describe`.
---@param b? any
---@param c? any
---@return holt.InnerSpan
function M.enter(parent, describe, a, b, c)
  local task = current() or true
  local previous = contexts[task]
  if previous == false then
    return SUPPRESSED
  end
  local context, is_sampled
  if parent then
    context, is_sampled = trace_child(parent, child_ratio)
  else
    context, is_sampled = trace_root(root_ratio)
  end
  local span ---@type any
  if is_sampled then
    span = sampled.new(sinks, context, parent, describe(a, b, c))
    span.task, span.previous = task, previous
    span:end_at_exit()
  else
    span = spare.first or setmetatable({ false, false, false }, Unsampled)
    spare.first, span[3] = span[3], false
    span[1], span[2], span.context = task, previous, context
  end
  contexts[task] = context
  return span
end

---Begin a span that does not become the current one. It ends with `finish`, or when it is closed.
---@param parent string|nil
---@param describe holt.SpanDescriber
---@param a? any
---@param b? any
---@param c? any
---@return holt.InnerSpan
function M.begin(parent, describe, a, b, c)
  if contexts[current() or true] == false then
    return SUPPRESSED
  end
  local context, is_sampled
  if parent then
    context, is_sampled = trace_child(parent, child_ratio)
  else
    context, is_sampled = trace_root(root_ratio)
  end
  if is_sampled then
    return sampled.new(sinks, context, parent, describe(a, b, c))
  end
  return setmetatable({ context = context }, Unsampled)
end

---As `begin` in the current context, for a span whose context is costly to keep. It begins no trace that is not sampled.
---Inside a trace that is not sampled it returns only a context.
---@param describe holt.SpanDescriber
---@param a? any
---@param b? any
---@return holt.InnerSpan|nil span It is sampled.
---@return string|nil context What to send or store.
function M.begin_if_traced(describe, a, b)
  local parent = contexts[current() or true]
  local context, is_sampled
  if parent then
    context, is_sampled = trace_child(parent, child_ratio)
  elseif parent == nil then
    context = trace_sampled_root(root_ratio)
    is_sampled = context ~= nil
  end
  if context and is_sampled then
    return sampled.new(sinks, context, parent or nil, describe(a, b)), context
  end
  return nil, context
end

---Whether the children of this context are sampled. A caller with many of them can skip those that are not.
---@param parent string
---@return boolean
function M.has_sampled_children(parent)
  local _, is_sampled = trace_child(parent, child_ratio)
  return is_sampled
end

---The process ends without unwinding every task. End their spans, so that the exported children have their parents.
---@param has_succeeded? boolean The running task ends the process because its work is done, so its spans do not fail.
function M.end_open(has_succeeded)
  if M.is_on and has_succeeded then
    sampled.end_open(current() or true)
  elseif M.is_on then
    sampled.end_open()
  end
end

--- Settings ------------------------------------------------------------------------------------------------------------

local function update_switch()
  local is_on = sinks[1] ~= nil
  if is_on == M.is_on then
    return
  end
  M.is_on = is_on
  for _, listener in ipairs(switch_listeners) do
    listener(is_on)
  end
end

---Have `sink` called with each sampled span when it ends. It must not wait or raise.
---@param sink fun(span: holt.SpanRecord)
---@return fun() remove
function M.add_sink(sink)
  sampled = require("holt.trace.span")
  table.insert(sinks, sink)
  update_switch()
  return function()
    lists.remove(sinks, sink)
    update_switch()
  end
end

---Have `listener` called whenever tracing is switched on or off.
---@param listener fun(is_on: boolean)
function M.on_switch(listener)
  table.insert(switch_listeners, listener)
end

---@param sampler { ratio: number, is_parent_based: boolean }
function M.set_sampler(sampler)
  root_ratio, child_ratio = sampler.ratio, nil
  if not sampler.is_parent_based then
    child_ratio = sampler.ratio
  end
end

return M
