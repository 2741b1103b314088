--- What a run that is not open has left outside its map: ended children, and the results, dead letters, replies and archive jobs in
-- queues. A member searches its state, so this also finds those of earlier rounds, and of a run that is trimmed or has expired.
-- @module holt.workflow.admin.remains
local archive = require("holt.workflow.store.archive")
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local store = require("holt.workflow.store")

local M = {}

local FINDS_MAX = 500 -- A page has this many children, and this many jobs.
local FORMS = { "job", "letter", "result" }
local REPLY_STATES = { "ready", "leased", "failing", "dead" }

---@class holt.workflow.Remains
---@field obstacle? string Why the run cannot be deleted yet.
---@field children { workflow: string, id: string }[]
---@field jobs table<string, { number: integer, is_result?: boolean }[]> By queue.
---@field has_more? boolean A further page may have more.

-- The records in what a search of `core` returns.
---@param format string
---@param bytes string
---@return fun(): any ...
local function unpacked(format, bytes)
  local at = 1
  local function advance(...)
    at = select(-1, ...)
    return ...
  end
  return function()
    if at <= #bytes then
      return advance(string.unpack(format, bytes, at))
    end
  end
end

---@param remains holt.workflow.Remains
---@param queue string
---@param job { number: integer, is_result?: boolean }
local function add_job(remains, queue, job)
  remains.jobs[queue] = remains.jobs[queue] or {}
  table.insert(remains.jobs[queue], job)
end

---@param remains holt.workflow.Remains
---@param self holt.workflow.Store
---@param id string
---@param child { target: string, id: string }
local function check_child(remains, self, id, child)
  local head = must(store.open(self.node, child.target).runs:get(store.head_key(child.id)))
  local parent = head and head.parent or {}
  if parent.workflow == self.name and parent.id == id then
    remains.obstacle = ("its child '%s' in workflow '%s' is open"):format(child.id, child.target)
  end
end

---@param remains holt.workflow.Remains
---@param self holt.workflow.Store
---@param id string
---@param skip integer So many of the run's own jobs belong to earlier pages.
local function find_jobs(remains, self, id, skip)
  local prefix, count = ("%s/%s/"):format(self.name, id), 0
  for queue, job_id, form, number in unpacked("<s4s4Bi8", must(core.runs_jobs(self.node, prefix, skip + FINDS_MAX))) do
    local workflow, role = store.workflow_of(queue)
    local is_own = not job_id:find("/", #prefix + 1, true)
    local is_work = FORMS[form] == "job" and not (workflow or archive.is_id(job_id))
    if is_own then
      count = count + 1
    end
    if role == "jobs" or role == "dead" then
      check_child(remains, self, id, { target = assert(workflow), id = job_id })
    elseif is_own and is_work then
      remains.obstacle = ("its job '%s' in queue '%s' is open"):format(job_id, queue)
    elseif is_own and count > skip then
      add_job(remains, queue, { number = number, is_result = FORMS[form] == "result" })
    end
  end
  remains.has_more = remains.has_more or count == skip + FINDS_MAX
end

---@param remains holt.workflow.Remains
---@param self holt.workflow.Store
---@param id string
---@param skip integer So many children belong to earlier pages.
local function find_children(remains, self, id, skip)
  local count = 0
  for map, child_id in unpacked("<s4s4", must(core.runs_children(self.node, self.name, id, skip + FINDS_MAX))) do
    count = count + 1
    if count > skip then
      table.insert(remains.children, { workflow = store.workflow_of(map), id = child_id })
    end
  end
  remains.has_more = remains.has_more or count == skip + FINDS_MAX
end

-- A reply has the result of a job until a worker of the workflow takes it.
---@param remains holt.workflow.Remains
---@param self holt.workflow.Store
---@param id string
local function find_replies(remains, self, id)
  local loops, pace = {}, loop.pacer()
  for i, state in ipairs(REPLY_STATES) do -- All snapshots are of one moment, so a reply that changes its state is not missed.
    loops[i] = store.replies(self):jobs({ state = state, or_bytes = true })
  end
  for _, replies in ipairs(loops) do
    for reply in replies do
      local job_id = type(reply.body) == "table" and reply.body.id
      if type(job_id) == "string" and store.parent_of(job_id) == id then
        add_job(remains, reply.queue, { number = reply.number })
      end
      pace()
    end
  end
end

---At a member. Raises error tables.
---@param self holt.workflow.Store
---@param id string
---@param page? integer Default 1.
---@return holt.workflow.Remains
function M.search(self, id, page)
  local remains, head = { children = {}, jobs = {} }, must(store.find(self, id))
  if head and not head.state then
    remains.obstacle = "it is open"
    return remains
  end
  for _, step in ipairs(head and store.unpack(head.steps) or {}) do
    if step.kind == "child" and not step.ended then -- It may have an id of its own.
      check_child(remains, self, id, step)
    end
  end
  local skip = ((page or 1) - 1) * FINDS_MAX
  find_jobs(remains, self, id, skip)
  find_replies(remains, self, id)
  find_children(remains, self, id, skip)
  return remains
end

---The same at any node.
---@param self holt.workflow.Store
---@param id string
---@param timeout? number
---@param page? integer
---@return holt.workflow.Remains
function M.of(self, id, timeout, page)
  if self.node.backend.reads_locally then
    return M.search(self, id, page)
  end
  return (must(ask.call(self.node, timeout or self.node.cluster_settings.request_timeout, "runs.remains", self.name, id, page or 1)))
end

return M
