--- The end of one run of a transaction: its draft goes to the cluster, and the answer fills receipts, ends jobs, or becomes an error.
-- @module holt.objects.txn.commit
local core = require("holt.core")
local counters = require("holt.objects.txn.counters")
local entries = require("holt.objects.txn.entries")
local errors = require("holt.errors")
local extensions = require("holt.objects.txn.extensions")
local leases = require("holt.objects.txn.leases")
local object = require("holt.objects.object")

local M = {}

local IF = object.IF
local NONE = {}
local MAY_BE_WRITTEN = { committed = true, unknown = true }

---With "again", what the body read has changed. "failed" and "unknown" come with an error.
---@alias holt.TxnOutcome "committed"|"again"|"failed"|"unknown"

---The transaction has not committed, as far as is known: a worker must not acknowledge its jobs as done.
---@param t holt.TxnRun|nil
---@param err any
---@return nil
---@return any err
function M.fail(t, err)
  for _, job in ipairs(t and t.ended or NONE) do
    job.txn_error = err
  end
  return nil, err
end

---@param handle table
---@param key any
---@param revision integer|nil
---@return holt.Error
local function unexpected(handle, key, revision)
  local text = revision and ("does not have revision %d"):format(revision) or "exists"
  return errors.new("contended", ("node:txn: %s '%s': the entry '%s' %s"):format(handle.kind, handle.name, tostring(key), text))
end

---Without writes no entry of the log checks the expectations, so this reads them.
---@param draft holt.Draft
---@return holt.Error|nil
function M.unmet_expectation(draft)
  for number = 1, draft:has_noted_condition() and math.maxinteger or 0 do
    local type, handle, revision, key = draft:condition(number)
    if not type then
      return nil
    elseif key ~= nil then
      local expected = type == IF.revision and revision or nil
      local found, err = core.object_item(entries.box_for(handle, key), key)
      if not found and err then
        return err
      elseif found ~= expected then
        return unexpected(handle, key, expected)
      end
    end
  end
end

---The outcome if the condition with this number does not hold.
---@param t holt.TxnRun
---@param draft holt.Draft
---@param number integer
---@return holt.TxnOutcome
---@return holt.Error? err
local function refused(t, draft, number)
  local type, handle, revision, note = draft:condition(number)
  if type == IF.leased then
    return "failed", leases.lose(t, note)
  elseif type == IF.fits then
    return "failed", counters.too_large(handle)
  elseif type == IF.fence then
    return "failed", errors.new("fenced", "node:txn: " .. object.FENCED:format(revision))
  elseif type == IF.held then
    return "failed", errors.new("fenced", "node:txn: " .. object.LEASE_ENDED)
  elseif note ~= nil then
    return "failed", unexpected(handle, note, type == IF.revision and revision or nil)
  end
  t._conflict = draft:conflict(number)
  return "again"
end

---The outcome for the results of `draft:submit`, which may also come late, from `err:outcome`.
---@param t holt.TxnRun
---@param draft holt.Draft
---@param ok boolean|nil
---@param detail any
---@param answer? string
---@return holt.TxnOutcome
---@return holt.Error? err
local function conclude(t, draft, ok, detail, answer)
  if ok then
    t.revision = detail
    if answer then
      draft:settle(answer)
    end
    local ended = t.ended
    if ended then
      leases.finish(t, ended)
    end
    return "committed"
  elseif ok == false then
    return refused(t, draft, detail)
  elseif not detail.outcome then
    return "failed", detail
  end
  object.later(detail, function(is_done, late_detail, late_answer)
    local outcome, err = conclude(t, draft, is_done, late_detail, late_answer)
    if outcome == "committed" then
      local results = t.results or NONE
      return true, table.unpack(results, 1, results.n or 0)
    elseif outcome == "again" then
      return false, late_detail
    end
    return M.fail(t, err)
  end)
  return "unknown", detail
end

---Send the draft as one entry, if it needs one.
---@param t holt.TxnRun
---@param draft holt.Draft
---@param state string How the body has ended: "writes", "checks", "reads" or "aborted".
---@param fence? integer
---@return holt.TxnOutcome
---@return any err
function M.run(t, draft, state, fence)
  if state == "aborted" then
    return "failed", t.abortion
  elseif state == "reads" then
    return "committed"
  end
  if t.counters then
    counters.require_room(t, draft)
  end
  if fence then
    draft:fence(nil, fence)
  end
  return conclude(t, draft, draft:submit(t.node, t.deadline))
end

---@param spans holt.InnerSpan[]|nil
---@return holt.CommitSpans|nil
local function hold(spans)
  return spans and require("holt.trace.span").of_commit(spans)
end

---As `run`, while tracing is on. The spans of the body are reported only if what stores their contexts may have been written.
---@param t holt.TxnRun
---@param draft holt.Draft
---@param state string
---@param fence? integer
---@return holt.TxnOutcome
---@return any err
function M.run_traced(t, draft, state, fence)
  local has_puts = state == "writes" and draft:next_puts(0) ~= nil
  local put_spans <close> = has_puts and hold(extensions.begin_spans(draft))
  local body_spans <close> = hold(t.spans)
  local outcome, err = M.run(t, draft, state, fence)
  if put_spans then
    put_spans:conclude(outcome ~= "again", err) -- If the body runs again, its next commit has spans of its own.
  end
  if body_spans then
    body_spans:conclude(MAY_BE_WRITTEN[outcome], err)
  end
  return outcome, err
end

return M
