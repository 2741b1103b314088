--- The operations that tell how jobs have ended. They work whatever the queue's codec.
-- @module holt.api.operations.results
local must = require("holt.util.must")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")

local NAME, WAIT = schema.text("The name of the queue.", 255), schema.seconds("Seconds to wait. Default 0.", 0, 20)
local ID = tables.merged(schema.bytes("Its id; for a job without one, its number.", 1024), { type = { "string", "integer" } })
local RESULT = schema.object({
  id = ID,
  state = { type = "string", enum = { "done", "failed", "pending", "unknown" },
    description = "failed: dead, canceled or expired. unknown: the queue has neither the job nor, by its option `keep`, a result." },
  result = { description = "What its worker gave." },
  error = schema.bytes("Why it has failed; or why a job that is done has lost its result."),
  reason = { type = "string", enum = { "expired" }, description = "Set if the job has failed because it expired." },
  may_have_run = { type = "boolean", description = "True if the job has expired, but a worker may have started it before." },
  keep = { type = "number", description = "With `unknown`: the queue's option `keep`; 0: it keeps no results." },
}, "id", "state")

---@param call holt.api.Call
---@param request table
---@param ids (string|number)[]
---@param default? "queue" A queue that does not exist counts as empty.
---@return table[]
local function results(call, request, ids, default)
  local queue = call:find(request, { kinds = { "queue" }, default = default, any_codec = true })
  for i, id in ipairs(ids) do
    ids[i] = type(id) == "number" and math.tointeger(id) or id
  end
  ---@type table[]
  local list = call:wait(request.wait, function(seconds)
    return (must(queue:results(ids, { linearizable = not request.stale, timeout = call.timeout, wait = seconds })))
  end) or {}
  if call.has_left then
    call:check_health(request)
  end
  local stored
  for _, found in ipairs(list) do
    if found.state == "unknown" then
      stored = stored or must(queue:options(call:reading(request)))
      found.keep = stored.keep or 0
    end
  end
  return list
end

---@type table<string, table>
return {
  job_results = {
    route = "POST /v1/queues/{name}/results", rights = { name = "read" },
    is_for_producers = true,
    audit = "never",
    summary = "Tell how jobs have ended. With `wait` it is a long poll, which ends as soon as one of them is not pending.",
    request = schema.object({ name = NAME, ids = schema.list("", ID, 1, 1000), wait = WAIT }, "name", "ids"),
    answer = schema.object({ results = schema.list("An outcome for each id. Results beyond 1 MiB count as pending.", RESULT) },
      "results"),
    run = function(call, request)
      return { results = results(call, request, request.ids, "queue") }
    end,
  },
  job_result = {
    method = "queue_result", verb = "queue result QUEUE ID", rights = { name = "read" }, errors = { "not_found" },
    is_for_producers = true,
    audit = "never",
    summary = "Tell how one job has ended: `state`, `result` and `error`.",
    request = schema.object({ name = NAME, job = ID, wait = WAIT, stale = schema.STALE }, "name", "job"),
    answer = RESULT,
    run = function(call, request)
      return results(call, request, { request.job })[1]
    end,
  },
}
