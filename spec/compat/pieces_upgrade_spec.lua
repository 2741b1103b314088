-- Large messages of all lanes at once, between a client and a member of different releases.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1, election_timeout = 2 }, request_timeout = 30 } -- A stall must cause no failover.
  log, sizes, connects = assert(node:journal("log", { codec = "json" })), {}, 0
  node.events:on("peer_connected", function() connects = connects + 1 end)
  log:on("Text", function(message, entry) sizes[entry.node] = (sizes[entry.node] or 0) + #message.text end)
  node:serve("size." .. node.name, function(text) return #text end)

  function send(other, bytes)
    local text = ("x"):rep(bytes)
    holt.go(function() assert(log:emit("Text", { text = text })) end)
    for _ = 1, 5 do
      assert(node:call("size." .. other, text) == bytes)
    end
    assert(node:map("texts"):set(node.name, text))
  end
]]
local BYTES = 500000

local function exchange(member_program, client_program)
  local member = test.start { name = "m", program = member_program, script = SCRIPT, flags = { "--data", test.folder() .. "/m" } }
  local client = test.start { name = "c", program = client_program, script = SCRIPT, connect = { member }, listen = false,
    flags = { "--client", "--data", test.folder() .. "/c" } }
  client:wait_for("node:ready(1)")
  member:wait_for("node:call('size.c', '')")
  client:eval(("send('m', %d) return true"):format(BYTES), 30)
  member:eval(("send('c', %d) return true"):format(BYTES), 30)
  for _, node in ipairs { member, client } do
    node:wait_for(("sizes.m == %d and sizes.c == %d"):format(BYTES, BYTES))
  end
  assert.equal(BYTES, client:eval("#node:map('texts'):get('m')"))
  assert.equal(1, client:eval("connects"))
end

describe("calls, entries and values that are larger than a piece", function()
  releases.previous("pass between a client and an older member", function(OLD, NEW)
    exchange(OLD, NEW)
  end)

  releases.previous("pass between a member and an older client", function(OLD, NEW)
    exchange(NEW, OLD)
  end)
end)
