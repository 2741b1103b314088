--- One request of a client for a lock, in the wait queue of its member: see holt.backend.server.locks. Closing it gives up its place.
-- @module holt.backend.client.lock
local ask = require("holt.backend.client.ask")
local core = require("holt.core")

local M = {}

local PAUSE = 0.05 -- Seconds before a holder asks, so that a briefly held lock costs no question.
local REFUSAL_PAUSE = 10 -- The least seconds after a refusal. Renewals notice a destroy meanwhile.

local serial = 0

---@class holt.LockPlace
---@field has_reply boolean To the last question. An error counts: the write that follows says what is wrong.
---@field private door holt.Door
---@field private limit integer
---@field private id integer
---@field private asking? holt.Task
local Place = {}
Place.__index = Place

---Ask in a task, and open `gate` at the reply.
---@private
---@param gate holt.Gate
---@param question string
---@param ticket? integer
function Place:ask(gate, question, ticket)
  if self.asking then
    self.asking:cancel()
  end
  self.has_reply = false
  self.asking = core.go_quiet(function()
    repeat
      local _, err = ask.wait(self.door.node, math.huge, question, self.door.name, self.limit, self.id, ticket)
    until not (err and err.code == "timeout")
    self.has_reply = true
    gate:open()
  end)
end

---Wait until the member allows a ticket, until `deadline`, or until the request is over.
---@param request { gate?: holt.Gate, is_over?: boolean } Its gate opens when it is over.
---@param deadline number
function Place:await_turn(request, deadline)
  local gate = core.gate()
  request.gate = gate
  self:ask(gate, "locks.wait")
  if not request.is_over then
    gate:wait(math.max(0, deadline - core.now()))
  end
  self.asking:cancel()
end

---Open `gate` when the ticket has left the log's wait queue.
---@param gate holt.Gate
---@param ticket integer
function Place:follow(gate, ticket)
  self:ask(gate, "locks.follow", ticket)
end

function Place:__close()
  if self.asking then
    self.asking:cancel()
    ask.notify(self.door.node, "locks.finish", self.door.name, self.id)
  end
end

---@param door holt.Door
---@param limit integer
---@return holt.LockPlace
function M.place(door, limit)
  serial = serial + 1
  return setmetatable({ door = door, limit = limit, id = serial, has_reply = false }, Place)
end

---Start a task that calls `confirm(lease)` when the member's state lacks the lease. The caller cancels it.
---@param lease table
---@param confirm fun(lease: table)
---@return holt.Task
function M.watch(lease, confirm)
  return core.go_uncounted(function()
    core.sleep(PAUSE)
    while not lease.is_over and lease.node:is_open() do
      local has_ended, err = ask.wait(lease.node, math.huge, "locks.await_end", lease.door.name, lease.ticket)
      if has_ended then
        confirm(lease)
      elseif err.code ~= "timeout" then
        core.sleep(math.max(REFUSAL_PAUSE, lease.ttl))
      end
      core.sleep(PAUSE)
    end
  end)
end

return M
