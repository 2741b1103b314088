--- The operator's end of a session with one node. See holt.admin.protocol.
-- @module holt.admin.session
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local protocol = require("holt.admin.protocol")

local M = {}

local FIRST_PIECE = 4096
local QUICK = 1 -- Pieces grow while one takes less than so many seconds, so that a slow link does not run into the time-out.
local ANSWER_MAX = 64 * 1024 * 1024
local HINTS = {
  unsupported = "%s takes no remote commands, because it is stopping; try again when it has restarted",
  unreachable = "no link leads to %s now; a node in between with rules needs 'call _holt.admin.*' and 'serve _holt.admin.*'",
  timeout = "%s has not answered in time; if it is busy, holt tasks on its machine shows what it runs",
}

---@class holt.admin.Target
---@field name string
---@field boot string Its own, or that of a client's member.
---@field client? string The boot of a client.

---@class holt.admin.OperatorSession
---@field package node holt.Node
---@field package target holt.admin.Target
---@field package tunnel holt.Tunnel
---@field package id? string
---@field package unsent string
---@field package piece integer
---@field package has_failed? boolean
local Session = {}
Session.__index = Session

---Call the direct subject of a node.
---@param node holt.Node
---@param target holt.admin.Target
---@param request holt.admin.Request
---@param timeout number
---@return holt.admin.Reply|nil
---@return holt.Error? err
function M.call(node, target, request, timeout)
  request.client, request.timeout = target.client, timeout
  local reply, err = core.node_call(node, protocol.PREFIX .. target.boot, timeout, request)
  if type(reply) == "table" and not reply.code then
    return reply
  end
  local failure = reply or err
  if type(failure) ~= "table" then
    return errors.fail("protocol", ("the reply of %s is malformed"):format(target.name))
  end
  failure = type(failure.remote) == "table" and failure.remote or failure
  local code = tostring(failure.code):match("^[%l_]+$") or "protocol"
  if code == "no_responder" then
    code = "unreachable"
  end
  if HINTS[code] then
    return errors.fail(code, HINTS[code]:format(target.name))
  end
  return errors.fail(code, (tostring(failure.message):gsub("%c", "?"):gsub("_holt%.admin%.%x+", "_holt.admin.*")))
end

---Send the unsent records, and fetch all that the target has in return.
---@param self holt.admin.OperatorSession
---@param timeout number For each piece.
---@return string|nil plain
---@return holt.Error? err
local function exchange(self, timeout)
  local parts, size, piece_max = {}, 0, protocol.piece_of(self.node)
  repeat
    self.piece = math.min(self.piece, piece_max)
    local began, bytes = core.now(), self.unsent:sub(1, self.id and self.piece // 2 or protocol.PIECE_MIN)
    local reply, err = M.call(self.node, self.target, { session = self.id, bytes = bytes, piece = self.piece }, timeout)
    if not reply then
      return nil, err
    end
    local is_valid = type(reply.bytes) == "string" and math.type(reply.piece) == "integer"
    if not is_valid or #bytes + #reply.bytes == 0 or size > ANSWER_MAX then
      return errors.fail("protocol", ("the reply of %s is malformed"):format(self.target.name))
    end
    local sealed, plain, problem = self.tunnel:step(reply.bytes, "")
    if not plain then
      return errors.fail("denied", ("the reply of %s is not authentic: %s"):format(self.target.name, assert(problem).message))
    end
    self.id, self.unsent = reply.session, self.unsent:sub(#bytes + 1) .. sealed
    self.piece = math.max(protocol.PIECE_MIN, math.min(reply.piece, piece_max))
    if reply.has_more and core.now() < began + QUICK then
      self.piece = self.piece * 2
    end
    parts[#parts + 1], size = plain, size + #reply.bytes
  until self.unsent == "" and not reply.has_more
  return table.concat(parts)
end

---Run an operation at the target. One request at a time.
---@param request { op: string, [string]: any }
---@param timeout number
---@return any value
---@return holt.Error? err
---@return boolean? has_answered The error is proved to be the target's answer; else the operation may have run.
function Session:request(request, timeout)
  if self.has_failed then
    return errors.fail("closed", ("the session with %s has ended"):format(self.target.name))
  end
  request.target = self.target.name
  request.caller_boot = request.needs_caller and self.node.boot or nil
  self.unsent = self.tunnel:step("", assert(json.encode(request)) .. "\n")
  local line, err = exchange(self, timeout)
  local answer = line and json_reader.decode(line)
  if type(answer) ~= "table" then
    self.has_failed = true -- A late answer must not pass for that of the next request.
    return nil, err or errors.new("protocol", ("the answer of %s is incomplete"):format(self.target.name))
  elseif not answer.ok then
    return nil, core.mark_err(answer.error), true
  end
  return answer.value
end

---Shake hands with a node, which has to prove its name.
---@param node holt.Node The operator's.
---@param target holt.admin.Target
---@param timeout number
---@return holt.admin.OperatorSession|nil
---@return holt.Error? err
function M.open(node, target, timeout)
  local tunnel = core.node_tunnel(node, false)
  if not tunnel then
    local _, refusal = M.call(node, target, {}, timeout) -- The target logs the attempt.
    return nil, refusal or errors.new("denied", "remote commands need a certificate; give --keys FILE")
  end
  local self = setmetatable({ node = node, target = target, tunnel = tunnel, unsent = tunnel:step("", ""), piece = FIRST_PIECE }, Session)
  local ok, err = exchange(self, timeout)
  if not ok then
    return nil, err
  elseif not tunnel:peer_is(target.name) then
    return errors.fail("wrong_name", ("the node that answers for %s has no certificate for that name"):format(target.name))
  end
  return self
end

return M
