---@meta
-- luacheck: ignore 241
-- The counters of handlers: runtime/scripting/binding/script/record.c.

---@class holt.core
local core = {}

---@param id integer
---@return userdata counters
function core.record_new(id) end

---Begin a call in the running task. Closing the result ends it.
---@param counters? userdata
---@return userdata|nil
function core.record_enter(counters) end

---End a task's call, if it has one.
---@param counters userdata
---@param task? lightuserdata By default the running one.
function core.record_leave(counters, task) end

---A protected call that is counted. Its results are those of `invoke.try`.
---@param counters userdata|nil
---@param on_error function
---@param f function
---@param ... any
---@return holt.Outcome
---@return any ...
function core.record_try(counters, on_error, f, ...) end

---It must not wait. It may replace the value in `raised`. If it returns true, a cancellation that the task has not received is dropped.
---@alias holt.EndObserver fun(task: lightuserdata, is_call: boolean, raised: holt.Raised|nil): boolean

---Have `observer` called once: at the end of the outermost `record_try` that this task is in, or else at the end of the task.
---@param task lightuserdata
---@param observer holt.EndObserver All tasks share one, the latest.
---@return boolean is_call The task is in a `record_try`.
function core.observe_end(task, observer) end

---@param counters userdata
---@return integer calls
---@return integer running
---@return number seconds
---@return integer bytes
---@return number oldest
---@return integer backlog What `node_count_backlogs` has counted since the last reading.
---@return boolean is_held A subscription or a service counts its calls here.
function core.record_read(counters) end

---@return integer running The id of the running task's record, or 0.
---@return integer failed The same for the error that is being reported.
function core.record_ids() end

---@param f function
---@return string place "file:line"
function core.place_of(f) end

---Whether the source of a function begins like this. It costs a fraction of `debug.getinfo`.
---@param f function
---@param prefix string
---@return boolean
function core.has_source(f, prefix) end

---Count the events and requests that wait, for the next `record_read` of their handlers.
---@param node holt.Node
function core.node_count_backlogs(node) end
