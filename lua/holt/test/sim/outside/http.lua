--- A stand-in for an HTTP server. Its function gets a request and returns a response, as a handler of `node:http` does.
-- @module holt.test.sim.outside.http
local requests = require("holt.http.request")
local responses = require("holt.http.response")
local syntax = require("holt.http.syntax")

local M = { needs_function = true }

---@param line holt.test.sim.ServedLine
---@param method string
---@param target string
---@param head string
---@param body string
function M.hear(line, method, target, head, body)
  local request = { method = method, target = target, version = "1.1", headers = syntax.decode_headers(head), body = body }
  local is_answered, status, content, headers = line:serve(method .. " " .. target:match("^[^?]*"), function()
    local path, refusal, why = requests.prepare(request, line.node.name)
    if not path then
      return responses.refusal(refusal --[[@as integer]], why --[[@as string]])
    end
    return line.service.f(request)
  end)
  if not is_answered then
    return
  end
  local lines, source = responses.encode(status, content, headers)
  lines = lines:gsub("Date: [^\r]*\r\n", "", 1) -- it is that of the real clock
  line:send(lines .. "\r\n" .. (type(source) == "string" and source or ""))
  while type(source) ~= "string" and not line.is_over do
    local piece = source:read()
    if not piece then
      break
    end
    line:send(piece)
  end
  line:close("end_of_stream", "the server has closed the connection")
end

return M
