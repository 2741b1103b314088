--- Where holt.log finds the fields of a line. holt.script.log_context, which lies above it, replaces `get`.
-- @module holt.util.log_fields
local M = {}

---@type fun(): ...
M.get = function() end

return M
