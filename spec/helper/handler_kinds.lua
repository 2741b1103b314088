--- Every kind of function that holt calls, for contract_spec.lua and handler_results_spec.lua. The functions of a row run inside a node.
--
-- | field     | meaning |
-- |-----------|---------|
-- | `record`  | Its kind in records.KINDS. |
-- | `listen`  | `listen(node, id, f, env)` sets `f` as a handler. Returns a function that removes it, and the address for `send`, if any. |
-- | `send`    | `send(node, id, value, address, env)` causes one call. With a caller, it returns that caller's error. |
-- | `value`   | Picks the sent value from the handler's arguments. |
-- | `passes`  | "copy", "reference", "bytes" or "nothing". |
-- | `caller`  | "error" if a caller gets the handler's error, "text" if it gets only words for it. |
-- | `ask`     | Waits for the error of the last call, if `send` does not. |
-- | `joins`   | An error that the handler raises or returns goes to `send`, and nowhere else. |
-- | `raises_text` | A returned error that has no code counts as raised. |
-- | `fate`    | `fate(node, id)` is "done", "retried", "failed" or "stuck", once the result of a call is stored. |
-- | `times_out` | holt cancels it after `env.timeout`. |
-- | `never_waits` | It cannot wait, and so cannot be canceled. |
-- | `calls_max` | How often a failing handler can be called, if not at will. |
-- | `needs_leader` | It runs only at the leader. |
-- | `is_local`| The node that has the handler causes the call. |
-- | `is_shared` | Two handlers with one id both get each value. |
-- | `is_kept` | What is sent to a node that is away waits for it; or only "at members". |
-- | `burst`   | A number of calls that makes a backlog; or why there is none. |
-- | `is_serial` | A call begins when the one before it has ended. |
-- | `server`  | The module of spec/helper that starts its server. `env.url` is its address. |
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")

local function first(value) return value end
local function second(_, value) return value end
local function nothing() end

local function closer(thing)
  assert(thing)
  return function() thing:close() end
end

local function error_of(result, err)
  return result == nil and err or nil
end

local clients = {}
local function client(kind, url)
  clients[kind] = clients[kind] or holt[kind](url)
  return clients[kind]
end

-- A route cannot be removed by itself, so each has a server of its own.
local function serve_http(node, add)
  local server = node:http { listen = "127.0.0.1:0" }
  add(server)
  return closer(server), server.address
end

local function ask_http(address, path, options)
  local response, err = holt.http.request(("http://%s/%s"):format(address, path), options)
  if not response then
    return err
  end
  return response.status >= 400 and holt.json.decode(response.body) or nil
end

local function journal_of(node, id)
  return assert(node:journal(id, { codec = "json" }))
end

local serial = 0
local last_runs = {}
local function start_run(node, id, value)
  serial = serial + 1
  last_runs[id] = node.name .. serial
  assert(node:workflow(id):start(node.name .. serial, value))
end

local function fate_of_job(queue)
  local counts = assert(queue:counts())
  if counts.ready + counts.leased == 0 then
    return counts.delayed == 0 and "done" or "retried"
  end
end

local function fate_of_run(node, id)
  local run = node:workflow(id):get(last_runs[id])
  if run.state == "done" or run.state == "failed" or run.state == "stuck" then
    return run.state
  end
  return run.error and "retried"
end

-- For the kinds whose handler is set anew for each call.
local waiting = {}
local function remember(_, id, f)
  waiting[id] = f
  return function() waiting[id] = nil end
end

local RETRIED_LATE = { backoff = 3600 }
local ONE_TASK_EACH = "each call is a task, and tasks take turns"
local ONE_AT_A_TIME = "no call is due before the last has ended"

