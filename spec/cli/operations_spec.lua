-- The API, the control socket and the shell run the same operations.
local nodes = require("holt.test")
local webs = require("spec.helper.web")

-- Each operation of the table notes its name when it runs.
local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  node:serve("echo", function(value) return value end)
  ran = {}
  for name, operation in pairs(require("holt.api").by_name) do
    local run = operation.run
    function operation.run(...)
      ran[#ran + 1] = name
      return run(...)
    end
  end
  assert(node:ready(600))
  is_ready = true
]]

describe("the table of operations", function()
  it("has the one implementation behind HTTP, the control socket and the shell", function()
    local port = nodes.free_port()
    local node = nodes.start({ name = "a", script = SCRIPT, flags = { "--http", ":" .. port, "--api" } })
    nodes.start({ name = "b", connect = { node }, script = "require('holt').node {}" })
    node:wait_for("is_ready")
    node:wait_links(1)
    local function last()
      return node:eval("local name = ran[#ran] ran = {} return name")
    end
    for _, row in ipairs({
      { "map_set", "PUT", "/maps/m/entries/k", { value = 1 }, { name = "m", key = "k", value = 1 }, { "set", "m", "k", "1" } },
      { "map_get", "GET", "/maps/m/entries/k", nil, { name = "m", key = "k" }, { "get", "m", "k" } },
      { "job_put", "POST", "/queues/q/jobs", { jobs = { { body = 1 } } }, { name = "q", jobs = { { body = 1 } } }, { "push", "q", "1" } },
      { "event_emit", "POST", "/events/e", { values = { 1 } }, { subject = "e" }, { "emit", "e" } },
      { "call_send", "POST", "/calls/echo", { value = 1 }, { subject = "echo" }, { "call", "echo" } },
    }) do
      local name, method, path, body, request, words = table.unpack(row, 1, 6)
      assert.is_true(assert(webs.request(("http://127.0.0.1:%d/v1%s"):format(port, path), { method = method, body = body })).ok)
      assert.equal(name, last())
      request.op = name
      assert(node:request(request))
      assert.equal(name, last())
      assert.equal(0, node:holt(table.unpack(words)):wait())
      assert.equal(name, last())
    end
    assert.equal(0, node:holt("pop", "q"):wait())
    assert.equal("object_pop", last())
    assert.same({ found = true, value = 1 }, node:request({ op = "object", method = "set", name = "m", key = "k", value = false }))
    assert.same({ found = true, value = false }, node:request({ op = "object", method = "get", name = "m", key = "k" }))
    assert.same({ found = true, value = false }, node:request({ op = "object", method = "remove", name = "m", key = "k" }))
    assert.same({ found = false }, node:request({ op = "object", method = "remove", name = "m", key = "k" }))
  end)

  it("is not opened to other machines by --insecure alone", function()
    local program = nodes.holt("run", nodes.write("open.lua", "require('holt').node {}"), "--http", "192.0.2.1:0", "--api", "--insecure")
    assert.equal(1, program:wait())
    assert.matches("--api-tokens", program:output("stderr"), 1, true)
  end)
end)
