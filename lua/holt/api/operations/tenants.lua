--- The operations of operators on one tenant of a queue. They work whatever the queue's codec.
-- @module holt.api.operations.tenants
local must = require("holt.util.must")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local NAME, TENANT = schema.text("The name of the queue.", 255), schema.text("The name of the tenant.", tenants.NAME_MAX)

---@type table<string, table>
return {
  tenant_counts = {
    route = "GET /v1/queues/{name}/tenant", method = "tenant_counts", rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "Count the jobs of one tenant, by their state.",
    request = schema.object({ name = NAME, tenant = TENANT, stale = schema.STALE }, "name", "tenant"),
    answer = schema.object({
      ready = schema.integer(""), leased = schema.integer(""), delayed = schema.integer(""), waiting = schema.integer(""),
      dead = schema.integer("Its dead letters, in any queue."), failing = schema.integer("Each also counts in its state."),
      is_paused = schema.boolean("Whether this tenant is paused."),
      resumes_in = { type = "number", description = "Seconds until its pause ends by itself." },
      is_queue_paused = schema.boolean("Present while the whole queue is paused."),
    }, "ready", "leased", "delayed", "waiting", "dead", "failing", "is_paused"),
    run = function(call, request)
      return (must(call:find_queue(request):counts(tables.merged(call:reading(request), { tenant = request.tenant }))))
    end,
  },
  tenant_pause = {
    route = "POST /v1/queues/{name}/tenant/pause", method = "tenant_pause", rights = { name = "write", counted = "read" },
    errors = { "not_found" },
    audit = "always",
    summary = "Stop workers from taking the jobs of one tenant.",
    request = schema.object({ name = NAME, tenant = TENANT, seconds = schema.seconds("Default: until it is resumed.", 0) },
      "name", "tenant"),
    answer = schema.object({ has_jobs = schema.boolean("Whether the tenant has jobs in the queue; only with permission to read it.") }),
    run = function(call, request)
      local queue = call:find_queue(request)
      must(queue:pause({ tenant = request.tenant, seconds = request.seconds, timeout = call.timeout }))
      local reading = tables.merged(call:rereading(), { tenant = request.tenant, try = true })
      local counts = call:may("counted", queue.name) and queue:counts(reading) or nil
      return { has_jobs = counts and counts.ready + counts.leased + counts.delayed + counts.waiting > 0 }
    end,
  },
  tenant_resume = {
    route = "POST /v1/queues/{name}/tenant/resume", method = "tenant_resume", rights = { name = "write" }, errors = { "not_found" },
    audit = "always",
    summary = "Let workers take the jobs of a paused tenant again.",
    request = schema.object({ name = NAME, tenant = TENANT }, "name", "tenant"),
    answer = schema.object({}),
    run = function(call, request)
      must(call:find_queue(request):resume({ tenant = request.tenant, timeout = call.timeout }))
      return {}
    end,
  },
}
