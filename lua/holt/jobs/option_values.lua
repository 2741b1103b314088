--- The options of a queue that can be stored, as scripts write them and as the cluster has them. Pure.
-- @module holt.jobs.option_values
local contents = require("holt.objects.contents")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local options = require("holt.util.options")
local tables = require("holt.util.tables")

local M = {}

local SLACK = core.constants.job.rate_slack_ms / 1000
local NAME_MAX, RATE_MAX = 255, 0xFFFFFFFF
local TAGGED_VERSION = 8 -- The options from this version on share one operation: see runtime/objects/jobs/format/forms.c.
local TAGGED_PAGE = 1
local DIGESTS_BYTES = core.constants.job.digests_bytes -- The checksums of one page of options.

---By the names that the options have in C. Times are milliseconds, and rates are jobs in a thousand seconds. False removes an option.
---@alias holt.QueueValues table<string, any>

---@alias holt.QueueStep { op: integer, args: any[] } An operation.

---@type table<string, holt.QueueOption>
M.RULES = fields.by_name(fields.OPTIONS)

---Each value that the cluster stores: an option, or a part of the option `whole`.
---@type (holt.QueueOption|{ stored: string, number: integer, whole?: holt.QueueOption })[]
M.STORED = {}
for _, option in ipairs(fields.OPTIONS) do
  for _, part in ipairs(option.parts or { option }) do
    table.insert(M.STORED, tables.merged(part, { stored = part.stored or part.name, whole = option.parts and option }))
  end
end

