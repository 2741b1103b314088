--- Open runs whose jobs an operator has removed from the workflow's queues. Each gets a dead letter. So it is counted, listed and
-- reported like any stuck run, and a retry or cancel reaches it.
-- @module holt.workflow.orphans
local contents = require("holt.objects.contents")
local core = require("holt.core")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local quota = require("holt.cluster.quota")
local revival = require("holt.workflow.revival")
local store = require("holt.workflow.store")

local M = {}

M.ERROR = "its job was removed from the queue; a retry puts it back"

local READ_ENTRIES, TXN_RUNS = 256, 8
local LETTER_VERSION = 4

---@param self holt.workflow.Store
---@return { id: string, started: number }[] orphans The oldest first, which is also the order within a key.
local function find(self)
  local has_job, found = {}, {}
  for job in self.jobs:jobs({ linearizable = true }) do
    has_job[job.id] = true
  end
  local range = { prefix = "open:", limit = READ_ENTRIES }
  repeat
    local page = must(self.runs:page(range))
    for _, entry in ipairs(page.entries) do
      local id = entry.key:match("^open:([^\0]+)\0$")
      if id and not has_job[id] and not lookup.locate(self.node, self.jobs.name, id) then
        found[#found + 1] = { id = id, started = entry.value.started }
      end
      range.after = entry.key
    end
    core.sleep(0)
  until not page.has_more
  table.sort(found, function(a, b)
    if a.started ~= b.started then
      return a.started < b.started
    end
    return a.id < b.id
  end)
  return found
end

-- A run whose time has not come gets its job back at once, because the retry of a dead letter would begin it early.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param id string
---@param letters string The queue for dead letters.
local function adopt(t, self, id, letters)
  local key = store.head_key(id)
  local head = t:get(self.runs, key)
  if not head or lookup.locate(self.node, self.jobs.name, id) then
    return
  elseif revival.is_early(self, head) then
    revival.revive(t, self, id)
    return
  end
  t:set(self.runs, key, head) -- A revival at the same time has to look again.
  local letter = { id = id, tenant = head.tenant, key = head.key, priority = head.priority, error = M.ERROR, from = self.jobs.name }
  local op, args = contents.put_back(letter --[[@as any]], LETTER_VERSION, 0)
  local draft, place = revival.enter_letters(t, self, letters)
  draft:operate(place, op, nil, must(core.msgpack_encode(head.started)), table.unpack(args --[[@as table]]))
end

---Find the orphans among all open runs, and make them stuck. Raises error tables.
---@param self holt.workflow.Store
function M.collect(self)
  local _ <close> = quota.use_reserve()
  local found = find(self)
  local letters = self.jobs:dead_letter_queue() or store.names(self.name).dead
  for first = 1, #found, TXN_RUNS do
    must(self.node:txn(function(t)
      for i = first, math.min(first + TXN_RUNS - 1, #found) do
        adopt(t, self, found[i].id, letters)
      end
    end, { optimistic = true }))
  end
end

local searches = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, "due"|"running">> By workflow.

---@param node holt.Node
---@param name string
local function search(node, name)
  while searches[node][name] == "due" do
    searches[node][name] = "running"
    local _, err = object.caught(pcall(M.collect, store.open(node, name)))
    if err then
      local text = "%s: workflow '%s': runs may have lost their jobs, and the search for them failed: %s; holt workflow retry finds them"
      core.log("warn", text:format(node.name, name, err.message))
    end
  end
  searches[node][name] = nil
end

---Jobs may have left this queue without a worker. If it is a workflow's, collect the orphans in the background.
---@param node holt.Node
---@param queue_name string
function M.note_removal(node, queue_name)
  local name, role = store.workflow_of(queue_name)
  if not name or role == "replies" then
    return
  end
  searches[node] = searches[node] or {}
  local is_under_way = searches[node][name] ~= nil
  searches[node][name] = "due"
  if not is_under_way then
    core.go(search, node, name)
  end
end

return M
