-- What large values and plain reads cost a member: bytes read at a start, calls of Lua, and the hash of its state.
local releases = require("spec.helper.releases")
local test = require("holt.test")

local VALUE_BYTES = 100000
local MEMBER = [[
  node = require("holt").node { request_timeout = 30, cluster = { members = %d } }
  assert(node:ready(30))
  pictures = node:map("pictures")
  function overwrite(count, bytes)
    for i = 1, count do
      assert(pictures:set("latest", ("x"):rep(bytes) .. i))
    end
  end
]]

local function start_member(name, count, given)
  local options = { name = name, script = MEMBER:format(count), flags = { "--data=" .. test.folder() .. "/" .. name } }
  return test.start(require("holt.util.tables").merged(options, given or {}))
end

describe("a member", function()
  it("answers a client's plain get without its Lua", function()
    local script = test.write("node.lua", 'node = require("holt").node { cluster = { members = 1 } }')
    test.sim("plain gets", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "assert(node:map('prices'):set('tea', 3))")
      s:eval("n1", function()
        local core = require("holt.core")
        local look_up = core.client_look_up
        _G.lookups = 0
        function core.client_look_up(...)
          _G.lookups = _G.lookups + 1
          return look_up(...)
        end
      end)
      assert.equal(3, s:eval("c1", "node:map('prices'):get('tea')"))
      assert.equal(0, s:eval("n1", "lookups"))
    end)
  end)

  it("reads its log twice at a start #slow", function()
    local count = 600
    local member = start_member("n1", 1)
    member:wait_for("overwrite ~= nil")
    member:eval(("overwrite(%d, %d)"):format(count, VALUE_BYTES))
    member:kill()
    member = start_member("n1", 1)
    member:wait_for("overwrite ~= nil and node:barrier()")
    local bytes_read = member:eval([[tonumber(io.open("/proc/self/io"):read("a"):match("rchar: (%d+)"))]])
    assert.is_true(bytes_read > count * VALUE_BYTES)
    assert.is_true(bytes_read < 2.5 * count * VALUE_BYTES, bytes_read)
  end)

  releases.previous("has the state_hash of the previous release while both keep large answers", function(old, new)
    test.executable = old
    local first = start_member("n1", 2)
    test.executable = new
    local second = start_member("n2", 2, { connect = { first } })
    local HASH = "assert(node:barrier()) local status = node:status().cluster return status.applied .. ' ' .. status.state_hash"
    for _, member in ipairs({ first, second }) do
      member:wait_for("overwrite ~= nil")
      member:eval(("overwrite(5, %d)"):format(VALUE_BYTES))
      test.wait_until("the hashes are equal", function() return first:eval(HASH) == second:eval(HASH) end)
    end
  end)
end)
