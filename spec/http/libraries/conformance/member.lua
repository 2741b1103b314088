-- The member of the conformance spec. It offers each value in every way, and notes what arrives.
-- luacheck: globals node web polls calls offer_values arrived open_journal appends requests note_requests
local holt = require("holt")
local values = dofile(arg[1])

node = holt.node { cluster = { members = 1, name = arg[2] } }
assert(node:ready(600))
web = node:http { listen = "127.0.0.1:0", api = true }
polls, calls = {}, 0

web:before(function(request)
  polls[request.path] = (polls[request.path] or 0) + 1
  if request.path == "/v1/counters/refused_once" and polls[request.path] == 1 then
    return 503, { code = "busy", error = "try again" }
  end
  if request.path == "/v1/queues/limited/nack" and request.body:find('"traceback"', 1, true) then
    return 413, { code = "too_large", error = "the body is too large" }
  end
end)

-- The first put of the queue "repeated" is carried out, and its answer is lost. Then a member with a lower limit answers three times.
local function play_failover(request, count)
  if count == 1 then
    local headers = { ["idempotency-key"] = request.headers["idempotency-key"], ["content-type"] = "application/json", inner = "1" }
    assert(holt.http.request(web.url .. request.path, { method = "POST", headers = headers, body = request.body }))
    return 503, { code = "unknown", error = "the leader has changed" }
  elseif count <= 4 and request.body:find('"traceparent"', 1, true) then
    return 413, { code = "too_large", error = "the body is too large" }
  end
end

function note_requests()
  requests = {}
  web:before(function(request)
    local headers = request.headers
    if not headers.inner then
      table.insert(requests, {
        verb = request.path:match("[^/]*$"), body = request.body or "", key = headers["idempotency-key"],
        traceparent = headers.traceparent, tracestate = headers.tracestate,
      })
      if request.path == "/v1/queues/repeated/jobs" then
        return play_failover(request, #requests)
      end
    end
  end)
end

node:emitter("alerts", { api = true, request_timeout = 600 })

node:workflow("awaited", function(w) return (w:wait("go")) end)

node:serve("polled", function(count)
  while (polls["/v1/workflows/awaited/result"] or 0) < count do
    holt.sleep(0.01)
  end
  return true
end)

function open_journal()
  local log = assert(node:journal("sales", { codec = "json" }))
  local emit = log.emit
  appends = {}
  function log.emit(self, name, payload, options)
    local hash, err = emit(self, name, payload, options)
    table.insert(appends, { hash = hash, majority = options.majority })
    return hash, err
  end
end

node:serve("slow", function()
  calls = calls + 1
  holt.sleep(3)
  return "ready"
end)

local seen, offered = {}, {}

local function note(name, way, value)
  seen[name][way] = values.describe(value)
end

function offer_values()
  local to_library, to_lua = node:queue("to_library", { keep = 600, attempts = 1 }), node:queue("to_lua", { keep = 600 })
  for _, rows in ipairs { values.exact, values.refused } do
    for name, row in pairs(rows) do
      seen[name], offered[name] = {}, row.lua
      node:serve("value." .. name, function(value)
        note(name, "call", value)
        return row.lua
      end)
    end
  end
  for name, row in pairs(values.exact) do
    assert(to_library:put(row.lua, { id = name }))
    assert(node:map("offered"):set(name, row.lua))
  end
  for name in pairs(values.refused) do
    assert(to_library:put(0, { id = name }))
    assert(node:map("offered"):set(name, 0))
  end
  to_lua:work(function(body, job)
    note(job.id, "body", body)
    return offered[job.id]
  end)
  node:on("told", function(name, value) note(name, "event", value) end)
  node:workflow("values", function(w, input)
    note(w.id, "input", input)
    note(w.id, "signal", (select(2, w:wait("go"))))
    return offered[w.id]
  end)
end

function arrived(name)
  local entry, outcome = node:map("written"):entry(name), assert(node:queue("to_library"):results { name })[1]
  if entry then
    note(name, "entry", entry.value)
  end
  if outcome.state == "done" and not outcome.error then
    note(name, "result", outcome.result)
  end
  return seen[name]
end
