-- What queues.py and queues.mjs must report.
local assert = require("luassert")
local json = require("holt.json")
local lists = require("holt.util.lists")

local LATER = 4102444800 -- 2100-01-01 in UTC
local UUID = "00000000-0000-0000-0000-000000000017"

local function ask(run, name, call)
  return run.member:eval(("node:queue('%s.q.%s'):%s"):format(run.prefix, name, call))
end

local function receipt(id, is_duplicate)
  return { id = id, is_duplicate = is_duplicate }
end

local specs = {}

specs["stores a handle's options before its first put"] = function(run)
  assert.equal("first", run.report.declared)
  assert.same({ attempts = 1, keep = 3600, backoff = { min = 2, max = 7 }, visibility = 600 }, ask(run, "early", "options()"))
end

specs["stores them before a worker's first job, and gives the result of the job whose id is the integer"] = function(run)
  assert.same({ "invoice of 1", "invoice of 2", "failed", "failed", "failed", "failed" }, run.report.work_off)
end

specs["warns a producer once that it may not store them"] = function(run)
  assert.equal(1, select(2, run.log:gsub("its options are not stored: this token lacks the right 'write", "")), run.log)
end

specs["puts many jobs or none, and names the duplicates"] = function(run)
  assert.same({
    first = { receipt("1", false), receipt("2", false), receipt("1", true) }, again = { receipt("2", true), receipt("3", false) },
    empty = {}, refused = { "invalid", "invalid", "invalid", "invalid" }, most = 1000, bounded = "full",
  }, run.report.put_many)
  assert.same({ 3, 1000, 0 }, { ask(run, "bulk", "size()"), ask(run, "most", "size()"), (ask(run, "bounded", "size()")) })
  assert.equal("\255", ask(run, "bulk", "get('2').body"))
end

specs["shows jobs, their counts and their pages to a reader"] = function(run)
  local found = run.report.inspect_and_steer
  local job, counts = found.job, found.counts
  assert.same({ "17", "18", "19", "later", "delayed" }, { job.id, job.key, job.tenant, job.body, job.state })
  assert.same({ LATER, LATER + 86400 }, { job.at, job.expires_at })
  assert.equal(UUID, found.soon.id)
  assert.near(3600, found.soon.delay, 600)
  assert.same({ 0, 2, 4, "declined" }, { counts.ready, counts.delayed, counts.dead, counts.last_error })
  assert.same({ 1, 0 }, { found.tenant.delayed, found.tenant.dead })
  assert.same({ "bad0", "bad1", "bad2" }, lists.pluck(found.pages[1].jobs, "id"))
  assert.same({ "bad3" }, lists.pluck(found.pages[2].jobs, "id"))
  assert.same({ true, false }, lists.pluck(found.pages, "has_more"))
  assert.same({ run.prefix .. ".q.mail", run.prefix .. ".q.mail.dead" }, found.queues)
  assert.same({ "denied", "denied", "denied" }, found.denied)
end

specs["promotes, cancels and retries jobs by their ids, and never by their numbers"] = function(run)
  local found = run.report.inspect_and_steer
  assert.equal(8, found.job.number)
  assert.same({ true, false }, found.promote)
  assert.same({ true, false, false }, found.cancel)
  assert.same({ 1, 0, "invalid", 3 }, found.retry)
end

specs["takes the id of a finished job again only if its put had `remember` at 0"] = function(run)
  assert.same({ receipt("1", false), receipt("2", true) }, run.report.inspect_and_steer.forgotten)
end

specs["pauses and configures a queue before its first job, and a restart keeps the change"] = function(run)
  local found = run.report.change_settings
  assert.same({ attempts = 9, keep = 3600, backoff = { min = 600, max = 600 } }, found.restarted)
  assert.same({ keep = 5 }, found.configured)
  assert.same({ true, { "19" } }, { found.paused.is_paused, found.paused.paused_tenants })
  assert.near(3600, found.paused.resumes_in, 600)
  assert.same({ false }, { found.resumed.is_paused, found.resumed.paused_tenants })
end

specs["counts a queue that does not exist as empty"] = function(run)
  local empty = run.report.change_settings.resumed
  empty.name, empty.idle_workers = run.prefix .. ".q.absent", nil
  assert.same({ counts = empty, page = { jobs = {}, has_more = false }, options = {}, retry_all = 0, get = json.null, cancel = false,
    promote = false, retry = 0 }, run.report.ask_absent)
end

specs["takes integers for the ids of runs and signals"] = function(run)
  assert.same({ true, true, { { "17", "19" } }, "timeout", true }, run.report.use_runs)
end

specs["refuses an id that is no integer, an unclear time, and wrong options"] = function(run)
  assert.same({ "invalid", "invalid", "invalid", "invalid", "invalid", "invalid", "invalid", "invalid", "invalid" }, run.report.refuse)
end

return {
  tokens = {
    producer = "allow produce *.q.*",
    worker = "allow write *.q.*; allow write *.q.mail.dead",
    viewer = "allow read *.q.mail; allow read *.q.mail.dead; allow read *.q.configured",
    operator = "allow write *.q.>; allow write workflow.>",
  },
  specs = specs,
}
