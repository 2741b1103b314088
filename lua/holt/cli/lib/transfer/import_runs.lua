--- An import replaces the jobs of a queue. It must not remove one that a run has put, because the run would fail and undo its steps.
-- @module holt.cli.lib.transfer.import_runs
local core = require("holt.core")
local jobs = require("holt.cli.lib.terminal.jobs")
local store = require("holt.workflow.store")
local transfer = require("holt.cli.lib.transfer")

local M = {}

local REFUSAL = "queue '%s' has jobs that the input lacks (%d, such as '%s'), and the workflow runs that wait for them would fail; "
  .. "let these jobs finish, or export without this queue; %s"

---@class holt.ImportedObject
---@field jobs_of_runs? table<string, true> By id.

---@param job { reply?: string, id?: string }
---@return boolean
local function is_of_run(job)
  return job.id ~= nil and store.workflow_of(job.reply or "") ~= nil
end

---Note a job of the input.
---@param of holt.ImportedObject
---@param job { reply?: string, id?: string }
function M.note(of, job)
  if is_of_run(job) then
    of.jobs_of_runs = of.jobs_of_runs or {}
    of.jobs_of_runs[job.id] = true
  end
end

---Stop if the queue has a job of a run that the input does not bring back.
---@param carrier holt.Carrier
---@param of holt.ImportedObject
---@param done string What the import has changed so far.
---@return boolean has_jobs_of_runs
function M.check(carrier, of, done)
  local view = carrier:ask("view", { name = of.name, whole = true, is_for_import = true }).id
  local brought, count, example = of.jobs_of_runs or {}, 0, nil
  local has_any = false
  repeat
    local bytes = assert(core.from_base64(carrier:ask("read", { view = view }).bytes))
    local piece = bytes ~= "" and select(2, core.msgpack_decode(bytes)) or {}
    for _, job in ipairs(piece.jobs or {}) do
      has_any = has_any or is_of_run(job)
      local is_removed = not (job.from or brought[job.id]) -- A dead letter has sent its reply.
      if is_removed and is_of_run(job) then
        count, example = count + 1, example or job.id
      end
    end
  until bytes == ""
  if example then
    transfer.fail(REFUSAL, of.name, count, jobs.text(example), done)
  end
  return has_any
end

return M
