-- A test run does not pass by accident: not by an exit, a leak, or the `finally` of an earlier seed.
-- Tags: sample=4
local json = require("holt.json")
local test = require("holt.test")

local KIT = 'local holt, test = require "holt", require "holt.test"\n'

local function finish(program)
  return program:wait(120), program:output("stdout"), program:output()
end

local function holt_test(specs, ...)
  test.write("node.lua", 'require("holt").node {}')
  test.write("spec/a_spec.lua", specs)
  return finish(test.holt { directory = test.folder(), env = { HOLT_SEEDS = false }, "test", ... })
end

local function plain_busted(specs, ...)
  local words = { "--ignore-lua", test.write("a_spec.lua", specs), ... }
  return finish(test.lua(("arg = { %s } require 'busted.runner' { standalone = false }"):format(
    ("%q, "):rep(#words):format(table.unpack(words)))))
end

-- Each asserts that a report has the passed spec "good" and the failed spec "bad".
local REPORTS = {
  plainTerminal = function(text) assert.matches("1 success / 0 failures / 1 error.*\nbad\n", text) end,
  TAP = function(text) assert.matches("^ok 1 %- good\nnot ok 2 %- bad\n.*\n1%.%.2", text) end,
  junit = function(text) assert.matches("name='bad'[^>]*[^/]?>%s*<error>.*</testcase>.*</testsuites>", text) end,
  json = function(text)
    local report = json.decode(text)
    assert.same({ 1, 1, "bad" }, { #report.successes, #report.errors, report.errors[1].name })
  end,
}

describe("a test run", function()
  if os.getenv("LD_PRELOAD") then
    return pending("holt test cannot load a module that has a sanitizer")
  end

  -- The second line shortens the wait for what may still be closing.
  local PRELUDE = 'require "holt.core"\nrequire("holt.test.waiting").scaled = function() return 0.1 end\n' .. KIT

  for runner, run in pairs { ["holt test"] = holt_test, busted = plain_busted } do
    for format, assert_report in pairs(REPORTS) do
      for fault, body in pairs { exits = "os.exit(0)", leaks = "holt.after(100, print)" } do
        it(("of %s fails a spec that %s, in the format %s"):format(runner, fault, format), function()
          local specs = ('it("good", function() end) it("bad", function() %s end)'):format(body)
          local code, report, output = run(PRELUDE .. specs, "-o", format)
          assert.equal(1, code, output)
          assert_report(report)
        end)
      end
    end
  end

  it("selects the specs that busted selects", function()
    local specs = 'it("one #a", function() end) it("two #b", function() end) it("x=3 #c", function() end)'
    for _, flags in ipairs {
      { "-o", "TAP", "--filter", "", "--tags", "" },
      { "-o", "TAP", "-t", "a", "--tags", "b" },
      { "-o", "TAP", "--exclude-tags=a", "--exclude-tags=b" },
    } do
      assert.same({ plain_busted(specs, table.unpack(flags)) }, { holt_test(specs, table.unpack(flags)) })
    end
  end)

  it("ignores an option whose value is empty", function()
    local specs = 'it("good", function() end) it("bad", function() error("wrong") end)'
    local code, report = holt_test(specs, "-o", "TAP", "--filter-out", "", "--exclude-tags", "", "--filter", "", "--tags", "")
    assert.equal(1, code)
    REPORTS.TAP(report)
  end)

  it("exits with 2 without a directory of specs, unless an option of busted may name others", function()
    local function exit_code(...)
      return (finish(test.holt { directory = test.folder(), "test", "--", ... }))
    end
    test.write("a_spec.lua", 'it("one", function() end)')
    test.write("settings.lua", 'return { default = { ROOT = { "a_spec.lua" } } }')
    assert.equal(2, exit_code("--verbose"))
    assert.equal(2, exit_code("--filter", "one"))
    assert.equal(0, exit_code("a_spec.lua"))
    assert.equal(0, exit_code("--config-file=settings.lua"))
  end)

  it("does not keep the callback of an ended task or timer alive", function()
    local code, _, output = holt_test(KIT .. [[
      local callbacks = setmetatable({}, { __mode = "k" })
      local function new_callback()
        local data = {}
        local function callback() return #data end
        callbacks[callback] = true
        return callback
      end
      it("frees", function()
        holt.go(new_callback()):join()
        holt.after(60, new_callback()):cancel()
        test.wait_until("they are collected", function()
          collectgarbage()
          return next(callbacks) == nil
        end)
      end)
    ]])
    assert.equal(0, code, output)
  end)

  it("finds specs in the directory of -C, and in a list with commas", function()
    test.write("shop/spec/a_spec.lua", 'it("one", function() end)')
    test.write("shop/spec/b_spec.lua", 'it("two", function() end)')
    for _, words in ipairs { { "--", "-C", "shop" }, { "spec", "--", "-C", "shop" }, { "shop/spec/a_spec.lua,shop/spec/b_spec.lua" } } do
      local _, _, output = finish(test.holt { directory = test.folder(), "test", table.unpack(words) })
      assert.matches("2 successes", output)
    end
  end)

  it("keeps the coverage table out of a report that .busted asks for", function()
    test.write(".busted", 'return { default = { output = "json" } }')
    local _, report = holt_test('it("good", function() end)', "--coverage")
    assert.equal(1, #json.decode(report).successes)
  end)

  it("fails at a signal while a spec computes, and removes its directory #slow", function()
    local run = test.holt("test", test.write("a_spec.lua", KIT .. [[
      it("computes", function()
        io.stderr:write("folder ", test.folder(), "\n")
        while true do end
      end)]]))
    local folder = run:wait_output("folder (%S+)")
    assert.equal(1, (run:stop("INT")))
    assert.is_nil(io.open(folder))
  end)

  it("blames a spec for its own poller, and not for that of a setup", function()
    local _, report = holt_test(PRELUDE .. [[
      local polls = 0
      local function poll()
        polls = polls + 1
        holt.after(0.01, poll)
      end
      local function wait_for_polls()
        local goal = polls + 4
        test.wait_until("it has polled", function() return polls >= goal end)
      end
      setup(function() holt.after(0.01, poll) end)
      it("good", wait_for_polls)
      it("bad", function() poll() wait_for_polls() end)
    ]], "-o", "TAP")
    REPORTS.TAP(report)
  end)

  it("blames no spec for a task of a setup that falls asleep meanwhile", function()
    local _, report = holt_test(PRELUDE .. [[
      local gate = require("holt.core").gate()
      setup(function() holt.go(function() gate:wait() holt.sleep(100) end) end)
      it("good", function() holt.sleep(0.01) gate:open() holt.sleep(0.01) end)
      it("bad", function() holt.after(100, print) end)
    ]], "-o", "TAP")
    REPORTS.TAP(report)
  end)

  for _, specs in ipairs {
    'it("exits", function() pcall(os.exit, true, true) end)',
    'it("exits", function() os.exit(256) end)',
    'it("exits", function() require("holt").exit() end)',
    'it("exits", function() local holt = require "holt" holt.every(100, os.time) holt.go(holt.exit) holt.run() end)',
    'it("exits", function() local holt = require "holt" holt.node {} holt.after(0, holt.exit) holt.sleep(100) end)',
    'require "holt.test" after_each(function() os.exit() end) it("passes", function() end)',
    'teardown(function() os.exit() end)',
    'os.exit()',
  } do
    it("reports the exit in: " .. specs, function()
      local code, report, output = holt_test(specs)
      assert.equal(1, code, output)
      assert.matches("0 successes / 0 failures / 1 error.*ended the test run", report)
    end)
  end

  it("reports an exit outside any spec as a failed test case", function()
    local _, report = holt_test(KIT .. "os.exit()", "-o", "junit")
    assert.matches("<testcase[^>]*>%s*<error>.*</testcase>", report)
  end)

  it("keeps a failing exit status, and reports the earlier failures", function()
    local code, report = holt_test('it("adds", function() assert.equal(1, 2) end) it("exits", function() os.exit(3) end)')
    assert.equal(3, code)
    assert.matches("1 failure / 1 error", report)
  end)

  it("fails if its helper exits", function()
    assert.equal(1, (holt_test("", "--", "--helper", test.write("zero.lua", "os.exit(0)"))))
    assert.equal(2, (holt_test("", "--", "--helper", test.write("two.lua", "os.exit(2)"))))
  end)

  it("lets a spec stub os.exit", function()
    assert.equal(0, (holt_test(KIT .. 'it("stubs", function() stub(os, "exit") os.exit(0) os.exit:revert() end)')))
  end)

  it("fails if a spec has failed and a stub of os.exit is left", function()
    local specs = KIT .. 'it("stubs", function() stub(os, "exit") assert.equal(1, 2) os.exit:revert() end)'
    assert.equal(1, (holt_test(specs)))
    assert.equal(1, (plain_busted(specs)))
  end)

  it("names the seed whose finally fails, also if the next seed resets what it checks", function()
    local code, report = holt_test(KIT .. [[
      local missing
      test.sim("balances", { script = "node.lua", nodes = 1, seeds = 3 }, function(s)
        missing = s.seed == 2 and 5 or 0
        finally(function() assert.equal(0, missing, "money is missing") end)
      end)]])
    assert.equal(1, code)
    assert.matches("seed 2 fails in finally: [^\n]*money is missing", report)
  end)

  it("lets the finally of a scenario close or check what all seeds share", function()
    local code, report, log = holt_test(KIT .. [[
      local options = { script = "node.lua", nodes = 1, seeds = 3 }
      it("closes", function()
        local file = io.tmpfile()
        test.sim("writes", options, function(s)
          file:write(s.seed)
          finally(function() file:close() end)
        end)
        assert(file:write "still open")
      end)
      local path = os.tmpname()
      test.sim("removes", options, function()
        finally(function() assert(os.remove(path)) end)
      end)
      local seen, latest = {}, nil
      test.sim("checks", options, function(s)
        seen[s.seed], latest = true, s.seed
        finally(function() assert.same({ 3, s.seed }, { #seen, latest }) end)
      end)]])
    assert.equal(0, code, report)
    assert.equal(2, select(2, log:gsub("not checked with every seed", "")))
  end)

  it("lets a scenario replace or cancel its finally, as a spec can", function()
    local code, report = holt_test(KIT .. [[
      test.sim("cleans up", { script = "node.lua", nodes = 1, seeds = 2 }, function(s)
        finally(function() error "replaced" end)
        finally(s.seed == 1 and os.time or nil)
      end)]])
    assert.equal(0, code, report)
  end)

  it("fails if a spec has failed and a finalizer exits while Lua closes", function()
    assert.equal(1, (holt_test('os.kept = setmetatable({}, { __gc = function() os.exit(0) end }) it("fails", function() error "x" end)')))
  end)

  it("tells a project's subscribers and output handler of a success once, before after_each", function()
    local subscribe = 'require("busted").subscribe({ "test", "end" }, function() print "ended" return nil, true end, { priority = %d })\n'
    local specs = KIT .. 'after_each(function() print "after" end) it("passes", function() end)\n'
    local _, report = plain_busted(subscribe:format(100) .. specs .. subscribe:format(1), "-o", "TAP")
    assert.matches("^ended\nended\nafter\nok 1 ", report)

    local handler = test.write("handler.lua", 'return require "busted.outputHandlers.TAP"')
    assert.matches("^ok 1 %- passes\nafter\n", (select(2, holt_test(specs, "-o", handler))))
  end)

  it("keeps the nodes and settings of lazy_setup until its own block ends", function()
    local _, report = holt_test(KIT .. [[
      local shop, own, till
      describe("outer", function()
        lazy_setup(function()
          test.pedantic()
          shop, own = test.run("node.lua", { name = "shop" }), holt.node {}
        end)
        describe("first", function()
          setup(function() till = test.run("node.lua", { name = "till" }) end)
          it("starts", function() end)
        end)
        describe("second", function()
          it("goes on", function() assert.same({ 2, true, false }, { shop:eval "1 + 1", own:is_open(), till:is_running() }) end)
          it("is pedantic", function() holt.after(0, error, "unexpected") holt.sleep(0.001) end)
        end)
      end)
      it("has ended", function() assert.same({ false, false }, { shop:is_running(), own:is_open() }) end)]], "-o", "TAP")
    assert.matches("^ok 1 .*\nok 2 .*\nnot ok 3 .*\nok 4 ", report)
  end)

  it("needs no LuaCov for coverage = true under --coverage, and does not count .busted as code", function()
    test.write(".busted", "return { default = { coverage = true } }")
    test.write("prices.lua", "return 3")
    local code, report, output = holt_test('it("loads", function() require "prices" end)', "--coverage")
    assert.equal(0, code, output)
    assert.matches("prices.lua", report, 1, true)
    assert.not_matches(".busted", report, 1, true)
  end)
end)
