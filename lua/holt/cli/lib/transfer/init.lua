--- Several questions to one running node, for export, import and backup: see holt.api.transfer.
-- @module holt.cli.lib.transfer
local asking = require("holt.cli.lib.ask")
local term = require("holt.cli.lib.term")

local M = {}

local EXIT = asking.EXIT
local PATIENCE = 10 -- seconds in addition to the time-out: a request may be many writes

---@class holt.Carrier
---@field private client holt.ControlClient
local Carrier = {}
Carrier.__index = Carrier

---Ask; a failure is raised as { message, exit }, for M.run.
---@param action string
---@param request table
---@return any
function Carrier:ask(action, request)
  request.op, request.method, request.action = "object", "transfer", action
  request.is_local = self.values["local"]
  local answer, err, has_answered, was_asked = asking.request(self.client, self.values, request, PATIENCE)
  if answer ~= nil then
    return answer
  elseif has_answered then
    error({ message = tostring(err), exit = EXIT[err.code] or 1, code = err.code }, 0)
  end
  error({ message = ("no answer: %s [%s]"):format(asking.silence(err), err.code), exit = EXIT[err.code] or 1, is_unsure = was_asked }, 0)
end

---Stop with a message.
function M.fail(format, ...)
  error({ message = format:format(...), exit = 1 }, 0)
end

---Return `value`, or stop with the message of `err`.
function M.must(value, err)
  return value or M.fail("%s", err)
end

---Run `f(carrier)`, and return the exit code.
---@param verb string
---@param values table
---@param f fun(carrier: holt.Carrier): integer
---@return integer
function M.run(verb, values, f)
  local client = asking.connect(values)
  local code = term.guard(verb, f, setmetatable({ client = client, values = values }, Carrier))
  client:close()
  return code
end

return M
