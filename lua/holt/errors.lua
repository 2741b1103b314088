--- Error tables: what a call returns behind nil when it fails in a way a program must expect.
-- { code, message, hint?, node?, cause? }; tostring() reads well, so assert(f()) does too.
-- @module holt.errors
local core = require("holt.core")

local M = {}

local TRANSIENT = { again = true, busy = true, no_quorum = true, timeout = true, unknown = true }

---Make an error table.
---@param code string
---@param message string
---@param fields? { hint?: string, node?: string, cause?: any }
---@return holt.Error
function M.new(code, message, fields)
  if fields and type(fields) ~= "table" then
    error(("holt.errors: the fields must be a table, got %s"):format(type(fields)), require("holt.util.options").script_level())
  end
  local err = { code = code, message = message }
  for name, value in pairs(fields or {}) do
    err[name] = value
  end
  return core.mark_err(err)
end

---Make nil and an error table, for `return errors.fail(...)`.
---@param code string
---@param message string
---@param fields? table
---@return nil, holt.Error
function M.fail(code, message, fields)
  return nil, M.new(code, message, fields)
end

---A readable text for a raised value: for a table its message and code, or its fields if it has neither.
---@param value any
---@return string
M.text = core.error_text

---Whether a value is an error table.
---@param value any
---@return boolean
function M.is(value)
  return type(value) == "table" and type(value.code) == "string" and type(value.message) == "string"
end

---Whether a value is an error table with this code.
---@param value any
---@param code string
---@return boolean
function M.has_code(value, code)
  return M.is(value) and value.code == code
end

---Whether a value is an error that may pass by itself, such as that of an election. A call that is safe to repeat may be tried again.
---@param value any
---@param ... string Further codes that pass in the caller's case.
---@return boolean
function M.is_transient(value, ...)
  local code = type(value) == "table" and value.code
  for _, further in ipairs({ ... }) do
    if code == further then
      return true
    end
  end
  return TRANSIENT[code] == true
end

local UNCERTAIN = { canceled = true, remote_error = true, unknown = true }

---Whether an operation that has raised this value has certainly had no effect.
---@param value any
---@return boolean
function M.has_changed_nothing(value)
  if not M.is(value) or UNCERTAIN[value.code] then
    return false
  end
  return not (value.may_have_run or value.hash)
end

---What `raise_returnable` has raised, and the error behind each.
local returnable = setmetatable({}, { __mode = "k" }) ---@type table<any, holt.Error>

---The end of the message of a read or lock that has raised its error.
M.TRY_ADVICE = "; to get nil, err instead of this raised error, pass try = true"

---Raise the error of a read or lock. It is an expected failure, so a handler that it ends counts as having returned it.
---@param err holt.Error
---@param advice? string For the script's author. The handler's caller does not see it.
function M.raise_returnable(err, advice)
  err = returnable[err] or err
  local raised = M.new(err.code, err.message, err)
  raised.message = err.message .. (advice or "")
  returnable[raised] = err
  error(raised, 0)
end

---The error that a raised value counts as having returned; nil unless `raise_returnable` has raised the value.
---@param value any
---@return holt.Error|nil
function M.as_returned(value)
  return returnable[value]
end

local made_by_script = setmetatable({}, { __mode = "k" }) ---@type table<holt.Error, true>

---Whether a value has the metatable of error tables.
---@param value any
---@return boolean
function M.is_marked(value)
  local metatable = debug.getmetatable(value)
  return metatable ~= nil and rawget(metatable, "__name") == "holt.error"
end

---Whether holt has made this error, and not the script.
---@param value any
---@return boolean
function M.is_own(value)
  if not M.is_marked(value) or made_by_script[value] then
    return false
  end
  return M.is(value) and core.is_error_code(value.code)
end

---@param code string
---@param message string
---@param fields? table
---@return holt.Error
local function new_for_script(code, message, fields)
  local err = M.new(code, message, fields)
  made_by_script[err] = true
  return err
end

---`holt.errors`. What a script makes with it stays the script's error, also if it has a code of holt.
M.public = {
  new = new_for_script,
  fail = function(code, message, fields) return nil, new_for_script(code, message, fields) end,
  is = M.is,
  is_transient = M.is_transient,
  text = M.text,
}

return M
