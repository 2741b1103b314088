-- Tags: sample=5
local flows = require("spec.helper.flows")

-- Each deploy closes the node's workflow and declares it anew, as a restart does.
local SCRIPT = [[
function deploy(steps, options)
  if flow then flow:close() end
  flow = node:workflow("flow", options, function(w)
    for name in steps:gmatch("%S+") do
      w:step(name, function() did(w.id .. " " .. name) end)
    end
    w:wait("go")
    return w:step("last", function() return { node = node.name, place = node:counter("places"):add(1) } end)
  end)
end]]

local function at_cluster(f)
  flows.at_member(SCRIPT, f, { clients = 1, errors = "ignore" })
end

local function deploy(s, at, steps, options)
  s:eval(at, "deploy(...)", steps, options)
end

local function revision(s)
  return s:eval("n1", "node:map('probe'):set('a', 1) return node:map('probe'):entry('a').revision")
end

-- Runs r1, r2, … have the step "charge" and their signal, and the only worker, n1, lacks that step.
local function park(s, count, start_options, options)
  deploy(s, "n1", "charge", options)
  s:eval("n1", "local count, options = ... for i = 1, count do flow:start('r' .. i, nil, options) end", count, start_options)
  s:run(20)
  deploy(s, "n1", "pay", options)
  s:eval("n1", "for i = 1, ... do flow:signal('r' .. i, 'go') end", count)
  s:run(20)
end

