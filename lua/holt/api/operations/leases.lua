--- The long poll by which a worker learns at once that its job was canceled.
-- @module holt.api.operations.leases
local json = require("holt.json")
local lease_texts = require("holt.objects.lease")
local must = require("holt.util.must")
local schema = require("holt.api.schema")

---@param call holt.api.Call
---@param request table
---@return table answer
local function watch(call, request)
  local node, leases = call:cluster(), {}
  local queue = call:find(request, { kinds = { "queue" }, default = "queue", any_codec = true })
  for i, text in ipairs(request.leases) do
    leases[i] = { must(lease_texts.read(node, "queue", queue.name, text)) }
  end
  must(node:barrier()) -- Another member may have given the leases just now.
  local places = call:wait(request.wait, function(seconds)
    return (must(node.backend.ended_leases(queue, leases, seconds)))
  end)
  if call.has_left then
    call:check_health(request)
  end
  local lost = json.array({})
  for i, place in ipairs(places or {}) do
    lost[i] = request.leases[place]
  end
  return { lost = lost }
end

---@type table<string, table>
return {
  job_watch = {
    route = "POST /v1/queues/{name}/watch", rights = { name = "read" },
    audit = "never",
    summary = "Tell which leases have ended. If none has, `wait` makes it a long poll, which ends when any running job of the queue is "
      .. "canceled or purged. Ack or nack a canceled job when its work has stopped: that frees its key.",
    request = schema.object({
      name = schema.text("The name of the queue.", 255),
      leases = schema.list("The leases, as reserve gave them.", schema.text("", 64), 1, 10000),
      wait = schema.seconds("Seconds to wait. Default 0.", 0, 20),
    }, "name", "leases"),
    answer = schema.object({ lost = schema.list("The leases that have ended.", schema.text("")) }, "lost"),
    run = watch,
  },
}
