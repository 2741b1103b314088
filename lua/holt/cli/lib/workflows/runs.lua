--- A run of a workflow in words for a terminal: its fields, its steps, and what to do about it. Pure.
-- @module holt.cli.lib.workflows.runs
local fit = require("holt.workflow.deploy.fit")
local jobs = require("holt.cli.lib.terminal.jobs")
local json = require("holt.json")
local lists = require("holt.util.lists")
local show = require("holt.util.show")

local M = {}

local BRIEF_MAX = 60 -- bytes of a value in a table
local QUEUED_MIN = 1 -- seconds; a shorter wait for a worker gets no row
local KNOWS_MORE = { outbox = true, journal = true, job = true } -- The text of these holds says more than the step does.
local text = jobs.text

---@param seconds? number Since 1970.
---@return string|nil
local function time_text(seconds)
  local is_time, shown = pcall(os.date, "!%Y-%m-%dT%H:%M:%SZ", seconds and math.floor(seconds))
  return seconds and (is_time and shown --[[@as string]] or "never")
end

---@param seconds number
---@return string
local function took_text(seconds)
  return seconds < 2 and ("%.0f ms"):format(1000 * seconds) or jobs.span(seconds)
end

---@param value any
---@return string|nil
local function value_text(value)
  return value ~= nil and text(assert(json.encode(value))) or nil
end

---@param line string
---@param most integer Bytes.
---@return string
local function brief(line, most)
  return #line > most and show.cut(line, most) .. "…" or line
end

