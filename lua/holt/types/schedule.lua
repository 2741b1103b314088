---@meta holt.schedule
-- luacheck: ignore 241
-- Schedules. See docs/use/schedules.md.

---@class holt.Node
local Node = {}

---@class holt.ScheduleOptions
---@field id? string The schedule's name, the same on every member. In a cluster, each schedule needs a unique one.
---@field interval? integer Seconds between two runs, instead of cron fields.
---@field leader? boolean Only the leader runs it. Otherwise, the first member to claim the due time does.
---@field zone? string The time zone of the cron fields: a name such as "Europe/Berlin", "local", or "utc", the default.
---@field missed? "skip"|"once"|"all" What to do about due times at which no member ran. Default "skip".
---@field limit? integer With `missed = "all"`: how many of the newest missed times are run. Default 100.
---Repeat a run that raised an error, or whose node died. The value is how many seconds the node must be dead; true means 30.
---@field retry? boolean|number

---Run `f(due)` once for each due time in the whole cluster: `node:every("0 3 * * *", { id = "nightly" }, f)`.
---A run starts only when the previous one has ended.
---@param text string|nil Five cron fields, or a word such as "@daily"; nil with the option `interval`.
---@param options? holt.ScheduleOptions
---@param f fun(due: integer) `due` in seconds since 1970.
---@param more? holt.ScheduleOptions Options may also follow the function.
---@return holt.Schedule|nil schedule
---@return holt.Error? err closed
---@overload fun(self: holt.Node, options: holt.ScheduleOptions, f: fun(due: integer), more?: holt.ScheduleOptions): holt.Schedule
---@overload fun(self: holt.Node, text: string, f: fun(due: integer), options?: holt.ScheduleOptions): holt.Schedule
---@overload fun(self: holt.Node, f: fun(due: integer), options: holt.ScheduleOptions): holt.Schedule
function Node:every(text, options, f, more) end

---What `node:every` returns.
---@class holt.Schedule
---@field id string
local Schedule = {}

---The next due time, in seconds since 1970.
---@return integer
function Schedule:next() end

---Stop the schedule at this node. A run in progress continues. False if already closed.
---@return boolean
function Schedule:close() end
