---@meta holt.mqtt
-- luacheck: ignore 241
-- A client of an MQTT broker, and bridges between topics and subjects. See docs/use/mqtt.md and docs/use/bridges.md.

---@class holt
local holt = {}
---@class holt.Node
local Node = {}

---@class holt.MqttOptions
---@field url? string `mqtt://host:1883` or `mqtts://host:8883`, also with `user:password@`. Default "mqtt://127.0.0.1".
---@field user? string Default: none.
---@field password? { file?: string, env?: string } The file or environment variable with the password.
---@field tls? boolean|holt.TlsOptions Default: on for `mqtts://`.
---@field timeout? number Seconds for a login, and for a call. Default 5.
---@field name? string In metrics. Default: the URL without its login.
---@field version? "5"|"3.1.1" Default "5".
---@field client_id? string The id of the subscribing connection. Default: a random one.
---@field publisher_id? string The id of the publishing connection. Default: `client_id` and "-out".
---@field persistent? boolean The broker keeps the subscriptions of `client_id`, and their messages, while it is away. Default false.
---@field session_expiry? integer Seconds for which a broker of version 5 keeps that session. Default 604800, a week.
---@field keepalive? integer Seconds between pings, at least 5. Default 60.
---@field will? { topic: string, payload?: string, qos?: integer, retain?: boolean } The broker publishes it if the client dies.
---@field buffer_max? integer Messages that wait to be sent or acknowledged. Default 10000.
---@field buffer_bytes? integer Their bytes. Default 16 MiB.

---Create a client, which connects on first use.
---@param url? string|holt.MqttOptions
---@param options? holt.MqttOptions
---@return holt.Mqtt
function holt.mqtt(url, options) end

---A client of an MQTT broker.
---@class holt.Mqtt
---@field events holt.Emitter `connected`, `disconnected` (err) and `error` (err).
local Mqtt = {}

---@class holt.MqttPublishOptions
---@field qos? 0|1|2 Default 1.
---@field retain? boolean The broker keeps the message for later subscribers. Default false.
---@field wait? boolean `false`: return once the message is in the buffer. Default true.
---@field timeout? number Seconds. Default: the client's.

---Publish a message, and wait until the broker has acknowledged it; with QoS 0, until it is written.
---@param topic string
---@param payload string
---@param options? holt.MqttPublishOptions
---@return true|nil ok
---@return holt.Error? err unknown, timeout, connection_refused, permission, buffer_full, too_large, invalid, closed
function Mqtt:publish(topic, payload, options) end

---Wait until the buffer is empty.
---@param options? holt.Timeout Default timeout: the client's.
---@return true|nil ok
---@return holt.Error? err timeout
function Mqtt:flush(options) end

---@class holt.MqttSubscribeOptions
---@field qos? 0|1 Default 1.
---@field group? string Subscribers with the same group share the messages. Default: none.
---@field timeout? number Seconds to wait for the broker's answer. Default: the client's.

---Run `f` for each message that the filter covers. Waits for the broker's answer; if the broker is away, it subscribes later.
---@param filter string
---@param f fun(payload: string, message: { topic: string, qos: integer, retained: boolean })
---@param options? holt.MqttSubscribeOptions
---@return holt.MqttSubscription|nil subscription
---@return holt.Error? err permission, wrong_authority, wrong_name, remote_error, invalid, closed
function Mqtt:subscribe(filter, f, options) end

---The state of its connections, and the number of messages in its buffer.
---@return { url: string, client_id: string, is_open: boolean, is_connected: boolean, waiting: integer, error?: holt.Error }
function Mqtt:status() end

---What a bridge uses; for the runtime.
---@package
---@return table
function Mqtt:broker() end

---Send what is in the buffer, within `timeout`, and disconnect. False if already closed.
---@param options? { timeout?: number } Default: the client's.
---@return boolean
function Mqtt:close(options) end

---What `mqtt:subscribe` returns.
---@class holt.MqttSubscription
local MqttSubscription = {}

---Unsubscribe, also from a persistent session. False if already closed.
---@return boolean
function MqttSubscription:close() end

---@class holt.BridgeOptions
---@field import? string|table Topic filters, and pairs `[filter] = subject pattern`.
---@field export? string|table Subject patterns, and pairs `[pattern] = topic filter`.
---@field codec? "json"|"raw"|{ encode: function, decode: function } The codec of payloads. Default "json".
---@field group? string Bridges with the same group share the messages that they import. Default: none.
---@field name? string In messages and metrics. Default: the client's.
---@field timeout? number Seconds that this call waits for the broker to confirm the imports. Default: the client's.
---@field qos? 0|1|2 MQTT only; imports take at most 1. Default 1.
---@field retain? boolean MQTT only: the broker retains what is exported. Default false.
---@field import_requests? string|table NATS only: requests that become calls; patterns as for `import`.
---@field export_requests? string|table NATS only: subjects, without wildcards, whose calls become requests.
---@field concurrency? integer NATS only: requests in progress for each pattern or subject. Default 256.

---Carry messages between a broker's topics and subjects.
---@param client table From `holt.mqtt` or `holt.nats`.
---@param options holt.BridgeOptions
---@return holt.Bridge|nil bridge
---@return holt.Error? err permission, wrong_authority, wrong_name, remote_error, closed
function Node:bridge(client, options) end

---What `node:bridge` returns.
---@class holt.Bridge
local Bridge = {}

---What has crossed, and what has not.
---@return { is_open: boolean, imported: integer, exported: integer, echoes: integer, dropped: integer, last_error?: holt.Error }
function Bridge:status() end

---Count a message as dropped; for the runtime.
---@package
---@param code string
---@param what string
---@param name string
---@param why any
function Bridge:drop(code, what, name, why) end

---Stop importing and exporting; the client stays open. False if already closed.
---@return boolean
function Bridge:close() end
