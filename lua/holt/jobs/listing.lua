--- Lists of the jobs of a queue, by state, tenant and prefix: the loop `queue:jobs`, and `queue:page`.
--
-- Both read views of the member, which has an index for states and tenants. Dead letters have one view for each queue that holds some.
-- Ids have no sorted index, so a prefix is compared job by job. After passing over many jobs, a page ends and a loop lets others run.
-- @module holt.jobs.listing
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local counts = require("holt.jobs.counts")
local cursors = require("holt.jobs.cursor")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local lookup = require("holt.jobs.lookup")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

local READ_BYTES = 16 * 1024 -- of one read from a view
local JOB_BYTES = 256 -- The first read of a page takes this much for each job of its limit.
local SKIPPED_JOBS, SKIPPED_BYTES = 1000, 1 << 20 -- A page ends when it has passed over this many jobs, or bytes of their bodies.

---What a list of jobs can be limited to: a state, or the failing jobs, which can be in several states.
M.FILTERS = lists.joined(counts.STATES, { "failing" })

local JOBS_RULES = tables.merged(lookup.GET_RULES, { state = { "string", values = M.FILTERS }, tenant = { "string" },
  prefix = { "string" } })
local PAGE_RULES = tables.merged(JOBS_RULES, { after = { "string" }, limit = { "integer", min = 1 } })
local NO_CURSOR = "'after' is not the cursor of a page with this state; give the `cursor` of the previous page, and the same state"

--- Reading views ------------------------------------------------------------------------------------------------------

---@class holt.JobSource
---@field view holt.QueueView
---@field holder? string The queue of the view, if the list is one of dead letters.

---A snapshot of the jobs of one list.
---@class holt.JobReader
---@field queue holt.Queue
---@field opts holt.JobListOptions
---@field sources holt.JobSource[] Those that are not read to their end.
---@field batch holt.StoredJob[] The last read from the first source.
---@field at integer How many jobs of the batch were looked at.
---@field read_bytes integer The size of the next read.
local Reader = {}
Reader.__index = Reader

function Reader:__close()
  for _, source in ipairs(self.sources) do
    source.view:close()
  end
end

---@param name string
---@param state string|nil
---@param filter holt.ViewFilter
function Reader:add_source(name, state, filter)
  local view = must(core.queue_view(self.queue.node, name, state, filter))
  if view then
    table.insert(self.sources, { view = view, holder = filter.from and name })
  end
end

---@param after? holt.JobPosition
function Reader:open_dead_letters(after)
  local queue = self.queue
  for _, holder in ipairs(tables.sort_by(counts.holders(queue.node, queue.name), "name")) do
    local filter = { from = queue.name, tenant = self.opts.tenant }
    if after and holder.name == after.holder then
      filter.after = after.bytes
    end
    if not after or holder.name >= after.holder then
      self:add_source(holder.name, nil, filter)
    end
  end
end

---@param after? holt.JobPosition
function Reader:open(after)
  local state = self.opts.state
  local filter = { tenant = self.opts.tenant, after = after and after.bytes, is_failing = state == "failing" }
  if state == "dead" then
    self:open_dead_letters(after)
  elseif state == "failing" then
    self:add_source(self.queue.name, nil, filter)
  else
    self:add_source(self.queue.name, state, filter)
  end
end

---@return holt.StoredJob|nil
---@return string? holder
function Reader:next()
  while self.sources[1] do
    self.at = self.at + 1
    local source, job = self.sources[1], self.batch[self.at]
    if not job then
      local batch = source.view:jobs(self.read_bytes)
      if not batch then
        table.remove(self.sources, 1).view:close()
      end
      self.batch, self.at, self.read_bytes = batch or {}, 0, READ_BYTES
    else
      return job, source.holder
    end
  end
  return nil
end

---@param job holt.StoredJob
---@return boolean
function Reader:has_prefix(job)
  local prefix = self.opts.prefix
  return not prefix or (job.id or tostring(job.number)):sub(1, #prefix) == prefix
end

---@param job holt.StoredJob
---@param holder? string
---@return holt.JobInfo
function Reader:describe(job, holder)
  local queue = self.queue
  local info = lookup.info_of(job, queue.name, holder, clock.now(queue.node))
  return lookup.with_body(queue, self.opts, info, job.bytes) --[[@as holt.JobInfo]]
end

---@param queue holt.Queue
---@param opts holt.JobListOptions
---@return holt.JobReader
local function new_reader(queue, opts)
  must(lookup.prepare(queue, opts))
  return setmetatable({ queue = queue, opts = opts, sources = {}, batch = {}, at = 0, read_bytes = READ_BYTES }, Reader)
end

---Read one page, or raise an error table.
---@param queue holt.Queue
---@param opts holt.JobPageOptions
---@param is_last? fun(job: holt.JobInfo): boolean It sees each job of the page, and can end the page before its limit.
---@return holt.JobPage
function M.read_page(queue, opts, is_last)
  local after = opts.after and cursors.decode(opts.state, opts.after)
  if opts.after and not after then
    error(errors.new("invalid", NO_CURSOR), 0)
  end
  local reader <close> = new_reader(queue, opts)
  reader:open(after)
  local jobs, limit = {}, opts.limit or defaults.job_page.limit
  reader.read_bytes = math.min(limit, READ_BYTES // JOB_BYTES) * JOB_BYTES
  local skipped_jobs, skipped_bytes = 0, 0
  for job, holder in reader.next, reader do
    after = { bytes = job.position, holder = holder }
    local is_full
    if reader:has_prefix(job) then
      jobs[#jobs + 1] = reader:describe(job, holder)
      is_full = is_last and is_last(jobs[#jobs])
    else
      skipped_jobs, skipped_bytes = skipped_jobs + 1, skipped_bytes + #job.bytes
      is_full = skipped_jobs >= SKIPPED_JOBS or skipped_bytes >= SKIPPED_BYTES
    end
    if is_full or #jobs >= limit then
      break
    end
  end
  return { jobs = jobs, has_more = reader:next() ~= nil, cursor = after and cursors.encode(opts.state, after) }
end

---@param queue holt.Queue
---@param opts holt.JobListOptions
---@return any ... The values of a `for` statement.
local function open_loop(queue, opts)
  local reader, pace = new_reader(queue, opts), loop.pacer()
  reader:open()
  return loop.over(function()
    for job, holder in reader.next, reader do
      if reader:has_prefix(job) then
        return reader:describe(job, holder)
      end
      pace(1 + #job.bytes // 1024) -- A large body counts as several jobs.
    end
  end, reader)
end

--- Methods ------------------------------------------------------------------------------------------------------------

---@param self holt.Queue
---@param opts? holt.JobListOptions
---@return fun(): holt.JobInfo|nil iterator
---@return nil state
---@return table control
function M.jobs(self, opts)
  opts = options.check("queue:jobs", opts, JOBS_RULES)
  if opts.tenant then
    tenants.check("queue:jobs", opts.tenant)
  end
  return object.opened(opts, object.read_composed(self, "jobs", opts, object.catch, open_loop, self, opts))
end

---@param self holt.Queue
---@param opts? holt.JobPageOptions
---@return holt.JobPage|nil
---@return holt.Error? err
function M.page(self, opts)
  opts = options.check("queue:page", opts, PAGE_RULES)
  if opts.tenant then
    tenants.check("queue:page", opts.tenant)
  end
  return object.read_composed(self, "page", opts, object.catch, M.read_page, self, opts)
end

return M
