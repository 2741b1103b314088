--- The script of every node of the model's cluster. Arguments: "member" or "client", and the file of tokens.
local holt = require("holt")
local values = require("spec.model.values")

local cluster = arg[1] == "client" and { name = "model", client = true } or { name = "model", members = 2 }
cluster.election_timeout = arg[1] == "member" and 10 or nil -- no step meets an election, however busy the machine is
local node = holt.node({ cluster = cluster, request_timeout = 60 })
-- A caller keeps its connections for the whole run, also those that it seldom uses.
local web = node:http({ listen = "127.0.0.1:0", api_tokens = arg[2], idle_timeout = 3600, handler_timeout = 80 })
local scopes = {}

local INSTANT = 0.001 -- seconds

local function await(is_true)
  local deadline = holt.now() + 30
  repeat
    assert(holt.now() < deadline, "the lease or the job does not expire")
    holt.sleep(0.01)
    assert(node:barrier())
  until is_true()
  return true
end

function _G.expire(queue, job)
  assert(job:extend(INSTANT))
  return await(function() return (queue:get(job.number) or {}).state ~= "leased" end)
end

function _G.cancel_and_expire(queue, job)
  assert(node:txn(function(t)
    t:extend(job, INSTANT)
    t:cancel(queue, job.number)
  end))
  return await(function() return queue:first_of(job.key) ~= job.number end)
end

function _G.await_end(queue, is_put, number)
  if is_put then
    await(function() return (queue:get(number) or {}).queue ~= queue.name end)
  end
  return is_put, number
end

function _G.reimport(queue)
  assert(queue:import((assert(queue:export()))))
  return assert(queue:export()).next
end

function _G.without_jobs(export)
  export.items, export.jobs, export.ids, export.results = {}, nil, nil, nil
  return export
end

---What the code of one seed sees. Its handles and leases last until it calls `finish()`.
local function new_scope(id)
  local scope, handles = setmetatable({ node = node, held = {}, null = holt.null, array = holt.array }, { __index = _G }), {}
  for _, kind in ipairs({ "map", "queue", "counter" }) do
    scope[kind] = function(name, options)
      handles[kind .. name] = handles[kind .. name] or node[kind](node, name, options)
      return handles[kind .. name]
    end
  end
  ---Call a method of a handle that closes at once.
  function scope.once(kind, name, method, ...)
    local handle = node[kind](node, name)
    local results = table.pack(pcall(handle[method], handle, ...))
    handle:close()
    return select(2, assert(table.unpack(results, 1, results.n)))
  end
  function scope.hold(slot, lease, err)
    scope.held[slot] = lease
    return lease and { id = lease.id, key = lease.key, body = lease.body, attempts = lease.attempts, error = lease.error,
      fence = lease.fence, tenant = lease.tenant, number = lease.number, unique_key = lease.unique_key }, err
  end
  ---The rounds of a loop, at most `count`.
  function scope.all(count, ...)
    local list = {}
    for a, b in ... do
      list[#list + 1] = b == nil and a or { a, b }
      if #list == count then
        break
      end
    end
    return list
  end
  function scope.finish()
    for _, lease in pairs(scope.held) do
      local _ = lease.close and lease:close()
    end
    for _, handle in pairs(handles) do
      handle:close()
    end
    scopes[id] = nil
  end
  return scope
end

local function conclude(ok, first, second, ...)
  local err = not ok and first or first == nil and second
  return values.text(err and { error = err.code or "raised", message = tostring(err) } or { first, second, ... })
end

---The results of the code, or its error, as a text.
function _G.perform(id, code)
  scopes[id] = scopes[id] or new_scope(id)
  return conclude(pcall(assert(load("return " .. code, "=step", "t", scopes[id]))))
end

assert(node:ready(600))
_G.url = web.url
