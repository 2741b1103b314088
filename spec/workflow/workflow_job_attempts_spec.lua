-- What a run keeps of the attempts of its jobs.
local flows = require("spec.helper.flows")
local test = require("holt.test")

-- The input of a run is that of its job, and has the options of `w:job`. The run stays open until the signal "end".
local SCRIPT = [[
  cards = node:queue("cards", { attempts = 3, backoff = 0 })
  cards:work(function(given, job)
    if job.attempts <= given.failures then
      return nil, given.error or "declined " .. job.attempts
    end
    return "paid"
  end)
  flow = node:workflow("flow", function(w, given)
    w:job("charge", cards, given, given.options)
    w:wait("end")
  end)
  function charge(id)
    local step = flow:get(id).steps[1]
    return step and step.ended and { attempts = step.attempts, last_error = step.last_error, has_failed = step.error ~= nil }
  end
]]

local CASES = {
  { "succeeds at once", "failures = 0", { attempts = 1, has_failed = false } },
  { "succeeds at its third attempt", "failures = 2", { attempts = 3, last_error = "declined 2", has_failed = false } },
  { "uses up its attempts", "failures = 9", { attempts = 3, has_failed = true } },
  { "has a long error", "failures = 1, error = 'x' .. ('é'):rep(500)",
    { attempts = 2, last_error = "x" .. ("é"):rep(99), has_failed = false } },
  { "needs 260 attempts #slow", "failures = 259, options = { attempts = 300 }",
    { attempts = 260, last_error = "declined 259", has_failed = false } },
  { "times out in its backoff", "failures = 9, options = { backoff = 60, timeout = 2 }",
    { attempts = 1, last_error = "declined 1", has_failed = true } },
  { "expires in its backoff", "failures = 9, options = { backoff = 60, expires = 2 }",
    { attempts = 1, last_error = "declined 1", has_failed = true } },
}

describe("a run keeps the attempts and the last error of a job", function()
  for where, scenario in pairs({ member = flows.at_member, ["client #slow"] = flows.at_client }) do
    for _, case in ipairs(CASES) do
      it(("that %s, at a %s"):format(case[1], where), function()
        scenario(SCRIPT, function(s, at)
          s:eval(at, ("assert(flow:start('r', { %s })) repeat holt.sleep(0.5) until charge('r')"):format(case[2]))
          assert.same(case[3], s:eval(at, "charge('r')"))
          s:eval(at, "flow:signal('r', 'end')")
          flows.await(s, at, "r", "done")
          assert.same(case[3], s:eval(at, "charge('r')"))
        end)
      end)
    end
  end

  it("for holt workflow get", function()
    local node = test.start({ name = "m", script = 'node = require("holt").node { cluster = { members = 1 } } ' .. SCRIPT })
    node:eval("assert(node:ready(600) and flow:start('r', { failures = 2 }))")
    node:wait_for("charge('r')")
    test.holt("workflow", "get", "flow", "r", "--control", node.control):wait_output("\n3 +charge [^\n]* declined 2\n")
    test.holt("workflow", "get", "flow", "r", "--control", node.control, "--json"):wait_output('"last_error":"declined 2"')
  end)
end)
