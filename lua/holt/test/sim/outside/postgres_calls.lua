--- Calls of holt.put, holt.start and holt.signal at a stand-in for PostgreSQL, by a script's SQL or by the spec. Each becomes the
-- columns of a row, or is refused as the SQL function refuses it.
-- @module holt.test.sim.outside.postgres_calls
local core = require("holt.core")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local waiting = require("holt.test.waiting")

local M = {}

local INVALID_VALUE, INVALID_TEXT, NO_FUNCTION = "22023", "22P02", "42883"
local SECONDS = { [""] = 1, s = 1, second = 1, min = 60, minute = 60, h = 3600, hour = 3600, d = 86400, day = 86400, week = 7 * 86400 }

---@class holt.test.sim.Parameter
---@field name string
---@field column string
---@field type "text"|"json"|"integer"|"interval"|"time"
---@field most? integer Bytes of a text.
---@field is_required? boolean

local function parameter(name, column, type, most, is_required)
  return { name = name, column = column, type = type, most = most, is_required = is_required }
end

local WORKFLOW = parameter("workflow", "target", "text", 100, true)
local PLACING = { parameter("key", "key", "text", 1024), parameter("tenant", "tenant", "text", 255),
  parameter("priority", "priority", "integer"), parameter("delay", "delay", "interval"), parameter("at", "at", "time") }

---The parameters of each function in their order. The spec passes those up to the JSON value by position, and the others as options.
---@type table<string, holt.test.sim.Parameter[]>
local FUNCTIONS = {
  put = { parameter("queue", "target", "text", 255, true), parameter("body", "body", "json", nil, true),
    parameter("id", "given_id", "text", 1024), table.unpack(PLACING) },
  start = { WORKFLOW, parameter("id", "run", "text", 255, true), parameter("input", "body", "json"), table.unpack(PLACING) },
  signal = { WORKFLOW, parameter("run", "run", "text", 255, true), parameter("name", "signal", "text", 200, true),
    parameter("value", "body", "json"), parameter("id", "given_id", "text", 200) },
}
table.insert(FUNCTIONS.put, parameter("expires", "expires", "interval"))
table.insert(FUNCTIONS.signal, parameter("expires", "expires", "interval"))
table.insert(FUNCTIONS.start, parameter("key_seed", "key_seed", "text", 1024))
for _, parameters in pairs(FUNCTIONS) do
  table.insert(parameters, parameter("traceparent", "traceparent", "text"))
  table.insert(parameters, parameter("tracestate", "tracestate", "text"))
end

-- --- From arguments to columns ------------------------------------------------------------------------------------

---Each returns the value of the column, or nil if the argument is not of its type.
---@type table<string, fun(value: any): any>
local READERS = {}

function READERS.text(value)
  if type(value) == "table" or type(value) == "function" then
    return nil
  end
  local text = tostring(value)
  if utf8.len(text) and not text:find("\0", 1, true) then
    return text
  end
end

function READERS.json(value)
  if type(value) ~= "string" then
    return (json.encode(value))
  elseif json_reader.decode(value) ~= nil then
    return value
  end
end

function READERS.integer(value)
  return math.tointeger(tonumber(value))
end

function READERS.interval(value)
  local amount, unit = tostring(value):match("^(%-?[%d.]+)%s*(%a*)$")
  local seconds = unit and (SECONDS[unit] or SECONDS[unit:match("^(..+)s$")])
  if seconds and tonumber(amount) then
    return tonumber(amount) * seconds
  end
end

function READERS.time(value)
  if type(value) == "string" then
    return (require("holt.time").parse(value))
  end
  return tonumber(value)
end

---@param columns table
---@return string|nil
local function problem_of(columns)
  if columns.kind ~= "put" and not columns.target:find("^[%w_-]+$") then
    return "the name of a workflow has only letters, digits, _ and -"
  elseif math.abs(columns.priority or 0) > 100 then
    return "priority must be from -100 to 100"
  elseif (columns.delay or 0) < 0 then
    return "delay must not be negative"
  elseif (columns.expires or 1) <= 0 then
    return "expires must be positive"
  elseif columns.at and not (columns.at >= 0 and columns.at < math.huge) then
    return "at must be a finite time after 1970"
  elseif columns.delay and columns.at then
    return "give either delay or at"
  end
end

local function refuse(sqlstate, format, ...)
  return nil, { sqlstate = sqlstate, message = "holt: " .. format:format(...) }
end

