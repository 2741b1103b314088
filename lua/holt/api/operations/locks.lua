--- The operations on locks. They are the locks of `node:lock`, but their holder renews them.
-- @module holt.api.operations.locks
local calls = require("holt.api.call")
local must = require("holt.util.must")
local schema = require("holt.api.schema")

local fail = calls.fail
local TTL = 10 -- seconds

local NAME = schema.text("The name of the lock.", 250)
local LEASE = schema.text("For extend and release, at any member.", 64)
local SECONDS = schema.seconds("Seconds until the lock is free again, unless it is extended. Default 10.", 0.05)

---@param request table
---@param is_held boolean|nil
---@param err? holt.Error
---@return table answer
local function conclude(request, is_held, err)
  if not must(is_held, err) then
    fail("fenced", "lock '%s': the lease has ended: it has expired, or was released. The lock may have another holder", request.name)
  end
  return {}
end

---@type table<string, table>
return {
  lock_acquire = {
    route = "POST /v1/locks/{name}/acquire", rights = { name = "lock" }, errors = { "locked" },
    audit = "never",
    summary = "Take a lock. If another holder keeps it, the status is 409.",
    request = schema.object({ name = NAME, ttl = SECONDS, wait = schema.seconds("Seconds to wait in line. Default 0.", 0, 20) }, "name"),
    answer = schema.object({ lease = LEASE, fence = schema.integer("Rises with each holder: give it to every write.") }, "lease", "fence"),
    run = function(call, request)
      local lock = call:wait(request.wait, function(seconds)
        local taken, err = call:cluster():lock(request.name, { wait = seconds, ttl = request.ttl or TTL, try = true })
        if err and err.code == "timeout" then
          err.code = "locked"
        end
        return (must(taken, err))
      end)
      if not lock or call.has_left then
        local _ <close> = lock
        call:check_health(request)
        fail("closed", "lock '%s': the wait was cut short by a stop or a reload; ask again", request.name)
      end
      return { lease = lock:detach(), fence = lock.fence }
    end,
  },
  lock_extend = {
    route = "POST /v1/locks/{name}/extend", rights = { name = "lock" }, errors = { "fenced" },
    audit = "never",
    summary = "Set a new end for a lock.",
    request = schema.object({ name = NAME, lease = LEASE, ttl = SECONDS }, "name", "lease"),
    answer = schema.object({}),
    run = function(call, request)
      return conclude(request, call:cluster():extend_lock(request.name, request.lease, request.ttl or TTL))
    end,
  },
  lock_release = {
    route = "POST /v1/locks/{name}/release", rights = { name = "lock" }, errors = { "fenced" },
    audit = "never",
    summary = "Release a lock.",
    request = schema.object({ name = NAME, lease = LEASE }, "name", "lease"),
    answer = schema.object({}),
    run = function(call, request)
      return conclude(request, call:cluster():release_lock(request.name, request.lease))
    end,
  },
}
