-- The name of a step is stored before it begins. So after the death of a worker, changed code that reaches that step fits the run.
-- Tags: sample=4
local flows = require("spec.helper.flows")
local test = require("holt.test")

-- The effect that the run's input names hangs, until a start with `is_mended`. Only c1 has workers.
local function script(body)
  return ([[
    holt = require "holt"
    is_mended = ...
    node = holt.node { cluster = { members = 1 } }
    if node.name == "n1" then return end
    local function effect(name, input)
      return function()
        print("did " .. name .. ";")
        if input == name and not is_mended then holt.sleep(1000) end
      end
    end
    local slips = node:queue("slips")
    slips:work(function() end)
    local item = node:workflow("item", { visibility = 2 }, function(w, input) w:step("pay", effect("pay", input)) end)
    flow = node:workflow("flow", { visibility = 2, workers = 1 }, function(w, input)
      local function step(name) w:step(name, effect(name, input)) end
      %s
    end)]]):format(body)
end

local function scenario(body, f)
  test.sim("next step", { script = test.write("old.lua", script(body)), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    f(s)
  end)
end

local function complete(s, id)
  s:eval("c1", "assert(flow:start(...))", id)
  flows.await(s, "c1", id, "done")
end

local function hang_in_pay(s)
  local before = flows.counts(s).pay
  s:eval("c1", "assert(flow:start('r', 'pay'))")
  s:wait_until("the payment has begun", function() return flows.counts(s).pay ~= before end)
end

-- The worker is killed, and starts with this body and a new comment.
local function replace(s, body)
  s:crash("c1")
  assert(s:deploy(test.write("new.lua", script(body) .. " -- release 2"), { by = "restart", nodes = "c1" }))
  s:restart("c1", { args = { "mended" } })
  s:ready()
end

local TWO_STEPS = [[step("open"); step("pay")]]
local BRANCHES = [[step("open"); step(input or "mail")]]
local ONLY_MAIL = [[step("open"); step("mail")]]
local IN_UNDO = [[w:undo("back", function() %s end); step("open"); return nil, "no"]]

describe("a run goes on without a warning after a crash and a new comment", function()
  for place, case in pairs({
    ["in its first step"] = { [[step("pay")]] },
    ["in a later step"] = { TWO_STEPS },
    ["in the step that has followed last time"] = { TWO_STEPS, is_second = true },
    ["in another step than has followed last time"] = { BRANCHES, is_second = true },
    ["after a retried step"] = { [[w:step("try", function(try) return try.attempt > 1 or nil, "no" end); step("pay")]] },
    ["after a transaction"] = { [[w:txn("book", function() end); step("pay")]], is_second = true },
    ["after a sleep"] = { [[step("open"); w:sleep("nap", 0.1); step("pay")]] },
    ["after a job"] = { [[w:job("slip", slips, 1); step("pay")]] },
    ["beside an open branch"] = { [[local slip = w:put("slip", slips, 1); step("pay"); w:join(slip)]] },
    ["in its second round"] = { [[if input == "pay" then step("open"); w:again("again") end; input = "pay"; step("pay")]] },
    ["in parallel children"] = { [[w:join { w:start("a", item, input), w:start("b", item, input) }]] },
    ["in an item of a fan-out"] = { [[w:each("all", item, { input })]] },
    ["in an undo"] = { IN_UNDO:format([[effect("pay", input)()]]), state = "failed" },
    ["in an undo of its second round"] = {
      [[if input == "pay" then w:again("again") end; ]] .. IN_UNDO:format([[effect("pay", "pay")()]]), state = "failed" },
    ["in a step of an undo"] = { IN_UNDO:format([[step("pay")]]), state = "failed" },
    ["after a step of an undo"] = { IN_UNDO:format([[step("ask"); effect("pay", input)()]]), state = "failed" },
  }) do
    it(place, function()
      scenario(case[1], function(s)
        if case.is_second then
          complete(s, "first")
        end
        hang_in_pay(s)
        replace(s, case[1])
        flows.await(s, "c1", "r", case.state or "done")
        assert.not_matches("other code", s:output("c1"))
      end)
    end)
  end

  for place, body in pairs({ ["before its first step"] = [[%s; step("open")]], ["after its last step"] = [[step("open"); %s]] }) do
    it(place, function()
      local code = body:format([[print("is here")]])
      scenario(code, function(s)
        complete(s, "first")
        s:delay(0.2, "c1")
        s:eval("n1", "assert(node:workflow('flow'):start('r'))")
        local printed = #s:output("c1")
        s:wait_until("the run is there", function() return s:output("c1"):find("is here", printed) end)
        s:cut("c1", "n1")
        s:run(3)
        s:heal()
        replace(s, code)
        flows.await(s, "c1", "r", "done")
        assert.same({ "open", "open" }, flows.done(s))
      end)
    end)
  end
end)

describe("the stored name of a step", function()
  it("leaves the run stuck under code that reaches the step which has followed last time, if another has begun", function()
    scenario(BRANCHES, function(s)
      complete(s, "first")
      hang_in_pay(s)
      replace(s, ONLY_MAIL)
      assert.matches("has stored 'pay'", flows.await(s, "c1", "r", "stuck").error)
    end)
  end)

  it("keeps a guard false for a step that the run has not taken", function()
    scenario([[if not input then step("coupon") end; step("pay")]], function(s)
      hang_in_pay(s)
      replace(s, [[if w:began("coupon") then step("coupon") end; step("pay")]])
      flows.await(s, "c1", "r", "done")
      assert.same({ "pay", "pay" }, flows.done(s))
    end)
  end)

  it("binds old code to the step that a guard has chosen after a crash between two steps, also without strict", function()
    local function lenient(name, body)
      return test.write(name, (script(body):gsub("workers = 1", "workers = 1, strict = false")))
    end
    local old = lenient("old.lua", [[step("open"); step("pay")]])
    local new = lenient("new.lua", [[step("open"); w:step(w:began("pay") and "pay" or "repay", function() return nil, "no answer" end)]])
    test.sim("next step", { script = old, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:delay(0.2, "c1")
      s:eval("n1", "assert(node:workflow('flow'):start('r'))")
      repeat
        s:run(0.05)
      until s:eval("n1", "node:workflow('flow'):get('r').steps[1]")
      s:crash("c1")
      s:heal()
      assert(s:deploy(new, { by = "restart", nodes = "c1" }))
      s:restart("c1")
      s:wait_until("the new step has failed", function() return s:output("c1"):find("step 'repay': no answer") end)
      assert(s:deploy(old, { by = "restart", nodes = "c1" }))
      s:ready()
      flows.await(s, "c1", "r", "stuck")
      assert.same({ "open" }, flows.done(s))
    end)
  end)

  it("answers a guard inside an undo", function()
    scenario(IN_UNDO:format([[step("pay")]]), function(s)
      hang_in_pay(s)
      replace(s, IN_UNDO:format([[step(w:began("pay") and "pay" or "repay")]]))
      flows.await(s, "c1", "r", "failed")
      assert.same({ "open", "pay", "pay" }, flows.done(s))
    end)
  end)

  it("costs a run of three steps one commit", function()
    scenario([[for i = 1, 3 do w[w.id:match("%a+")](w, "part " .. i, function() end) end]], function(s)
      local function commits(id)
        local before = s:eval("n1", "node:status().cluster.last")
        complete(s, id)
        return s:eval("n1", "node:status().cluster.last") - before
      end
      complete(s, "step 1")
      assert.equal(commits("step 2") - 1, commits("txn 1")) -- Transactions store no names.
    end)
  end)

  for kind, case in pairs({
    ["an address"] = { name = "mail ida@example.org", is_shared = false },
    ["a customer's number"] = { name = "mail 4711", is_shared = false },
    ["a literal and a step's number"] = { name = "mail 2", is_shared = true },
    ["a literal outside the function"] = { name = "slips", is_shared = true },
  }) do
    it(("%s the next run if it has %s"):format(case.is_shared and "passes to" or "stays out of", kind), function()
      scenario([[step("mail "); if input then w:step(input, function() end) else w:wait("never") end]], function(s)
        s:eval("c1", "assert(flow:start('north', ...)) assert(flow:result('north', { wait = 9 }))", case.name)
        s:eval("c1", "assert(flow:start('south')) assert(flow:delete('north'))")
        flows.await(s, "c1", "south", "waiting")
        local stored = s:eval("n1", [[local values = {}
          for _, value in node:map("workflow.flow.runs"):pairs() do table.insert(values, value) end
          return holt.json.encode(values)]])
        assert.equal(case.is_shared, stored:find(case.name, 1, true) ~= nil)
      end)
    end)
  end

  for event, cause in pairs({
    cancel = function(s) s:eval("n1", "assert(node:workflow('flow'):cancel('r'))") end,
    stop = function(s) s:stop("c1") end,
  }) do
    it("does not begin its step after a " .. event .. " during the write", function()
      scenario([[print("is at " .. w.id); step(w.id)]], function(s)
        complete(s, "first")
        s:delay(0.2, "c1")
        s:eval("n1", "assert(node:workflow('flow'):start('r'))")
        s:wait_output("c1", "is at r")
        cause(s)
        s:run(5)
        assert.same({ "first" }, flows.done(s))
      end)
    end)
  end
end)

describe("a step that begins while the quota is exceeded", function()
  local SLOW_OPEN = [[w:step("open", function() while input and not is_full do holt.sleep(0.1) end end); step(input or "mail")]]
  local FILL = "for i = 1, ... do node:map('ballast'):set(i, ('x'):rep(500000)) end assert(node:set_quota(256 << 10))"
  local FREE = "assert(node:map('ballast'):clear())"

  it("has its name stored in the overdraft", function()
    scenario(SLOW_OPEN, function(s)
      s:eval("c1", "assert(flow:start('r', 'pay')) holt.sleep(0.5)")
      s:eval("n1", FILL, 1)
      s:eval("c1", "is_full = true")
      s:wait_output("c1", "did pay")
      s:eval("n1", FREE)
      replace(s, SLOW_OPEN)
      flows.await(s, "c1", "r", "done")
    end)
  end)

  -- The paused workflow resumes when the state is beyond the overdraft, and the reserve is used up.
  local function hang_without_room(s)
    s:eval("n1", FILL, 9)
    s:eval("n1", [[local _ <close> = require("holt.cluster.quota").use_reserve()
      local size, key = 8192, 100
      while size > 0 do
        key = key + 1
        size = node:map("ballast"):set(key, ("x"):rep(size)) and size or size // 2
      end]])
    s:eval("c1", "assert(flow:resume())")
    s:wait_output("c1", "did pay")
    s:eval("n1", FREE)
  end

  it("needs no room for its name, and is then unknown to other code", function()
    scenario([[step(input or "mail")]], function(s)
      s:eval("c1", "assert(flow:pause()) assert(flow:start('r', 'pay'))")
      hang_without_room(s)
      replace(s, [[step("mail")]])
      assert.matches("would go on with step 'mail'. Deploy", flows.await(s, "c1", "r", "stuck").error, 1, true)
    end)
  end)

  it("is unknown to other code also if the worker before it has died without a step", function()
    scenario([[print("is at " .. w.id); step(input or "mail")]], function(s)
      complete(s, "first")
      s:delay(0.2, "c1")
      s:eval("n1", "assert(node:workflow('flow'):start('r', 'pay'))")
      s:wait_output("c1", "is at r")
      s:cut("c1", "n1")
      s:crash("c1")
      s:eval("n1", "assert(node:workflow('flow'):pause())")
      s:run(5)
      s:heal()
      s:restart("c1")
      s:ready()
      hang_without_room(s)
      replace(s, [[step("mail")]])
      assert.matches("would go on with step 'mail'. Deploy", flows.await(s, "c1", "r", "stuck").error, 1, true)
    end)
  end)
end)
