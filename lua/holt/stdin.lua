--- `holt.stdin`: standard input, read without a stall of the node.
--
-- The stream belongs to the process: what one run of the script has not read goes to the next. It is read only while a task waits for
-- it, so it keeps no process alive otherwise.
-- @module holt.stdin
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local loop = require("holt.util.loop")
local options = require("holt.util.options")
local scope = require("holt.script.scope")

local M = {}

local stream ---@type holt.Stream|nil Opened by the first read.

---@param self any
---@param name string
local function check_self(self, name)
  if self ~= options.api.stdin then
    arguments.refuse("holt.stdin", "%s is a method: call it with a colon, holt.stdin:%s(…)", name, name)
  end
end

---@param method "read"|"read_line"
---@param ... any
---@return string|nil
---@return holt.Error?
local function read(method, ...)
  scope.await_active()
  if not stream then
    local opened, err = core.stdio(0)
    if not opened then
      return nil, err
    end
    stream = opened
  end
  local _ <close> = defer(stream.hold, stream)
  local text, err = options.pass(stream[method], stream, ...)
  if text then
    return text
  end
  return nil, err.code ~= "end_of_stream" and err or nil
end

---@param most? integer
---@param opts? holt.Timeout
---@return string|nil
---@return holt.Error?
function M:read(most, opts)
  most, opts = arguments.skip_optional(most, opts)
  local timeout = arguments.unwrap_timeout("holt.stdin:read", opts)
  check_self(self, "read")
  if type(most) == "string" then
    arguments.refuse("holt.stdin:read", "expected a number of bytes, not a format; for a line use holt.stdin:read_line()")
  end
  return read("read", most, timeout)
end

---@param opts? holt.Timeout
---@return string|nil
---@return holt.Error?
function M:read_line(opts)
  local timeout = arguments.unwrap_timeout("holt.stdin:read_line", opts)
  check_self(self, "read_line")
  return read("read_line", timeout)
end

---@return fun(): string|nil
function M:lines(opts)
  check_self(self, "lines")
  return loop.lines(self, opts)
end

return M
