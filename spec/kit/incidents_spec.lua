-- What goes wrong beside the code of a spec: in its tasks and handlers, and in its nodes. Each describe runs one file of specs.
local core = require "holt.core"
local tables = require "holt.util.tables"
local test = require "holt.test"
local waiting = require "holt.test.waiting"

local HEAD = [[
local holt, test = require "holt", require "holt.test"
local function member()
  local node = holt.node { cluster = { members = 1 } }
  assert(node:ready())
  return node
end
-- The error of a run is reported after its attempt has been written.
local function fail_run(body)
  local flow = member():workflow("w", { attempts = 1 }, body)
  flow:start("r", 1)
  test.wait_until("the run is stuck", function() return flow:counts().stuck == 1 end)
end
local function start(options)
  return test.run("node.lua", { name = "ada", options = options })
end
]]

local SCRIPT = [[
local holt = require "holt"
node = holt.node {}
node.events:on("error", function() errors = (errors or 0) + 1 end)
node:serve("refuse", function() error("sold out", 0) end)
function blunder() holt.go(function() error "a blunder" end) holt.sleep(0.01) end
function crash() holt.after(0, function() io.stderr:write "last words\n" os.exit(3) end) end
]]

-- Run specs, given by their names. Returns the message of each, or "ok"; what went to stderr; and the exit code.
local function run(specs, command)
  local texts = { HEAD, specs[1] }
  for name, body in pairs(specs) do
    texts[#texts + 1] = name ~= 1 and ("it(%q, function() %s end)"):format(name, body) or nil
  end
  test.write("node.lua", SCRIPT)
  test.write("spec/a_spec.lua", table.concat(texts, "\n"))
  command = command or {}
  local env = command.env or {}
  env.HOLT_SEEDS, env.HOLT_SIM_REPEAT = false, false
  local program = test.holt { "test", "-o", "TAP", command[1], env = env, directory = test.folder() }
  local code, results, name = program:wait(waiting.scaled(60)), {}, nil
  for line in program:output("stdout"):gmatch("[^\n]+") do
    local verdict, title = line:match("^(.-ok) %d+ %- (.*)$")
    name = title or name
    if name and not line:find("^1%.%.") then
      results[name] = verdict == "ok" and "ok" or (results[name] or "") .. line .. "\n"
    end
  end
  return results, program:output("stderr"), code
end

describe("a failed matcher #slow", function()
  -- Each has `f` called, and waits until `has_run`.
  local KINDS = {
    ["an event's handler"] = [[local node = holt.node { listen = ":0" } node:on("a", f)
      local other = holt.node { name = "b", connect = node:status().listen[1] } test.settle() other:emit("a")]],
    ["a service"] = 'local node = holt.node {} node:serve("a", f) node:call("a")',
    ["a timer"] = "holt.after(0, f)",
    ["a task"] = "holt.go(f)",
    ["a task that is joined"] = "holt.go(f):join()",
    ["a branch of holt.all"] = "holt.all { f }",
    ["a listener"] = 'local map = member():map("m") map:on("insert", f) map:set(1, 1)',
    ["a subscriber"] = 'local news = member():emitter("e") news:subscribe("a", f) news:publish("a")',
    ["a worker"] = 'local queue = member():queue("q") queue:work(f) queue:put(1)',
    ["a step"] = 'fail_run(function(w) w:step("s", f) end)',
    ["a journal's handler"] = 'local log = holt.node { data = test.folder() .. "/d" }:journal("j") log:on("a", f) log:emit("a", "")',
    ["a workflow"] = 'fail_run(f)',
    ["a leader's function"] = "member():on_leader(f)",
    ["a schedule"] = 'member():every({ id = "s", interval = 1 }, f)',
    ["a server's handler"] = 'local server <close> = holt.net.listen(":0", f) local _ <close> = holt.net.connect(server.address)',
    ["a listener of errors"] = 'holt.node {}.events:on("error", f) holt.go(error)',
    ["a hook"] = "local node = holt.node {} holt.on_stop(f) node:close()",
    ["a route"] = 'local web = holt.node {}:http { listen = ":0" } web:get("/", f) holt.http.request(web.url)',
    ["an encoder"] = 'member():map("m", { value_codec = { encode = f, decode = tostring } }):set(1, 1)',
    ["a decoder"] = 'local map = member():map("m", { value_codec = { encode = tostring, decode = f } }) map:set(1, 1) map:get(1)',
    ["a store"] = 'member():remote_map("r", { store = { get = f, set = f, remove = f, clear = f, size = f, keys = f } }):get(1)',
    ["an atomic store"] = [[local store = { get = f, set = f, remove = f, clear = f, size = f, keys = f }
      function store.atomic(change) change() end member():remote_map("r", { store = store }):set(1, 1)]],
    ["a task that raises it again"] = "holt.go(function() assert(pcall(f)) end)",
  }
  local results

  setup(function()
    local specs = {
      caught = "holt.go(function() assert.has_error(function() assert.equal(1, 2) end) pcall(assert.is_true, false) end):join()",
      plain = 'holt.go(function() assert(false, "on purpose") end):join() holt.go(function() assert(nil, { code = "x" }) end):join()',
      expected = 'test.expect_error("Expected", { optional = true }) holt.go(function() assert.equal(1, 2) end):join()',
      cause = 'holt.go(function() assert.equal("the cause", 2) end) test.wait_until("never", function() end, 0.01)',
      late = 'holt.after(0.01, function() assert.equal("late", 2) end)',
      place = '\nassert(false, "here")',
    }
    for kind, code in pairs(KINDS) do
      specs[kind] = ([[local has_run local function f() has_run = true assert.equal(100, 7) end %s
        test.wait_until("it has run", function() return has_run end)]]):format(code)
    end
    results = run(specs)
  end)

  for kind in pairs(KINDS) do
    it("fails the spec in " .. kind, function()
      assert.matches("^not ok.*a matcher has failed in the .*Expected objects to be equal.*100", results[kind])
    end)
  end

  it("does not count if the spec has caught it, and neither does a plain assert", function()
    assert.same({ "ok", "ok" }, { results.caught, results.plain })
  end)

  it("cannot be expected", function()
    assert.matches("^not ok.*a matcher has failed", results.expected)
  end)

  it("is shown in the failure that it causes", function()
    assert.matches("until never.*the cause", results.cause)
  end)

  it("counts after the body of the spec has returned", function()
    assert.matches("^not ok.*a matcher has failed in the timer.*late", results.late)
  end)

  it("leaves a plain assert its line", function()
    assert.matches("Failure message: spec/a_spec.lua:%d+: here\n", results.place)
  end)
end)

local AWAIT_END = 'test.wait_until("its end", function() return not ada:is_running() end) '
local INCIDENTS = {
  own = 'holt.go(error, "my own") holt.sleep(0.01)',
  node = 'start({ log_level = "silent" }):eval("blunder() blunder()")',
  killed = 'local ada = start() ada:eval("blunder()") ada:kill()',
  crash = 'local ada = start() ada:eval("crash()") ' .. AWAIT_END .. "test.settle()",
  restarted = 'local ada = start() ada:eval("crash()") ' .. AWAIT_END .. "ada:restart()",
}
local SERVICE = 'local node = holt.node {} node:serve("a", function() error "a fake" end) assert.is_nil((node:call("a")))'
local SHOWN = {
  own = "my own",
  node = "2 times: node ada: the task at node.lua:5 raised an error: node.lua:5: a blunder",
  killed = "node ada: [^\n]*a blunder",
  crash = "node ada: its process ended with exit code 3[%s#]+last words",
  restarted = "node ada: its process ended with exit code 3",
}

describe("other errors and crashes", function()
  it("fail a spec, unless a service of its own process has raised them", function()
    local specs = tables.merged(INCIDENTS, {
      service = SERVICE,
      both = SERVICE .. " " .. INCIDENTS.own,
      remote = [[start():eval("node:serve('a', function() error 'a real one' end) node:call('a')")]],
    })
    local results, printed, code = run(specs, { env = { HOLT_TEST_PEDANTIC = false } })
    assert.equal(1, code)
    for name, pattern in pairs(SHOWN) do
      assert.matches("^not ok.*test%.expect_error.*" .. pattern, results[name])
    end
    assert.equal("ok", results.service)
    assert.matches("a fake", printed)
    assert.matches("^not ok.*my own", results.both)
    assert.matches("^not ok.*node ada: .*a real one", results.remote)
  end)

  it("are printed beside a spec that passes after test.pedantic(false) #slow", function()
    local results, printed, code = run(tables.merged(INCIDENTS, { "test.pedantic(false)" }), { "--pedantic" })
    assert.equal(0, code)
    for name, pattern in pairs(SHOWN) do
      assert.equal("ok", results[name])
      assert.matches("a_spec.lua:%d+: errors that the spec does not expect[^\n]*\n  [^\n]-" .. pattern, printed)
    end
  end)

  it("of its own service fail a spec with --pedantic", function()
    local results, _, code = run({ service = SERVICE }, { "--pedantic" })
    assert.equal(1, code)
    assert.matches("^not ok.*a fake", results.service)
  end)

  it("count by the mode of the innermost test.pedantic", function()
    local results = run({
      ([[describe("a", function() test.pedantic()
        it("inherits", function() %s end)
        it("leaves", function() test.pedantic(false) %s end)
      end)]]):format(SERVICE, INCIDENTS.own),
      outside = SERVICE,
    }, { env = { HOLT_TEST_PEDANTIC = false } })
    assert.matches("^not ok", results["a inherits"])
    assert.same({ "ok", "ok" }, { results["a leaves"], results.outside })
  end)
end)

describe("a pedantic spec #slow", function()
  local SIM = [[test.sim("s", { script = "node.lua", nodes = { "ada" }, seeds = 2 }, function(s) s:eval("ada", "blunder()") end)]]
  local PASSING = {
    ["expects an error"] = 'test.expect_error("blunder", { node = "ada" }) ' .. INCIDENTS.node,
    ["expects an error that comes after its last line"] = 'test.expect_error("soon") holt.after(0.05, error, "soon")',
    ["expects a crash"] = 'test.expect_error("exit code 3") ' .. INCIDENTS.crash,
    ["expects an error of a simulation"] = 'test.expect_error("blunder", { node = "ada" }) ' .. SIM,
    ["allows an error that does not come"] = 'test.expect_error("never", { optional = true })',
    ["waits for a crash"] = 'local ada = start() ada:eval("crash()") assert.equal(3, (ada:wait()))',
    ["ends its nodes"] = "local ada = start() ada:kill() ada:restart() ada:stop() ada:restart()",
    ["has a node that ends with 0"] = 'local ada = start() ada:eval("holt.after(0, holt.exit) return") ' .. AWAIT_END,
    ["joins a task that raises"] = 'assert.is_nil((holt.go(error, "for the joiner"):join()))',
    ["is refused by a service"] = [[assert.is_nil((start():eval("node:call('refuse')")))]],
    ["has a task that waits when its node is closed"] = 'local queue = member():queue("q") '
      .. "holt.go(function() assert(queue:pop { wait = 600 }) end) holt.sleep(0.01)",
  }
  local results

  setup(function()
    local specs = {
      simulated = SIM,
      elsewhere = 'test.expect_error("blunder", { node = "bob", optional = true }) ' .. INCIDENTS.node,
      missing = 'test.expect_error("never") require("holt.test.waiting").timeout = 0.01',
      program = 'test.write("b.lua", "require[[holt]].go(error, [[in a program]])") test.holt("run", test.folder() .. "/b.lua"):wait()',
      ('after_each(function() require("holt.test.waiting").timeout = %g end)'):format(waiting.timeout),
    }
    for name, code in pairs(PASSING) do
      specs[name] = code
    end
    results = run(specs, { env = { HOLT_TEST_PEDANTIC = "1" } })
  end)

  for name in pairs(PASSING) do
    it("passes if it " .. name, function()
      assert.equal("ok", results[name])
    end)
  end

  it("fails for an error in another node than the expected one, in a program, or in a simulation", function()
    assert.matches("^not ok.*node ada: .*a blunder", results.elsewhere)
    assert.matches("^not ok.*in a program", results.program)
    assert.matches("^not ok.*ada raises: .*a blunder", results.simulated)
  end)

  it("fails if an expected error does not come", function()
    assert.matches('^not ok.*no error has matched the expected "never"', results.missing)
  end)
end)

describe("a project of holt new", function()
  local function busted(cpath)
    local env = { LUA_CPATH = cpath, LUA_CPATH_5_4 = false, HOLT_PROGRAM = core.real_path(test.executable), HOLT_TEST_PEDANTIC = false,
      LD_PRELOAD = os.getenv("LD_PRELOAD"), ASAN_OPTIONS = os.getenv("ASAN_OPTIONS") }
    local program = test.program { "busted", directory = test.folder(), env = env }
    return program:wait(waiting.scaled(30)), program:output()
  end

  it("runs under plain busted, and a new file of specs is pedantic #slow", function()
    assert.equal(0, (test.holt("new", test.folder()):wait()))
    test.write("spec/more_spec.lua", ('local holt = require "holt" it("raises", function() %s end)'):format(SERVICE))
    local code, output = busted((core.real_path(package.searchpath("holt.core", package.cpath)):gsub("holt/core%.so$", "?.so;;")))
    assert.equal(1, code)
    assert.matches("1 success / 1 failure / 0 errors.*a fake", output)
  end)

  it("says in one line what to set if busted cannot load holt", function()
    assert.equal(0, (test.holt("new", test.folder()):wait()))
    test.write("holt/core.lua", "error 'not installed'")
    local code, output = busted(";;")
    assert.not_equal(0, code)
    assert.matches("^[^\n]*LUA_CPATH[^\n]*$", output)
  end)

  it("keeps the settings of busted that exist", function()
    local path = test.write(".busted", "return {}")
    assert.equal(0, (test.holt("new", test.folder()):wait()))
    assert.equal("return {}", require("holt.file").read(path))
  end)
end)
