-- The results of the jobs of runs in a full state: none is lost, no job is repeated, and the state stays below its ceiling.
-- Tags: sample=3
local flows = require("spec.helper.flows")
local seeds = require("spec.helper.seeds")

local QUOTA = 256 << 10
local CEILING = QUOTA + (4 << 20)

describe("a job's result that finds the state above its ceiling", function()
  local WORKERS = {
    ["returns it"] = "return result",
    ["acknowledges with it"] = "assert(job:ack { result = result })",
    ["overlooks that its acknowledgement has failed"] = "job:ack { result = result, timeout = 1 }",
    ["raises the error of its acknowledgement"] = "assert(job:ack { result = result, timeout = 1 })",
  }
  for _, place in ipairs { "at_member", "at_client" } do
    for name, code in pairs(WORKERS) do
      it(("is written later by a worker that %s (%s)"):format(name, place), function()
        flows[place]([[
          renders = node:queue("renders", { attempts = 1, visibility = 2, timeout = 5 })
          flow = node:workflow("flow", function(w) return #w:job("render", renders, 1) end)]], function(s, at)
          s:eval(at, "flow:start('a'); holt.sleep(1)")
          s:eval("n1", "for i = 1, 9 do node:map('ballast'):set(i, ('x'):rep(500000)) end")
          assert(s:eval("n1", "return node:set_quota(...)", QUOTA))
          s:eval(at, ("local _ = renders:work(function(_, job) did('render') local result = ('x'):rep(60000) %s end)"):format(code))
          s:run(12)
          assert.equal("waiting", s:eval(at, "flow:get('a').state"))
          assert.matches("job flow/a/render waits with its result", s:output(at))
          s:eval(at, "node:map('ballast'):clear()")
          assert.equal(60000, flows.await(s, at, "a", "done").result)
          assert.same({ "render" }, flows.done(s))
        end, { errors = "ignore" })
      end)
    end
  end
end)

describe("a backlog of jobs whose results exceed the overdraft", function()
  local RUNS = 120
  local JOBS_MIN = 80 -- The results of so many jobs exceed the ceiling.
  local SCRIPT = [[
    renders, calls = node:queue("renders"), 0
    flow = node:workflow("flow", { keep = 1 }, function(w, number)
      %s
      for i = 1, %d do assert(#w:job("render " .. i, renders, i, %s) == 60000) end
      w:step("store", function() return ("x"):rep(60000) end)
    end)
    function work()
      renders:work({ workers = %d }, function()
        calls = calls + 1
        holt.sleep(%g)
        return ("x"):rep(60000)
      end)
    end]]
  local BACKLOGS = {
    ["one job a run, all leased at once"] = { jobs = 1, workers = RUNS, seconds = 1 },
    ["three jobs a run and one worker"] = { jobs = 3, workers = 1, seconds = 0 },
    ["three jobs a run, all leased at once"] = { jobs = 3, workers = RUNS, seconds = 0.2 },
    ["slow jobs with keys and tenants"] = { jobs = 2, workers = 8, seconds = 3, options = "{ key = w.id, tenant = 't' .. number % 3 }" },
    ["jobs that wait for a key of their own run"] = { jobs = 1, earlier = 2, workers = 4, seconds = 0.2 },
  }
  local EARLIER = "w:join { w:put('a', renders, 0, { key = w.id }), w:put('b', renders, 0, { key = w.id }) }"
  for name, backlog in pairs(BACKLOGS) do
    it("drains with " .. name .. " #slow", function()
      local jobs_per_run = backlog.jobs + (backlog.earlier or 0)
      local runs = seeds.sample_of(RUNS, jobs_per_run == 1 and JOBS_MIN or JOBS_MIN // 2)
      local first = backlog.earlier and EARLIER or ""
      local script = SCRIPT:format(first, backlog.jobs, backlog.options or "{}", backlog.workers, backlog.seconds)
      flows.at_client(script, function(s, at)
        s:eval(at, "for i = 1, ... do assert(flow:start('r/' .. i, i)) end holt.sleep(2)", runs)
        assert(s:eval("n1", "return node:set_quota(...)", QUOTA))
        s:eval(at, "work()")
        local counts
        for _ = 1, 1000 do
          s:run(1)
          assert.is_true(s:eval("n1", "node:status().cluster.state_bytes") <= CEILING)
          counts = s:eval(at, "flow:counts()")
          if counts.running + counts.waiting == 0 then
            break
          end
        end
        assert.same({ 0, 0, 0 }, { counts.running, counts.waiting, counts.stuck })
        assert.equal(runs * jobs_per_run, s:eval(at, "calls"))
      end)
    end)
  end
end)

describe("a worker that holds a result", function()
  local SCRIPT = [[
    renders = node:queue("renders", { attempts = 1, visibility = 2 })
    flow = node:workflow("flow", function(w) return #w:job("render", renders, 1) end)
    renders:work(function() did("render") holt.sleep(3) return ("x"):rep(60000) end)]]
  for event, calls in pairs { reload = 1, stop = 2 } do
    it("lets the run end after a " .. event .. " #slow", function()
      flows.at_client(SCRIPT, function(s, at)
        s:eval(at, "flow:start('a'); holt.sleep(1)")
        s:eval("n1", "for i = 1, 9 do node:map('ballast'):set(i, ('x'):rep(500000)) end node:set_quota(...)", QUOTA)
        s:wait_output(at, "waits with its result")
        s[event](s, at)
        s:run(90)
        s:eval("n1", "node:map('ballast'):clear()")
        if event == "stop" then
          s:restart(at)
          s:ready()
        end
        assert.equal(60000, flows.await(s, at, "a", "done").result)
        assert.equal(calls, #flows.done(s))
      end)
    end)
  end
end)
