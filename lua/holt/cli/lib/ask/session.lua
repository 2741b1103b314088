--- The other side of holt.control.session: several requests at a time over one connection to a node, and what it sends meanwhile.
-- @module holt.cli.lib.ask.session
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---@class holt.CliSession
---@field private stream table
---@field private askers holt.WaitQueue Each has the `id` of its request.
---@field is_over boolean The connection has ended.
local Session = {}
Session.__index = Session

local function read_answers(self)
  for line in function() return self.stream:read_line() end do
    local answer = json_reader.decode(line)
    self.askers:wake_all(answer, nil, function(asker) return type(answer) == "table" and asker.id == answer.id end)
  end
  self.is_over = true
  self.askers:wake_all()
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
  request.id, request.op, request.method = self.last_id, "session", method
  local asker <close> = self.askers:push({ id = request.id })
  if self.is_over or not self.stream:write(assert(json.encode(request)) .. "\n") then
    return errors.fail("end_of_stream", "the node has ended")
  end
  local answer = asker:wait(timeout and core.now() + timeout)
  if not answer then
    if self.is_over then
      return errors.fail("end_of_stream", "the node has ended")
    end
    return errors.fail("timeout", asking.BUSY)
  elseif answer.ok then
    return answer.value
  end
  return nil, core.mark_err(answer.error)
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
Session.__close = Session.close

---@param client holt.ControlClient Its connection is taken over.
---@return holt.CliSession
function M.new(client)
  local self = setmetatable({ stream = client.stream, askers = wait_queue.new(), last_id = client.last_id, is_over = false }, Session)
  core.go(read_answers, self)
  return self
end

return M
