local assert = require("luassert")

local specs = {}

local function job_of(run, id)
  return run.member:eval(("node:queue('%s.chores'):get(%q, { linearizable = true })"):format(run.prefix, id))
end

specs["finishes jobs whose results cannot be sent, and warns once"] = function(run)
  assert.same({ "not_kept", "not_kept" }, run.report.unsent)
  assert.equal(1, select(2, run.log:gsub("is done, but the result was not kept", "")))
end

specs["spends an attempt at each nack, and stores its error"] = function(run)
  assert.equal("failed", run.report.declined)
  local letter = job_of(run, "declined")
  assert.same({ "dead", 3 }, { letter.state, letter.attempts })
  assert.matches("declined$", letter.error)
  assert.matches("workers." .. run.language, letter.traceback, 1, true)
end

specs["delays the next attempt by the `delay` of a nack, and else by the backoff"] = function(run)
  local job = job_of(run, "postponed")
  assert.same({ "delayed", 1, "busy" }, { job.state, job.attempts, job.error })
  assert.equal(2, run.report.bare)
end

specs["refuses a `delay` that is no duration"] = function(run)
  assert.same({ "invalid", "invalid", "invalid", "invalid" }, run.report.refused)
end

specs["stops a worker whose only handler hangs"] = function(run)
  assert.equal("timeout", run.report.hung)
end

specs["lists all runs"] = function(run)
  assert.equal(101, run.report.runs)
end

return {
  tokens = {
    worker = "allow write *.chores; allow write *.chores.dead; allow write *.stalls",
    producer = "allow produce *.chores; allow read *.chores; allow produce *.stalls",
    starter = "allow produce workflow.>; allow read workflow.>",
  },
  script = [[
    for _, prefix in ipairs { "client", "asyncclient", "node" } do
      node:queue(prefix .. ".chores", { keep = 600, attempts = 3, backoff = 0.01, visibility = 600 })
      node:queue(prefix .. ".stalls", { visibility = 600 })
    end]],
  specs = specs,
}
