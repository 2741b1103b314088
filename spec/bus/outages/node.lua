-- The script of each node. It prints what happens, because the output of a node outlasts its restarts.
local holt = require("holt")

local kind, member_count, role, medium = arg[1], tonumber(arg[2]), arg[3], arg[4]
local CLUSTERS = { member = { members = member_count }, client = { client = true } }

local node = holt.node { cluster = CLUSTERS[kind], backoff_max = 0.5, buffer_timeout = tonumber(arg[5]) }
node.events:on("gap", function(_, count) print("gap " .. count) end)
node.events:on("dropped", function(_, count) print("dropped " .. count) end)

local function note(number)
  local is_late = medium ~= "emitter" and holt.event().late
  print((is_late and "late " or "handled ") .. number)
end

function _G.neighbours()
  local names = {}
  for _, peer in ipairs(node:status().peers) do
    if peer.up then
      table.insert(names, peer.name)
    end
  end
  return names
end

print("started 0")
if role == "listener" and medium ~= "emitter" then
  node:on("reading", note, { group = medium == "group" and "displays" or nil })
end
repeat
until node:ready { peers = kind == "plain" and 1 or nil }

local emitter
if role ~= "relay" and medium == "emitter" then
  emitter = node:emitter("meters")
  emitter:on("dropped", function() print("dropped 1") end)
end
if role == "listener" and emitter then
  repeat
  until emitter:subscribe("reading", note)
end
node:flush()

function _G.publish(number)
  local is_sent
  if emitter then
    is_sent = emitter:notify("reading", number)
  else
    is_sent = node:emit("reading", number)
  end
  if is_sent then
    print("sent " .. number)
  end
end
