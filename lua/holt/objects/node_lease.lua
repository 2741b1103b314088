--- `lease = node`: a place in a hidden semaphore that has the node's name, and room for each of its processes.
--
-- The place excludes nobody, so the node never gives it up by its own clock, as the holder of a lock must. After failed renewals it asks
-- the cluster, whose clock stands still during an outage.
-- @module holt.objects.node_lease
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local scope = require("holt.script.scope")
local semaphore = require("holt.util.semaphore")

local M = {}

local OP = object.ops("semaphore")
local PREFIX = "holt.lease:" -- No lock of a script has this prefix. A node needs no permission for its own: see cluster/peers/rights.c.
local TTL = 10 -- seconds
local RETRY_PAUSE = 0.2 -- seconds
local RELEASE_TIMEOUT = 1 -- seconds

---@class holt.NodeHold
---@field ticket integer
---@field fence integer
---@field ends number Until this time it is certainly held. The renewal moves it.
---@field stopped holt.Gate Opens when the renewal has stopped.
---@field renewal any

---@class holt.NodeLease
---@field node holt.Node
---@field box holt.Box
---@field mutex holt.LocalSemaphore
---@field hold? holt.NodeHold
---@field is_closed? boolean
local Lease = {}
Lease.__index = Lease

local by_node = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, holt.NodeLease>

---@param self holt.NodeLease
---@param deadline number
---@param op integer
---@param args any[]
---@return boolean|nil is_done
---@return any bytes Or the error.
local function submit(self, deadline, op, args)
  local ok, done, bytes = object.submit(self.node, deadline, false, { self.box }, {}, { 1, op, false, false, args })
  if not ok then
    return nil, done
  end
  return done[1], bytes[1]
end

---@param hold holt.NodeHold
---@param asked_at number
local function start_renewal(hold, asked_at)
  hold.ends = asked_at + TTL
  hold.stopped:shut()
  hold.renewal:start(hold, object.ms(TTL), hold.ticket)
end

---@param self holt.NodeLease
---@param hold holt.NodeHold
local function forget(self, hold)
  self.hold = nil
  hold.renewal:stop()
  hold.stopped:open()
end

---Ask the cluster whether the hold has lasted.
---@param self holt.NodeLease
---@param hold holt.NodeHold
---@param deadline number
---@return holt.Error|nil
local function confirm(self, hold, deadline)
  local asked_at = core.now()
  local is_held, err
  if not hold.renewal:is_replaced() then
    is_held, err = submit(self, deadline, OP.renew, { hold.ticket, object.ms(TTL) })
  end
  if self.hold ~= hold then
    return nil
  elseif is_held == false or hold.renewal:is_replaced() then
    forget(self, hold)
    if not self.node.events:fire("lease_lost") then ---@diagnostic disable-line: invisible
      core.log("warn", self.node.name .. ": the node's lease has ended, so the entries that it wrote with lease = node expire")
    end
  elseif is_held then
    start_renewal(hold, asked_at)
  else
    return err
  end
end

---@param self holt.NodeLease
---@param hold holt.NodeHold
local function watch(self, hold)
  hold.stopped:wait()
  while self.hold == hold and self.node:is_open() do
    if confirm(self, hold, core.now() + TTL) then
      core.sleep(RETRY_PAUSE)
    end
    hold.stopped:wait()
  end
end

---If the reply is lost, the unused permit expires by itself.
---@param self holt.NodeLease
---@param deadline number
---@return holt.Error|nil
local function acquire(self, deadline)
  local node = self.node
  local asked_at = core.now()
  local args = { object.ms(TTL), 0, math.maxinteger, core.cluster_self(node) or 0, node.name }
  local is_held, answer = submit(self, deadline, OP.acquire, args)
  if is_held == nil and answer.code == "denied" then
    return errors.new("denied", ("node '%s' may not write any map, so it gets no lease (rules of its certificate)"):format(node.name))
  elseif is_held == nil then
    return answer
  elseif is_held and not self.is_closed then
    local ticket, fence = core.result_of(OP.acquire, answer)
    local stopped = core.gate()
    local hold = { ticket = ticket, fence = fence, ends = 0, stopped = stopped, renewal = core.renewal(self.box, stopped) }
    core.go_uncounted(watch, self, hold)
    self.hold = hold
    start_renewal(hold, asked_at)
  end
end

---The fence of the hold, while that is known to last.
---@return integer|nil
function Lease:fence()
  local hold = self.hold
  if hold and core.now() < hold.ends and not hold.renewal:is_replaced() then
    return hold.fence
  end
end

---Wait until the node has a lease. No error is `unknown`, because the caller's write has not been sent.
---@param timeout number
---@return integer|nil fence
---@return holt.Error? err
function Lease:ready(timeout)
  local deadline = core.now() + timeout
  local permit <close> = self.mutex:acquire(deadline)
  while permit do
    local fence = self:fence()
    local err
    if fence then
      return fence
    elseif self.is_closed then
      return errors.fail("closed", "the node's lease has ended, because the node closes")
    elseif self.hold then
      err = confirm(self, self.hold, deadline)
    else
      err = acquire(self, deadline)
    end
    if err and err.code ~= "unknown" then
      return nil, err
    elseif core.now() >= deadline then
      break
    end
  end
  return errors.fail("timeout", "the cluster has not confirmed the node's lease in time; nothing was written")
end

local LEASE = scope.kind({
  name = "lock",
  close = function(self)
    local hold = self.hold
    self.is_closed = true
    if not hold then
      return
    end
    forget(self, hold)
    if not hold.renewal:is_replaced() then
      submit(self, core.now() + RELEASE_TIMEOUT, OP.release, { hold.ticket })
    end
  end,
})

---@param node holt.Node
---@return holt.NodeLease
function M.of(node)
  if not by_node[node] then
    local name = (PREFIX .. node.name):sub(1, 255)
    local box = core.object_new(node, object.number("semaphore"), name, "", codecs.raw.core, codecs.raw.core, TTL)
    by_node[node] = setmetatable({ node = node, box = box, mutex = semaphore.new(1) }, Lease)
    scope.add_to(scope.process, LEASE, by_node[node], node)
  end
  return by_node[node]
end

return M
