--- Waiting for a condition, and failures that name the line of the spec.
-- @module holt.test.waiting
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

local PAUSE = 0.005 -- seconds between two looks
local DEFAULT = 10 -- seconds

---Seconds until something that should happen counts as missed. HOLT_TEST_TIMEOUT sets it, for slow machines.
---@type number
M.timeout = tonumber(os.getenv("HOLT_TEST_TIMEOUT") or "") or DEFAULT

---A time limit other than `timeout`, which grows with it.
---@param seconds number On a machine for which the default is enough.
---@return number
function M.scaled(seconds)
  return seconds * math.max(1, M.timeout / DEFAULT)
end

---Seconds as text: "10 s".
---@param seconds? number Default `timeout`.
---@return string
function M.seconds(seconds)
  return ("%g s"):format(seconds or M.timeout)
end

---Raise an error at the line of the spec that is running, or where there is none, at the one that called the kit.
---@param message string A format, if values follow.
---@param ... any
---@return any never
function M.fail(message, ...)
  message = select("#", ...) > 0 and message:format(...) or message
  local level, caller = 2, nil
  while true do
    local info = debug.getinfo(level, "S")
    if not info then
      break
    elseif info.source:find("_spec%.lua$") then
      caller = level
      break
    elseif not caller and info.what ~= "C" and not info.source:find("holt/test/", 1, true) then
      caller = level
    end
    level = level + 1
  end
  error(message, caller or 0)
end

---Call `check`. A read that fails in it, as during an election, means that the condition does not hold yet.
---@param check fun(): any
---@return any value
---@return string? failure Of such a read.
local function look(check)
  local has_returned, value = pcall(check)
  if has_returned then
    return value
  end
  local text = errors.text(value)
  local advice_at = text:find(errors.TRY_ADVICE, 1, true) -- From another process only the text arrives.
  if not advice_at then
    error(value, 0)
  end
  return nil, text:sub(1, advice_at - 1)
end

---Wait until `check()` gives something true, and return that; nil when time is up.
---@param check fun(): any
---@param timeout? number Seconds, default `timeout`.
---@return any value
---@return string? failure Of a read in the last call.
function M.until_or_deadline(check, timeout)
  local deadline = core.now() + (timeout or M.timeout)
  while true do
    local value, failure = look(check)
    if value then
      return value
    elseif core.now() > deadline then
      return nil, failure
    end
    core.sleep(PAUSE)
  end
end

---Wait until `check()` gives something true, and return that.
---@param check fun(): any
---@param timeout? number Seconds, default `timeout`.
---@param describe fun(): string The message when time is up.
---@return any
function M.until_true(check, timeout, describe)
  local value, failure = M.until_or_deadline(check, timeout)
  return value or M.fail(describe() .. (failure and "; the last read failed: " .. failure or ""))
end

return M
