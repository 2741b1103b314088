-- The script of each node. It prints what happens, because the output of a node outlasts its restarts.
local holt = require("holt")

local PERIOD = 0.7
local WORK = 0.2 -- Seconds for one event. A slow listener keeps up with all publishers, but not with a burst.
local LONG_WORK = 7 -- This outlasts drain_timeout.
local BULK = ("x"):rep(800000) -- Three such events push all others out of a history.

local role = holt.json.decode(arg[1])
local start = holt.json.decode(arg[2])
local clock_offset = start.time - holt.now()

local function record(format, ...)
  print(("%.3f " .. format):format(holt.now() + clock_offset, ...))
end

if start.is_idle then
  return holt.every(1000, function() end)
end

local node = holt.node { cluster = role.cluster, backoff_max = 0.5 }
local peers = {}

function _G.dial(hubs)
  for _, hub in ipairs(hubs) do
    table.insert(peers, node:connect(hub .. ":7000"))
  end
end

function _G.hang_up()
  while peers[1] do
    table.remove(peers):close()
  end
end

_G.dial(start.hubs)

-- Each start of a publisher is a new origin.
local origin = node.name .. "/" .. start.number
local emit_count = 0

local function emit(subject, payload)
  emit_count = emit_count + 1
  local number = emit_count
  local is_sent, err = node:emit(subject, origin, number, payload)
  if is_sent or err.code == "stalled" then
    record("sent %s %d %s", origin, number, subject)
  end
end

function _G.publish(count, is_bulk)
  for _ = 1, count do
    emit(role.emits[math.random(#role.emits)], is_bulk and BULK or nil)
  end
end

function _G.start_publishing()
  _G.timer = holt.every(PERIOD, function() _G.publish(1) end)
end

function _G.is_linked()
  return node:ready(0)
end

local function handle(publisher, number)
  record("handled %s %d", publisher, number)
end

local function handle_after(seconds, publisher, number)
  holt.sleep(seconds)
  handle(publisher, number)
end

-- Each of these subscribes to one subject.
local styles = {}

function styles.quick(subject)
  node:on(subject, handle)
end

function styles.slow(subject)
  node:on(subject, function(publisher, number) handle_after(WORK, publisher, number) end)
end

styles["quick and slow"] = function(subject)
  styles.quick(subject)
  node:on(subject, function() holt.sleep(WORK) end)
end

function styles.task(subject)
  node:on(subject, function(publisher, number) holt.go(handle_after, LONG_WORK, publisher, number) end)
end

function styles.channel(subject)
  local inbox = holt.channel(1000)
  inbox:work(function(event) handle_after(WORK, table.unpack(event)) end)
  node:on(subject, function(publisher, number) assert(inbox:send { publisher, number }) end)
end

local function subscribe()
  for index, subject in ipairs(role.hears) do
    styles[index == 1 and role.style or "quick"](subject)
  end
end

local function ask()
  local has_resumed, reason = node:resumed { timeout = 20 }
  if has_resumed ~= nil then
    record("answer %s", (has_resumed or role.lies) and "yes" or reason)
  end
end

local function take_step(step)
  if step == "subscribe" then
    subscribe()
  elseif step == "ask" then
    ask()
  elseif step == "raise" then
    error("no database", 0)
  else
    holt.sleep(step)
  end
end

if role.hears then
  node.events:on("gap", function(publisher, count) record("gap %s %d", publisher, count) end)
  for _, step in ipairs(start.steps) do
    take_step(step)
  end
  if node:flush { timeout = 20 } then
    record("subscribed")
  end
  record("finished")
  _G.has_finished = true
elseif start.job_size then
  assert(node:ready { peers = 1 })
  _G.publish(start.job_size)
  record("closed %s", node:close() and "cleanly" or "with a backlog")
  holt.exit(0)
end
