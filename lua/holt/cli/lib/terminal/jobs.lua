--- Jobs and the counts of queues, in words for a terminal.
-- @module holt.cli.lib.terminal.jobs
local contents = require("holt.jobs.contents")
local backlog = require("holt.jobs.counts")
local json = require("holt.json")
local show = require("holt.util.show")

local M = {}

---A user's text for a terminal, on one line. The node sends bytes that are not UTF-8 as { "$type", text }.
---@param value string|{ text: string }
---@return string
function M.text(value)
  local text = type(value) == "table" and value.text or value --[[@as string]]
  return show.harmless((text:gsub("[\n\27]", { ["\n"] = "\\n", ["\27"] = "\\27" })))
end

---A length of time, in its largest unit.
---@param seconds number
---@return string
function M.span(seconds)
  for _, unit in ipairs({ { 86400, "d" }, { 3600, "h" }, { 60, "min" } }) do
    if seconds >= 2 * unit[1] then
      return ("%.0f %s"):format(seconds / unit[1], unit[2])
    end
  end
  return ("%.0f s"):format(seconds)
end

---The mean of some times, if there are any.
---@param times? { count: integer, seconds: number }
---@return string|nil
function M.mean(times)
  local mean = times and times.count > 0 and times.seconds / times.count
  return mean and (mean < 2 and ("%.0f ms"):format(1000 * mean) or M.span(mean)) .. " on average" or nil
end

---The state of a job in words, with the time that belongs to it.
---@param job holt.JobInfo
---@param holder? string To be named if the job is leased.
---@return string
function M.state(job, holder)
  if job.state == "dead" then
    return "dead in " .. M.text(job.queue)
  elseif job.lease then
    return ("%s%s, %s left"):format(job.state, holder and " by " .. M.text(holder) or "", M.span(job.lease))
  elseif job.at == contents.NEVER then
    return job.state .. " until it is promoted"
  elseif job.at then
    return job.state .. os.date("! until %Y-%m-%dT%H:%M:%SZ", math.ceil(job.at))
  end
  return job.delay and ("%s for %s"):format(job.state, M.span(job.delay)) or job.state
end

---A job on one line: id, the state if given, attempts, tenant, key, body, origin, trace, error.
---@param job holt.JobInfo
---@param state? string
---@param is_labeled? boolean Say "attempts" before their number, and name the trace. Programs read the lines of `peek` without it.
---@return string
function M.line(job, state, is_labeled)
  local words = { M.text(job.id), state }
  words[#words + 1] = (is_labeled and "attempts %d" or "%d"):format(job.attempts)
  words[#words + 1] = job.tenant and ("tenant " .. M.text(job.tenant))
  words[#words + 1] = job.key and ("key " .. M.text(job.key))
  words[#words + 1] = M.text(assert(json.encode(job.body)))
  words[#words + 1] = job.from and ("from " .. M.text(job.from))
  if is_labeled and job.trace_id then
    words[#words + 1] = "trace " .. M.text(job.trace_id)
  end
  words[#words + 1] = job.error and M.text(job.error)
  return table.concat(words, "  ")
end

---An attempt on one line: start, duration, node and worker, error.
---@param attempt holt.Attempt
---@return string
function M.attempt(attempt)
  return ("%s  %.3f s  %s%s%s"):format(os.date("!%Y-%m-%dT%H:%M:%SZ", math.floor(attempt.started)), attempt.duration,
    M.text(attempt.node or "?"), attempt.worker and "/" .. M.text(attempt.worker) or "",
    attempt.error and "  " .. M.text(attempt.error) or "")
end

---The figures of a queue that its counts by state do not show, as a list of phrases.
---@param counts holt.JobCounts
---@return string[]
function M.notes(counts)
  local notes = { counts.resumes_in and "paused for " .. M.span(counts.resumes_in) or counts.is_paused and "paused" or nil }
  if counts.paused_tenant_count then
    notes[#notes + 1] = ("%d paused tenant%s"):format(counts.paused_tenant_count, counts.paused_tenant_count > 1 and "s" or "")
  end
  if (counts.failing or 0) > 0 then
    notes[#notes + 1] = ("%d failing"):format(counts.failing)
  end
  if counts.max_jobs then
    notes[#notes + 1] = ("max_jobs %d"):format(counts.max_jobs)
  end
  if backlog.lacks_worker(counts) then
    notes[#notes + 1] = "no worker for " .. M.span(counts.unattended)
  end
  return notes
end

return M
