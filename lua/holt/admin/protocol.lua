--- How remote verbs travel. The operator and the target hold a TLS session, whose bytes are carried by calls of the target's direct
-- subject (runtime/net/wire/direct.h). Inside it they exchange the JSON lines of the control socket. Nodes in between see only TLS records.
-- A client is no part of the graph, so its member passes the calls on.
-- @module holt.admin.protocol
local M = {}

---@class holt.admin.Request
---@field find? string Asks a member for the `boot` of its client with this name.
---@field client? string The boot of the client to which a member passes the request.
---@field timeout? number How long the member waits for that client.
---@field session? string Absent in the first request.
---@field bytes? string TLS records. An operator without keys sends none.
---@field piece? integer The most bytes that the reply may carry.

---@class holt.admin.Reply
---@field boot? string
---@field session? string
---@field bytes? string
---@field has_more? boolean Further bytes wait for the next request.
---@field piece? integer The most bytes that the next request may carry.
---@field code? string With `message`: why the request failed. Any node on the way can claim this.
---@field message? string

M.PREFIX = "_holt.admin."
M.PIECE_MIN = 512 -- This fits the smallest frame_max.

local PIECE_MAX = 256 * 1024

---@param node holt.Node
---@return integer bytes The most that a request or a reply of this node carries.
function M.piece_of(node)
  local frame_max = node:settings().frame_max
  return math.min(PIECE_MAX, frame_max and frame_max.value // 2 or PIECE_MAX)
end

return M
