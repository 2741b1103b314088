-- Many signals at once, large inputs and inboxes, and deadlines.
-- Tags: sample=2
local flows = require("spec.helper.flows")

-- luacheck: globals holt node flow answers

-- The run waits for "close", and then returns the size of its input and all votes. `rush` signals from many tasks at once.
local POLL = [[
  flow = node:workflow("poll", { version = 3 }, node.name == "n1" and function(w, input)
    w:wait("close")
    local votes = {}
    repeat
      local name, value = w:wait("vote " .. #votes, "vote", { timeout = 0 })
      votes[#votes + 1] = value
    until not name
    return { size = #input, votes = votes, version = w.version }
  end or nil)
  answers = {}
  function rush(count, opts, padding)
    for i = 1, count do
      holt.go(function()
        local value = ("%s %03d"):format(node.name, i)
        local ok, err = flow:signal("r", "vote", value .. ("x"):rep(padding or 0), opts)
        answers[value] = ok or err
      end)
    end
  end
]]
local OPEN_ENTRIES = "#flow.store.runs:page({ prefix = 'open:', linearizable = true }).entries"

local function start(s, size)
  s:eval("n1", function() assert(flow:start("r", ("x"):rep(size))) end)
  flows.await(s, "n1", "r", "waiting")
end

local function inbox_of(s)
  return s:eval("n1", "flow:get('r', { linearizable = true }).inbox")
end

-- How often each answer was given at all nodes.
local function tally(s)
  local counts = {}
  for _, name in ipairs(s.nodes) do
    for _, answer in pairs(s:eval(name, "answers")) do
      local code = answer == true and "sent" or answer.code
      counts[code] = (counts[code] or 0) + 1
    end
  end
  return counts
end

local function rush_everywhere(s, arguments)
  for _, name in ipairs(s.nodes) do
    s:go(name, ("rush(%s)"):format(arguments))
  end
  s:run(3)
end

describe("signals at once", function()
  for name, nodes in pairs({ ["five nodes #slow"] = 5, ["fifty nodes #slow"] = 50 }) do
    it("cost at most two entries each, from " .. name, function()
      flows.at_member(POLL, function(s)
        start(s, 60000)
        local before = s:eval("n1", "node:status().applied")
        rush_everywhere(s, 100 // nodes)
        local entries = s:eval("n1", "node:status().applied") - before
        assert.is_true(entries <= 200, entries .. " entries")
        assert.same({ sent = 100 }, tally(s))
        assert.equal(100, #inbox_of(s))
      end, { clients = nodes - 3 })
    end)
  end

  it("do not carry the input, are taken in order, and leave no entry behind", function()
    flows.at_member(POLL, function(s)
      start(s, 60000)
      s:run(1)
      local before, expected = s:bytes(), {}
      s:eval("n2", "rush(30)")
      s:run(1)
      assert.is_true(s:bytes() - before < 60000)
      s:eval("n2", "flow:signal('r', 'close')")
      for i = 1, 30 do
        expected[i] = ("n2 %03d"):format(i)
      end
      local run = flows.await(s, "n1", "r", "done")
      assert.same({ size = 60000, votes = expected, version = 3 }, run.result)
      assert.same({ 60000, 3, 0 }, { #run.input, run.version, s:eval("n1", OPEN_ENTRIES) })
    end)
  end)

  for name, case in pairs({
    ["count once if they have one id"] = { "5, { id = 'same' }", 1, { sent = 20 } },
    ["stop at 256 KiB"] = { "5, nil, 50000", 5, { sent = 5, limit = 15 } },
    ["stop at 1,000 #slow"] = { "260", 1000, { sent = 1000, limit = 40 } },
  }) do
    it(name, function()
      flows.at_member(POLL, function(s)
        start(s, 1)
        rush_everywhere(s, case[1])
        assert.same({ case[2], case[3] }, { #inbox_of(s), tally(s) })
        s:eval("n1", "assert(flow:cancel('r', { force = true }))")
        assert.equal(0, s:eval("n1", OPEN_ENTRIES))
        assert.matches(("with %d signal"):format(case[2]), s:output("n1"))
      end, { clients = 1 })
    end)
  end

  it("leave room in a full inbox for one signal that the run waits for #slow", function()
    flows.at_member(POLL, function(s)
      start(s, 1)
      s:eval("n1", "rush(5, nil, 50000) holt.sleep(1) assert(flow:pause())")
      local send = "local ok, err = flow:signal('r', %q, ('x'):rep(60000)) return ok or err.code"
      local sent = {}
      for i, name in ipairs({ "vote", "close", "close" }) do
        sent[i] = s:eval("c1", send:format(name))
      end
      assert.same({ "limit", true, "limit" }, sent)
      s:eval("n1", "assert(flow:resume())")
      s:run(2)
      local first = s:eval("n1", "flow:get('r').steps[1]")
      assert.equal("close", first.signal)
    end, { clients = 1 })
  end)

  it("arrive when the task of the first one is canceled", function()
    flows.at_member(POLL, function(s)
      start(s, 1)
      s:eval("n2", "local first = holt.go(flow.signal, flow, 'r', 'other') rush(5) holt.sleep(0) first:cancel()")
      s:run(2)
      assert.same({ sent = 5 }, tally(s))
    end)
  end)

  it("and starts have done nothing after an error other than unknown, which can be asked for the outcome #slow", function()
    flows.at_member(POLL, function(s)
      start(s, 2000)
      for _, name in ipairs(s.nodes) do
        s:go(name, function()
          for i = 1, 40 do
            local id, opts = node.name .. " " .. i, { timeout = math.random() * 2 }
            holt.go(function() answers["signal " .. id] = { flow:signal("r", "vote", "signal " .. id, opts) } end)
            holt.go(function() answers["start " .. id] = { flow:start("start " .. id, "", opts) } end)
            holt.sleep(0.005)
          end
        end)
      end
      s:run(s:random() * 0.2)
      s:cut("n1")
      s:cut("n2")
      s:run(3)
      s:heal()
      s:run(10)
      for _, name in ipairs(s.nodes) do
        assert.same({}, s:eval(name, function()
          local wrong = {}
          for id, answer in pairs(answers) do
            local ok, err = answer[1], answer[2]
            if err and err.outcome then
              ok, err = err:outcome(5)
            end
            local count = flow:get(id, { linearizable = true }) and 1 or 0
            for _, signal in ipairs(flow:get("r").inbox) do
              count = count + (signal.value == id and 1 or 0)
            end
            local is_unknown = err and err.code == "unknown"
            if count > 1 or not is_unknown and count ~= (ok and 1 or 0) then
              wrong[id] = { count, tostring(err) }
            end
          end
          return wrong
        end))
      end
    end, { clients = 2, seeds = 4 })
  end)

  it("all reach a run that begins anew with inputs of any size", function()
    flows.at_member([[flow = node:workflow("sum", function(w, state)
      local sum = state.sum + select(2, w:wait("add"))
      if sum == 3 * 55 then return sum end
      w:again({ sum = sum, padding = ("x"):rep(sum % 3 * 2000) })
    end)]], function(s)
      s:eval("n1", "flow:start('r', { sum = 0 })")
      for _, name in ipairs(s.nodes) do
        s:go(name, "for i = 1, 10 do assert(flow:signal('r', 'add', i)) holt.sleep(math.random() / 20) end")
      end
      assert.same({}, flows.await(s, "n1", "r", "done").inbox)
      assert.equal(0, s:eval("n1", OPEN_ENTRIES))
    end)
  end)
end)

describe("a deadline", function()
  local AUCTION = [[flow = node:workflow("auction", function(w, opts) return w:wait("bid", opts) or "closed" end)]]

  it("goes by the time of the signal, whenever a worker looks and whatever the sender's clock says", function()
    flows.at_member(AUCTION, function(s)
      s:skew("c1", 86400)
      s:run(5)
      assert.same({ "bid", "closed", "bid", "closed" }, s:eval("c1", function()
        flow:start("1", { timeout = 10 })
        flow:start("2", { timeout = 10 })
        holt.sleep(1)
        flow.store.jobs:pause()
        flow:start("3", { at = node:time() + 9 })
        flow:start("4", { at = node:time() + 9 })
        flow:signal("1", "bid")
        flow:signal("3", "bid")
        holt.sleep(10)
        flow:signal("2", "bid")
        flow:signal("4", "bid")
        flow.store.jobs:resume()
        local results = {}
        for i = 1, 4 do
          results[i] = select(2, flow:result(tostring(i), { wait = 5 }))
        end
        return results
      end))
      assert.equal("bid", flows.await(s, "n1", "2", "done").inbox[1].name)
    end, { clients = 1 })
  end)

  it("in the past ends a wait at once", function()
    flows.at_member(AUCTION, function(s, at)
      for id, opts in pairs({ a = { timeout = -5 }, b = { at = 0 }, c = { timeout = -math.huge } }) do
        assert.equal("closed", s:eval(at, function()
          flow:start(id, opts)
          return select(2, flow:result(id, { wait = 1 }))
        end))
      end
    end)
  end)

  it("is a time of day with 'at'", function()
    flows.at_client([[flow = node:workflow("flow", function(w, at)
      w:sleep("nap", { at = at })
      w:wait("go", { at = at + 7200 })
    end)]], function(s, at)
      local time = s:eval(at, "local time = node:time() + 50 flow:start('r', time, { delay = 20 }) return time")
      s:run(7250)
      local steps = flows.await(s, at, "r", "done").steps
      assert.near(time, steps[1].ended, 1)
      assert.near(time + 7200, steps[2].ended, 1)
    end)
  end)

  it("is refused if it is ambiguous, misspelled or in milliseconds", function()
    flows.at_member([[flow = node:workflow("flow", function(w)
      local function refusal(...) return tostring(select(2, pcall(...))) end
      return { refusal(w.wait, w, "a", { at = 1, timeout = 1 }), refusal(w.wait, w, "b", { timeuot = 1 }),
        refusal(w.sleep, w, "c", { at = 1.8e12 }), refusal(w.sleep, w, "d", {}) }
    end)]], function(s, at)
      s:eval(at, "flow:start('r')")
      local refusals = flows.await(s, at, "r", "done").result
      for i, words in ipairs({ "not both", "timeuot", "milliseconds", "without 'at'" }) do
        assert.matches(words, refusals[i])
      end
    end)
  end)
end)
