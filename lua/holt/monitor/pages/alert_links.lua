--- The view or list of the dashboard that an alert refers to.
-- @module holt.monitor.pages.alert_links
local syntax = require("holt.http.syntax")
local texts = require("holt.monitor.pages.texts")

-- These alerts are about one queue or workflow. The values are the states that its list selects.
local JOB_STATES = { no_worker = "ready", failing_jobs = "failing", dead_letters = "dead" }
local RUN_STATES = { no_worker = "running", late_runs = "running", failing_runs = "failing", stuck_runs = "stuck" }

-- The values are the ids of tables in the page.
local TABLES = {
  near_quota = "objects", full = "objects",
  duplicate_client = "fleet", failing_client = "fleet", client_expiry = "fleet",
  member_down = "members", unreachable = "links", stalled = "links", buffer_full = "links",
  failing_handler = "handlers", hung_handler = "handlers", handler_backlog = "handlers",
  outbox_stopped = "outboxes", outbox_lag = "outboxes", outbox_rows = "outboxes",
  journal_stopped = "journals", journal_stalled = "journals", stuck_handler = "journals", corrupt = "journals",
}

---@param kind string A key of the catalog's alerts.
---@param message string
---@param subject any The first value in the message.
---@param key any The second value in the message. For a failing owner it is the key.
---@return string|nil fragment Nil if no view tells more than the overview.
return function(kind, message, subject, key)
  if kind == "failing_owner" then
    return ("objects?name=%s&key=%s"):format(syntax.escape(subject), syntax.escape(texts.search_for(key)))
  elseif RUN_STATES[kind] and message:find("^Workflow ") then
    return ("workflows?name=%s&state=%s"):format(syntax.escape(subject), RUN_STATES[kind])
  elseif JOB_STATES[kind] then
    return ("queues?name=%s&state=%s"):format(syntax.escape(subject), JOB_STATES[kind])
  end
  return TABLES[kind]
end
