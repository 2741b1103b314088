--- The counters of clients of outside services, and their lines on /metrics.
-- Clients of one kind and name share a row, so counters last through a reload.
-- @module holt.connector.stats
local at_exit = require("holt.util.at_exit")
local core = require("holt.core")
local metric = require("holt.metric")

local M = {}

local ROWS_MAX = 1000 -- further names share the row "other"
local BUFFERED = { mqtt = "MQTT", nats = "NATS" } -- Their `publish` may return before the message is sent.

---A client adds to these, and takes back what it has added to a gauge when it closes.
---@class holt.ConnectorStats
---@field connections integer Gauge: connections that are open and logged in.
---@field waiting integer Gauge: commands and messages that wait in the client, to be sent or answered.
---@field answered? integer Gauge of NATS: those of them that a reply has shown to have arrived. It is no metric.
---@field connects integer Logins.
---@field failures integer Attempts to connect that failed, and connections that broke.
---@field sent integer Commands and messages that were sent.
---@field received integer Messages that arrived for subscriptions.
---@field errors integer Calls that returned an error.
---@field dropped integer Messages that were dropped.

---@type holt.MetricDefinition[] They are a part of holt.monitor.catalog.
M.METRICS = {
  { "connector_connections", "connections", "Open connections to an outside service." },
  { "connector_waiting", "waiting", "Commands and messages for an outside service that wait to be sent or answered." },
  { "connector_connects_total", "connects", "Logins at an outside service." },
  { "connector_connection_failures_total", "failures", "Failed attempts to connect to an outside service, and broken connections." },
  { "connector_sent_total", "sent", "Commands and messages sent to an outside service." },
  { "connector_received_total", "received", "Messages received from an outside service." },
  { "connector_errors_total", "errors", "Calls to an outside service that returned an error." },
  { "connector_dropped_total", "dropped", "Messages from or for an outside service that were dropped." },
}

local rows = {} ---@type table<string, holt.ConnectorStats> By labels.
local order = {} ---@type string[]
local updates = {} ---@type fun()[]

---@param row holt.ConnectorStats
---@param client string
local function guard(row, client)
  at_exit.set(row, function()
    local count = row.waiting - (row.answered or 0)
    if count > 0 then
      local text = "%s: the process is exiting, and %d published messages may be lost; close the client first"
      core.log("warn", text:format(client, count))
    end
  end)
end

---@param kind string "postgres"
---@param name string The option `name`, or the server's address. Never a password.
---@return holt.ConnectorStats
function M.of(kind, name)
  local labels = metric.label("kind", kind) .. "," .. metric.label("name", name)
  if not rows[labels] then
    if #order >= ROWS_MAX and name ~= "other" then
      return M.of(kind, "other")
    end
    rows[labels] = { connections = 0, waiting = 0, connects = 0, failures = 0, sent = 0, received = 0, errors = 0, dropped = 0 }
    order[#order + 1] = labels
    if BUFFERED[kind] then
      guard(rows[labels], ("%s client '%s'"):format(BUFFERED[kind], name))
    end
  end
  return rows[labels]
end

---Let `update` run before the rows are read: for counters that are kept in C.
---@param update fun()
function M.before_reading(update)
  updates[#updates + 1] = update
end

---Add the lines of all rows.
---@param out string[]
function M.put_all(out)
  for _, update in ipairs(updates) do
    update()
  end
  for _, definition in ipairs(order[1] and M.METRICS or {}) do
    local name = "holt_" .. definition[1]
    metric.put_head(out, name, metric.kind_of(name), definition[3])
    for _, labels in ipairs(order) do
      metric.put(out, name, labels, rows[labels][definition[2]])
    end
  end
end

return M
