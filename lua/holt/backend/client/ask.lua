--- How a client asks its member: `ask.call(node, timeout, "part.name", …)` runs that function of holt.backend.server.
-- Arguments and results travel as MessagePack. After a move the next member gets the same question, so each must be safe to repeat.
-- @module holt.backend.client.ask
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

M.ASK_AGAIN = 3600 -- seconds until a question that the member holds is asked anew

local PASSIVE = { ["fleet.report"] = true, ["watches.poll"] = true } -- A client that has only these questions open counts as idle.

local encode, decode = core.msgpack_encode, core.msgpack_decode

---The coroutines that are in a fresh read, and have not asked a question in it yet.
---@type table<thread, true>
local wants_barrier = setmetatable({}, { __mode = "k" })

---Whether the question that this coroutine is about to ask is the first of a fresh read, so that a barrier must precede its answer.
---@return boolean
function M.take_barrier()
  local thread = coroutine.running()
  if not wants_barrier[thread] then
    return false
  end
  wants_barrier[thread] = nil
  return true
end

---Whether a barrier will precede the answer to this coroutine's next question.
---@return boolean
function M.has_barrier()
  return wants_barrier[coroutine.running()] == true
end

local BARRIER_GUARD = setmetatable({}, { __close = M.take_barrier }) -- One guard serves all reads, so a read allocates none.

---Run `read(...)`, whose first question asks the member for a barrier.
---@type fun(readable: holt.Readable|nil, opts: holt.ReadOptions|nil, read: function, ...: any): ...
function M.read_fresh(_, _, read, ...)
  wants_barrier[coroutine.running()] = true
  local _ <close> = BARRIER_GUARD
  return read(...)
end

---@param is_decoded boolean|nil
---@param is_done any
---@return any ...
local function results(is_decoded, is_done, ...)
  if not is_decoded then
    return nil, is_done
  elseif not is_done then
    return errors.fail(...)
  end
  return ...
end

---M.poll for a question that closing `box` withdraws.
---@param node holt.Node
---@param box? holt.Box
---@param timeout number
---@param limit number
---@param name string
---@return any ...
function M.through(node, box, timeout, limit, name, ...)
  local slack = limit > timeout and limit - timeout or nil
  local reply, err = core.client_ask(node, timeout, assert(encode(name, ...)), M.take_barrier(), slack, PASSIVE[name], box)
  if not reply then
    return nil, err
  end
  return results(decode(reply))
end

---M.call for a caller that asks again after each time-out, for `limit` seconds in all. A quiet simulation skips these rounds.
---@param node holt.Node
---@param timeout number
---@param limit number
---@param name string
---@return any ...
function M.poll(node, timeout, limit, name, ...)
  return M.through(node, nil, timeout, limit, name, ...)
end

---The member has applied all that this client has seen. A caller that is canceled, or whose time is over, withdraws the question.
---@param node holt.Node
---@param timeout number
---@param name string
---@return any ... What the member's function returned; or nil, err.
function M.call(node, timeout, name, ...)
  return M.through(node, nil, timeout, timeout, name, ...)
end

---One round of a wait of `limit` seconds for a question that the member holds until it has the answer.
---@param node holt.Node
---@param limit number
---@param name string
---@return any ...
function M.wait(node, limit, name, ...)
  return M.through(node, nil, math.min(M.ASK_AGAIN, limit), limit, name, ...)
end

---The same without waiting, for what the present member keeps for this client. It is dropped while no member serves.
---@param node holt.Node
---@param name string
function M.notify(node, name, ...)
  core.client_notify(node, assert(encode(name, ...)))
end

return M
