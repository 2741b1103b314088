-- Nodes of one machine that share an HTTP port.
-- Tags: http
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local REQUEST = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"

describe("a shared HTTP port", function()
  local address
  before_each(function()
    address = "127.0.0.1:" .. test.free_port()
  end)

  local function script(reuse_port)
    return ([[node = require("holt").node {}
      node:http { listen = %q, reuse_port = %s }:get("/", function() return 200, node.name .. (suffix or "") .. "\n" end)]]):format(
      address, reuse_port)
  end

  local function send(stream, text)
    stream = stream or assert(core.connect(address, PATIENCE))
    assert(stream:write(text or REQUEST))
    return stream
  end

  local function body_of(stream)
    assert.matches("^HTTP/1.1 200", assert(stream:read_line(PATIENCE)))
    repeat until assert(stream:read_line(PATIENCE)):find("^\r?$")
    return (assert(stream:read_line(PATIENCE)))
  end

  local function ask()
    local stream = send()
    local body = body_of(stream)
    stream:close()
    return body
  end

  local function wait_for_answers(...)
    local missing = require("holt.util.lists").set({ ... })
    test.wait_until("each node answers", function()
      missing[ask()] = nil
      return not next(missing)
    end)
  end

  it("spreads connections over the nodes, also after a reload", function()
    local a = test.start({ name = "a", script = script(true) })
    test.start({ name = "b", script = script(true) })
    wait_for_answers("a", "b")
    a:eval(("assert(require('holt.reload').run(%q))"):format("suffix = '2' " .. script(true)))
    wait_for_answers("a2", "b")
    assert.matches("needs a restart", a:eval(("select(2, require('holt.reload').run(%q)).message"):format(script(false))))
  end)

  it("is refused unless both nodes ask for it, and needs a fixed port", function()
    local node <close> = holt.node({})
    local function code_of(given)
      return select(2, pcall(node.http, node, given)).code
    end
    for _, asks in ipairs({ { false, false }, { true, false }, { false, true } }) do
      local _ <close> = node:http({ listen = address, reuse_port = asks[1] })
      assert.equal("address_in_use", code_of({ listen = address, reuse_port = asks[2] }))
    end
    assert.equal("bad_address", code_of({ listen = ":0", reuse_port = true }))
    assert.equal("bad_address", code_of({ listen = "unix:" .. test.folder() .. "/s", reuse_port = true }))
  end)

  it("is left by a node that stops without the loss of a connection that it has", function()
    local a = test.start({ name = "a", script = script(true) })
    local kept, pid = send(), a:eval("require('holt.core').pid()")
    assert.equal("a", body_of(kept))
    a:pause()
    local streams = { send(kept) }
    for i = 2, 400 do -- they wait in the system's queue; a turn of the loop accepts 64
      streams[i] = send()
    end
    test.start({ name = "b", script = script(true) })
    os.execute("kill -TERM " .. pid)
    a:resume()
    for _, stream in ipairs(streams) do
      assert.equal("a", body_of(stream))
      stream:close()
    end
    assert.equal(0, (a:wait()))
  end)

  it("gives all new connections to the other node while one drains", function()
    local a = test.start({ name = "a", flags = { "--drain-timeout=600" },
      script = script(true) .. " require('holt').on_stop(function() is_stopping = true require('holt').sleep(600) end)" })
    local silent = send(nil, "")
    test.start({ name = "b", script = script(true) })
    os.execute("kill -TERM " .. a:eval("require('holt.core').pid()"))
    a:wait_for("is_stopping")
    for _ = 1, 20 do
      assert.equal("b", ask())
    end
    assert.equal("end_of_stream", select(2, silent:read(nil, PATIENCE)).code)
    silent:close()
    a:kill()
  end)

  it("serves the API at the clients of a topology file", function()
    test.write("node.lua", "require('holt').node { cluster = { members = 1 } }")
    test.holt("up", test.write("topology.lua", ([[return { script = "node.lua", base_port = %d, nodes = { "m",
      { name = "w", count = 2, client = true, options = { http = %q, api = true, http_reuse_port = true } } } }]]):format(
      test.free_port(), address))):wait_output("all 3 nodes are ready")
    local seen = {}
    test.wait_until("both clients answer", function()
      local answer = assert(holt.http.request("http://" .. address .. "/status", { headers = { Connection = "close" } }))
      seen[holt.json.decode(answer.body).name] = true
      return seen.w1 and seen.w2
    end)
    assert.equal(200, assert(holt.http.request("http://" .. address .. "/v1/openapi.json")).status)
  end)

  it("is shared by the servers of one machine in a simulation", function()
    local path = test.write("shared.lua", [[
      local node = require("holt").node {}
      for _, word in ipairs { "one", "two" } do
        node:http { listen = ":8080", reuse_port = true }:get("/", function() return 200, word end)
      end]])
    test.sim("two servers", { nodes = 2, seeds = 1, script = path }, function(s)
      local seen = {}
      for _ = 1, 4 do
        seen[assert(s:request(1, ":8080/", { headers = { Connection = "close" } })).body] = true
      end
      assert.same({ one = true, two = true }, seen)
      s:stop(1)
      assert.equal(200, assert(s:request(2, ":8080/")).status)
    end)
  end)
end)