local IN_COMMANDS = table.move(M.STORED, 1, #M.STORED, 1, {}) -- Their order in a command.
table.sort(IN_COMMANDS, function(a, b)
  if a.version ~= b.version then
    return a.version < b.version
  end
  return a.stored < b.stored
end)

local BACKOFF = fields.by_name(assert(M.RULES.backoff.parts))
M.BACKOFF_MIN, M.BACKOFF_MAX = BACKOFF.min.default, BACKOFF.max.default

---@param given table
---@param rules table<string, holt.OptionRule>
---@param may_remove? boolean
---@return string|nil
local function rules_problem(given, rules, may_remove)
  local rest = {}
  for name, value in pairs(given) do
    if not (may_remove and value == false and rules[name]) then
      rest[name] = value
    end
  end
  return options.problems(rest, rules)
end

---The message for invalid options, or nil.
---@param name string Of the queue.
---@param given table The options of a handle, which fit the rules; or changes.
---@param is_change? boolean
---@return string|nil
function M.problem(name, given, is_change)
  local problem = is_change and rules_problem(given, M.RULES, true)
  if problem then
    return problem
  end
  for _, option in ipairs(fields.OPTIONS) do
    local parts = option[1] == "table" and given[option.name]
    problem = parts and rules_problem(parts, fields.by_name(option.parts or {}), is_change)
    if problem then
      return ("option '%s': %s"):format(option.name, problem)
    end
  end
  if given.initial and #given.initial > (given.max_jobs or math.huge) then
    return "option 'initial' has more items than 'max_jobs' allows"
  end
  local backoff = given.backoff
  if type(backoff) == "table" then
    local min, max = backoff.min or M.BACKOFF_MIN, backoff.max or M.BACKOFF_MAX
    if type(min) ~= "number" or type(max) ~= "number" or not (min >= 0 and max >= 0) then -- luacheck: ignore 581 (NaN)
      return "option 'backoff' is a number of seconds, or { min = 1, max = 300 }"
    elseif max < min then
      return ("option 'backoff' is a number of seconds, or has a min and a max; here max (%g s) is below min (%g s)"):format(max, min)
    end
    problem = is_change and options.problems(backoff, { min = { "any" }, max = { "any" } })
  end
  local dead = given.dead or (given.attempts and name .. ".dead")
  if dead == name then
    return "option 'dead' names the queue itself; dead letters need another queue"
  elseif dead and (dead == "" or #dead > NAME_MAX or dead:find("\0", 1, true)) then
    return ("the queue of dead letters needs a name of 1 to %d bytes without a zero byte; give option 'dead'"):format(NAME_MAX)
  end
  return problem and "option 'backoff': " .. problem or nil
end

---A value in the unit of the cluster. Nil and false stay.
---@param option holt.QueueOption
---@param value any
---@return any
local function stored_value(option, value)
  if not value or option[1] == "string" then
    return value
  elseif option[1] == "seconds" then
    return contents.ms(value)
  elseif option[1] == "number" then
    return math.max(1, math.floor(math.min(value * 1000 + 0.5, RATE_MAX)))
  end
  return math.tointeger(value)
end

---The reverse: a stored value in the unit that a script uses.
---@param option holt.QueueOption
---@param value any
---@return any
function M.shown(option, value)
  if option[1] == "string" or option[1] == "integer" then
    return value
  end
  return value % 1000 == 0 and value // 1000 or value / 1000
end

---The flag of `holt queue options` for a row of `STORED`, without its dashes.
---@param option holt.QueueOption
---@return string
function M.flag_of(option)
  return option.flag_name or (assert(option.stored):gsub("_", "-"))
end

---@param backoff number|{ min?: number, max?: number }
---@return { min: number, max: number }
local function both_ends(backoff)
  local ends = type(backoff) == "table" and backoff or { min = backoff }
  local min = ends.min or M.BACKOFF_MIN
  return { min = min, max = ends.max or math.max(min, M.BACKOFF_MAX) }
end

---The values of the options that `given` names.
---@param given table
---@return holt.QueueValues
function M.of(given)
  local values = {}
  for _, option in ipairs(M.STORED) do
    local value = given[(option.whole or option).name]
    if value and option.whole then
      value = (option.whole.name == "backoff" and both_ends(value) or value)[option.name]
    end
    values[option.stored] = stored_value(option, value)
  end
  return values
end

---The reverse of `of`.
---@param values holt.QueueValues
---@return holt.StoredQueueOptions
function M.options(values)
  local given = {}
  for _, option in ipairs(M.STORED) do
    local value, whole = values[option.stored], option.whole
    if value and whole then
      given[whole.name] = given[whole.name] or {}
      given[whole.name][option.name] = M.shown(option, value)
    elseif value then
      given[option.name] = M.shown(option, value)
    end
  end
  return given
end

---@param steps holt.QueueStep[]
---@param op? integer Nothing is added without it.
local function add_step(steps, op, ...)
  steps[#steps + 1] = op and { op = op, args = { ... } }
end

---The operations that store these values.
---@param values holt.QueueValues
---@param removes_others? boolean They also remove all other options.
---@return holt.QueueStep[]
function M.configuration(values, removes_others)
  local steps = {}
  for _, option in ipairs(IN_COMMANDS) do
    if values[option.stored] ~= nil or removes_others then
      add_step(steps, core.configure_operation(values, option.number))
    end
  end
  return steps
end

---The operations of `core.declare_operation` or `core.declare_back_operation`, the oldest first.
---@param operation function
---@param subject holt.QueueValues|string
---@param ... any Its arguments behind the page.
---@return holt.QueueStep[]
function M.declarations(operation, subject, ...)
  local steps = {}
  for page = 0, core.constants.job.option_pages - 1 do
    add_step(steps, operation(subject, page, ...))
  end
  return steps
end

---The operations that declare the options of a script, the oldest first.
---A declaration without options would store nothing. An import of no digests creates the queue instead, and changes no option.
---@param values holt.QueueValues
---@param node_name string
---@param is_member boolean|nil
---@return holt.QueueStep[]
function M.declaration(values, node_name, is_member)
  if not next(values) then
    return M.declarations(core.declare_back_operation, ("\0"):rep(DIGESTS_BYTES))
  end
  local untagged = {}
  local tagged = {}
  for _, option in ipairs(M.STORED) do
    local part = option.version >= TAGGED_VERSION and tagged or untagged
    part[option.stored] = values[option.stored]
  end
  local steps = M.declarations(core.declare_operation, untagged, node_name, is_member)
  add_step(steps, core.declare_operation(tagged, TAGGED_PAGE, node_name, is_member))
  return steps
end

---The seconds between two jobs that the cluster sustains at a rate (jobs/format/rate.c); 0 for no rate.
---@param rate integer
---@return number
function M.interval(rate)
  return rate > 0 and 1000 / rate + SLACK / math.max(1, rate / 1000) or 0
end

return M
