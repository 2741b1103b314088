-- Tags: http
local test = require("holt.test")
local webs = require("spec.helper.web")

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { members = 1 } }
  booking = node:workflow("booking", { attempts = 1 }, WORKS and function(w, plan)
    for _, name in ipairs(plan.steps or {}) do
      w:step(name, function() holt.sleep(plan.seconds or 0) end)
    end
    if plan.waits then w:wait("review") end
    if plan.raises then error(plan.raises) end
    if plan.fails then return nil, plan.fails end
  end or nil)]]

local function start(name, works, options, tokens)
  local address = "127.0.0.1:" .. test.free_port()
  options = options or {}
  options.name, options.options = name, { http = address, api_tokens = tokens }
  local node = test.run(test.write(name .. ".lua", (SCRIPT:gsub("WORKS", tostring(works)))), options)
  node.url = "http://" .. address
  node:wait_for("booking and node:ready(600)")
  return node
end

local function get(node, path, token)
  return assert(webs.request(node.url .. path, { headers = { Authorization = token and "Bearer " .. token } }))
end

-- The values of the series that begin with `prefix`, by the rest of their labels.
local function series(node, prefix, token)
  local found = {}
  for line in get(node, "/metrics", token).body:gmatch("[^\n]+") do
    if line:sub(1, #prefix) == prefix then
      local rest, value = line:sub(#prefix + 1):match("^,?(.*)} (%S+)$")
      found[rest] = tonumber(value)
    end
  end
  return found
end

-- One run is done, one has failed, two wait, and one is stuck.
local function start_runs(node)
  node:eval([[
    assert(booking:start("secret-done", { steps = { "charge" }, seconds = 0.03 }))
    assert(booking:start("secret-failed", { fails = "secret no" }))
    assert(booking:start("secret-1", { waits = true, steps = { "to-secret" } }) and booking:start("secret-2", { waits = true }))
    assert(booking:start("secret-stuck", { raises = "secret bug" }))]])
  node:wait_for("booking:counts().running == 0 and booking:counts().waiting == 2 and booking:counts().stuck == 1")
end

describe("the runs of a workflow", function()
  after_each(webs.close_all)

  it("count the signals that no wait took", function()
    local m = start("m", false)
    m:eval([[
      local deaf = node:workflow("deaf", function(w) return w:wait("end") end)
      assert(deaf:start("d"))
      for _, name in ipairs({ "a", "b", "end" }) do assert(deaf:signal("d", name)) end
    ]])
    m:wait_output("2 signals that no wait took")
    assert.equal(2, select(2, next(series(m, "holt_workflow_unread_signals_total{"))))
  end)

  it("count by state at a member, and with the times of their steps where they ran", function()
    test.expect_error("secret bug")
    local m = start("m", false)
    local c = start("c", true, { client = true, connect = m })
    start_runs(m)
    c:eval("assert(node:barrier())")
    assert.same({ ['state="running"'] = 0, ['state="waiting"'] = 2, ['state="stuck"'] = 1 },
      series(m, 'holt_workflow_runs{workflow="booking"'))
    assert.same({ ['state="done"'] = 1, ['state="failed"'] = 1, ['state="canceled"'] = 0 },
      series(c, 'holt_workflow_ended_runs_total{workflow="booking"'))
    assert.same({ {}, {} }, { series(c, "holt_workflow_runs{"), series(m, "holt_workflow_ended_runs_total{") })
    local buckets = series(c, 'holt_workflow_step_duration_seconds_bucket{workflow="booking",step="charge"')
    assert.same({ 0, 1 }, { buckets['le="0.025"'], buckets['le="+Inf"'] })
  end)

  it("have a bounded number of histograms, whatever the names of their steps #slow", function()
    local m = start("m", true)
    m:eval([[
      local steps = {}
      for i = 1, 50 do steps[i] = "mail-" .. i end
      for i = 1, 60 do steps[50 + i] = "x" .. i end
      assert(booking:start("a", { steps = steps }) and booking:result("a", { wait = 600 }))]])
    local counts = series(m, 'holt_workflow_step_duration_seconds_count{workflow="booking"')
    assert.same({ 50, 1, nil, 11 }, { counts['step="mail-*"'], counts['step="x49"'], counts['step="x50"'], counts['step="(other)"'] })
  end)

  it("are told once as stuck, and never as dead letters or as a backlog #slow", function()
    test.expect_error("secret bug")
    local m = start("m", true)
    local c = start("c", false, { client = true, connect = m })
    start_runs(m)
    local command = "holt workflow runs booking --state stuck"
    for _, node in ipairs({ m, c }) do
      local state = test.wait_until(function()
        local found = get(node, "/dashboard/state"):json()
        return (found.workflows.list[1] or {}).stuck == 1 and found
      end)
      local codes = {}
      for _, alert in ipairs(state.alerts) do
        codes[#codes + 1] = alert.code
      end
      assert.same({ { "stuck_runs" }, 0 }, { codes, state.queues.count })
      assert.equal(("Workflow 'booking' has 1 stuck run; `%s` tells why"):format(command), state.alerts[1].message)
    end
    local status = m:holt("status")
    assert.equal(0, status:wait())
    assert.matches("\nworkflow booking: 0 running, 2 waiting, 1 stuck; see: " .. command, status:output("stdout"), 1, true)
    assert.not_matches("\nqueue ", status:output("stdout"))
    local why = test.holt("workflow", "runs", "booking", "--state", "stuck", "--control", m.control)
    assert.equal(0, why:wait())
    assert.matches("secret%-stuck.*secret bug", why:output("stdout"))
    assert.equal(1, select(2, m:output():gsub("run secret%-stuck of workflow 'booking' is stuck[^\n]*secret bug", "")))
    assert.not_matches("dead letter", m:output())
    assert.same({}, series(m, 'holt_queue_oldest_job_age_seconds{queue="workflow.booking.jobs'))
    local jobs = series(m, 'holt_queue_jobs{queue="workflow.booking.jobs"')
    assert.same({ 2 }, { jobs['state="delayed"'], jobs['state="dead"'] })
  end)

  test.sim("raise an alert when they fail or lack a worker, not when they wait #slow", { script = test.write("a.lua", [[
    node = require("holt").node { cluster = { members = 3 } }
    local state = require("holt.monitor.dashboard")(node)["/dashboard/state"]
    function alerts()
      return require("holt.util.lists").pluck(select(2, state(nil, require("holt.monitor.privacy").ALL)).alerts, "message")
    end
    booking = node:workflow("booking", { backoff = 1000 }, function(w, is_failing)
      w:step("charge", function() return not is_failing or nil, is_failing and "declined" or nil end)
      w:wait("review")
    end)]]), nodes = 3, seeds = 1 }, function(s)
    s:ready()
    s:eval("n1", "assert(booking:start('a', false))")
    s:run(100)
    assert.same({}, s:eval("n2", "return alerts()"))
    s:eval("n1", "assert(booking:start('b', true) and node:workflow('orphan'):start('c'))")
    s:run(20)
    assert.same({ "Workflow 'booking' has 1 failing run; `holt workflow runs booking --state failing` tells why",
      "Workflow 'orphan' has 1 ready run and no worker" }, s:eval("n2", "return alerts()"))
  end)

  it("show no id, value, step or error to a visitor who may not read them #slow", function()
    test.expect_error("secret bug")
    local booker, mailer = ("b"):rep(64), ("m"):rep(64)
    local tokens = ("booker %s allow read workflow.booking.>\nmailer %s allow write mail\n"):format(booker, mailer)
    local m = start("m", true, {}, test.write("tokens", tokens))
    start_runs(m)
    local function shown_to(token)
      local text = ""
      for _, path in ipairs({ "/status", "/metrics", "/dashboard/state", "/dashboard/runs?name=booking",
        "/dashboard/run?name=booking&id=secret-stuck", "/dashboard/run?name=booking&id=secret-1" }) do
        text = text .. get(m, path, token).body
      end
      return text
    end
    assert.not_matches("secret", shown_to(nil))
    assert.not_matches("secret", shown_to(mailer))
    for _, secret in ipairs({ "secret-2", "secret bug", 'step="to-secret"' }) do
      assert.matches(secret, shown_to(booker), 1, true)
    end
    assert.equal(0, get(m, "/dashboard/state", mailer):json().workflows.count)
    assert.equal(1, series(m, 'holt_workflow_runs{workflow="booking"')['state="stuck"'])
    assert.same({ [""] = 2 }, series(m, 'holt_workflow_step_duration_seconds_count{workflow="booking"'))
  end)
end)
