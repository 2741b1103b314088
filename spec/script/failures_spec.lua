-- Returned errors, callable objects and read-only tables, where contract_spec.lua has no cell for them.
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")

local function read_only(fields)
  return setmetatable({}, { __index = fields, __pairs = function() return next, fields end })
end

-- The lines that Lua logs until the end of the spec.
local function capture_log()
  local lines, log = {}, core.log
  core.log = function(_, text) table.insert(lines, text) end
  finally(function() core.log = log end)
  return lines
end

describe("a returned error", function()
  it("is logged once a minute for each handler, with the number of those left out", function()
    local script = test.write("failing.lua", [[
      local holt, core = require "holt", require "holt.core"
      node, lines = holt.node {}, {}
      core.log = function(_, text) table.insert(lines, text) end
      holt.every(7, function() return nil, "sold out" end)
      holt.every(11, function() return holt.errors.fail("no_stock", "none left") end)
    ]])
    test.sim("on the virtual clock", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:run(75)
      local lines = lists.filter(s:eval("n1", "lines"), function(line) return line:find("returned an error") end)
      assert.equal(3, #lines)
      assert.matches("^timer 'every 7 s' at .*failing.lua:4 returned an error: sold out$", lines[1])
      assert.matches("failing.lua:5 returned an error: none left %[no_stock%]$", lines[2])
      assert.matches("failing.lua:4 returned an error %(and 8 more since the last such line%): sold out$", lines[3])
    end)
  end)

  it("of a service is logged if its caller has given up", function()
    local node <close> = holt.node { name = "a", transport = "memory", listen = "late" }
    local lines, has_begun = capture_log(), false
    node:serve("late", function()
      has_begun = true
      repeat
        holt.sleep(0.01)
      until holt.event().left == 0
      return nil, "the card was declined"
    end)
    repeat
      assert.equal("timeout", select(2, node:call("late", 1, { timeout = 0.02 })).code)
    until has_begun
    assert.matches("^a: service 'late' at .* returned an error: the card was declined$", test.wait_until("a line", function()
      return lines[1]
    end))
  end)

  it("of a task that another one joins is not logged", function()
    local lines = capture_log()
    local results = table.pack(holt.go(function() return nil, "for the joiner" end):join())
    assert.same({ true, nil, "for the joiner", n = 3 }, results)
    assert.same({}, lines)
  end)

  it("of holt's own prints at the caller as it does at the handler, and may have run", function()
    local node <close> = holt.node { name = "a", transport = "memory", listen = "own" }
    local inner
    node:serve("checkout", function()
      inner = select(2, node:call("receipt"))
      return nil, inner
    end)
    local _, err = node:call("checkout")
    assert.equal(tostring(inner), tostring(err))
    assert.same({ false, true }, { inner.may_have_run, err.may_have_run })
  end)

  it("that the script has made arrives unchanged, also with a code of holt", function()
    local node <close> = holt.node { name = "a", transport = "memory", listen = "made" }
    local fields = { code = "timeout", message = "the bank is slow" }
    node:serve("plain", function() return nil, fields end)
    node:serve("made", function() return holt.errors.fail(fields.code, fields.message) end)
    assert.same(fields, (select(2, node:call("plain"))))
    assert.same(fields, (select(2, node:call("made"))))
  end)

  describe("of a journal's handler", function()
    -- The numbers that a handler gets, which refuses the number 2 twice.
    local function handled(options, count)
      local node <close> = holt.node { name = "a", transport = "memory", listen = "journal", data = test.folder() .. "/" .. options.cursor }
      local log, got, error_events = assert(node:journal("orders", { codec = "json" })), {}, 0
      capture_log()
      log.events:on("error", function() error_events = error_events + 1 end)
      assert(log:on("Placed", function(order)
        table.insert(got, order.number)
        if order.number == 2 and #got < 4 then
          return nil, "the bank is away"
        end
      end, options))
      for number = 1, 3 do
        assert(log:emit("Placed", { number = number }))
      end
      test.wait_until("all are handled", function() return #got >= count end)
      assert.equal(0, error_events)
      return got
    end

    it("lets the next entry follow with retry_returned = false", function()
      assert.same({ 1, 2, 3 }, handled({ cursor = "plain", retry_returned = false }, 3))
    end)

    it("brings the entry again #slow", function()
      assert.same({ 1, 2, 2, 2, 3 }, handled({ cursor = "retried" }, 5))
    end)

    it("brings it again as often as retries allows", function()
      assert.same({ 1, 2, 2, 3 }, handled({ cursor = "bounded", retries = 1 }, 4))
    end)
  end)
end)

describe("a callable object", function()
  it("is named by the line that has made it a handler", function()
    local lines = capture_log()
    local line, timer = debug.getinfo(1, "l").currentline, holt.after(0, spy.new(function() return nil, "no" end))
    test.wait_until("a line", function() return lines[1] end)
    assert.is_false(timer:is_active())
    assert.matches(("failures_spec.lua:%d returned an error: no"):format(line), lines[1], 1, true)
  end)

  it("may be the body of a transaction, and stand before the options of a worker", function()
    local node <close> = holt.node { name = "a", transport = "memory", listen = "callable", cluster = { members = 1 } }
    local mail, worker = node:queue("mail"), spy.new(function() end)
    assert(node:txn(spy.new(function(t) t:put(mail, "letter") end)))
    assert(mail:work(worker, { workers = 2 }))
    test.wait_until("the job is done", function() return worker.calls[1] end)
    assert.equal("letter", worker.calls[1].vals[1])
  end)
end)

describe("a table with __pairs", function()
  local msgpack = holt.codec.msgpack

  it("is encoded as pairs shows it, at any depth", function()
    local plain = { name = "fig", sizes = { 1, 2 }, none = {} }
    local frozen = { wrapped = read_only { name = "fig", sizes = read_only { 1, 2 }, none = read_only {} } }
    assert.equal(core.msgpack_encode({ wrapped = plain }), core.msgpack_encode(frozen))
    assert.same({ wrapped = plain }, holt.json.decode(holt.json.encode(frozen)))
    assert.is_nil(next(frozen.wrapped))
  end)

  it("is a message of a schema, too", function()
    local schema = assert(holt.schema('syntax = "proto3"; message Order { string sku = 1; repeated int32 sizes = 2; }'))
    local bytes = assert(schema.messages.Order.encode(read_only { sku = "fig", sizes = read_only { 3 } }))
    assert.equal("\10\3fig\18\1\3", bytes)
  end)

  it("is sent by its own fields, if it has any", function()
    local value = setmetatable({ own = 1 }, { __pairs = function() return next, { shown = 2 } end })
    assert.equal('{"own":1}', holt.json.encode(value))
  end)

  it("is refused in words if it contains itself, has no end, or raises an error", function()
    local fields = {}
    local function deeper() return next, { setmetatable({}, { __pairs = deeper }) } end
    fields.self = read_only(fields)
    for words, value in pairs {
      ["contains itself"] = fields.self,
      ["nested without an end"] = setmetatable({}, { __pairs = deeper }),
      ["__pairs of a table has failed: .*no access"] = setmetatable({}, { __pairs = function() error("no access") end }),
    } do
      for _, encode in ipairs { msgpack.encode, holt.json.encode } do
        local bytes, err = encode(value)
        assert.is_nil(bytes)
        assert.equal("codec", err.code)
        assert.matches(words, err.message)
      end
    end
  end)

  it("is stored under its key, although its __pairs reads another key", function()
    local node <close> = holt.node { name = "a", transport = "memory", listen = "proxy", cluster = { members = 1 } }
    local map = node:map("rules")
    assert(map:set("base", { goal = 30 }))
    assert(map:set("copy", setmetatable({}, { __pairs = function() return next, map:get("base") end })))
    assert.same({ goal = 30 }, (map:get("copy")))
  end)
end)
