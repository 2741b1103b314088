-- The idempotency keys of what a run begins: children, jobs and other runs.
local flows = require("spec.helper.flows")

local FAMILY = [[
  slips = node:queue("slips")
  slips:work(function(_, job) did(job.unique_key) end)
  local child = node:workflow("child", { keep = 1 }, function(w)
    w:step("pay", function(step) did(step.key .. " " .. w.id) end)
    w:job("slip", slips, 1)
  end)
  names = { "ada", "bob" }
  flow = node:workflow("flow", { keep = 1 }, function(w, round)
    w:join(w:start("one", child))
    w:each("children", child, { 1, 1 })
    w:each("named", child, w:step("list", function() return names end), { id = function(name) return name .. round end })
    w:each("jobs", slips, { 1, 1 }, { collect = function(t, outcome) t:start(child, round .. "-" .. outcome.index) end })
    w:txn("txn", function(t) t:start(child, "txn" .. round) end)
    if round == 1 then w:again(2) end
  end)
  runs, jobs = node:map("workflow.flow.runs", { key_codec = "raw" }), node:queue("workflow.flow.jobs")]]
local KEYS = 2 * (8 * 2 + 2) -- Each round has eight children with two keys, and two jobs.

local function assert_keys(s, distinct, uses)
  assert.equal(distinct * uses, #flows.done(s))
  for key, count in pairs(flows.counts(s)) do
    assert.same({ 32, uses }, { #key:match("^%x*"), count })
  end
end

describe("the keys of children and jobs", function()
  it("are the same when an import makes their parent begin them again #slow", function()
    flows.at_member(FAMILY, function(s, at)
      s:eval(at, "flow:start('r', 1, { delay = 2 }); saved = { assert(runs:export()), (assert(jobs:export())) }")
      s:run(10)
      for _, name in ipairs(s.nodes) do
        s:eval(name, "names = { 'bob', 'ada' }")
      end
      s:eval(at, "assert(runs:import(saved[1])); assert(jobs:import(saved[2]))")
      s:run(10)
      assert_keys(s, KEYS, 2)
    end)
  end)

  it("differ between the runs of one id #slow", function()
    flows.at_client(FAMILY, function(s, at)
      for _ = 1, 2 do
        assert.is_true(s:eval(at, "flow:start('r', 1)"))
        s:run(10)
      end
      assert_keys(s, 2 * KEYS, 1)
    end)
  end)
end)

describe("the option key_seed", function()
  local SEEDED = [[
    slips = node:queue("slips")
    slips:work(function(_, job) did(job.unique_key) end)
    local function note(step) did(step.key) end
    local child = node:workflow("child", function(w) w:step("pay", note) end)
    local function bill(w, round)
      w:undo("refund", note)
      w:step("charge", note)
      w:join(w:start("one", child))
      w:job("slip", slips, 1)
      if not round then w:again(2) end
      return nil, "declined"
    end
    flow, other = node:workflow("flow", bill), node:workflow("other", bill)]]
  local COUNT = 2 * 3 + 1 -- Each round has a step, a child and a job. The last round has an undo.

  it("gives the same keys to all that a run does, however and under whichever id it is started", function()
    flows.at_client(SEEDED, function(s, at)
      assert.is_true(s:eval(at, "flow:start('a', nil, { key_seed = 'invoice-1' })"))
      s:run(3)
      s:eval(at, "assert(node:txn(function(t) t:start(flow, 'b', nil, { key_seed = 'invoice-1' }) end))")
      s:run(3)
      assert_keys(s, COUNT, 2)
    end)
  end)

  it("gives other keys for another seed or workflow, and must be a text", function()
    flows.at_member(SEEDED, function(s, at)
      s:eval(at, "flow:start('a', nil, { key_seed = '1' }); flow:start('b', nil, { key_seed = '2' })")
      s:eval(at, "other:start('a', nil, { key_seed = '1' })")
      s:run(3)
      assert_keys(s, 3 * COUNT, 1)
      for _, seed in ipairs({ "''", "17" }) do
        assert.matches("option 'key_seed'", s:eval(at, ("select(2, pcall(flow.start, flow, 'c', nil, { key_seed = %s }))"):format(seed)))
      end
    end)
  end)

  it("overrides the seed that a run's transaction gives, and derives a fixed key", function()
    flows.at_member([[
      paying = node:workflow("paying", function(w) w:step("pay", function(step) did(step.key) end) end)
      flow = node:workflow("flow", function(w)
        w:txn("begin", function(t) t:start(paying, w.id, nil, { key_seed = "invoice-1" }) end)
      end)]], function(s, at)
      s:eval(at, "flow:start('a')")
      s:run(3)
      assert.same({ "b0d5b4031ecfe7eeca4162addbcc8e16" }, flows.done(s)) -- Other systems remember keys, so no release may change this one.
    end)
  end)
end)

describe("the keys of runs that begin with t:ack of an entry", function()
  it("are the same when the cluster has forgotten the acknowledgement, and differ between entries", function()
    flows.at_member([[
      log = assert(node:journal("j", { codec = "json" }))
      flow = node:workflow("flow", { keep = 1 }, function(w) w:step("pay", function(step) did(step.key) end) end)
      function begin(_, entry)
        assert(node:txn(function(t)
          t:start(flow, "before")
          t:ack(entry)
          t:start(flow, "after")
        end))
      end]], function(s, at)
      local function run(code)
        s:eval(at, code)
        s:run(10)
      end
      run("log:on('E', begin, { group = 'g', from = 'start' }); assert(log:emit('E', 1))")
      run("log:off('E', begin)")
      run("assert(log:drop_place('E', { group = 'g' })); log:on('E', begin, { group = 'g', from = 'start' })")
      assert_keys(s, 2, 2)
      run("assert(log:emit('E', 1))")
      local done, counts = flows.done(s), flows.counts(s)
      assert.same({ 1, 1 }, { counts[done[5]], counts[done[6]] })
    end)
  end)
end)

describe("job.unique_key", function()
  it("lasts through imports, a dead letter and its retry", function()
    flows.at_member([[
      slips = node:queue("slips", { attempts = 5 })
      flow = node:workflow("flow", function(w) w:put("slip", slips, 1) end)
      function take()
        job = assert(slips:reserve { wait = 5 })
        did(job.unique_key)
        return job.id
      end]], function(s, at)
      s:eval(at, "flow:start('r')")
      assert.equal("flow/r/slip", s:eval(at, "take()"))
      s:eval(at, "job:snooze(0); assert(slips:import(slips:export())); take(); job:fail('no')")
      s:run(2)
      s:eval(at, "local dead = node:queue('slips.dead'); assert(dead:import(dead:export())); assert(slips:retry())")
      assert.equal("flow/r/slip", s:eval(at, "take()"))
      assert_keys(s, 1, 3)
    end, { errors = "ignore" })
  end)

  it("is named by the error that a read of job.idempotency_key raises", function()
    flows.at_member([[
      slips = node:queue("slips")
      flow = node:workflow("flow", function(w) w:put("slip", slips, 1) end)
      function key_of(job)
        return job.idempotency_key
      end]], function(s, at)
      s:eval(at, "flow:start('r'); slips:put(1)")
      for _ = 1, 2 do
        local _, message = s:eval(at, "return pcall(key_of, assert(slips:reserve { wait = 5 }))")
        assert.matches("lua:%d+: a job has no idempotency_key; give job.unique_key .* job.id", message)
      end
    end)
  end)
end)
