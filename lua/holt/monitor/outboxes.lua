--- The outboxes of a node for its status, metrics and alerts.
-- @module holt.monitor.outboxes
local M = {}

local LATE, LONG_WAIT = 60, 900 -- seconds

---Of each outbox: the name without holt_, the field that has the value, the help.
M.METRICS = {
  { "outbox_relaying", "is_relaying", "Whether this node is the relay of the outbox." },
  { "outbox_lag_seconds", "lag", "Age of the oldest row that the relay has not reached, or the time since it last read the table." },
  { "outbox_relayed_rows_total", "relayed", "Rows that this node has relayed." },
  { "outbox_waiting_rows", "waiting", "Rows that wait, such as a signal whose run does not exist." },
  { "outbox_failed_rows", "failed", "Rows that cannot be relayed as they are." },
  { "outbox_blocked_rows", "blocked", "Rows behind a waiting or failed row of their run or key." },
}

---@param node holt.Node
---@return holt.OutboxStatus[]
function M.of(node)
  local list = {}
  for i, outbox in ipairs(node.outboxes or list) do
    list[i] = outbox:status()
  end
  return list
end

---@param add fun(level: string, code: string, format: string, ...: any)
---@param outboxes? holt.OutboxStatus[]
function M.alert(add, outboxes)
  for _, outbox in ipairs(outboxes or {}) do
    local name, failed = outbox.name, outbox.failed or 0
    if outbox.problem then
      add("error", "outbox_stopped", "Outbox '%s' relays nothing: %s", name, outbox.problem)
    end
    if (outbox.lag or 0) >= LATE then
      add("warning", "outbox_lag", "Outbox '%s' is %.0f s behind its database", name, outbox.lag)
    end
    if failed > 0 then
      add("warning", "outbox_rows", "Outbox '%s' has %d failed row%s", name, failed, failed > 1 and "s" or "")
    end
    if (outbox.oldest_waiting or 0) >= LONG_WAIT then
      add("warning", "outbox_rows", "Outbox '%s' has a row that has waited for %.0f minutes", name, outbox.oldest_waiting // 60)
    end
  end
end

return M
