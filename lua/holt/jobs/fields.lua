--- The stored options of a queue, and the fields of a job. Checks, schemas, flags, export and import derive from these two lists, and
-- scripts/reference writes the annotations and runtime/objects/jobs/option_list.h from them. See docs/internals/recipes.md.
-- @module holt.jobs.fields
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

local LIMIT, COUNT_MAX, NUMBER_MAX = core.constants.limit, 1000000000, (1 << 55) - 1

---A row is also the rule for its value: it begins with the type, and may have bounds and a default.
---@class holt.Field: holt.OptionRule
---@field name string
---@field help? string For the annotations and the reference.
---@field api? string For the API, if that takes it.
---@field flag? string For the command line, if that takes it.
---@field stored? string Its name in C, if that differs.

---@class holt.QueueOption: holt.Field
---@field version integer The first version of the cluster that has it, which decides its form in the log.
---@field number? integer Logs contain it, so it never changes. A table has none, but each of its parts has one.
---@field parts? holt.QueueOption[] The fields of a table.
---@field is_whole? boolean Its parts are set and removed together.
---@field needs_store? boolean It has no effect until the cluster has stored it.
---@field flag_name? string By default its name in C, with dashes.

---@type holt.QueueOption[]
M.OPTIONS = {
  { "seconds", name = "visibility", number = 0, version = 4, min = 0.05, default = 30,
    help = "Seconds for which a job is leased.", api = "Seconds for which a job is leased.",
    flag = "visibility timeout: how long a job is leased" },
  { "seconds", name = "timeout", number = 1, version = 4, min = 0.001, flag_name = "job-timeout",
    help = "Seconds after which the function of a worker is canceled, and its attempt has failed. Default: no limit.",
    api = "Seconds after which the function of a worker is canceled.",
    flag = "cancel an attempt that takes longer than this; sets the option `timeout` (default: no limit)" },
  { "integer", name = "attempts", number = 2, version = 4, min = 1, max = COUNT_MAX,
    help = "Failed attempts after which a job becomes a dead letter. Default: no limit.",
    api = "A job that failed this many times becomes a dead letter.",
    flag = "number of failed attempts before a job moves to the dead-letter queue (default: no limit)" },
  { "seconds|table", name = "backoff", version = 4, is_whole = true,
    help = "Seconds between attempts, doubling from `min` (default 1) to `max` (default 300).", parts = {
      { "seconds", name = "min", stored = "backoff_min", number = 3, version = 4, default = 1,
        api = "Seconds before the second attempt.",
        flag = "delay before the first retry; it doubles with each retry; given alone, it resets --backoff-max" },
      { "seconds", name = "max", stored = "backoff_max", number = 4, version = 4, default = 300,
        api = "The longest wait, in seconds.", flag = "maximum delay between retries; given alone, it resets --backoff-min" } } },
  { "string", name = "dead", number = 10, version = 4, help = "The queue for dead letters. Default, with `attempts`: NAME.dead.",
    api = "The queue for dead letters.", flag = "name of the dead-letter queue (default: the queue's name plus .dead)" },
  { "number", name = "rate", number = 7, version = 4, min = 0.001,
    help = "The most jobs that all workers together reserve in any second, rounded up. About 96 % of this rate is sustained.",
    api = "The most jobs that are reserved in a second.", flag = "rate limit: maximum jobs reserved per second (default: no limit)" },
  { "integer", name = "concurrency", number = 11, version = 6, min = 1, max = COUNT_MAX, needs_store = true,
    help = "The most jobs that all workers together have leased at once. Default: no limit.",
    api = "The most jobs that are leased at once.", flag = "maximum jobs leased at the same time (default: no limit)" },
  { "integer", name = "max_jobs", number = 12, version = 8, min = 1, max = COUNT_MAX, needs_store = true,
    help = "The most jobs that are ready, waiting, delayed or leased. A further put fails with `full`. Default: no limit.",
    api = "The most unfinished jobs. A further put fails with `full`.",
    flag = "maximum unfinished jobs; further jobs are refused (default: no limit)" },
  { "seconds", name = "remember", number = 5, version = 4, default = core.constants.job.remember_ms // 1000,
    help = "Seconds for which an id is remembered after its `put`; also while its job is in the queue.",
    api = "Seconds for which an id is remembered.", flag = "how long a job id is remembered for deduplication" },
  { "seconds", name = "keep", number = 6, version = 4, needs_store = true,
    help = "Seconds for which a finished job keeps its result. Default: none.", api = "Seconds for which the result of a job is kept.",
    flag = "how long a job's result is kept (default: results are not kept)" },
  { "table", name = "per_tenant", version = 4, example = "{ workers = 4, rate = 10 }",
    help = "Limits for each tenant: leased jobs, and jobs a second.", parts = {
      { "integer", name = "workers", stored = "tenant_workers", number = 8, version = 4, min = 1, max = COUNT_MAX, needs_store = true,
        api = "The most leased jobs of one tenant.", flag = "maximum jobs leased at the same time per tenant (default: no limit)" },
      { "number", name = "rate", stored = "tenant_rate", number = 9, version = 4, min = 0.001, needs_store = true,
        api = "Its jobs a second.", flag = "maximum jobs per second per tenant (default: no limit)" } } },
}

