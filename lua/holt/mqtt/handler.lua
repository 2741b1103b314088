--- Runs the script's handler of a subscription. The broker lets go of a message once it is acknowledged, so a failure that will pass,
-- such as a cluster without a quorum, makes the handler run again. Any other failure is reported, with the topic.
-- @module holt.mqtt.handler
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local outages = require("holt.script.outages")
local pieces = require("holt.script.pieces")
local records = require("holt.script.records")

-- These pass too, once another program or an operator has acted.
local OUTAGES = { "contended", "locked", "full", "disk_full", "buffer_full", "wrong_version", "no_responder", "connection_refused",
  "connection_reset", "unreachable", "unknown_host", "io", "stalled", "no_memory" }
-- PostgreSQL is read-only, has lost a connection, lacks resources, shuts down, or has a system error.
local SQLSTATES = { "^25006", "^08", "^53", "^57", "^58" }
-- Redis's own replies have codes. These words are also found inside the error of a script or a transaction.
local REDIS_WORDS = { "READONLY You can", "LOADING %a+ is loading", "OOM command not allowed" }

---@param text any
---@param patterns string[]
---@return boolean
local function matches(text, patterns)
  for _, pattern in ipairs(patterns) do
    if type(text) == "string" and text:find(pattern) then
      return true
    end
  end
  return false
end

---@param err any
---@return boolean
local function is_outage(err)
  if not errors.is(err) then
    return false
  elseif err.code == "remote_error" then
    return matches(err.sqlstate, SQLSTATES) or matches(err.message, REDIS_WORDS)
  elseif err.full_queue and err.http_status == 413 then -- A batch that is larger than `max_jobs` never fits.
    return false
  end
  return errors.is_transient(err, table.unpack(OUTAGES))
end

-- What ends the subscriber's task, and so is reported. A text keeps the traceback of the handler.
---@param raised holt.Raised
---@return any
local function with_traceback(raised)
  return type(raised.value) == "string" and raised.value .. "\n" .. raised.traceback or raised.value
end

---@class holt.MqttIntake
---@field record? holt.HandlerRecord Of a handler of the script.

---Call the handler once.
---@param intake holt.MqttIntake
---@param f function
---@param payload string
---@param message table
---@return holt.Outcome outcome
---@return any err
---@return integer? status Of the last HTTP response, if that asks for a later attempt.
local function attempt(intake, f, payload, message)
  local watch <close> = outages.watch()
  local outcome, first, second, third = invoke.try(intake.record, f, payload, message)
  pieces.finish()
  if outcome == "raised" then
    return outcome, with_traceback(first), watch.status
  end
  local failure = outcome == "returned" and watch.status and invoke.failure_of(first, second, third)
  if failure then
    return "failed", failure, watch.status
  end
  return outcome, first, watch.status
end

---@param intake holt.MqttIntake
---@param f fun(payload: string, message: table): any, any
---@param topic string
---@param payload string
---@param is_retained boolean
---@param qos integer
return function(intake, f, topic, payload, is_retained, qos)
  local message, pauses = { topic = topic, qos = qos, retained = is_retained }, nil
  while true do
    local outcome, err, status = attempt(intake, f, payload, message)
    if outcome == "returned" then
      return
    end
    local is_temporary = status or is_outage(err)
    local is_final = message.qos == 0 or intake.state == "closed" or not is_temporary
    if is_final and outcome == "failed" and not errors.is(err) then
      return invoke.log_failure(intake.record, err)
    elseif is_final then
      core.name_task(intake.subscriber.worker --[[@as holt.Task]], ("MQTT handler of %q"):format(topic), f)
      error(err, 0)
    elseif not pauses then
      pauses = backoff.new()
      local after = status and (" after the HTTP status %d"):format(status) or ""
      core.log("warn", ("the MQTT handler of %q has failed%s, and runs again until it succeeds: %s"):format(topic, after, errors.text(err)))
    end
    records.count_error(intake.record, err)
    pauses:sleep()
  end
end
