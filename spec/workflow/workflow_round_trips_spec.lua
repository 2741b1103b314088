-- What `w:job` costs a client, and the ids that it finds taken without having read them.
local flows = require("spec.helper.flows")

local ROUND_TRIP = 0.5 -- In simulated seconds. The members' work adds little to this, and a client fails over only after 1 s of silence.

describe("w:job at a client", function()
  it("takes 6 round trips from one step to the next, with those of the job's worker", function()
    flows.at_client([[
      queue = node:queue("slips")
      queue:work(function() end)
      flow = node:workflow("flow", function(w)
        local began = w:step("before", function() return holt.now() end)
        w:job("slip", queue, 1)
        return w:step("after", function() return holt.now() end) - began
      end)]], function(s, at)
      s:eval(at, "assert(flow:start('first')) assert(flow:result('first', { wait = 5 }))") -- The client checks each object once.
      s:delay(ROUND_TRIP / 2, at)
      s:eval(at, "assert(flow:start('r'))")
      local seconds = flows.await(s, at, "r", "done").result
      assert.equal(1 + 6 + 1, math.floor(seconds / ROUND_TRIP + 0.5)) -- One records the step before, and one names the step after.
    end)
  end)

  local LEFT_BEHIND = {
    ["a job"] = "assert(queue:size() == 1)",
    ["a dead letter"] = "assert(queue:reserve():fail('no'))",
    ["the reply of a job that is stopping"] = "held = assert(queue:reserve()) assert(queue:cancel(held.id))",
  }
  for name, leave in pairs(LEFT_BEHIND) do
    it("chooses another id if an earlier run has left " .. name, function()
      flows.at_client([[
        queue = node:queue("slips")
        flow = node:workflow("flow", { keep = 1 }, function(w, is_first)
          if is_first then
            w:put("slip", queue, 1)
            w:wait("never")
          end
          return w:job("slip", queue, 2)
        end)]], function(s, at)
        s:eval(at, "assert(flow:start('r', true)) holt.sleep(1) assert(flow:cancel('r', { force = true })) holt.sleep(2)")
        s:eval(at, leave)
        s:eval(at, "assert(flow:start('r')) holt.sleep(2) queue:work(function(body, job) return body .. ' ' .. job.id end)")
        assert.equal("2 flow/r/slip~2", flows.await(s, at, "r", "done").result)
      end)
    end)
  end

  it("hears of the job's end although the record has changed since", function()
    flows.at_client([[
      queue = node:queue("slips")
      flow = node:workflow("flow", function(w) return select(2, w:job("slip", queue, 1, { timeout = 1 })) end)]], function(s, at)
      s:eval(at, "assert(flow:start('r'))")
      assert.matches("time", flows.await(s, at, "r", "done").result)
      assert.not_matches("warn", s:output(at))
    end)
  end)
end)
