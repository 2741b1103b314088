--- The operations on locks. They are the locks of `node:lock`, but their holder renews them.
-- @module holt.api.operations.locks
local calls = require("holt.api.call")
local errors = require("holt.errors")
local leases = require("holt.api.leases")
local schema = require("holt.api.schema")
local semaphore = require("holt.collections.semaphore")

local fail, must = calls.fail, calls.must
local TTL = 10 -- seconds

local NAME = schema.text("The name of the lock.", 250)
local LEASE = schema.text("For extend and release, at any member.", 64)
local SECONDS = schema.seconds("Seconds until the lock is free again, unless it is extended. Default 10.", 0.05)

---@param call holt.api.Call
---@param request table
---@param ttl? number Without it the lock is released.
---@return table answer
local function change(call, request, ttl)
  call:check_member()
  local what = ("lock '%s'"):format(request.name)
  local ticket = leases.read(leases.seal(call, "lock", request.name), request.lease, what)
  if not must(semaphore.change_ticket(call.node, request.name, ticket, ttl)) then
    fail("fenced", "%s: the lease has ended: it has expired, or was released. The lock may have another holder", what)
  end
  return {}
end

---@type holt.api.Operation[]
return {
  {
    name = "lock_acquire", route = "POST /v1/locks/{name}/acquire", right = "lock",
    summary = "Take a lock. If it stays held, the status is 409.",
    request = schema.object({ name = NAME, ttl = SECONDS, wait = schema.seconds("Seconds to wait in line. Default 0.", 0, 20) }, "name"),
    answer = schema.object({ lease = LEASE, fence = schema.integer("Rises with each holder: give it to every write.") }, "lease", "fence"),
    run = function(call, request)
      call:check_member()
      local lock = call:wait(request.wait, function(seconds)
        local taken, err = call.node:lock(request.name, { wait = seconds, ttl = request.ttl or TTL })
        if err and err.code == "timeout" then
          err.code = "locked"
        end
        return (must(taken, err))
      end)
      if not lock or call.has_left then
        local unwanted <close> = lock -- luacheck: ignore 211
        error(errors.new("closed", ("lock '%s': the wait was cut short by a stop or a reload; ask again"):format(request.name)), 0)
      end
      return { lease = leases.write(leases.seal(call, "lock", request.name), semaphore.hand_out(lock), lock.fence), fence = lock.fence }
    end,
  },
  {
    name = "lock_extend", route = "POST /v1/locks/{name}/extend", right = "lock",
    summary = "Set a new end for a lock.",
    request = schema.object({ name = NAME, lease = LEASE, ttl = SECONDS }, "name", "lease"),
    answer = schema.object({}),
    run = function(call, request)
      return change(call, request, request.ttl or TTL)
    end,
  },
  {
    name = "lock_release", route = "POST /v1/locks/{name}/release", right = "lock",
    summary = "Release a lock.",
    request = schema.object({ name = NAME, lease = LEASE }, "name", "lease"),
    answer = schema.object({}),
    run = function(call, request)
      return change(call, request)
    end,
  },
}