describe("a misfit", function()
  for _, at in ipairs({ "n2", "c1" }) do
    it(("is stuck without a write, and goes on at %s while a nearer worker does not fit #slow"):format(at), function()
      at_cluster(function(s)
        park(s, 150)
        assert.equal(150, s:eval("n1", "flow:counts().stuck"))
        local before = revision(s)
        s:run(600)
        assert.is_true(revision(s) - before < 5)
        deploy(s, at, "charge")
        for i = 1, 150 do
          assert.equal(at, flows.await(s, "n1", "r" .. i, "done").result.node)
        end
        assert.equal(150, #flows.done(s))
        assert.is_true(revision(s) - before < 7 * 150)
      end)
    end)
  end

  it("reaches a worker that was there before, also for its version", function()
    at_cluster(function(s)
      deploy(s, "n1", "charge")
      deploy(s, "c1", "pay", { version = 2 })
      for round = 1, 3 do
        s:eval("c1", "flow:start(...) holt.sleep(1) flow:signal(..., 'go')", "r" .. round)
        assert.equal("c1", flows.await(s, "n1", "r" .. round, "done").result.node)
      end
    end)
  end)

  for _, at in ipairs({ "n2", "c1" }) do
    it(("of a higher version ends no wait for its result at %s"):format(at), function()
      at_cluster(function(s)
        deploy(s, "n1", "charge")
        s:eval(at, "flow = node:workflow('flow', { version = 2 }) flow:start('r') flow:signal('r', 'go')")
        flows.await(s, "n1", "r", "stuck")
        assert.equal("timeout", s:eval(at, "select(2, flow:result('r', { wait = 8 })).code"))
        s:eval(at, "holt.go(function() is_done = flow:result('r', { wait = 60 }) end) holt.sleep(8)")
        deploy(s, "n1", "charge", { version = 2 })
        s:run(5)
        assert.is_true(s:eval(at, "is_done"))
      end)
    end)
  end

  it("is logged once for many, and is the answer to a wait only if no worker takes it", function()
    at_cluster(function(s)
      park(s, 20)
      local log = s:output("n1") .. s:output("n2") .. s:output("n3")
      assert.equal(1, select(2, log:gsub("is stuck", "")))
      assert.equal("stuck", s:eval("n1", "select(2, flow:result('r1', { wait = 3600 })).code"))
      s:eval("n1", "holt.go(function() is_done = flow:result('r1', { wait = 60 }) end) holt.sleep(1)")
      deploy(s, "c1", "charge")
      s:run(5)
      assert.is_true(s:eval("n1", "is_done"))
    end)
  end)

  it("is not overtaken by later runs of its key, also after a retry and a restart", function()
    at_cluster(function(s)
      park(s, 3, { key = "ada" })
      s:eval("n1", "flow:retry()")
      s:restart("n2")
      s:run(10)
      assert.same({ "r1 charge" }, flows.done(s))
      deploy(s, "c1", "charge")
      for i = 1, 3 do
        assert.equal(i, flows.await(s, "n1", "r" .. i, "done").result.place)
      end
    end)
  end)

  for _, code in ipairs({ "flow:cancel('r1', { force = true })", "dead:clear()", "dead:destroy()", "dead:pop()" }) do
    it("frees its key after " .. code, function()
      at_cluster(function(s)
        park(s, 2, { key = "ada" })
        s:eval("n1", "local dead = node:queue('workflow.flow.jobs.dead') " .. code)
        flows.await(s, "n1", "r2", "done")
      end)
    end)
  end

  it("keeps its key when a copy of its letter leaves another queue", function()
    at_cluster(function(s)
      park(s, 2, { key = "ada" })
      for _, verb in ipairs({ "pop", "clear", "destroy" }) do
        s:eval("n1", [[local copy = node:queue("copy")
          assert(copy:import(node:queue("workflow.flow.jobs.dead"):export()))
          assert(copy[...](copy))]], verb)
        s:run(2)
        assert.same({ "r1 charge" }, flows.done(s))
      end
    end)
  end)

  for _, options in ipairs({ { rate = 5 }, { per_tenant = { rate = 5, workers = 1 } } }) do
    it(("keeps to the option %s, at a cost that grows with the runs #slow"):format(next(options)), function()
      local entries = {}
      for _, count in ipairs({ 30, 90 }) do
        at_cluster(function(s)
          park(s, count, { tenant = "acme" }, options)
          local before, began = revision(s), s:now()
          deploy(s, "c1", "charge", options)
          -- A refused tenant backs off for up to 30 s, so one run may take longer than flows.await waits.
          while s:eval("n1", "node:counter('places'):get()") < count and s:now() < began + 90 do
            s:run(0.5)
          end
          for i = 1, count do
            flows.await(s, "n1", "r" .. i, "done")
          end
          assert.is_true(s:now() - began > count / 6)
          entries[count] = revision(s) - before
        end)
      end
      assert.is_true(entries[90] < 4 * entries[30], ("%d and %d entries"):format(entries[30], entries[90]))
    end)
  end

  it("waits for the end of a pause", function()
    at_cluster(function(s)
      park(s, 1)
      s:eval("n1", "node:queue('workflow.flow.jobs'):pause()")
      deploy(s, "c1", "charge")
      s:run(60)
      assert.equal("running", s:eval("n1", "flow:get('r1').state"))
      s:eval("n1", "node:queue('workflow.flow.jobs'):resume()")
      flows.await(s, "n1", "r1", "done")
    end)
  end)

  it("does not go round if only a call in an undo does not fit", function()
    flows.at_member([[kind = "step"
      flow = node:workflow("flow", { attempts = 1 }, function(w)
        w:undo("undo", function() w[kind](w, "inner", function() end) error("not yet") end)
        return nil, "failed"
      end)]], function(s)
      s:eval("n1", "flow:start('r')")
      flows.await(s, "n1", "r", "stuck")
      for _, name in ipairs(s.nodes) do
        s:eval(name, "kind = 'txn'")
      end
      s:eval("n1", "flow:retry('r') holt.sleep(5)")
      local before = revision(s)
      s:run(60)
      assert.is_true(revision(s) - before < 5)
    end, { errors = "ignore" })
  end)
end)

describe("new code", function()
  local function script(line)
    return ([[flow = node:workflow("flow", function(w)
      %s
      w:step("charge", function() did("charge") end)
      w:wait("go")
    end)]]):format(line)
  end
  local TAX = [[w:step("tax", function() did("tax") end)]]

  local function with_run(f)
    flows.at_client(script(""), function(s)
      s:eval("c1", "flow:start('before')")
      flows.await(s, "c1", "before", "waiting")
      f(s, function(line, is_forced)
        return s:reload("c1", { script = flows.script("next.lua", script(line)), force = is_forced })
      end)
    end, { errors = "ignore" })
  end

  it("is accepted by force, is reported at a start, and is taken back with w:has", function()
    with_run(function(s, reload)
      assert.equal("stuck", select(2, reload(TAX)).code)
      assert.matches("run 'before' of workflow 'flow' would be stuck", reload(TAX, true)[1], 1, true)
      s:restart("c1")
      s:run(5)
      assert.matches("run 'before' of workflow 'flow' would be stuck", s:output("c1"), 1, true)
      s:eval("c1", "flow:start('during') flow:signal('before', 'go')")
      flows.await(s, "c1", "during", "waiting")
      flows.await(s, "c1", "before", "stuck")
      assert.same({}, reload(("if w:has('tax') then %s end"):format(TAX)))
      s:eval("c1", "flow:signal('during', 'go')")
      flows.await(s, "c1", "before", "done")
      flows.await(s, "c1", "during", "done")
      assert.same({ charge = 2, tax = 1 }, flows.counts(s))
    end)
  end)

  for _, ending in ipairs({ { "flow:signal('before', 'go')", "done" }, { "flow:cancel('before')", "canceled" } }) do
    it("that raises an error outside a step has failed an attempt, and the run is later " .. ending[2], function()
      with_run(function(s, reload)
        assert(reload("assert(settings)", true))
        s:eval("c1", ending[1])
        s:run(2)
        local counts = s:eval("c1", "flow:counts()")
        assert.same({ 0, 1 }, { counts.stuck, counts.failing })
        s:eval("c1", "settings = {}")
        flows.await(s, "c1", "before", ending[2])
      end)
    end)
  end

  for _, line in ipairs({ "", (TAX:gsub("w:step", "w:txn")) }) do
    it(("goes on after a skip if it %s the step"):format(line == "" and "lacks" or "has a transaction for"), function()
      with_run(function(s, reload)
        assert(reload(TAX, true))
        s:eval("c1", "flow:start('during') holt.sleep(1)")
        assert(reload(line, true))
        s:eval("c1", "flow:signal('during', 'go')")
        assert.equal("code", flows.await(s, "c1", "during", "stuck").held_by.kind)
        assert.equal("not_found", s:eval("c1", "select(2, flow:retry('during', { skip = 'tip' })).code"))
        assert.equal(1, s:eval("c1", "flow:retry { skip = 'tax' }"))
        flows.await(s, "c1", "during", "done")
        assert.same({ charge = 2, tax = 1 }, flows.counts(s))
      end)
    end)
  end

  it("takes a misfit once its settings are there", function()
    with_run(function(s, reload)
      assert(reload(TAX, true))
      s:eval("c1", "flow:signal('before', 'go')")
      flows.await(s, "c1", "before", "stuck")
      assert(reload("assert(settings)"))
      s:eval("c1", "holt.sleep(10) settings = {}")
      flows.await(s, "c1", "before", "done")
    end)
  end)

  it("says when it was checked against a sample #slow", function()
    with_run(function(s, reload)
      s:eval("n1", "assert(node:txn(function(t) for i = 1, 1100 do t:start(node:workflow('flow'), 'r' .. i, 0, { delay = 99 }) end end))")
      assert.matches("only a sample was checked, %d+ of 1101 open runs", reload("")[1])
    end)
  end)
end)
