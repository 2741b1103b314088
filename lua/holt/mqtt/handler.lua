--- Runs the script's handler of a subscription. The broker lets go of a message once it is acknowledged, so a failure that will pass,
-- such as a cluster without a quorum, makes the handler run again. Any other failure is reported, with the topic.
-- @module holt.mqtt.handler
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local pieces = require("holt.script.pieces")
local records = require("holt.script.records")

-- These pass too, once another program or an operator has acted.
local OUTAGES = { "contended", "locked", "full", "disk_full", "buffer_full", "wrong_version", "no_responder", "connection_refused",
  "connection_reset", "unreachable", "unknown_host" }

-- What ends the subscriber's task, and so is reported. A text keeps the traceback of the handler.
---@param raised holt.Raised
---@return any
local function with_traceback(raised)
  return type(raised.value) == "string" and raised.value .. "\n" .. raised.traceback or raised.value
end

---@class holt.MqttIntake
---@field record? holt.HandlerRecord Of a handler of the script.

---@param intake holt.MqttIntake
---@param f fun(payload: string, message: table): any, any
---@param topic string
---@param payload string
---@param is_retained boolean
---@param qos integer
return function(intake, f, topic, payload, is_retained, qos)
  local message, pauses = { topic = topic, qos = qos, retained = is_retained }, nil
  while true do
    local outcome, err = invoke.try(intake.record, f, payload, message)
    pieces.finish()
    if outcome == "returned" then
      return
    elseif outcome == "raised" then
      err = with_traceback(err)
    elseif not errors.is(err) then
      return invoke.log_failure(intake.record, err)
    end
    local is_outage = errors.is(err) and errors.is_transient(err, table.unpack(OUTAGES))
    if is_outage and err.full_queue then
      is_outage = err.http_status ~= 413 -- A batch that is larger than `max_jobs` never fits.
    end
    if message.qos == 0 or intake.state == "closed" or not is_outage then
      core.name_task(intake.subscriber.worker --[[@as holt.Task]], ("MQTT handler of %q"):format(topic), f)
      error(err, 0)
    elseif not pauses then
      pauses = backoff.new()
      core.log("warn", ("the MQTT handler of %q has failed, and runs again until it succeeds: %s"):format(topic, tostring(err)))
    end
    records.count_error(intake.record, err)
    pauses:sleep()
  end
end
