--- `w:sleep` and `w:wait`.
-- @module holt.workflow.engine.calls.waits
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local contents = require("holt.jobs.contents")
local history = require("holt.workflow.engine.calls.history")
local options = require("holt.util.options")
local store = require("holt.workflow.store")

local Run = {}

local SLEEP_RULES = { at = { "number" } }
local WAIT_RULES = { at = { "number" }, timeout = { "number" } }

---@param what string
---@param at? number
local function check_at(what, at)
  if at and at >= contents.AT_DOUBTFUL and at < math.huge then
    arguments.refuse(what, "option 'at' is thousands of years ahead; give seconds since 1970, not milliseconds")
  end
end

---@param name string
---@param time number|{ at: number }
function Run:sleep(name, time)
  history.enter(self, "sleep")
  local call = { kind = "sleep", name = name }
  if type(time) == "number" and time == time then
    call.seconds = time
  elseif type(time) == "table" and options.check("w:sleep", time, SLEEP_RULES).at then
    check_at("w:sleep", time.at)
    call.at = time.at
  else
    local given = type(time) == "table" and "a table without 'at'" or tostring(time)
    arguments.refuse("w:sleep", "expected a name and a number of seconds or { at = time }, got %s", given)
  end
  history.recorded(self, "sleep", call)
end

---@param signals any A name, or a list of names.
---@return string[]
local function names_of(signals)
  local list = type(signals) == "table" and signals or { signals }
  for i = 1, math.max(1, #list) do
    checks.name("w:wait", "the name of a signal", list[i])
  end
  options.warn_of_hole("w:wait", signals)
  if list.timeout or list.at then
    arguments.refuse("w:wait", "the list of signals holds options; pass them as the next argument")
  end
  return list
end

---@param name string
---@param signals? string|table A name, a list of names, or the options.
---@param opts? { timeout?: number, at?: number }
---@return string|nil signal
---@return any value
function Run:wait(name, signals, opts)
  history.enter(self, "wait")
  local has_only_fields = type(signals) == "table" and next(signals) ~= nil and signals[1] == nil
  if has_only_fields and opts == nil then
    signals, opts = nil, signals --[[@as any]]
  end
  local list = names_of(signals == nil and name or signals)
  opts = options.check("w:wait", opts, WAIT_RULES)
  if opts.at and opts.timeout then
    arguments.refuse("w:wait", "give either the option 'timeout' or 'at', not both")
  end
  check_at("w:wait", opts.at)
  local record = history.recorded(self, "wait", { kind = "wait", name = name, signals = list, seconds = opts.timeout, at = opts.at })
  return record.signal, store.unpack(record.value)
end

return Run
