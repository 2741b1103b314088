-- Every kind of handler against every line of their contract, on the sending node, on another member and on a client.
-- Tags: sample=12
local kinds = require("spec.helper.handler_kinds")
local lists = require("holt.util.lists")
local records = require("holt.script.records")
local test = require("holt.test")

-- A node that finds a file BOOT sets that handler late, after it has waited and computed.
local SCRIPT = [[
  package.path = ROOT .. "/?.lua;" .. package.path
  holt = require "holt"
  probe = require "spec.helper.contract_probe"
  node = holt.node { handler_warning = 0, cluster = CLUSTER }
  probe.attach(node)
  if holt.stash.hook then
    holt.on_stop(holt.stash.hook)
    holt.stash.hook = nil
  end
  local late = loadfile(BOOT .. node.name)
  if late then
    assert(node:ready(20))
    assert(node:flush())
    late()
  end
]]

local ORDER = '[1,["fig"]]'

local sender, members, client, boot
local serial = 0

local function start(name, cluster, connect)
  local settings = ("local ROOT, BOOT, CLUSTER = %q, %q, %s "):format(os.getenv("PWD"), boot, cluster)
  local file = test.write(name .. "/main.lua", settings .. SCRIPT)
  local plan = { name = name, file = file, connect = connect, flags = { "--data", test.folder() .. "/data-" .. name } }
  if name == "client" then
    plan.listen = false
  end
  return test.start(plan)
end

local function leader()
  return test.wait_until("a member leads", function()
    return lists.filter(members, function(member) return member:eval("node:is_leader()") end)[1]
  end)
end

local function places(kind)
  return kind.needs_leader and { leader() } or { sender, members[2], client }
end

---One handler of one kind at one node.
local Cell = {}
Cell.__index = Cell

function Cell:code(format, ...)
  return ("probe." .. format):format(...):gsub("$(%u+)", { KIND = ("%q"):format(self.name), ID = ("%q"):format(self.id),
    ADDRESS = ("%q"):format(self.address or ""), ENV = ("{ url = %q }"):format(self.url or "") })
end

function Cell:listen(behaviour, is_object)
  self.address = self.at:eval((self:code("listen(node, $KIND, $ID, %q, $ENV, %s)", behaviour, is_object)))
  self.at:eval("assert(node:barrier()) assert(node:flush())")
  self.from:eval("assert(node:barrier()) assert(node:flush())")
end

function Cell:send(how)
  return self.from:eval((self:code("%s(node, $KIND, $ID, $ADDRESS, $ENV)", how or "send")))
end

function Cell:state()
  return self.at:eval((self:code("state($ID)")))
end

function Cell:await(calls)
  return test.wait_until(("%s has had %d calls at %s"):format(self.name, calls, self.at.name), function()
    local state = self:state()
    return state.calls >= calls and state
  end)
end

function Cell:close()
  self.at:eval((self:code("close($ID)")))
end

-- The number of lines in the node's log that have this text, once there is one.
function Cell:logged(text)
  self.at:wait_output(text)
  self.at:eval(("holt.log.warn('end of %s')"):format(self.id))
  self.at:wait_output("end of " .. self.id)
  return select(2, self.at:output("stderr"):gsub(text, ""))
end

local function text_of(err)
  return type(err) == "table" and (err.message or err.error) or tostring(err)
end

