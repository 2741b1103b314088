--- The hold of a workflow that an outbox feeds. After a restore, a run must not go on before the relay has repeated its signals.
--
-- A cluster cannot tell restored copies of its folders from a start of all members. But both begin with an election, and no member
-- process outlives them. An *era* is one term of one cluster. For each outbox, the map of runs has a mark, "outbox:" NAME, with the last
-- era in which nothing was missing. The workflow is held while a mark has another era. Two parties renew a mark:
--
-- - The relay, when it has caught up with the database.
-- - A *witness*: a member that has been up since the era of the mark, or a client that has seen the workflow free and is still served by
--   the same member process. So an election or a rolling restart needs no database.
-- @module holt.workflow.store.outbox_hold
local core = require("holt.core")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")

local M = {}

---The key of a mark is this and the name of the outbox.
M.PREFIX = "outbox:"

---In place of an era: the relay is repeating rows, so no witness may renew the mark.
M.BEHIND = "behind"

local RENEWING = { timeout = 1 }
local PAUSE_MIN, PAUSE_MAX = 0.05, 2 -- seconds
local NONE = {}

---@class holt.workflow.Head
---@field is_relayed? boolean An outbox has started the run.

---What a node has found out about one workflow.
---@class holt.workflow.HoldMemory
---@field free_at? integer The node's `leader_changes` when it last found the workflow free.
---@field has_marks? boolean The workflow had a mark then.
---@field process? string Of a client: the member process through which it has seen current marks.
---@field held_since? number

local by_node = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, holt.workflow.HoldMemory>>

---@param self holt.workflow.Store
---@return holt.workflow.HoldMemory
local function memory_of(self)
  local all = by_node[self.node] or {}
  by_node[self.node], all[self.name] = all, all[self.name] or {}
  return all[self.name]
end

---The era as this node knows it, which is current after a barrier or a write. Raises `closed`.
---@param node holt.Node
---@return string
function M.era(node)
  local status = must(core.cluster_status(node))
  return ("%s/%d"):format(status.id, status.term)
end

---@param node holt.Node
---@return string|nil process Nil for a member, and while no member serves this client.
local function member_process(node)
  local status = must(core.cluster_status(node))
  local member = status.via and lists.find_by(core.node_peers(node, true), "name", status.via)
  return member and member.boot and status.id .. "/" .. member.boot
end

---After a restore, the first leader has a later term than every mark.
---@param node holt.Node
---@param era string
---@return boolean
local function has_stayed_up_since(node, era)
  local id, term = tostring(era):match("^(%x+)/(%d+)$")
  local first_term = id and (node._first_terms or NONE)[id]
  return first_term ~= nil and first_term <= tonumber(term) and id == must(core.cluster_status(node)).id
end

---The outbox that holds the workflow. The node must have a current state. Raises error tables.
---@param self holt.workflow.Store
---@return string|nil name
---@return { key: string, value: string }[] marks
function M.holder(self)
  local era, process = M.era(self.node), member_process(self.node)
  local marks = must((self.runs --[[@as any]]).internal.page(self.runs, { prefix = M.PREFIX })).entries
  local is_witness = process ~= nil and process == memory_of(self).process
  for _, mark in ipairs(marks) do
    local is_renewable = mark.value ~= M.BEHIND and (is_witness or has_stayed_up_since(self.node, mark.value))
    if mark.value ~= era and not is_renewable then
      return mark.key:sub(#M.PREFIX + 1), marks
    end
  end
  return nil, marks
end

---Whether the workflow is free. If so, this node becomes a witness, and renews the marks. It must have a current state.
---Raises error tables.
---@param self holt.workflow.Store
---@return boolean
function M.witness(self)
  local node, memory = self.node, memory_of(self)
  local changes, era, process = node.leader_changes or 0, M.era(node), member_process(node)
  local holder, marks = M.holder(self)
  if holder then
    memory.held_since = memory.held_since or core.now()
    return false
  elseif marks[1] and process ~= member_process(node) then -- The marks may have come from another member.
    return false
  end
  memory.free_at, memory.held_since = changes, nil
  memory.has_marks, memory.process = marks[1] ~= nil, marks[1] and process
  local _ <close> = quota.use_reserve()
  for _, mark in ipairs(marks) do
    if mark.value ~= era then
      self.runs:update_if(mark.key, era, mark.value, RENEWING) -- If this fails, another witness or the relay does it.
    end
  end
  return true
end

---Whether a worker may go on with a run without calling `witness`. It reads nothing.
---@param run holt.workflow.Run
---@return boolean
function M.is_known_free(run)
  local node = run.store.node
  local memory = (by_node[node] or NONE)[run.store.name]
  if not memory or memory.free_at ~= (node.leader_changes or 0) then
    return false
  end
  return memory.has_marks or not run.head.is_relayed
end

---For how many seconds the workers of a held workflow take no run.
---@param self holt.workflow.Store
---@return number
function M.pause(self)
  local held_for = core.now() - (memory_of(self).held_since or core.now())
  return math.min(PAUSE_MIN + held_for / 2, PAUSE_MAX)
end

return M
