--- Which error texts a visitor of the monitor sees. They may quote entries and the bodies of jobs; names and counts are shown to all.
-- @module holt.monitor.privacy
local core = require("holt.core")
local records = require("holt.script.records")

local M = {}

---The rules of the node's own user, and of a visitor without a token at a port that has tokens.
M.ALL, M.NOTHING = assert(core.rules_read("")), assert(core.rules_read("deny read >"))

local HIDDEN = "(this error is shown only to a token with more rights)"
local PRIVATE_NAMES = { step = true, route = true, connection = true }

---The error of a queue needs the right to read that queue, any other error the right to read every object.
---@param rules holt.Rules
---@param text? string
---@param queue? string
---@return string|nil
function M.error_text(rules, text, queue)
  local is_shown = queue and rules:allow("read", queue) or rules:allow_all("read")
  return text and (is_shown and text or HIDDEN)
end

---The name of a step may quote a run's input, and the path of a webhook may be its secret. These need the right to read every object.
---@param rules holt.Rules
---@param record holt.HandlerFigures
---@return string
function M.handler_name(rules, record)
  if PRIVATE_NAMES[record.kind] and not rules:allow_all("read") then
    return "(hidden)"
  end
  return record.name
end

---`node:status()` without the errors and keys that the rules hide.
---@param node holt.Node
---@param rules holt.Rules
---@return table
function M.status(node, rules)
  local status = node:status() --[[@as table]]
  for _, list in ipairs({ status.peers, status.journals, status.copies, { status.cluster }, { status.tracing }, status.outboxes }) do
    for _, part in ipairs(list) do
      part.problem = M.error_text(rules, part.problem)
    end
  end
  for _, queue in ipairs(status.queues or {}) do
    queue.last_error = M.error_text(rules, queue.last_error, queue.name)
  end
  for _, owned in ipairs(status.owners or {}) do
    if not rules:allow("read", owned.map) then
      owned.failing_keys = nil
    end
    for _, failure in ipairs(owned.failing_keys or {}) do
      failure.error = M.error_text(rules, failure.error)
    end
  end
  for _, record in ipairs(status.handlers) do
    if record.last_error then
      local is_of_one_queue = record.kind == "job" and record.name ~= records.OTHERS
      local queue = is_of_one_queue and record.name or nil
      record.last_error.message = M.error_text(rules, record.last_error.message, queue)
    end
    record.name = M.handler_name(rules, record)
  end
  return status
end

return M
