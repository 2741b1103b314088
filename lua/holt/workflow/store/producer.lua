--- A client with only the right `produce` to a workflow may neither write nor read its runs, so it asks its member to.
-- The other side is holt.workflow.server.
-- @module holt.workflow.store.producer
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local store = require("holt.workflow.store")
local uuid = require("holt.uuid")

local M = {}

local REPEAT_MAX = store.RECEIPT_TTL / 2 -- seconds for which a request may be repeated; its receipt outlasts them

-- After any other error, a member that the client has asked before may still commit the write.
local REFUSALS = { denied = true, not_found = true, invalid = true, limit = true, full = true, too_large = true, wrong_kind = true,
  option_conflict = true }

---@class holt.workflow.ProducerRequest
---@field run string
---@field workflow? string
---@field timeout? number
---@field id? string Of a write: the member commits it once.
---@field version? integer
---@field signal? string
---@field value? string The input, or the value of the signal, packed.
---@field options? table
---@field written? number This field and the next one: see holt.workflow.Message. Of a start: the `entry_time` of its head.
---@field waits? boolean
---@field trace? string The context of the client's span.

---@alias holt.workflow.ProducerOutcome { id: string, state: string, result?: any, error?: string }

---Whether the member acts for this node, which lacks the right itself.
---@param workflow holt.workflow.Handle
---@param right "read"|"write"
---@return boolean
function M.needs_member(workflow, right)
  return workflow.node.backend.only_produces(workflow.node, workflow.store.runs.name, right)
end

---Whether this node is a client whose member would act for it.
---@param workflow holt.workflow.Handle
---@return boolean
function M.may_ask_member(workflow)
  local node = workflow.node ---@type any
  if node.backend.reads_locally then
    return false
  end
  for _, name in pairs(store.names(workflow.name)) do
    if node.own_rules and not node.own_rules:allow("produce", name) then
      return false
    end
  end
  return true
end

---@param workflow holt.workflow.Handle
---@param question string
---@param request holt.workflow.ProducerRequest
---@return any ...
local function ask_member(workflow, question, request)
  request.workflow = workflow.name
  return ask.call(workflow.node, request.timeout, "producers." .. question, request)
end

---@param workflow holt.workflow.Handle
---@param given? number
---@return number
local function timeout_of(workflow, given)
  return given or workflow.node.cluster_settings.request_timeout
end

---Whether an error proves that the write is not done. A member that denies a repeated request may not know its receipt.
---@param err holt.Error
---@param is_repeated boolean
---@return boolean
local function is_refusal(err, is_repeated)
  if is_repeated and err.code == "denied" then
    return false
  end
  return REFUSALS[err.code] == true
end

---Start or signal a run. If the answer is `unknown`, `err:outcome` repeats the request.
---@param workflow holt.workflow.Handle
---@param question "start"|"signal"
---@param request holt.workflow.ProducerRequest
---@return boolean|nil
---@return holt.Error? err
function M.write(workflow, question, request)
  local last_repeat = core.now() + REPEAT_MAX
  local function attempt(earlier, timeout)
    request.timeout = math.min(timeout_of(workflow, timeout), last_repeat - core.now())
    local answer, err
    if request.timeout > 0 then
      answer, err = ask_member(workflow, question, request)
      if answer ~= nil or is_refusal(err, earlier ~= nil) then
        return answer, err
      end
    end
    local text = "workflow '%s': the %s of run '%s' was not confirmed in time, and may yet be done"
    local unknown = errors.new("unknown", text:format(workflow.name, question, request.run), { cause = err })
    if core.now() < last_repeat then
      unknown.outcome = attempt
    end
    return nil, unknown
  end
  request.id = uuid.v4()
  return attempt(nil, request.timeout)
end

---The state of a run, with its result or error.
---@param workflow holt.workflow.Handle
---@param id string
---@param timeout? number
---@return holt.workflow.ProducerOutcome|nil
---@return holt.Error? err
function M.outcome(workflow, id, timeout)
  return ask_member(workflow, "outcome", { run = id, timeout = timeout_of(workflow, timeout) })
end

return M
