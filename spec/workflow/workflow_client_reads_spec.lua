-- A client's worker gets a run with its lease, and a waiter gets the result with its wake-up. Where that is not possible, they read.
local flows = require("spec.helper.flows")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { cluster = { name = "shop", members = 1 } }'
local CLIENT = 'holt = require "holt" node = holt.node { request_timeout = 60, cluster = { name = "shop", client = true } } '

-- `outcome(id, input)` starts a run, and gives its result and how often the client has read entries of that run.
local FLOW = [[
  local core, reads = require "holt.core", {}
  local client_ask = core.client_ask
  function core.client_ask(own, timeout, question, ...)
    if select(2, core.msgpack_decode(question)):find("^reads%.") then
      reads[#reads + 1] = question
    end
    return client_ask(own, timeout, question, ...)
  end
  flow = node:workflow("flow", function(w, input)
    local text = w:step("text", function() return ("x"):rep(input.bytes) end)
    w:sleep("pause", 0.01)
    if input.why then
      return nil, input.why
    end
    return #text
  end)
  function outcome(id, input)
    assert(flow:start(id, input))
    local is_done, value = flow:result(id, { wait = 30 })
    local count = 0
    for _, question in ipairs(reads) do
      count = count + (question:find(":" .. id, 1, true) and 1 or 0)
    end
    return { is_done, value, count }
  end
]]

local function keys(verb, name, ...)
  local words = { "keys", verb, "--dir", test.folder() .. "/keys", name }
  for _, rule in ipairs({ ... }) do
    table.move({ "--allow", rule }, 1, 2, #words + 1, words)
  end
  local program = test.holt(words)
  assert.equal(0, program:wait(), program:output())
  return "--keys=" .. program:output("stdout")
end

local function start_client(name, member, script, flag)
  local client = test.start { name = name, connect = { member }, listen = false, script = CLIENT .. script, flags = { flag } }
  client:wait_for("node:barrier(1)")
  return client
end

describe("a client that works on runs and waits for them", function()
  it("reads neither a run nor its result or error", function()
    flows.at_client(FLOW, function(s, at)
      assert.same({ true, 3, 0 }, s:eval(at, "return outcome('good', { bytes = 3 })"))
      assert.same({ false, "sold out", 0 }, s:eval(at, "return outcome('bad', { bytes = 3, why = 'sold out' })"))
    end)
  end)

  it("reads a run that has grown too large to come with its lease", function()
    flows.at_client(FLOW, function(s, at)
      assert.same({ true, 20000, 1 }, s:eval(at, "return outcome('large', { bytes = 20000 })"))
    end)
  end)

  it("notices a signal or a cancel that comes after the entries were sent", function()
    local script = [[
      local core = require "holt.core"
      local run_entries = core.run_entries
      in_gap, steps = {}, {}
      function core.run_entries(box, id, fence)
        local act = in_gap[id]
        in_gap[id] = nil
        assert(not act or act())
        return assert(run_entries(box, id, fence))
      end
      flow = node:workflow("flow", function(w, id)
        w:step("first", function() end)
        w:step("second", function() steps[#steps + 1] = id end)
        return (select(2, w:wait("go")))
      end)]]
    flows.at_client(script, function(s, at)
      assert.same({ true, 7 }, s:eval(at, [[
        function in_gap.a() return flow:signal("a", "go", 7) end
        assert(flow:start("a", "a"))
        return { flow:result("a", { wait = 30 }) }]]))
      assert.same({ false, "canceled", { "a" } }, s:eval(at, [[
        function in_gap.b() return flow:cancel("b") end
        assert(flow:start("b", "b"))
        return { flow:result("b", { wait = 30 }), flow:get("b").state, steps }]]))
    end)
  end)

  it("goes on after more leases than it keeps runs for, which no worker has taken", function()
    flows.at_client("flow = node:workflow('flow')", function(s, at)
      assert.same({ false, true }, s:eval(at, [[
        local core, jobs, runs = require "holt.core", {}, flow.store.runs
        for i = 1, 200 do
          assert(flow:start("run " .. i, ("x"):rep(15000)))
          jobs[i] = assert(flow.store.jobs:reserve { visibility = 3600 })
        end
        local function is_kept(job) return core.run_entries(runs[1], job.id, job.fence) ~= nil end
        return { is_kept(jobs[1]), is_kept(jobs[200]) }]]))
    end)
  end)

  it("gets nothing of a run that it may not read", function()
    keys("init")
    local member = test.start { name = "m", script = MEMBER, flags = { keys("issue", "m") } }
    member:eval("flow = node:workflow('flow') assert(flow:start('r', 'secret'))")
    local script = "core = require 'holt.core' jobs, runs = node:queue('workflow.flow.jobs'), node:workflow('flow').store.runs"
    local only_jobs = keys("issue", "c", "use shop", "write workflow.flow.jobs", "write workflow.flow.jobs.dead")
    local client = start_client("c", member, script, only_jobs)
    assert.same({ id = "r" }, client:eval([[
      job = assert(jobs:reserve())
      return { id = job.id, entries = core.run_entries(runs[1], job.id, job.fence) }]]))
    assert.same({ { state = "unknown" } }, client:eval([[
      assert(job:ack())
      return node.backend.results(jobs, { "r" }, 0, 10, runs, "open:r\0")]]))
  end)

  it("gets results and errors through its member if it may only produce", function()
    keys("init")
    local script = MEMBER .. " node:workflow('flow', function(_, input) return input.value, input.why end)"
    local member = test.start { name = "m", script = script, flags = { keys("issue", "m") } }
    local client = start_client("c", member, "flow = node:workflow('flow')", keys("issue", "c", "use shop", "produce workflow.flow.>"))
    assert.same({ true, 7 }, client:eval("assert(flow:start('good', { value = 7 })) return { flow:result('good', { wait = 30 }) }"))
    assert.same({ false, "no" }, client:eval("assert(flow:start('bad', { why = 'no' })) return { flow:result('bad', { wait = 30 }) }"))
    assert.not_matches("may not", member:output() .. client:output())
  end)
end)
