---@meta
-- luacheck: ignore 241
-- The contexts of traces: runtime/scripting/binding/script/trace.c.

---@class holt.core
---@field trace_contexts table<lightuserdata|true, string|false> See holt.trace.
local core = {}

---@param ratio number The share of traces that are sampled.
---@return string context That of a new trace.
---@return boolean is_sampled
function core.trace_root(ratio) end

---@param ratio number
---@return string|nil context That of a new trace, if it is sampled.
function core.trace_sampled_root(ratio) end

---@param parent string
---@param ratio? number Without it, the child is sampled if its parent is.
---@return string context
---@return boolean is_sampled
function core.trace_child(parent, ratio) end

---@return integer monotonic_ns
---@return integer since_1970_ns
function core.trace_time() end

---While there are wrappers, events and calls carry the current context, and the script's handlers run in these functions: see
---runtime/scripting/binding/script/trace_handlers.h.
---@param wrappers { event: function, request: function, subscriber: function }|nil
function core.trace_handlers(wrappers) end

---Give the id of the current trace to the log line about a failure of the running task, which is written after the task has ended.
function core.trace_begin_task() end

---@return string|nil context Unchecked: that of the request which the running task handles.
function core.request_context() end
