local flows = require("spec.helper.flows")

local OLD = [[flow = node:workflow("flow", function(w)
  w:step("charge", function() did("charge") end)
  w:wait("go")
  return "old"
end)]]
local RENAMED = [[flow = node:workflow("flow", function(w)
  w:step("pay", function() did("pay") end)
  w:wait("go")
end)]]
local VERSIONED = [[flow = node:workflow("flow", { version = 2 }, function(w)
  local name = w.version < 2 and "charge" or "pay"
  w:step(name, function() did(name) end)
  w:wait("go")
  return "new"
end)]]

describe("a deploy", function()
  local function with_waiting_run(f, given)
    flows.at_member(OLD, function(s, at)
      s:eval(at, "flow:start('r')")
      flows.await(s, at, "r", "waiting")
      f(s, at)
    end, given)
  end

  for _, clients in ipairs({ 0, 1 }) do
    it(("is refused if it does not fit an open run, at a %s #slow"):format(clients > 0 and "client" or "member"), function()
      with_waiting_run(function(s, at)
        for code, text in pairs({
          [RENAMED] = "flow.lua:2: run 'r' of workflow 'flow' would be stuck: the code reaches step 'pay' before the recorded step",
          [OLD:gsub("w:step", "w:txn")] = "'charge' is recorded as a step, but the code has it as a transaction",
          [OLD:gsub('w:wait%("go"%)', "")] = "the code reaches its end before the recorded wait 'go'",
          [OLD:gsub('w:wait', "w:wiat")] = "the code raises an error",
        }) do
          local ok, err = s:reload(at, { script = flows.script("next.lua", code) })
          assert.is_nil(ok)
          assert.matches(text, tostring(err.message or err), 1, true)
        end
        s:eval(at, "flow:signal('r', 'go')")
        assert.equal("old", flows.await(s, at, "r", "done").result)
        assert(s:reload(at, { script = flows.script("next.lua", RENAMED) }))
        assert.same({ "charge" }, flows.done(s))
      end, { clients = clients > 0 and clients or nil, errors = "ignore" })
    end)
  end

  it("lets open runs go on under new code, and keeps newer runs from older code", function()
    with_waiting_run(function(s)
      assert(s:reload("n2", { script = flows.script("next.lua", VERSIONED) }))
      s:eval("n2", "for i = 1, 6 do flow:start('new' .. i) flow:signal('new' .. i, 'go') end")
      for i = 1, 6 do
        assert.equal("new", flows.await(s, "n1", "new" .. i, "done").result)
      end
      for _, name in ipairs({ "n1", "n3" }) do
        assert(s:reload(name, { script = flows.script("next.lua", VERSIONED) }))
      end
      s:eval("n1", "flow:signal('r', 'go')")
      local run = flows.await(s, "n1", "r", "done")
      assert.same({ "new", 1 }, { run.result, run.version })
      assert.same({ charge = 1, pay = 6 }, flows.counts(s))
    end)
  end)

  it("of older code tells of the runs that it cannot work on, and logs no warning", function()
    flows.at_member(VERSIONED, function(s, at)
      s:eval(at, "flow:start('r')")
      flows.await(s, at, "r", "waiting")
      assert.equal(2, s:eval(at, "flow:runs()().version"))
      for _, name in ipairs(s.nodes) do
        assert.matches("run 'r' has version 2", s:reload(name, { script = flows.script("old.lua", OLD) })[1], 1, true)
      end
      s:restart(at)
      s:ready()
      s:run(1)
      s:eval(at, "flow:signal('r', 'go')")
      assert.matches("run 'r' needs version 2, and this node has 1", flows.await(s, at, "r", "stuck").error, 1, true)
      assert.not_matches("warn[^\n]*version 2", s:output("n1") .. s:output("n2") .. s:output("n3"))
    end)
  end)

  it("that has the version of a stuck run, but lacks its step, names that step #slow", function()
    flows.at_member(VERSIONED, function(s, at)
      local function deploy(code)
        for _, name in ipairs(s.nodes) do
          assert(s:reload(name, { script = flows.script("next.lua", code) }))
        end
      end
      s:eval(at, "flow:start('r')")
      flows.await(s, at, "r", "waiting")
      deploy(OLD)
      s:eval(at, "flow:signal('r', 'go')")
      assert.matches("needs version 2", flows.await(s, at, "r", "stuck").error, 1, true)
      deploy((VERSIONED:gsub('"pay"', '"bill"')))
      s:run(5)
      assert.matches("reaches step 'bill' before the recorded step 'pay'", flows.await(s, at, "r", "stuck").error, 1, true)
      deploy(VERSIONED)
      flows.await(s, at, "r", "done")
      assert.same({ "pay" }, flows.done(s))
    end)
  end)

  it("without a reload leaves a run stuck that it does not fit, and repeats no step", function()
    with_waiting_run(function(s, at)
      local function replace(code)
        for _, name in ipairs(s.nodes) do
          s:eval(name, "flow:close()")
        end
        s:eval(at, function() return assert(load(code, "@next.lua"))() end)
      end
      replace(RENAMED)
      s:eval(at, "flow:signal('r', 'go')")
      assert.matches("next.lua:2: the code reaches step 'pay' before", flows.await(s, at, "r", "stuck").error, 1, true)
      replace(VERSIONED)
      s:eval(at, "flow:retry('r')")
      assert.equal("new", flows.await(s, at, "r", "done").result)
      assert.same({ "charge" }, flows.done(s))
    end)
  end)
end)

describe("workers:pause", function()
  it("leaves the jobs to other nodes for that time", function()
    flows.at_member([[workers = node:queue("q"):work(function(n) did(node.name .. " " .. n) end)]], function(s)
      s:eval("n1", "workers:pause(5)")
      s:eval("n2", "workers:pause(5)")
      s:eval("n1", "node:queue('q'):put(1) holt.sleep(1)")
      s:eval("n3", "workers:close()")
      s:eval("n2", "workers:close() node:queue('q'):put(2) holt.sleep(3)")
      assert.same({ "n3 1" }, flows.done(s))
      s:run(2)
      assert.same({ "n1 2", "n3 1" }, flows.done(s))
    end)
  end)
end)