---@param kind string
---@param given table<string|integer, any> The arguments, by name or position.
---@return table|nil columns
---@return table? refusal
local function columns_of(kind, given)
  local columns, parameters = { kind = kind }, FUNCTIONS[kind]
  for key in pairs(given) do
    if not (parameters[key] or lists.find_by(parameters, "name", key)) then
      return refuse(NO_FUNCTION, "holt.%s has no parameter %s", kind, key)
    end
  end
  for place, one in ipairs(parameters) do
    local value = given[place]
    if value == nil then
      value = given[one.name]
    end
    if value ~= nil and value ~= core.null then
      local read = READERS[one.type](value)
      if read == nil then
        return refuse(INVALID_TEXT, "the stand-in cannot read %s as %s: %s", one.name, one.type, value)
      elseif one.most and (read == "" or #read > one.most) then
        return refuse(INVALID_VALUE, "%s must have 1 to %d bytes, got %d", one.name, one.most, #read)
      end
      columns[one.column] = read
    elseif one.is_required then
      return refuse(INVALID_VALUE, "%s must not be NULL", one.name)
    end
  end
  local problem = problem_of(columns)
  if problem then
    return refuse(INVALID_VALUE, "%s", problem)
  end
  return columns
end

-- --- Calls in SQL -------------------------------------------------------------------------------------------------

---@param text string One argument without its name. `quoted` has the contents of its quotes.
---@param quoted string[]
---@return { place?: integer, value?: any }|nil argument Nil unless it is a parameter or a constant.
local function argument_of(text, quoted)
  local bare = text:gsub("%s*::%s*%w+$", ""):gsub("^interval%s*", "")
  local place, quote = bare:match("^%$(%d+)$"), bare:match("^'(%d+)'$")
  if place then
    return { place = tonumber(place) }
  elseif quote then
    return { value = quoted[tonumber(quote)] }
  elseif bare == "null" or tonumber(bare) then
    return { value = tonumber(bare) }
  end
end

---Read `select holt.KIND(…)`, if its arguments are parameters and constants.
---@param statement string
---@return string|nil kind
---@return table<string|integer, { place?: integer, value?: any }> arguments By name or position.
function M.parse(statement)
  local quoted, arguments = {}, {}
  local masked = statement:gsub("'([^']*)'", function(text)
    table.insert(quoted, text)
    return ("'%d'"):format(#quoted)
  end)
  local kind, list = masked:lower():match("^%s*select%s+holt%.(%a+)%s*%((.*)%)[%s;]*$")
  if not FUNCTIONS[kind] then
    return nil, arguments
  end
  for text in list:gmatch("%s*([^,]*[^,%s])") do
    local name, rest = text:match("^([%w_]+)%s*=>%s*(.*)")
    local argument = argument_of(rest or text, quoted)
    if not argument then
      return nil, arguments
    end
    arguments[name or #arguments + 1] = argument
  end
  return kind, arguments
end

---@param statement string One that `parse` reads.
---@param values any[] Its parameters.
---@return table|nil columns
---@return table? refusal
function M.of_statement(statement, values)
  local kind, arguments = M.parse(statement)
  local given = {}
  for key, argument in pairs(arguments) do
    if argument.place then
      given[key] = values[argument.place]
    else
      given[key] = argument.value
    end
  end
  return columns_of(assert(kind), given)
end

-- --- Calls by the spec --------------------------------------------------------------------------------------------

---What the function of `db:commit` gets. A refusal fails the spec.
---@param add fun(columns: table): string Returns the id of the row.
---@return holt.StandInOutbox
function M.for_spec(add)
  local outbox = {}
  local function call(self, kind, given, value, options)
    if self ~= outbox then
      waiting.fail("%s is a method: call it with a colon", kind)
    elseif options ~= nil and type(options) ~= "table" then
      waiting.fail("outbox:%s takes a table of options, got %s", kind, type(options))
    end
    tables.assign(given, options)
    if value ~= nil then
      local name = assert(lists.find_by(FUNCTIONS[kind], "type", "json")).name
      given[name] = json.encode(value) or waiting.fail("outbox:%s: the %s cannot be encoded as JSON", kind, name)
    end
    local columns, refusal = columns_of(kind, given)
    if not columns then
      waiting.fail("outbox:%s is refused by %s", kind, assert(refusal).message)
    end
    return add(assert(columns))
  end
  function outbox:put(queue, body, options)
    return call(self, "put", { queue }, body, options)
  end
  function outbox:start(workflow, id, input, options)
    return call(self, "start", { workflow, id }, input, options)
  end
  function outbox:signal(workflow, run, name, value, options)
    return call(self, "signal", { workflow, run, name }, value, options)
  end
  return outbox --[[@as holt.StandInOutbox]]
end

return M