-- Each line has a check. `unless` is true for the kinds that lack what the line is about.
local LINES = {
  {
    "may be anything callable",
    function(cell)
      cell:listen("succeeds", true)
      cell:send()
      cell:await(1)
    end,
  },
  {
    "gets its own value, as it was when sent",
    function(cell, kind)
      local count = kind.is_shared and 2 or 1
      for _ = 1, count do
        cell:listen("changes its value")
      end
      cell:send()
      local state = cell:await(count)
      assert.same({ ORDER, count == 2 and ORDER or nil }, state.seen)
      assert.equal(kind.passes == "reference", state.is_same)
    end,
    unless = function(kind) return not kind.value end,
  },
  {
    "gets the fields of a read-only table",
    function(cell)
      cell:listen("changes its value")
      cell:send("send_read_only")
      assert.same({ ORDER }, cell:await(1).seen)
    end,
    unless = function(kind) return kind.passes ~= "copy" end,
  },
  {
    "has a raised error seen",
    function(cell, kind)
      test.expect_error("raised in " .. cell.id, { optional = true }) -- It is checked below.
      cell:listen("raises")
      local err = cell:send("ask")
      if kind.caller then
        assert.is_not_nil(err)
      end
      if kind.joins then
        assert.equal("raised in " .. cell.id, err.message)
      else
        assert.is_true(cell:logged("raised in " .. cell.id) >= 1)
      end
    end,
  },
  {
    "gives a returned error to the task that waits for it",
    function(cell)
      cell:listen("fails")
      assert.equal("returned in " .. cell.id, text_of(cell:send()))
    end,
    unless = function(kind) return not kind.joins end,
  },
  {
    "has a returned error seen, once a minute, and as no error event",
    function(cell, kind)
      local text, count = "returned in " .. cell.id, kind.calls_max or 3
      cell:listen("fails")
      for _ = 1, count do
        local err = cell:send("ask")
        if kind.caller then
          assert.matches(text, text_of(err))
        end
      end
      cell:await(count)
      if not kind.caller then
        assert.equal(1, cell:logged(text))
      end
      assert.equal(0, cell:state().error_events)
    end,
    unless = function(kind) return kind.raises_text or kind.joins end,
  },
  {
    "tells its caller that it has run, when it ends with a failed call",
    function(cell)
      cell:listen("ends with a failed call")
      local err = cell:send("ask")
      assert.same({ "no_responder", true }, { err.code, err.may_have_run })
      assert.equal(1, cell:state().calls)
    end,
    unless = function(kind) return kind.caller ~= "error" end,
  },
  {
    "gives its caller the script's own error unchanged",
    function(cell)
      cell:listen("fails with its own error")
      local err = cell:send("ask")
      assert.same({ "not_found", "no such order" }, { err.code, text_of(err) })
      assert.is_nil(err.may_have_run)
    end,
    unless = function(kind) return kind.caller ~= "error" end,
  },
  {
    "gets what was kept for a node that starts slowly",
    function(cell)
      cell:listen("succeeds")
      assert.equal(0, cell.at:stop())
      test.wait_until("the sender has a leader", function() return sender:eval("node:barrier(1)") end)
      cell:send()
      local path = test.write("boot-" .. cell.at.name, (cell:code("listen(node, $KIND, $ID, 'succeeds', $ENV) is_late_set = true")))
      cell.at:restart()
      cell.at:wait_for("is_late_set")
      os.remove(path)
      cell:await(1)
    end,
    is_slow = true,
    unless = function(kind) return not kind.is_kept end,
    places = function(kind) return { members[2], kind.is_kept == true and client or nil } end,
  },
  {
    "lets other tasks run during a backlog",
    function(cell, kind)
      cell:listen("computes")
      if kind.is_serial then
        cell.at:eval((cell:code("hold($ID)")))
        cell:send("send_burst")
      end
      cell.at:eval((cell:code("count_turns($ID, %d)", kind.burst)))
      if not kind.is_serial then
        cell:send("send_burst")
      end
      assert.is_true(cell:await(kind.burst).turns > 0)
    end,
    is_slow = true,
    unless = function(kind) return type(kind.burst) == "string" end,
  },
  {
    "is freed once it is removed",
    function(cell)
      cell:listen("succeeds")
      cell:send()
      cell:await(1)
      cell:close()
      cell.at:wait_for((cell:code("is_collected($ID)")))
    end,
    closes = true,
  },
}

describe("the contract of handlers", function()
  it("is tried for every kind", function()
    local tried = {}
    for name, kind in pairs(kinds) do
      tried[kind.record] = true
      assert(kind.burst and kind.passes, name .. " needs the fields burst and passes")
      assert.equal(kind.passes == "copy" or kind.passes == "reference", kind.value ~= nil, name)
    end
    assert.same(lists.keys(records.KINDS), lists.keys(tried))
  end)

  setup(function()
    local of_members = "{ members = 3, election_timeout = 0.5, heartbeat = 0.05 }"
    boot = test.folder() .. "/boot-"
    sender = start("sender", of_members)
    members = { sender, start("member", of_members, { sender }) }
    members[3] = start("third", of_members, { sender, members[2] })
    client = start("client", "{ client = true }", { sender })
    for _, node in ipairs(lists.joined(members, { client })) do
      node:wait_for("node:ready(1)")
    end
  end)

  for _, name in ipairs(lists.keys(kinds)) do
    local kind = kinds[name]
    describe("holds for the kind '" .. name .. "', which" .. (kind.server and " #server" or ""), function()
      local servers, url = kind.server and require("spec.helper." .. kind.server), nil
      setup(function()
        url = servers and servers.start(kind.server == "mosquitto" and "allow_anonymous true" or nil).url
      end)
      teardown(function()
        if servers then
          servers.stop_all()
        end
      end)

      for _, line in ipairs(LINES) do
        if not (line.unless and line.unless(kind)) then
          it(line[1] .. (line.is_slow and " #slow" or ""), function()
            for _, at in ipairs((line.places or places)(kind)) do
              serial = serial + 1
              local cell = setmetatable({ name = name, id = ("h%dx"):format(serial), url = url, at = at }, Cell)
              cell.from = kind.is_local and at or sender
              line[2](cell, kind)
              if not line.closes then
                cell:close()
              end
            end
          end)
        end
      end
    end)
  end
end)
