--- A client knows no routes, so its member tells it which subjects are served or heard. The other side is holt.control.
-- @module holt.backend.server.subjects
local core = require("holt.core")

local M = { now = {} }

local LIST_MAX = 1000

---The subjects that begin with `prefix`, and that any node serves.
---@param asker holt.Asker
---@param prefix any
---@return string[]
function M.now.served(asker, prefix)
  local list, seen = {}, {}
  prefix = tostring(prefix)
  for _, subject in ipairs(core.node_subjects(asker.node, true)) do
    if #list < LIST_MAX and not seen[subject] and subject:sub(1, #prefix) == prefix then
      list[#list + 1], seen[subject] = subject, true
    end
  end
  return list
end

---Whether an event of the client may reach a listener.
---@param asker holt.Asker
---@param subject any
---@return boolean
function M.now.may_be_heard(asker, subject)
  return core.node_may_be_heard(asker.node, tostring(subject), true)
end

return M
