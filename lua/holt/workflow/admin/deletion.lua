--- Deleting an ended run with all that it has left, so that a customer's data can be erased.
--
-- If the caller's permissions are limited, they are checked for all of that before the first write.
--
-- Its children and its jobs' remains go first, and its own entry last. So a delete that has failed leaves the run listed, and a repeat
-- does the rest. The last write is a mark, at which each member forgets the run's values in the changes that it retains for watches:
-- see runtime/objects/runs/erasure.c.
-- @module holt.workflow.admin.deletion
local checks = require("holt.workflow.checks")
local core = require("holt.core")
local early = require("holt.workflow.store.early")
local errors = require("holt.errors")
local links = require("holt.workflow.store.links")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local options = require("holt.util.options")
local permission = require("holt.objects.permission")
local quota = require("holt.cluster.quota")
local remains = require("holt.workflow.admin.remains")
local requests = require("holt.workflow.store.requests")
local store = require("holt.workflow.store")

local M = {}

local ID_MAX = core.constants.limit.job_text
local OP = object.ops("queue")
local RULES = { timeout = { "seconds" } }
local AT_ONCE = { ttl = 0.001 }

---@class holt.workflow.Deletion
---@field timeout? number For each read and write.
---@field has_rules? boolean The caller has a token with rules.
---@field check_workflow? fun(name: string) It may raise to refuse the workflow of a child.
---@field check_queue? fun(name: string) The same for a queue.

---@param self holt.workflow.Store
---@param id string
---@param obstacle string
---@return holt.Error
local function refusal(self, id, obstacle)
  local text = "run '%s' of workflow '%s' cannot be deleted: %s; cancel that, or wait for its end"
  return errors.new("locked", text:format(id, self.name, obstacle))
end

-- No operation removes a result, so an empty one that expires at once takes its place.
---@param self holt.workflow.Store
---@param name string
---@param jobs { number: integer, is_result?: boolean }[]
---@param timeout? number
local function remove_jobs(self, name, jobs, timeout)
  local queue, is_new = must(self.node:object(name, { kinds = { "queue" }, any_codec = true, timeout = timeout }))
  local _ <close> = is_new and queue or nil
  must(requests.change(self --[[@as any]], timeout, function(t)
    local draft, place = objects.enter(t --[[@as any]], queue, "cancel", objects.QUEUE)
    for _, job in ipairs(jobs) do
      if job.is_result then
        draft:operate(place, OP.keep, nil, "", job.number, 0, 1, "", "")
      else
        draft:operate(place, OP.cancel, nil, nil, job.number, "")
      end
    end
  end))
end

---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param former holt.workflow.Head|nil The run whose remains are gone.
local function remove_entries(t, self, id, former)
  local head = store.ended_head(t, self, id)
  if t:get(self.runs, store.head_key(id)) then
    t:abort(refusal(self, id, "it is open"))
  elseif head and head.started ~= (former and former.started) then
    t:abort(errors.new("contended", ("run '%s' of workflow '%s' has run again meanwhile; call again"):format(id, self.name)))
  end
  for _, prefix in ipairs({ store.head_key(id), links.earlier_prefix(id) }) do
    for key in t:pairs(self.runs, { prefix = prefix }) do
      t:discard(self.runs, key)
    end
  end
  if head then
    t:discard(self.runs, store.prefix_of(head.state) .. id)
  end
  t:discard(self.runs, early.key(id))
  t:set(self.runs, "deleted:" .. id, true, AT_ONCE)
end

---One page of a run's remains, without the children in `passed`. Raises unless they can be deleted.
---@param self holt.workflow.Store
---@param id string
---@param how holt.workflow.Deletion
---@param passed table<string, true>
---@param page? integer
---@return holt.workflow.Remains
local function find_deletable(self, id, how, passed, page)
  local found = remains.of(self, id, how.timeout, page)
  if found.obstacle then
    error(refusal(self, id, found.obstacle), 0)
  end
  found.children = lists.filter(found.children, function(child) return not passed[child.workflow .. "/" .. child.id] end)
  if how.check_queue and how.check_workflow then
    for _, name in ipairs(lists.keys(found.jobs)) do
      how.check_queue(name)
    end
    for _, child in ipairs(found.children) do
      how.check_workflow(child.workflow)
    end
  end
  return found
end

---Read all that a delete would remove, and note the objects that it would write.
---@param self holt.workflow.Store
---@param id string
---@param how holt.workflow.Deletion
---@param seen table<string, true> The runs that were read.
---@param written table<string, string> The kind of each object, by its name.
local function survey(self, id, how, seen, written)
  seen[self.name .. "/" .. id] = true
  written[self.runs.name] = "map"
  local page = 0
  repeat
    core.sleep(0) -- At a member nothing else here waits, and a run may have thousands of children.
    page = page + 1
    local found = find_deletable(self, id, how, seen, page)
    for name in pairs(found.jobs) do
      written[name] = "queue"
    end
    for _, child in ipairs(found.children) do
      survey(store.open(self.node, child.workflow), child.id, how, seen, written)
    end
  until not found.has_more
end

---@param self holt.workflow.Store
---@param id string
---@param how holt.workflow.Deletion
local function check_permissions(self, id, how)
  must(self.node:barrier(how.timeout))
  local written = {}
  survey(self, id, how, {}, written)
  for _, name in ipairs(lists.keys(written)) do
    permission.check_write(self.node, written[name], name, how.timeout)
  end
end

---@param self holt.workflow.Store
---@param id string
---@param how holt.workflow.Deletion
---@param under_way table<string, true> The runs above this one. Ids that were used again can make a circle of parents.
---@return boolean was_kept
local function delete(self, id, how, under_way)
  local head = must(store.find(self, id, { linearizable = true, timeout = how.timeout }))
  under_way[self.name .. "/" .. id] = true
  repeat
    local found = find_deletable(self, id, how, under_way)
    local queues, children = lists.keys(found.jobs), found.children
    for _, child in ipairs(children) do
      delete(store.open(self.node, child.workflow), child.id, how, under_way)
    end
    for _, name in ipairs(queues) do
      remove_jobs(self, name, found.jobs[name], how.timeout)
    end
  until #children + #queues == 0
  must(requests.change(self --[[@as any]], how.timeout, function(t) remove_entries(t, self, id, head) end))
  return head ~= nil
end

---A delete makes room, so it may use the reserve of a full state.
---@param self holt.workflow.Store
---@param id string
---@param how holt.workflow.Deletion
---@return boolean|nil was_kept
---@return holt.Error? err
function M.run(self, id, how)
  local _ <close> = quota.use_reserve()
  local was_kept, err = object.caught(pcall(function()
    if how.has_rules or self.node.own_rules then
      check_permissions(self, id, how)
    end
    return delete(self, id, how, {})
  end))
  if err then
    rawset(err, "outcome", nil) -- It would tell of one write, and not of the whole delete.
  end
  return was_kept, err
end

---@param self holt.workflow.Handle
---@param id string
---@param opts? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err
function M.delete(self, id, opts)
  checks.name("workflow:delete", "an id", id, ID_MAX)
  return M.run(self.store, id, options.check("workflow:delete", opts, RULES))
end

return M
