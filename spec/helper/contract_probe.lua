--- The part of contract_spec.lua and handler_results_spec.lua that runs inside each node: handlers, and what they have seen.
local core = require("holt.core")
local holt = require("holt")
local kinds = require("spec.helper.handler_kinds")

local M = {}

local probes = {}
local handlers = setmetatable({}, { __mode = "v" })
local error_events = {}
local turns = 0

local function order()
  return { count = 1, items = { "fig" } }
end

local function read_only(fields)
  return setmetatable({}, { __index = fields, __pairs = function() return next, fields end })
end

local function compute(seconds)
  local ends = os.clock() + seconds
  repeat until os.clock() >= ends
end

-- What a handler does, besides being counted.
local BEHAVIOURS = {
  succeeds = function() return true end,
  raises = function(probe) error("raised in " .. probe.id, 0) end,
  fails = function(probe) return nil, "returned in " .. probe.id end,
  ["returns a value"] = function() return { ok = false } end,
  ["returns nothing"] = function() end,
  ["returns false"] = function() return false end,
  ["returns false and a reason"] = function(probe) return false, "refused in " .. probe.id end,
  ["returns a failed response"] = function(probe) return probe.response end,
  ["returns a failed response through pcall"] = function(probe) return pcall(function() return probe.response end) end,
  ["fails through pcall"] = function(probe) return pcall(function() return nil, "refused in " .. probe.id end) end,
  ["swallows a cancel"] = function(probe)
    if not (probe.kind.times_out or probe.kind.never_waits) then
      core.canceler()()
    end
    pcall(holt.sleep, 600)
  end,
  ["fails with its own error"] = function() return holt.errors.fail("not_found", "no such order") end,
  ["ends with a failed call"] = function(probe) return probe.node:call("nobody.serves.this", 1) end,
  ["changes its value"] = function(probe, value)
    table.insert(probe.seen, holt.json.encode({ value.count, value.items }))
    probe.is_same = rawequal(value, probe.sent)
    if not getmetatable(value) then
      value.count, value.items[1] = 0, "eaten"
    end
    return true
  end,
  computes = function(probe)
    while probe.is_held and probe.calls == 1 do
      holt.sleep(0.01)
    end
    probe.first_turn, probe.last_turn = probe.first_turn or turns, turns
    compute(0.00005)
    return true
  end,
}

local function failed_response(node, id)
  local server <close> = node:http { listen = "127.0.0.1:0" }
  server:get("/" .. id, function() return 503, "later" end)
  return assert(holt.http.request(("http://%s/%s"):format(server.address, id)))
end

---Count the `error` events of a node, and log them.
function M.attach(node)
  node.events:on("error", function(err)
    table.insert(error_events, tostring(err))
    holt.log.error("%s", tostring(err))
  end)
end

---Set a handler. Returns the address for `send`.
function M.listen(node, name, id, behaviour, env, is_object)
  local kind = kinds[name]
  local probe = probes[id] or { id = id, node = node, kind = kind, calls = 0, seen = {}, closers = {} }
  if behaviour:find("failed response") then
    probe.response = failed_response(node, id)
  end
  local function handler(...)
    probe.calls = probe.calls + 1
    return BEHAVIOURS[behaviour](probe, kind.value and kind.value(...))
  end
  local given = is_object and setmetatable({}, { __call = function(_, ...) return handler(...) end }) or handler
  probes[id], handlers[id] = probe, given
  local close, address = kind.listen(node, id, given, env)
  table.insert(probe.closers, close)
  return address
end

---Cause one call. Returns what the caller gets as an error.
function M.send(node, name, id, address, env)
  local kind, value = kinds[name], order()
  if probes[id] then
    probes[id].sent = value
  end
  local err = kind.send(node, id, value, address, env)
  if kind.passes == "copy" then
    value.count, value.items[1] = 2, "changed by the sender"
  end
  return err
end

---As `send`, and wait for the caller's error.
function M.ask(node, name, id, ...)
  local err, ask = M.send(node, name, id, ...), kinds[name].ask
  return ask and ask(node, id) or err
end

function M.send_read_only(node, name, id, address, env)
  local fields = order()
  fields.items = read_only(fields.items)
  kinds[name].send(node, id, read_only(fields), address, env)
end

function M.send_burst(node, name, id, address, env)
  local functions = {}
  for i = 1, kinds[name].burst do
    functions[i] = function() kinds[name].send(node, id, order(), address, env) end
  end
  assert(holt.all(functions))
end

---Let a backlog form behind the first call.
function M.hold(id)
  probes[id].is_held = true
end

---Let the handler go on, and count the turns that another task gets until it has had `count` calls.
function M.count_turns(id, count)
  probes[id].is_held = false
  holt.go(function()
    while probes[id] and probes[id].calls < count do
      turns = turns + 1
      coroutine.yield()
    end
  end)
end

function M.state(id)
  local probe, heard = probes[id], 0
  for _, text in ipairs(error_events) do
    if text:find(" in " .. id, 1, true) then
      heard = heard + 1
    end
  end
  local turns_between = probe.first_turn and probe.last_turn - probe.first_turn
  return { calls = probe.calls, seen = probe.seen, is_same = probe.is_same, error_events = heard, turns = turns_between }
end

---What has become of a call: "called" for a kind that stores no result. Nil until that is known.
function M.fate(node, id)
  local probe = probes[id]
  if probe.calls == 0 then
    return nil
  elseif probe.kind.fate then
    return probe.kind.fate(node, id)
  end
  return "called"
end

function M.close(id)
  for _, close in ipairs(probes[id].closers) do
    close()
  end
  probes[id] = nil
end

function M.is_collected(id)
  collectgarbage()
  return handlers[id] == nil
end

return M