---A command line with these arguments, quoted for a shell.
---@param verb string "workflow get"
---@param ... string
---@return string
function M.command(verb, ...)
  local words = { "holt", verb }
  for _, argument in ipairs({ ... }) do
    local word = text(argument)
    words[#words + 1] = word:find("^[%w_./:@=+-]+$") and word or "'" .. word:gsub("'", [['\'']]) .. "'"
  end
  return table.concat(words, " ")
end

---@param runs holt.RunSummary[]
---@return string[] lines
function M.list(runs)
  local rows = { { "started", "state", "version", "run", "" } }
  for i, run in ipairs(runs) do
    rows[i + 1] = { time_text(run.started), run.state, tostring(run.version or "-"), text(run.id),
      run.error and brief(text(run.error), 2 * BRIEF_MAX) or "" }
  end
  if next(lists.pluck(runs, "tenant")) then
    table.insert(rows[1], 5, "tenant")
    for i, run in ipairs(runs) do
      table.insert(rows[i + 1], 5, text(run.tenant or "-"))
    end
  end
  return show.aligned(rows)
end

---@param counts { begun: integer, done: integer, failed: integer }
---@return string
local function counts_text(counts)
  return ("%d begun, %d done, %d failed"):format(counts.begun, counts.done, counts.failed)
end

---What a step that has not ended waits for, and the command that helps.
---@param run holt.RunInfo
---@param step holt.StepInfo
---@return string|nil awaited
---@return string? command
local function awaited(run, step)
  if step.kind == "sleep" then
    return "sleeps until " .. time_text(step.due)
  elseif step.kind == "deadline" then
    return "joins until " .. time_text(step.due)
  elseif step.kind == "wait" then
    local names = {}
    for i, name in ipairs(step.signals) do
      names[i] = "'" .. text(name) .. "'"
    end
    return ("waits for the signal %s%s"):format(table.concat(names, " or "), step.due and " until " .. time_text(step.due) or ""),
      "send it with: " .. M.command("workflow signal", run.workflow, run.id, step.signals[1])
  elseif step.kind == "child" then
    return ("waits for a %schild in workflow '%s'"):format(step.is_stuck and "stuck " or "", text(step.target)),
      "see: " .. M.command("workflow get", step.target, step.id)
  elseif step.kind == "job" then
    return ("waits for a job in queue '%s'"):format(text(step.target)), "see: " .. M.command("queue get", step.target, step.id)
  elseif step.counts then
    return ("waits for items in '%s': %s"):format(text(step.target), counts_text(step.counts))
  end
end

---@param run holt.RunInfo
---@param step holt.StepInfo
---@return string[]
local function step_row(run, step)
  local seconds = step.ended and step.ended - step.began
  local outcome = step.error and "failed: " .. text(step.error)
    or table.concat({ step.signal and "got '" .. text(step.signal) .. "' " or "", value_text(step.value) or "" })
  if step.counts and not step.error then
    outcome = counts_text(step.counts)
  end
  return { text(step.name), step.kind, time_text(step.began),
    seconds and took_text(seconds) or "-",
    not step.ended and (run.ended and "not ended" or awaited(run, step)) or brief(outcome, BRIEF_MAX) }
end

---@param phases holt.RunPhase[]
---@param step string|nil
---@param state string
---@return number seconds Those of a phase that has not ended are left out.
local function time_in(phases, step, state)
  local seconds = 0
  for _, phase in ipairs(phases) do
    if phase.step == step and phase.state == state then
      seconds = seconds + (phase.ended or phase.began) - phase.began
    end
  end
  return seconds
end

---A table of the steps and jobs that have failed, or have waited long for a worker.
---@param run holt.RunInfo
---@return string[] lines
local function attempt_lines(run)
  local rows = { { "attempts", "of", "first began", "queued", "working", "backing off", "stuck", "worker", "last error" } }
  for _, step in ipairs(run.attempted or {}) do
    local name = step.name ~= "" and step.name or nil
    if step.error or time_in(run.timeline, name, "queued") >= QUEUED_MIN then
      local row = { tostring(step.attempts), text(name or "(outside steps)"), time_text(step.began) }
      for _, state in ipairs({ "queued", "working", "backoff", "stuck" }) do
        local seconds = time_in(run.timeline, name, state)
        table.insert(row, seconds > 0 and took_text(seconds) or "-")
      end
      table.insert(row, step.worker and ("%s, version %d"):format(text(step.worker), step.version) or "-")
      table.insert(row, brief(text(step.error or ""), 2 * BRIEF_MAX))
      table.insert(rows, row)
      local earlier = time_in(run.timeline, name, "retrying")
      if earlier > 0 then
        row[#row] = ("%s (the times leave out %s of earlier attempts)"):format(row[#row], took_text(earlier))
      end
    end
  end
  for _, step in ipairs(run.steps) do
    local last_error = step.last_error or step.error
    if step.attempts and (last_error or step.attempts > 1) then -- The times of a job's attempts are not kept.
      table.insert(rows, { tostring(step.attempts), text(step.name), time_text(step.began), "-", "-", "-", "-", "-",
        brief(text(last_error or ""), 2 * BRIEF_MAX) })
    end
  end
  return rows[2] and lists.joined({ "" }, show.aligned(rows)) or {}
end

---How to end the state `stuck`.
---@param workflow string
---@param id string
---@param why? string The error of the run.
---@return string
function M.remedy(workflow, id, why)
  local need = fit.awaited(why)
  local last_resort = ("or end it without compensation: %s --force"):format(M.command("workflow cancel", workflow, id))
  if need == "version" then
    return "start a worker with that version; " .. last_resort
  elseif need == "code" then
    return ("deploy compatible code, or skip a recorded step with: %s --skip NAME; %s"):format(M.command("workflow retry", workflow, id),
      last_resort)
  end
  return ("fix the cause, then: %s; or cancel it: %s"):format(M.command("workflow retry", workflow, id),
    M.command("workflow cancel", workflow, id))
end

---The command that ends a hold, or tells more about it.
---@param run holt.RunInfo
---@param hold holt.RunHold
---@return string
local function hold_remedy(run, hold)
  if hold.kind == "pause" and hold.tenant then
    return "; resume it with: " .. M.command("workflow resume", run.workflow, "--tenant", hold.tenant)
  elseif hold.kind == "pause" then
    return "; resume it with: " .. M.command("workflow resume", run.workflow)
  elseif hold.kind == "limit" then
    return "; see: " .. M.command("workflow options", run.workflow)
  elseif hold.kind == "outbox" then
    return ("; see: %s; or lift the hold with: %s"):format(M.command("outbox list"), M.command("outbox release", hold.target))
  elseif hold.kind == "backoff" then
    return "; try all such runs now with: " .. M.command("workflow retry", run.workflow, "--state", "failing")
  elseif hold.id then
    return "; see: " .. M.command(hold.kind == "job" and "queue get" or "workflow get", hold.target, hold.id)
  end
  return ""
end

---Why an open run does not go on, and what to do.
---@param run holt.RunInfo
---@return string
local function advice(run)
  local hold = run.held_by
  local step = hold and not KNOWS_MORE[hold.kind] and lists.find_by(run.steps, "name", hold.step)
  if run.state == "stuck" and hold and hold.kind == "code" then
    return ("The run is stuck, and %s; %s"):format(hold.text, M.remedy(run.workflow, run.id, run.error))
  elseif run.state == "stuck" and run.is_canceled then
    return ("The run is stuck while being canceled; fix the cause, then: %s; or end it without compensation: %s --force"):format(
      M.command("workflow retry", run.workflow, run.id), M.command("workflow cancel", run.workflow, run.id))
  elseif run.state == "stuck" then
    return "The run is stuck; " .. M.remedy(run.workflow, run.id)
  elseif step and not step.counts and awaited(run, step) then
    local words, command = awaited(run, step)
    return "The run " .. words .. (command and "; " .. command or "")
  elseif hold then
    return "The run is held: " .. text(hold.text) .. hold_remedy(run, hold)
  end
  return "A worker is executing the run. If it has died, another continues when the lease has expired."
end

---@param run holt.RunInfo
---@return string[] lines
function M.describe(run)
  local fields, steps = {}, { { "step", "kind", "began", "took", "outcome" } }
  local is_misfit = run.state == "stuck" and fit.awaited(run.error) == "code"
  local cancel_waits = run.is_canceled and is_misfit
  local is_undoing = run.is_canceled and not cancel_waits
  for _, field in ipairs({
    { "id", text(run.id) }, { "state", run.state .. (is_undoing and ", and being canceled" or "") },
    { "cancel", cancel_waits and "its compensations wait for compatible code" },
    { "tenant", run.tenant and text(run.tenant) }, { "key", run.key and text(run.key) },
    { "canceled by", run.canceled_by and text(run.canceled_by) },
    { "trimmed", run.is_trimmed and "its input and steps were dropped to make room" },
    { "version", run.version and tostring(run.version) }, { "started", time_text(run.started) }, { "ended", time_text(run.ended) },
    { "parent", run.parent and run.parent.workflow .. " " .. text(run.parent.id) }, { "input", value_text(run.input) },
    { "result", value_text(run.result) }, { "attempts", run.error and run.attempts and tostring(run.attempts) },
    { "error", run.error and text(run.error) }, { "trace", run.trace_id and text(run.trace_id) },
  }) do
    fields[#fields + 1] = field[2] and field or nil
  end
  for _, signal in ipairs(run.inbox) do
    fields[#fields + 1] = { "inbox", ("%s  %s  %s"):format(time_text(signal.at), text(signal.name),
      brief(value_text(signal.value) or "", BRIEF_MAX)) }
  end
  for i, step in ipairs(run.steps) do
    steps[i + 1] = step_row(run, step)
  end
  return lists.joined(show.aligned(fields), steps[2] and lists.joined({ "" }, show.aligned(steps)) or {}, attempt_lines(run),
    not run.ended and { "", advice(run) } or {})
end

return M
