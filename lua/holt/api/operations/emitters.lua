--- The operations on shared emitters. A `holt` command can use any emitter, and an HTTP client only those opened with `api = true`.
-- @module holt.api.operations.emitters
local calls = require("holt.api.call")
local core = require("holt.core")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local registry = require("holt.objects.registry")
local schema = require("holt.api.schema")

local fail = calls.fail
local EVENT_MAX = 4096 -- bytes

local NAME = schema.text("The name of the emitter.", 255)
local FAILURE = schema.object({
  node = schema.text(""),
  code = schema.text(""),
  error = schema.text("The message."),
  may_have_run = schema.boolean("False only if no subscriber of that node has got the event, or will."),
}, "node", "code", "error", "may_have_run")
local SUBSCRIBER = schema.object({ event = schema.bytes(""), node = schema.text(""), meta = { description = "Its metadata." } },
  "event", "node")

---@param emitter { given: table } A handle of the script.
---@return boolean
local function is_open_to_api(emitter)
  return emitter.given.api == true
end

---@param call holt.api.Call
---@param request table With `name`, and perhaps `stale`.
---@param any_codec? boolean The operation needs no codecs of events.
---@return holt.SharedEmitter
local function find(call, request, any_codec)
  local node, name = call:cluster(), calls.name_of(request)
  if call.caller.is_shell then
    -- The cluster creates an emitter at its first subscription, so one that the script has only opened counts too.
    local is_opened = registry.first_of_script(node, "emitter", name)
    return call:find(request, { kinds = { "emitter" }, any_codec = any_codec, default = is_opened and "emitter" or nil })
  end
  local emitter = registry.first_of_script(node, "emitter", name, is_open_to_api)
  if not emitter then
    fail("not_found", "the script of node '%s' has not opened an emitter '%s' with the option api = true", node.name, name)
  end
  return emitter --[[@as holt.SharedEmitter]]
end

---@param event string
local function check_event(event)
  if event == "" or event:find("\0", 1, true) then
    fail("invalid", "the name of an event must not be empty, or contain a zero byte")
  end
end

---@param by_node? table<string, any> Errors.
---@param have_run? boolean True if subscribers have raised these errors, false if they are delivery errors.
---@return table[]
local function failures_of(by_node, have_run)
  local list = {}
  for name, err in pairs(by_node or {}) do
    local shown = jsonable.error(err)
    local may_have_run = have_run or err.may_have_run ~= false
    table.insert(list, { node = name, code = shown.code, error = shown.message or shown.code, may_have_run = may_have_run })
  end
  table.sort(list, function(a, b) return a.node < b.node end)
  return list
end

---@param call holt.api.Call
---@param request { name: string, event: string, values?: any[] }
---@return table answer
local function publish(call, request)
  check_event(request.event)
  local emitter <close> = require("holt.emitter").with_time_limit(find(call, request), call.timeout)
  local handled, silent, causes, subscriber_errors = emitter:publish(request.event, calls.unpack(request.values))
  must(handled, silent)
  return { handled = handled, silent = failures_of(causes), failed = failures_of(subscriber_errors, true) }
end

---@param list table[] Extended.
---@param event string
---@param metas table<string, any> By node.
local function add_subscribers(list, event, metas)
  for _, node in ipairs(lists.keys(metas)) do
    local subscriber = { event = event, node = node }
    if metas[node] ~= json.null then
      subscriber.meta = metas[node]
    end
    table.insert(list, subscriber)
  end
end

---The iterator groups the subscriptions by event. If a node's name occurs twice, the newest comes last and wins.
---@param emitter holt.SharedEmitter
---@param reading holt.ReadOptions
---@return table[]
local function all_subscribers(emitter, reading)
  local list, pace = {}, loop.pacer()
  local current, metas = "", {}
  for event, node, meta in emitter.subscriptions:pairs(reading) do
    if event ~= current then
      add_subscribers(list, current, metas)
      current, metas = event, {}
    end
    metas[node] = meta
    if meta == nil then
      metas[node] = json.null
    end
    pace()
  end
  add_subscribers(list, current, metas)
  return list
end

---@param call holt.api.Call
---@param request { name: string, event?: string, stale?: boolean }
---@return table answer
local function list_subscribers(call, request)
  local emitter, list = find(call, request, true), {}
  if request.event then
    check_event(request.event)
    add_subscribers(list, request.event, emitter.subscriptions:get(request.event, call:reading(request)))
  else
    list = all_subscribers(emitter, call:reading(request))
  end
  return { subscribers = list, count = #list }
end

---@type table<string, table>
return {
  emitter_publish = {
    route = "POST /v1/emitters/{name}/publish", method = "emitter_publish", verb = "emitter publish EMITTER EVENT [VALUE...]",
    rights = { name = "write" }, errors = { "not_found" },
    audit = "manual",
    summary = "Publish an event, and wait for its subscribers. It succeeds also if some fail or do not respond, so check the answer.",
    request = schema.object({ name = NAME, event = schema.bytes("The name of the event.", EVENT_MAX),
      values = schema.list("The arguments of the event.", {}, 0, core.constants.limit.values) }, "name", "event"),
    answer = schema.object({
      handled = schema.list("The nodes whose subscribers have run.", schema.text("")),
      silent = schema.list("The nodes that have not responded within the emitter's request_timeout, or were skipped as absent.", FAILURE),
      failed = schema.list("The nodes of `handled` at which a subscriber has raised or returned an error.", FAILURE),
    }, "handled", "silent", "failed"),
    run = publish,
  },
  emitter_subscribers = {
    route = "GET /v1/emitters/{name}/subscribers", method = "emitter_subscribers", verb = "emitter subscribers EMITTER [EVENT]",
    rights = { name = "read" }, errors = { "not_found" },
    audit = "never", long_list = "subscribers",
    summary = "List which nodes subscribe to which events, in the order of the events' and the nodes' names.",
    request = schema.object({ name = NAME, event = schema.bytes("Only the subscribers of this event.", EVENT_MAX), stale = schema.STALE },
      "name"),
    answer = schema.object({ subscribers = schema.list("", SUBSCRIBER), count = schema.integer("The length of that list.") },
      "subscribers", "count"),
    run = list_subscribers,
  },
}
