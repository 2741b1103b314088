local errors = require("holt.errors")
local holt = require("holt")
local nodes = require("holt.test")

describe("what was raised", function()
  local loop = { code = "loop" }
  loop.self = loop
  local own = errors.new("sold_out", nil)
  own.me = own
  local circle = errors.new("loop", "in a circle")
  circle.cause = errors.new("loop", "and back", { cause = circle })
  local long = {}
  for i = 1, 1000 do
    long[i] = i
  end
  for said, value in pairs {
    ["a text"] = "a text",
    ["7"] = 7,
    ["nil"] = false,
    ["none left [sold_out]"] = { code = "sold_out", message = "none left" },
    ["none left"] = { message = "none left" },
    ['{ code = "sold_out", left = 3 }'] = { left = 3, code = "sold_out" },
    ['{ code = "loop", self = {…} }'] = loop,
    ["{ 1, 2, 3, 4, 5, 6, 7, 8, … }"] = long,
    ['{ "' .. ("é"):rep(30) .. '…" }'] = { ("é"):rep(1000) },
    ["an empty table"] = {},
    ['{ err = { { "none left", {…} } } }'] = { err = { { "none left", { 2 } } } },
    ["{ me = {…} } [sold_out]"] = own,
    ["none left [sold_out]\n  caused by: { left = 3 }"] = errors.new("sold_out", "none left", { cause = { left = 3 } }),
    ['{ why = { code = "exists", message = "taken" } }'] = { why = errors.new("exists", "taken", { detail = "Key (id)=(7)" }) },
    ["in a circle [loop]"] = circle,
    ["a table whose __tostring raises an error"] = setmetatable({}, { __tostring = error }),
    ["mine"] = setmetatable({ code = "x" }, { __tostring = function() return "mine" end }),
  } do
    it("is told in words: " .. said, function()
      assert.equal(said, errors.text(value or nil))
    end)
  end
end)

describe("an error raised as a table", function()
  it("reaches the caller of a service with its code and message, and this node's error event", function()
    local node <close> = holt.node { name = "a", transport = "memory", listen = "raised" }
    local heard = {}
    node.events:on("error", function(err) heard[#heard + 1] = tostring(err) end)
    node:serve("buy", function(what) error(what) end)
    local _, err = node:call("buy", { code = "sold_out", message = "none left" })
    assert.same({ "remote_error", "sold_out", "none left" }, { err.code, err.remote.code, err.remote.message })
    assert.equal("a: call of 'buy' at a: none left [remote_error]", tostring(err))
    _, err = node:call("buy", { code = "sold_out" })
    assert.matches('{ code = "sold_out" }', tostring(err), 1, true)
    _, err = node:call("buy", "a text")
    assert.is_nil(err.remote)
    assert.same({ "none left [sold_out]", "an error [sold_out]" }, { heard[1], heard[2] })
  end)

  it("is told by a task that is joined", function()
    local _, err = holt.go(function() error { code = "sold_out" } end):join()
    assert.same({ "sold_out", "an error [sold_out]" }, { err.code, tostring(err) })
    _, err = holt.go(function() error { left = 3 } end):join()
    assert.same({ "script_error", "{ left = 3 }", 3 }, { err.code, err.message, err.cause.left })
  end)

  it("is none when a signal ends a script that waits or emits for ever", function()
    for _, body in ipairs {
      "assert(node:ready(50))",
      "while true do assert(node:emit('tick')) holt.sleep(0.001) end",
      "while true do local ok, err = node:emit('tick') if not ok then error('cannot tell: ' .. err) end holt.sleep(0.001) end",
    } do
      local program = nodes.holt("run", nodes.write("waits.lua", ([[
        local holt = require "holt"
        local node = holt.node { cluster = { members = 3 }, listen = "127.0.0.1:0" }
        holt.go(function() %s end)
        print("waits") io.stdout:flush()
        %s]]):format(body, body)))
      program:wait_output("waits")
      assert.equal(0, (program:stop()))
      assert.equal("", (program:output("stderr"):gsub("[^\n]*went nowhere[^\n]*\n?", "")))
    end
  end)

  it("belongs to the end of a process only when it says that something cannot be reached or known", function()
    local node = require("holt.node")
    assert.is_false(node.is_end(errors.new("unknown", "sent")))
    node.is_ending = true
    local found = { node.is_end(errors.new("unknown", "sent")), node.is_end("told: " .. errors.new("closed", "gone")),
      node.is_end(errors.new("disk_full", "no room")), node.is_end("a.lua:1: attempt to index a nil value") }
    node.is_ending = false
    assert.same({ true, true, false, false }, found)
  end)

  it("is told at the top of a script", function()
    local program = nodes.holt("run", nodes.write("raise.lua", "error { code = 'sold_out', message = 'none left' }"))
    assert.same(1, (program:wait()))
    assert.matches("the script raised an error: none left %[sold_out%]", program:output())
  end)
end)
