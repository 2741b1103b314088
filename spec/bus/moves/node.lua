-- The script of each node. It prints what happens, because the output of a node outlasts its restarts.
local holt = require("holt")

local PERIOD = 0.3
local BURST_PERIOD = 0.004

local role = holt.json.decode(arg[1])
local start = holt.json.decode(arg[2])
local clock_offset = start.time - holt.now()

local function record(format, ...)
  print(("%.3f " .. format):format(holt.now() + clock_offset, ...))
end

local node = holt.node { cluster = role.cluster, backoff_max = role.backoff_max }
node.events:on("gap", function(origin, count) record("gap %s %d", origin, count) end)
node.events:on("dropped", function(_, count) record("dropped %d", count) end)
node.events:on("peer_connected", function(peer) record("linked %s", peer.name) end)
node.events:on("peer_disconnected", function(peer) record("unlinked %s", peer.name) end)

local function handle(origin, number)
  record("%s %s %d", holt.event().late and "late" or "handled", origin, number)
end

local function sleep(seconds)
  if seconds > 0 then
    holt.sleep(seconds)
  end
end

-- Each start of a publisher is a new origin.
local origin = node.name .. "/" .. start.number
local emit_count = 0
local timer

local function emit()
  emit_count = emit_count + 1
  local number = emit_count
  local subject = role.emits[math.random(#role.emits)]
  local is_sent, err = node:emit(subject, origin, number)
  if is_sent then
    record("sent %s %d %s", origin, number, subject)
  else
    record("refused %s", err.code)
  end
end

function _G.start_publishing()
  if role.emits then
    timer = holt.every(PERIOD, emit)
  end
end

function _G.stop_publishing()
  if timer then
    timer:cancel()
  end
end

function _G.burst(count)
  for _ = 1, count do
    emit()
    holt.sleep(BURST_PERIOD)
  end
end

local has_started = false

function _G.is_settled()
  if not has_started then
    return false
  elseif role.is_client then
    return node:ready(0)
  end
  local hubs = {}
  local hub_count = 0
  for _, peer in ipairs(node:status().peers) do
    local is_hub = peer.up and peer.name:find("^hub")
    if is_hub and not hubs[peer.name] then
      hubs[peer.name] = true
      hub_count = hub_count + 1
    end
  end
  return hub_count >= role.link_count
end

sleep(start.before_on)
for _, subject in ipairs(role.hears or {}) do
  node:on(subject, handle, { group = role.group })
end
sleep(start.after_on)
repeat
until node:ready { peers = not role.cluster and 1 or nil }
node:flush()
record("ready")
has_started = true
