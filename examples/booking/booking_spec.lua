local test = require "holt.test"

test.pedantic()

-- The topology on free ports, and the worker in Python.
local function start()
  local topology, port, urls = dofile("examples/booking/topology.lua"), test.free_ports(4), {}
  topology.script, topology.nodes[4].script = "examples/booking/booking.lua", "examples/booking/mock.lua"
  for i = 1, 3 do
    local options = topology.nodes[i].options
    options.http, options.data = "127.0.0.1:" .. port + i, test.folder() .. "/b" .. i
    urls[i] = "http://" .. options.http
  end
  local nodes = test.up(topology, { env = { SERVICES = "127.0.0.1:" .. port } })
  test.program { "python3", "-B", "examples/booking/render.py", table.unpack(urls) }
  return nodes
end

local function book(node, id, card, count)
  node:eval(([[
    local passengers = {}
    for i = 1, %d do passengers[i] = { email = "p" .. i .. "@example.com", seat = i .. "A" } end
    assert(node:workflow("booking"):start(%q, { card = %q, passengers = passengers }))]]):format(count, id, card))
end

local function result(node, id)
  node:wait_for(("node:workflow('booking'):result(%q) ~= nil"):format(id), { timeout = 120 })
  return { node:eval(("node:workflow('booking'):result(%q)"):format(id)) }
end

local function count(node, pattern)
  return select(2, node:output():gsub(pattern, ""))
end

describe("a booking", function()
  it("outlasts a crash of all members, and mails 50 passengers the ticket from Python #slow", function()
    local nodes = start()
    local members = test.group { nodes.b1, nodes.b2, nodes.b3 }
    book(nodes.b1, "trip", "4242", 50)
    nodes.b1:wait_for("node:workflow('booking'):get('trip').state == 'waiting'")
    members:kill()
    members:restart()
    nodes.b2:wait_for("node:workflow('booking'):signal('trip', 'approved', nil, { id = 'review' })")
    local is_done, ticket = table.unpack(result(nodes.b3, "trip"))
    assert.is_true(is_done)
    assert.matches("^Ticket trip for 1A, 2A, .*, 50A$", ticket)
    test.wait_until("all letters are printed", function() return count(nodes.services, "mailed to p%d+@example.com: Ticket trip") == 50 end)
    assert.equal(1, count(nodes.services, "charged 6000 for trip"))
    assert.equal(50, nodes.b3:eval("node:map('seats'):size()"))
  end)

  it("keeps its seats from others, and gives seats and money back when it is refused", function()
    local nodes = start()
    book(nodes.b1, "first", "4242", 1)
    nodes.services:wait_output("charged 120 for first")
    book(nodes.b2, "second", "4242", 2)
    assert.same({ false, "seat 1A is taken" }, result(nodes.b2, "second"))
    nodes.b2:eval("assert(node:workflow('booking'):signal('first', 'refused'))")
    assert.same({ false, "refused" }, result(nodes.b2, "first"))
    nodes.services:wait_output("refunded 120 for first")
    book(nodes.b3, "third", "0000", 2)
    assert.same({ false, "the card is declined" }, result(nodes.b3, "third"))
    assert.equal(0, nodes.b3:eval("node:map('seats'):size()"))
  end)
end)
