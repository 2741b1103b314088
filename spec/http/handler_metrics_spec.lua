-- The records of handlers in metrics, alerts and the status of the monitor.
-- Tags: http
local lists = require("holt.util.lists")
local test = require("holt.test")
local webs = require("spec.helper.web")

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { members = 1 }, trace = true }
  node.events:on("error", function() end)
  local privacy, seen = require("holt.monitor.privacy"), {}
  local function rules_of(text) return assert(require("holt.core").rules_read(text or "")) end
  function metrics(rules) return require("holt.monitor.prometheus")(node, rules_of(rules)) end
  function status(rules) return privacy.status(node, rules_of(rules)) end
  function alerts(rules) return require("holt.monitor.alerts")(node, status(rules), seen, rules_of(rules)) end
  function has_alert(code) return holt.json.encode(alerts()):find(code) ~= nil end
  function everything(rules) return metrics(rules) .. holt.json.encode { status(rules).handlers, alerts(rules) } end
]]

describe("the records of handlers", function()
  after_each(test.stop_all)

  local function start(code)
    local node = test.start({ name = "n1", script = SCRIPT .. "assert(node:ready(60))\n" .. code .. "\nis_done = true" })
    node:wait_for("is_done")
    return node
  end

  it("have at most 200 series, which stay the same, and lose no call", function()
    local node = start([[for i = 1, 250 do node:serve("s" .. i, load("return true", "@s" .. i .. ".lua")) end]])
    local function scrape()
      local names, sum = {}, 0
      for name, calls in node:eval("metrics()"):gmatch('\nholt_handler_calls_total{kind="service",name="(.-)".-} (%d+)') do
        names[name], sum = true, sum + tonumber(calls)
      end
      return lists.keys(names), sum
    end
    local names = scrape()
    assert.is_true(#names <= 201)
    assert.equal("(others)", names[1])
    node:eval([[for i = 1, 250 do node:call("s" .. i) end]])
    assert.same({ names, 250 }, { scrape() })
    assert.equal(200, #node:status().handlers)
  end)

  it("keep any name as text in metrics #tool", function()
    local text = start([[node:queue('a"\n\27\xff'):work(function() end)]]):eval("metrics()")
    webs.output({ "build/tools/promtool", "check", "metrics" }, text)
    assert.matches([[holt_handler_calls_total{kind="job",name="a\"\\n\\27\\xff",]], text, 1, true)
  end)

  it("show errors and the names of steps only to a visitor with the right", function()
    test.expect_error("secret of a service")
    test.expect_error("secret of a job")
    local node = start([[
      node:serve("bad", function() error("secret of a service") end)
      for _ = 1, 3 do node:call("bad") end
      node:queue("mail"):work(function() error("secret of a job") end)
      node:queue("mail"):put(1)
      node:workflow("trip", function(run) run:step("secret of a step", function() has_run = true end) end):start("t1")]])
    node:wait_for("has_run and everything():find('secret of a job')")
    assert.matches("failed in 3 of 3 calls[^\"]*secret of a service", node:eval("everything()"))
    assert.not_matches("secret", node:eval("everything('deny read >')"))
    local limited = node:eval("holt.json.encode(status('allow read mail').handlers)")
    assert.same({ "secret of a job" }, lists.matches(limited, "secret of a %a+"))
  end)

  it("hide the path of a route from a visitor without the right #slow", function()
    local node = start([[node:http { listen = "127.0.0.1:0" }:post("/hook/secret", function() end)]])
    assert.matches("/hook/secret", node:eval("everything()"))
    assert.not_matches("secret", node:eval("everything('deny read >')"))
  end)

  it("hide the error of a queue that shares its record with others #slow", function()
    test.expect_error("secret")
    local node = start([[
      for i = 1, 65 do node:queue("q" .. i):work(function() error("secret") end) end
      node:queue("q65"):put(1)]])
    node:wait_for("everything():find('secret')")
    assert.not_matches("secret", node:eval([[everything('deny read q65\nallow read >')]]))
  end)

  it("tell of a schedule's run at the first due time that it outlasts", function()
    local report = test.sim.run({ script = test.write("node.lua", SCRIPT), nodes = { "n1" }, seeds = 1 }, function(s)
      local function told()
        return { s:eval("n1", "has_alert('hung_handler')"), (select(2, s:output("n1"):gsub("'tick' is due again", ""))) }
      end
      s:ready()
      s:eval("n1", [[node:every({ interval = 20, id = "tick" }, function()
        has_begun = true
        while not is_mended do holt.sleep(1) end
      end) return true]])
      repeat s:run(1) until s:eval("n1", "has_begun")
      s:run(17)
      assert.same({ false, 0 }, told())
      s:run(5)
      assert.same({ true, 1 }, told())
      s:eval("n1", "is_mended = true")
      s:run(100)
      assert.same({ false, 1 }, told())
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)

  for code, case in pairs({
    failing_handler = { 3, [[node:serve("a", function() assert(is_mended) end) holt.every(10, function() node:call("a") end)]] },
    hung_handler = { 6, [[holt.after(0, function() repeat holt.sleep(5) until is_mended end)]] },
    handler_backlog = { 3, [[
      local log = node:journal("sales", { codec = "json" })
      log:on("Sale", function() holt.sleep(is_mended and 0 or 5) end, { cursor = "totals" })
      holt.every(10, function() for _ = 1, is_mended and 0 or 110 do log:emit("Sale", {}) end end)]] },
  }) do
    it(("raise %s while the trouble lasts #slow"):format(code), function()
      local report = test.sim.run({ script = test.write("node.lua", SCRIPT), nodes = { "n1" }, seeds = 1, errors = "ignore" }, function(s)
        local question = ("has_alert(%q)"):format(code)
        s:ready()
        s:eval("n1", case[2] .. " return true")
        for _ = 1, case[1] do
          assert.is_false(s:eval("n1", question))
          s:run(11.5)
        end
        assert.is_true(s:eval("n1", question))
        s:eval("n1", "is_mended = true")
        s:run(301)
        assert.is_false(s:eval("n1", question))
      end)
      assert(not report.failure, report.failure and report.failure.text)
    end)
  end
end)
