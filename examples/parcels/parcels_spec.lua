-- Tags: http browser
local browse = require "spec.helper.browser"
local test = require "holt.test"
local webs = require "spec.helper.web"

test.pedantic()

-- The topology on free ports. Returns its nodes, and their URLs by name.
local function start(delivery_seconds)
  local topology, port, urls = dofile("examples/parcels/topology.lua"), test.free_ports(6), {}
  for i, node in ipairs(topology.nodes) do
    node.script = "examples/parcels/" .. (node.script or topology.script)
    node.args = { "127.0.0.1:" .. port + i % 6 }
    urls[node.name] = "http://" .. node.args[1]
  end
  topology.options.data = test.folder() .. "/{name}"
  return test.up(topology, { env = { SERVICES = "127.0.0.1:" .. port, DELIVERY_SECONDS = delivery_seconds } }), urls
end

local function scan(url, parcel, status)
  assert.equal(204, assert(webs.request(("%s/scans/%s/%s"):format(url, parcel, status), { method = "POST" })).status)
end

describe("the tracking page", function()
  after_each(webs.close_all)

  it("follows a parcel, also through a crash of its hub", function()
    local nodes, urls = start()
    local browser = browse(urls.hub1)
    browser:screen(420, 560, "light")
    browser:press("{Tab}P1{Enter}")
    test.wait_until(function() return browser:eval("location.search") == "?parcel=P1" end)
    browser:wait_text("#state", "No depot has reported")
    scan(urls.north, "P1", "accepted")
    scan(urls.north, "P1", "accepted")
    scan(urls.north, "P1", "sorted")
    browser:wait_text("#state", "On its way, due ")
    browser:shot("parcel-on-its-way")

    nodes.hub1:kill()
    browser:wait_text("#connection", "Connecting")
    nodes.hub1:restart()
    scan(urls.south, "P1", "delivered")
    browser:wait_text("#state", "^Delivered$")
    assert.same({ "delivered at the depot south", "sorted at the depot north", "accepted at the depot north" },
      browser:eval("[...document.querySelectorAll('li')].map((item) => item.firstChild.data)"))
    browser:screen(900, 560, "dark")
    browser:shot("parcel-delivered")
    nodes.services:wait_output("notice: P1 is delivered")
  end)

  it("shows a refund", function()
    local nodes, urls = start("0")
    local browser = browse(urls.hub2 .. "/?parcel=P2")
    scan(urls.north, "P2", "accepted")
    browser:wait_text("#state", "^Late, and refunded$")
    nodes.services:wait_output("refund for P2")
  end)
end)
