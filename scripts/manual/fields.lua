--- The sources that are made of the lists in lua/holt/jobs/fields.lua: annotations, and the options' numbers for C. `all` adds the
-- annotations of a map's writes.
local fields = require("holt.jobs.fields")
local lists = require("holt.util.lists")
local map_options = require("scripts.manual.map_options")
local tables = require("holt.util.tables")
local values = require("holt.jobs.option_values")

local M = {}

local NOTE = "Made by scripts/reference from lua/holt/jobs/fields.lua."
local IS_ALWAYS_SHOWN = lists.set({ "id", "number", "priority", "attempts" })
local SHOWN_HELP = { -- Where the sentence of the API says too little.
  attempts = "Attempts so far.", at = "The time of day that it waits for.", delay = "Seconds that are left of its delay or backoff.",
}
local TYPES = { seconds = "number", ["string|table"] = "holt.Queue|string" }

local OPTIONS = [[
---@meta holt.job_fields
-- %s

---Options of `node:queue`, which returns a *handle*. `visibility` and the options listed after it are also
---[stored in the cluster](../use/queue-options.md#which-options-apply), so a worker can open the queue without options.
---
---If a handle's value differs from the stored one, the handle uses its own. The exceptions are `rate`, `concurrency`, `max_jobs`,
---`per_tenant` and `keep`, whose stored values always apply.
---
---`backoff = 5` is short for `backoff = { min = 5 }`.
---@class holt.QueueOptions
---@field codec? string|table As for a map.
---@field initial? any[] Items that are pushed in one step if the queue has never had a job.
---@field request_timeout? number Default: the node's.
---@field max_batch_bytes? integer Split a `push` of many items into writes of about this size. Default: one atomic write.
---@field events_max? integer Changes that may wait for slow listeners; more cause `resync`. Default 100000.
---@field stale? boolean The default of that option for the reads of this handle.
%s

---The options of a queue that are stored with it. An absent option has its default.
---@class holt.StoredQueueOptions
%s

---New values for stored options; `false` removes an option.
---@class holt.QueueChanges
%s

---@class holt.PutOptions
%s

---A job as `queue:get` and `queue:jobs` show it.
---@class holt.JobInfo
---@field queue string The queue that has it: for a dead job, the dead letter queue.
---@field state holt.JobState
---@field body any The value that was put.
%s
---@field trace_id string|nil The trace that it belongs to, if its put was traced.
---@field traceparent string|nil The W3C context of that put.
---@field tracestate string|nil Belongs to `traceparent`.
---@field lease number|nil Seconds that are left of its lease.
---@field holder string|nil The node that has its lease; after a slash the worker, if that gave a name.
---@field history holt.Attempt[]|nil Its last five attempts, the oldest first, with the one in progress.
]]

local PRIVATE = [[
---@meta
-- %s

---@class holt.ExportedJob
---@field body any
---@field history? holt.Attempt[]
%s

---A job as the state machine has it. Times are milliseconds.
---@class holt.StoredJob
---@field position? string In the view that gave it.
---@field bytes string Its body, encoded.
---@field state "ready"|"waiting"|"delayed"|"leased"
---@field nonce? integer
---@field trace_context? string
---@field limit_ms? integer The longest time that it still waits for `at_ms`.
---@field lease_ms? integer
---@field holder? integer
---@field history? { ago_ms: integer, duration_ms: integer, is_running: boolean, node?: string, worker?: string, error?: string }[]
%s
]]

local HEADER = [[
/* option_list.h - the stored options of a queue. Logs contain these numbers.
 *
 * %s */
#ifndef HOLT_JOBS_OPTION_LIST_H
#define HOLT_JOBS_OPTION_LIST_H

/* clang-format off */
enum holt_queue_option {
%s
  HOLT_OPTION_COUNT
};

static const char *const HOLT_OPTION_NAMES[HOLT_OPTION_COUNT] = {
%s
};
/* clang-format on */

#endif /* HOLT_JOBS_OPTION_LIST_H */
]]

---@param rows table[]
---@param describe fun(row: table): string
---@param separator? string By default a line break.
---@return string
local function each(rows, describe, separator)
  local texts = {}
  for i, row in ipairs(rows) do
    texts[i] = describe(row):gsub(" $", "")
  end
  return table.concat(texts, separator or "\n")
end

---@param row holt.QueueOption|holt.JobField
---@param part_format? string For the name and the type of each part of a table.
---@return string
local function type_of(row, part_format)
  if not row.parts then
    return TYPES[row[1]] or row[1]
  end
  return "{ " .. each(row.parts, function(part) return (part_format or "%s?: %s"):format(part.name, type_of(part)) end, ", ") .. " }"
end

local function as_given(row)
  local number = row[1] == "seconds|table" and "number|" or ""
  return ("---@field %s? %s%s %s"):format(row.name, number, type_of(row), fields.text(row, "help"))
end

local function as_stored(row)
  return ("---@field %s? %s"):format(row.name, type_of(row, row.is_whole and "%s: %s"))
end

local function as_change(row)
  if row.is_whole then
    return ("---@field %s? number|%s|false Both ends are set together."):format(row.name, type_of(row))
  end
  local help = row.parts and "A field that is not named stays." or ""
  return ("---@field %s? %s|false %s"):format(row.name, type_of(row, "%s?: %s|false"), help)
end

-- A handle of a queue is stored as its name.
local function kept_type(row)
  return row.bytes and "string" or type_of(row)
end

local function as_exported(row)
  return ("---@field %s? %s %s"):format(row.name, kept_type(row), row.help or row.shown or "")
end

local function as_shown(row)
  local help = SHOWN_HELP[row.name] or row.shown
  if row.help and not row.is_option then
    help = row.help
  end
  return ("---@field %s %s%s %s"):format(row.name, kept_type(row), IS_ALWAYS_SHOWN[row.name] and "" or "|nil", help)
end

local function as_kept(row)
  local name, mark = row.stored or row.name, "?"
  if IS_ALWAYS_SHOWN[row.name] and not row.bytes then
    mark = ""
  end
  return ("---@field %s%s %s"):format(name, mark, row.bytes and "string" or "integer")
end

---@return string
local function header()
  local options = lists.joined(values.STORED)
  tables.sort_by(options, "number")
  for i, option in ipairs(options) do
    assert(option.number == i - 1, "the numbers of the options count from 0, without a gap")
  end
  local constants = each(options, function(option) return ("  HOLT_OPTION_%s = %d,"):format(option.stored:upper(), option.number) end)
  return HEADER:format(NOTE, constants, each(options, function(option) return ('  "%s",'):format(option.stored) end))
end

---The text of each file, by its path.
---@return table<string, string>
function M.all()
  local options, put = fields.OPTIONS, each(fields.with(fields.JOB, "is_option"), as_given)
  local shown = each(fields.with(fields.JOB, "shown"), as_shown)
  local exported = lists.filter(fields.JOB, function(row) return not row.is_transient and row[1] ~= "table" end)
  local kept = lists.filter(exported, function(row) return not row.is_ascii end) -- The machine has these in other forms.
  return {
    [map_options.PATH] = map_options.text(),
    ["lua/holt/types/job_fields.lua"] = OPTIONS:format(NOTE, each(options, as_given), each(options, as_stored), each(options, as_change),
      put, shown),
    ["lua/holt/types/core_jobs.lua"] = PRIVATE:format(NOTE, each(exported, as_exported), each(kept, as_kept)),
    ["runtime/objects/jobs/option_list.h"] = header(),
  }
end

return M