---@class holt.JobField: holt.Field
---@field is_option? boolean `put` takes it.
---@field is_transient? boolean A job does not keep it, so no export has it.
---@field is_time? boolean It counts from 1970.
---@field bytes? integer The greatest length of a text.
---@field is_name? boolean An import refuses a zero byte in it.
---@field is_ascii? boolean Files need no base64 for it.
---@field needs? "put"|"put_back" What an import needs for a job that has it. Without this, `push` and an identity carry it.
---@field flag_place? integer Of its flag in the help.
---@field shown? string `get` shows it, and the API describes it so.

---In the order of an export.
---@type holt.JobField[]
M.JOB = {
  { "integer", name = "priority", min = -100, max = 100, default = 0, is_option = true, needs = "put",
    help = "From -100 to 100; the highest go first.", api = "The highest go first.", shown = "",
    flag_place = 7, flag = "priority from -100 to 100; higher goes first" },
  { "string", name = "key", bytes = LIMIT.job_text, is_name = true, is_option = true, needs = "put",
    help = "Jobs of one key run one at a time, in order: a delayed job blocks the later ones.",
    api = "Jobs of one key run one at a time, in order.", shown = "",
    flag_place = 6, flag = "ordering key: jobs with the same key run one at a time, in order" },
  { "string", name = "id", bytes = LIMIT.job_text, is_option = true, needs = "put",
    help = "A second job with this id is refused.", api = "A job whose id the queue has, or remembers, is not put again.", flag_place = 1,
    flag = "job id, for deduplication (default: the job's number)", shown = "The id that it was put with, else its number." },
  { "string", name = "tenant", bytes = LIMIT.tenant, is_option = true, needs = "put_back",
    help = "The job's owner, 1 to 255 bytes. Within a priority, tenants take turns.", api = "Within a priority, tenants take turns.",
    flag_place = 8, flag = "tenant for fair scheduling: within a priority, tenants take turns", shown = "" },
  { "string|table", name = "reply", bytes = 255, is_name = true, is_option = true, needs = "put_back",
    help = "Gets `{ queue, id, state, result, error }` when the job ends. Its codec is MessagePack.",
    shown = "The queue that its end is reported to." },
  { "seconds", name = "remember", is_option = true, is_transient = true,
    help = "Seconds for which the id is remembered. Default: the option of the queue.",
    api = "With `id`: seconds for which that is remembered. Default: the option of the queue.",
    flag_place = 9, flag = "with --id: how long the id is remembered for deduplication (default: the queue's option)" },
  { "seconds", name = "delay", stored = "delay_ms", is_option = true, needs = "put", help = "Seconds until the job is due.",
    api = "Seconds until it is ready.", flag_place = 2, flag = "make the job ready after this delay",
    shown = "Seconds until it is ready." },
  { "seconds", name = "at", stored = "at_ms", is_time = true, is_option = true, needs = "put_back",
    help = "Run the job at this time of day, as `node:time()` gives it. Not together with `delay`.", shown = "Seconds since 1970.",
    api = "Instead of `delay`: when it is ready, in seconds since 1970.", flag_place = 3, flag = "make the job ready at this Unix time" },
  { "integer", name = "number", min = 0, max = NUMBER_MAX, shown = "Its number in its queue." },
  { "string", name = "state", bytes = 16, is_ascii = true, help = "At the export. An import derives it from the rest." },
  { "integer", name = "attempts", min = 0, max = 0xFFFFFFFF, needs = "put_back", shown = "So far." },
  { "seconds", name = "age", stored = "age_ms", help = "Seconds since it was first ready.",
    shown = "Seconds since it was put." },
  { "string", name = "from", bytes = 255, is_name = true, needs = "put_back",
    shown = "For a dead letter: its original queue." },
  { "string", name = "error", bytes = 65535, needs = "put_back", shown = "Why the last attempt failed." },
  { "string", name = "traceback", bytes = 65535, needs = "put_back", help = "Where it failed.", shown = "" },
  { "table", name = "history", needs = "put_back", help = "Its last attempts." },
  { "integer", name = "origin_number", min = 0, max = NUMBER_MAX,
    shown = "For a dead letter: its number in its original queue." },
  { "string", name = "worker_id", bytes = LIMIT.job_text,
    shown = "The id that its workers see, if that differs from `id`." },
  { "string", name = "idempotency_key", bytes = 255, help = "Of the job of a run." },
  { "integer", name = "own_attempts", min = 0, max = 0xFFFFFFFF, help = "The run that owns it allows so many, unless 0." },
  { "seconds", name = "own_backoff_min", stored = "own_backoff_min_ms", help = "The first backoff that this run asks for." },
  { "seconds", name = "own_backoff_max", stored = "own_backoff_max_ms", help = "The longest one." },
  { "string", name = "own_dead", bytes = 255, is_name = true, help = "Takes its dead letter if the queue names no other." },
  { "seconds", name = "expires", is_option = true, is_transient = true,
    help = "Seconds from the put after which no attempt begins. The job has then failed.",
    api = "Seconds from now after which it must not begin. It then fails.",
    flag_place = 4, flag = "fail the job unless it starts within this many seconds" },
  { "seconds", name = "expires_at", stored = "expires_ms", is_time = true, is_option = true, needs = "put_back",
    help = "Instead of `expires`: that time of day, as `node:time()` gives it.",
    api = "Instead of `expires`: that time, in seconds since 1970.", flag = "fail the job unless it starts before this Unix time",
    flag_place = 5, shown = "The time from which it must not begin, in seconds since 1970." },
  { "string", name = "nonce", bytes = 16, is_ascii = true, help = "Its `unique_key` derives from it." },
  { "string", name = "traceparent", bytes = 65535, is_ascii = true, help = "With `tracestate`, the context of its trace.",
    api = "The W3C context that the job stores, instead of the request's. A malformed one is ignored." },
  { "string", name = "tracestate", bytes = 65535, is_ascii = true, api = "Belongs to `traceparent`." },
}

---The rows that have a value in this column.
---@generic T
---@param rows T[]
---@param column string
---@return T[]
function M.with(rows, column)
  return lists.filter(rows, function(row) return row[column] end)
end

---A table with each row under its name, or with what `derive` makes of it.
---@param rows holt.Field[]
---@param derive? fun(row: any): any
---@return table<string, any>
function M.by_name(rows, derive)
  local found = {}
  for _, row in ipairs(rows) do
    found[row.name] = derive and derive(row) or row
  end
  return found
end

---One of a row's texts, with its default.
---@param row holt.Field
---@param column "help"|"api"|"flag"
---@return string
function M.text(row, column)
  local text = row[column] or ""
  if not row.default then
    return text
  end
  return (column == "flag" and "%s (default: %s)" or "%s Default %s."):format(text, row.default)
end

return M
