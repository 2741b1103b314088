--- The other side of holt.control.session: several requests at a time over one connection to a node, and what it sends meanwhile.
-- @module holt.cli.lib.session
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")

local M = {}

---@class holt.CliSession
---@field private stream table
---@field private waiting table<integer, table>
---@field is_over boolean The connection has ended.
local Session = {}
Session.__index = Session

local function read_answers(self)
  while true do
    local line = self.stream:read_line()
    if not line then
      break
    end
    local answer = json.decode(line)
    local waiting = type(answer) == "table" and self.waiting[answer.id]
    if waiting then
      self.waiting[answer.id] = nil
      waiting.answer = answer
      waiting.gate:open()
    end
  end
  self.is_over = true
  for _, waiting in pairs(self.waiting) do
    waiting.gate:open()
  end
end

---Ask the node and wait for its answer.
---@param method string
---@param request? table
---@param timeout? number
---@return any value
---@return holt.Error? err `end_of_stream` when the node has ended.
function Session:ask(method, request, timeout)
  request = request or {}
  self.last_id = self.last_id + 1
  local waiting = { gate = core.gate() }
  request.id, request.op, request.method = self.last_id, "session", method
  self.waiting[request.id] = waiting
  local text = assert(json.encode(request))
  if self.is_over or not self.stream:write(text .. "\n") then
    self.waiting[request.id] = nil
    return errors.fail("end_of_stream", "the node has ended")
  end
  waiting.gate:wait(timeout)
  self.waiting[request.id] = nil
  local answer = waiting.answer
  if not answer then
    return errors.fail(self.is_over and "end_of_stream" or "timeout", self.is_over and "the node has ended" or "the node is busy or paused")
  elseif answer.ok then
    return answer.value
  end
  local err = core.mark_err(answer.error)
  if err.code == "invalid" and err.message:find("^there is no op") then
    err.message = "this node runs an older holt, which has no sessions; restart it with this release"
  end
  return nil, err
end

-- What code at a prompt takes for a global is often a local of the script.
local function explain(failed)
  local name = failed.message:match("^%l+:%d+: attempt to .* a nil value %(global '([%w_]+)'%)$")
  if name then
    failed.message = ("%s; no global is called '%s', and locals of the script are not visible here"):format(failed.message, name)
  end
end

---Run `take(item)` for each item until it returns something, which is returned; nil when the node has ended.
---@param take fun(item: table): any
---@return any
---@return holt.Error? err
function Session:follow(take)
  while true do
    local items, err = self:ask("next")
    if not items then
      return nil, err
    end
    for _, item in ipairs(items) do
      if item.failed then
        explain(item.failed)
      end
      local result = take(item)
      if result ~= nil then
        return result
      end
    end
  end
end

function Session:close()
  self.stream:close()
end

---@param client holt.ControlClient Its connection is taken over.
---@return holt.CliSession
function M.new(client)
  local self = setmetatable({ stream = client.stream, waiting = {}, last_id = client.last_id, is_over = false }, Session)
  core.go(read_answers, self)
  return self
end

return M
