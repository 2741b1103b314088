--- The options of a queue that can be stored, as scripts write them and as the cluster has them. Pure.
-- @module holt.jobs.option_values
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local lists = require("holt.util.lists")
local options = require("holt.util.options")

local M = {}

local PLACES = core.constants.queue_option
local MORE_PLACES = core.constants.more_option
local NAMES = lists.keys(PLACES)
local DIGESTS_BYTES = 4 * #NAMES
local NONE = core.constants.job.none
local SLACK = core.constants.job.rate_slack_ms / 1000
local NAME_MAX, RATE_MAX, FAR = 255, 0xFFFFFFFF, 1e12
local TIMES = { "visibility", "timeout", "remember", "keep" }
local IS_UNSCALED = { dead = true, attempts = true, tenant_workers = true, concurrency = true }

M.BACKOFF_MIN, M.BACKOFF_MAX = defaults.backoff.min, defaults.backoff.max

---By the names of enum holt_queue_option and holt_more_option. Times are milliseconds, and rates are jobs in a thousand seconds.
---False removes an option.
---@alias holt.QueueValues table<string, any>

---@type table<string, holt.OptionRule>
M.RULES = {
  visibility = { "seconds", min = 0.05 },
  timeout = { "seconds", min = 0.001 },
  attempts = { "integer", min = 1, max = 1000000000 },
  backoff = { "seconds|table" },
  dead = { "string" },
  rate = { "number", min = 0.001 },
  concurrency = { "integer", min = 1, max = 1000000000 },
  remember = { "seconds" },
  keep = { "seconds" },
  per_tenant = { "table", example = "{ workers = 4, rate = 10 }" },
}
local TENANT_RULES = { workers = { "integer", min = 1, max = 1000000000 }, rate = M.RULES.rate }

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
  problem = given.per_tenant and rules_problem(given.per_tenant, TENANT_RULES, is_change)
  if problem then
    return "option 'per_tenant': " .. problem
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

---Seconds as milliseconds, rounded up unless the rest is an error of the float.
---@param seconds number
---@return integer
function M.ms(seconds)
  return seconds > 0 and math.max(1, math.ceil(math.min(seconds, FAR) * 1000 - 0.01)) or 0
end

---@param rate number|false|nil
---@return integer|false|nil
local function rate_of(rate)
  return rate and math.max(1, math.floor(math.min(rate * 1000 + 0.5, RATE_MAX)))
end

---The values of the options that `given` names.
---@param given table
---@return holt.QueueValues
function M.of(given)
  local values = { attempts = given.attempts and math.tointeger(given.attempts), dead = given.dead, rate = rate_of(given.rate) }
  values.concurrency = given.concurrency and math.tointeger(given.concurrency)
  for _, name in ipairs(TIMES) do
    values[name] = given[name] and M.ms(given[name])
  end
  local backoff, tenant = given.backoff, given.per_tenant
  if backoff then
    backoff = type(backoff) == "table" and backoff or { min = backoff }
    local min = backoff.min or M.BACKOFF_MIN
    values.backoff_min, values.backoff_max = M.ms(min), M.ms(backoff.max or math.max(min, M.BACKOFF_MAX))
  else
    values.backoff_min, values.backoff_max = backoff, backoff
  end
  values.tenant_workers, values.tenant_rate = tenant and tenant.workers and math.tointeger(tenant.workers), tenant and rate_of(tenant.rate)
  return values
end

---@param count? integer
---@return number|nil
local function thousandth(count)
  return count and (count % 1000 == 0 and count // 1000 or count / 1000)
end

---The reverse of `of`.
---@param values holt.QueueValues
---@return holt.StoredQueueOptions
function M.options(values)
  local given = { attempts = values.attempts, dead = values.dead, rate = thousandth(values.rate), concurrency = values.concurrency }
  for _, name in ipairs(TIMES) do
    given[name] = thousandth(values[name])
  end
  given.backoff = values.backoff_min and { min = thousandth(values.backoff_min), max = thousandth(values.backoff_max) }
  given.per_tenant = (values.tenant_workers or values.tenant_rate)
    and { workers = values.tenant_workers, rate = thousandth(values.tenant_rate) }
  return given
end

---One stored value in the unit that a script uses.
---@param name string
---@param value any
---@return any
function M.shown(name, value)
  if IS_UNSCALED[name] then
    return value
  end
  return thousandth(value)
end

---The arguments of the operations `configure` that store these values.
---@param values holt.QueueValues
---@param is_whole? boolean They also remove all other options.
---@return table[]
function M.operations(values, is_whole)
  local list = {}
  for _, name in ipairs(NAMES) do
    local value = values[name]
    if value ~= nil or is_whole then
      list[#list + 1] = name == "dead" and { PLACES[name], 0, value or "" } or { PLACES[name], value or NONE, "" }
    end
  end
  return list
end

---The arguments of the operation `configure_more` for these values; nil if they need none.
---@param values holt.QueueValues
---@param is_whole? boolean
---@return table|nil
function M.more_operation(values, is_whole)
  if values.concurrency ~= nil or is_whole then
    return { MORE_PLACES.concurrency, values.concurrency or NONE }
  end
end

---The second text of the operation `declare_more`; nil if the values need none.
---@param values holt.QueueValues
---@return string|nil
function M.more_declaration(values)
  if not values.concurrency then
    return nil
  end
  local numbers = {}
  for place = 0, PLACES.dead - 1 do
    numbers[place + 1] = string.pack("<i8", place == MORE_PLACES.concurrency and values.concurrency or NONE)
  end
  return table.concat(numbers)
end

---The first two texts of the operation `declare`.
---@param values holt.QueueValues
---@return string dead
---@return string numbers
function M.declaration(values)
  local numbers = {}
  for name, place in pairs(PLACES) do
    if name ~= "dead" then
      numbers[place + 1] = string.pack("<i8", values[name] or NONE)
    end
  end
  return values.dead or "", table.concat(numbers)
end

---The text of the operation `declare_back` for the field `declared` of an export; nil if that is invalid.
---@param declared any
---@return string|nil
---@return string? more For `declare_back_more`.
function M.digests_of(declared)
  local bytes = type(declared) == "string" and core.from_base64(declared)
  if bytes and #bytes == DIGESTS_BYTES then
    return bytes
  elseif bytes and #bytes == 2 * DIGESTS_BYTES then
    return bytes:sub(1, DIGESTS_BYTES), bytes:sub(DIGESTS_BYTES + 1)
  end
end

---The seconds between two jobs that the cluster sustains at a rate (jobs/rate.c); 0 for no rate.
---@param rate integer
---@return number
function M.interval(rate)
  return rate > 0 and 1000 / rate + SLACK / math.max(1, rate / 1000) or 0
end

return M
