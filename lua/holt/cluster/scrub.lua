--- Taking deleted data off the disks of all members, and waiting until each has done so. See runtime/consensus/cluster/scrub.h.
-- @module holt.cluster.scrub
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local membership = require("holt.cluster.membership")
local options = require("holt.util.options")

local M = {}

local RULES = { timeout = { "seconds" } }
local ASK_AGAIN = 0.5 -- seconds until a proposal is repeated that was lost, or came too early

---@param node holt.Node
---@return table[]
local function members_of(node)
  return node:members() or {}
end

---Why a member cannot scrub now.
---@param member table
---@return string|nil
local function hindrance(member)
  local name = member.name or member.id
  if not member.linked then
    return name .. " is not connected"
  elseif member.health ~= "healthy" then
    return ("%s is %s (%s)"):format(name, member.health, member.health_reason)
  end
end

---@param node holt.Node
---@param err holt.Error
---@return nil
---@return holt.Error
local function refuse(node, err)
  local parts = { "scrub: " .. err.message }
  for _, member in ipairs(members_of(node)) do
    parts[#parts + 1] = hindrance(member)
  end
  return errors.fail(err.code, table.concat(parts, "; "))
end

---Get a scrub into the log, behind all writes that have ended before this call.
---@param node holt.Node
---@param deadline number
---@return integer|nil index
---@return holt.Error? err
local function propose(node, deadline)
  local ok, err = core.cluster_wait(node, "barrier", math.max(0, deadline - core.now()))
  if not ok then
    return nil, err
  end
  local before = core.cluster_scrubs(node)
  local after = before
  local function has_risen()
    after = core.cluster_scrubs(node)
    return after ~= before
  end
  repeat
    ok, err = core.cluster_scrub(node)
    if err and err.code ~= "again" then
      return nil, err
    end
    cluster_status.wait_until(node, has_risen, math.min(deadline, core.now() + ASK_AGAIN))
    if ok and after > before then
      return after
    end
    before = after -- A scrub of another caller may have come before the end of a purge.
  until core.now() >= deadline
  return nil, errors.new("timeout", err and err.message or "the cluster did not confirm it in time")
end

---What keeps each member that has not finished the scrub.
---@param node holt.Node
---@param index integer
---@return string[]
local function laggards(node, index)
  local _, finished = core.cluster_scrubs(node)
  local texts = {}
  for _, member in ipairs(members_of(node)) do
    if (finished[member.id] or 0) < index then
      texts[#texts + 1] = hindrance(member) or ("%s has not finished (see its log)"):format(member.name or member.id)
    end
  end
  return texts
end

---See node:scrub.
---@param node holt.Node
---@param opts? { timeout?: number }
---@return string[]|nil names
---@return holt.Error? err
function M.scrub(node, opts)
  membership.check_member(node, "scrub", 2)
  local timeout = options.check("node:scrub", opts, RULES).timeout or defaults.scrub.timeout
  local deadline = core.now() + timeout
  local holds_state, refusal = node.backend.holds_state(node, "scrub")
  if not holds_state then
    return nil, refusal
  end
  local index, err = propose(node, deadline)
  if not index then
    return refuse(node, err --[[@as holt.Error]])
  end
  cluster_status.wait_until(node, function() return not laggards(node, index)[1] end, deadline)
  local late = laggards(node, index)
  if not node:is_open() then
    return errors.fail("closed", "scrub: the node has closed; the members go on with it")
  elseif late[1] then
    local text = "scrub: %s; each of these scrubs its folder as soon as it can; repeat the scrub then to confirm it"
    return errors.fail("timeout", text:format(table.concat(late, ", ")))
  end
  local names = lists.pluck(members_of(node), "name")
  table.sort(names)
  return names
end

return M