return {
  event = {
    record = "event", passes = "copy", value = first, is_shared = true, is_kept = "at members", is_serial = true, burst = 3000,
    listen = function(node, id, f)
      assert(node:on(id, f, { own = true }))
      return function() assert(node:off(id, f)) end
    end,
    send = function(node, id, value) assert(node:emit(id, value)) end,
  },
  service = {
    record = "service", passes = "copy", value = first, caller = "error", burst = 600,
    listen = function(node, id, f) return closer(node:serve(id, f)) end,
    send = function(node, id, value)
      while not lists.find(core.node_subjects(node, true), id) do -- A flush does not wait for the news of a service.
        holt.sleep(0.01)
      end
      return error_of(node:call(id, value))
    end,
  },
  ["subscriber, by notify"] = {
    record = "listener", passes = "copy", value = first, is_shared = true, burst = 3000,
    listen = function(node, id, f)
      assert(node:emitter(id):subscribe("e", f))
      return function() node:emitter(id):unsubscribe("e", f) end
    end,
    send = function(node, id, value) assert(node:emitter(id):notify("e", value)) end,
  },
  ["subscriber, by publish"] = {
    record = "listener", passes = "copy", value = first, caller = "error", is_shared = true, burst = 600,
    listen = function(node, id, f)
      assert(node:emitter(id):subscribe("e", f))
      return function() node:emitter(id):unsubscribe("e", f) end
    end,
    send = function(node, id, value)
      local errors = select(4, assert(node:emitter(id):publish("e", value)))
      return errors and select(2, next(errors))
    end,
  },
  ["listener of a map"] = {
    record = "listener", passes = "copy", value = second, is_shared = true, burst = 1500,
    listen = function(node, id, f)
      assert(node:map(id):on("insert", f))
      return function() assert(node:map(id):off("insert", f)) end
    end,
    send = function(node, id, value)
      serial = serial + 1
      assert(node:map(id):set(serial, value))
    end,
  },
  ["listener of a record"] = {
    record = "listener", passes = "copy", value = second, is_shared = true, burst = "as the listener of a map",
    listen = function(node, id, f)
      assert(node:record(id):on("insert", f))
      return function() assert(node:record(id):off("insert", f)) end
    end,
    send = function(node, id, value)
      serial = serial + 1
      assert(node:record(id):set("f" .. serial, value))
    end,
  },
  ["listener of a queue"] = {
    record = "listener", passes = "copy", value = first, is_shared = true, burst = "as the listener of a map",
    listen = function(node, id, f)
      assert(node:queue(id):on("add", f))
      return function() assert(node:queue(id):off("add", f)) end
    end,
    send = function(node, id, value) assert(node:queue(id):push(value)) end,
  },
  ["listener of subscriptions"] = {
    record = "listener", passes = "copy", value = function(_, _, metadata) return metadata end, is_shared = true,
    burst = "as the listener of a map",
    listen = function(node, id, f)
      assert(node:emitter(id).subscriptions:on("added", f))
      return function() assert(node:emitter(id).subscriptions:off("added", f)) end
    end,
    send = function(node, id, value)
      serial = serial + 1
      assert(node:emitter(id):subscribe("e" .. serial, nothing, { meta = value }))
    end,
  },
  watch = { -- The script calls the body of its loop itself.
    record = "watch", passes = "copy", value = first, is_shared = true, is_serial = true, burst = 3000, calls_max = 1,
    listen = function(node, id, f)
      local watch = node:map(id):watch { since = 0 }
      local task = holt.go(function()
        for change in watch do
          local result, err = f(change.value)
          if result == nil and err then
            return nil, err
          end
        end
      end)
      return function() task:cancel() watch:close() end
    end,
    send = function(node, id, value)
      serial = serial + 1
      assert(node:map(id):set(serial, value))
    end,
  },
  job = {
    record = "job", passes = "copy", value = first, is_kept = true, is_serial = true, burst = 300, times_out = true,
    listen = function(node, id, f, env) return closer(node:queue(id, RETRIED_LATE):work(f, { timeout = env.timeout })) end,
    fate = function(node, id) return fate_of_job(node:queue(id, RETRIED_LATE)) end,
    send = function(node, id, value) assert(node:queue(id, RETRIED_LATE):put(value)) end,
  },
  workflow = {
    record = "workflow", passes = "copy", value = second, is_kept = true, caller = "text", burst = "its runs are jobs",
    never_waits = true, fate = fate_of_run,
    listen = function(node, id, f) return closer(node:workflow(id, { attempts = 1 }, f)) end,
    send = start_run,
    ask = function(node, id)
      local is_done, why = node:workflow(id):result(last_runs[id], { wait = 20 })
      return not is_done and why or nil
    end,
  },
  step = {
    record = "step", passes = "nothing", is_kept = true, burst = "its runs are jobs", times_out = true, fate = fate_of_run,
    listen = function(node, id, f, env)
      return closer(node:workflow(id, RETRIED_LATE, function(w) w:step("s", { timeout = env.timeout }, f) end))
    end,
    send = start_run,
  },
  journal = {
    record = "journal", passes = "copy", value = first, is_shared = true, is_kept = true, is_serial = true, burst = 1500,
    listen = function(node, id, f)
      assert(journal_of(node, id):on("A", f, { from = "start" }))
      return function() assert(journal_of(node, id):off("A", f)) end
    end,
    send = function(node, id, value) assert(journal_of(node, id):emit("A", value)) end,
  },
  route = {
    record = "route", passes = "copy", caller = "error", raises_text = true, burst = ONE_TASK_EACH,
    value = function(request) return request:json() end,
    listen = function(node, id, f)
      return serve_http(node, function(server) server:post("/" .. id, f) end)
    end,
    send = function(_, id, value, address) return ask_http(address, id, { method = "POST", body = value }) end,
  },
  ["stream of server-sent events"] = {
    record = "connection", passes = "nothing", burst = ONE_TASK_EACH,
    listen = function(node, id, f)
      return serve_http(node, function(server) server:events("/" .. id, f) end)
    end,
    send = function(_, id, _, address) ask_http(address, id) end,
  },
  ["TCP connection"] = {
    record = "connection", passes = "nothing", burst = ONE_TASK_EACH,
    listen = function(_, _, f)
      local server = assert(holt.net.listen("127.0.0.1:0", f))
      return closer(server), server.address
    end,
    send = function(_, _, _, address)
      local connection <close> = assert(holt.net.connect(address))
      connection:read_all()
    end,
  },
  datagram = {
    record = "datagram", passes = "bytes", burst = "the system drops a burst of datagrams",
    listen = function(_, _, f)
      local socket = assert(holt.net.udp.listen("127.0.0.1:0", f))
      return closer(socket), socket.address
    end,
    send = function(_, _, _, address)
      local socket <close> = assert(holt.net.udp.connect(address))
      assert(socket:send("x"))
    end,
  },
  ["MQTT subscription"] = {
    record = "subscription", passes = "bytes", server = "mosquitto", burst = 300,
    listen = function(_, id, f, env) return closer(client("mqtt", env.url):subscribe(id, f)) end,
    send = function(_, id, _, _, env) assert(client("mqtt", env.url):publish(id, "x")) end,
  },
  ["NATS subscription"] = {
    record = "subscription", passes = "bytes", server = "nats", is_serial = true, burst = 3000,
    listen = function(_, id, f, env)
      local close = closer(client("nats", env.url):subscribe(id, f))
      assert(client("nats", env.url):flush())
      return close
    end,
    send = function(_, id, _, _, env) assert(client("nats", env.url):publish(id, "x")) end,
  },
  ["PostgreSQL listener"] = {
    record = "subscription", passes = "bytes", server = "postgres", burst = ONE_TASK_EACH,
    listen = function(_, id, f, env) return closer(client("postgres", env.url):listen(id, f)) end,
    send = function(_, id, _, _, env) assert(client("postgres", env.url):query("notify " .. id)) end,
  },
  task = {
    record = "task", passes = "reference", value = first, is_local = true, burst = ONE_TASK_EACH,
    listen = remember,
    send = function(_, id, value) holt.go(waiting[id], value) end,
  },
  ["task of holt.all"] = {
    record = "task", passes = "nothing", joins = true, is_local = true, burst = ONE_TASK_EACH,
    listen = remember,
    send = function(_, id) return error_of(holt.all { waiting[id] }) end,
  },
  ["worker of a channel"] = {
    record = "channel", passes = "reference", value = first, is_local = true, is_serial = true, burst = 3000,
    listen = function(_, id, f)
      waiting[id] = holt.channel(3000)
      return closer(waiting[id]:work(f))
    end,
    send = function(_, id, value) assert(waiting[id]:send(value)) end,
  },
  ["timer of holt.after"] = {
    record = "timer", passes = "reference", value = first, is_local = true, burst = ONE_TASK_EACH,
    listen = remember,
    send = function(_, id, value) holt.after(0, waiting[id], value) end,
  },
  ["timer of holt.every"] = {
    record = "timer", passes = "nothing", is_local = true, burst = ONE_AT_A_TIME,
    listen = function(_, _, f)
      local timer = holt.every(0.02, f)
      return function() timer:cancel() end
    end,
    send = nothing,
  },
  schedule = {
    record = "schedule", passes = "nothing", is_local = true, burst = ONE_AT_A_TIME, calls_max = 1,
    listen = function(node, id, f) return closer(node:every({ interval = 1, id = id }, f)) end,
    send = nothing,
  },
  owner = {
    record = "owner", passes = "nothing", is_local = true, burst = ONE_AT_A_TIME, calls_max = 1,
    listen = function(node, id, f) return closer(node:map(id):own(f)) end,
    send = function(node, id) assert(node:map(id):set("key", true)) end,
  },
  on_leader = {
    record = "leader", passes = "nothing", is_local = true, needs_leader = true, burst = ONE_AT_A_TIME, calls_max = 1,
    listen = function(node, _, f) return closer(node:on_leader(f)) end,
    send = nothing,
  },
  on_stop = { -- The node's script sets the hook that it finds in the stash.
    record = "hook", passes = "nothing", is_local = true, burst = ONE_AT_A_TIME, calls_max = 1,
    listen = function(_, _, f)
      holt.stash.hook = f
      assert(require("holt.script.reload").run())
      return nothing
    end,
    send = function() assert(require("holt.script.reload").run()) end,
  },
}
