--- Connections outlive a reload with their handlers. A warning names those that the new script cannot reach.
-- @module holt.script.connections
local core = require("holt.core")
local defer = require("holt.util.defer")
local lists = require("holt.util.lists")
local scope = require("holt.script.scope")

local M = {}

local WARNING = "%s: after the reload, the former script still serves %d of its connections; "
  .. "keep them in holt.stash if the new script must reach them"

local OPEN = scope.kind({
  name = "connection",
  is_passive = true,
  drain = function(group, reason)
    if reason ~= "reload" or next(group.members) == nil then
      return
    end
    local stashed, counts = scope.stashed(), {}
    for connection, name in pairs(group.members) do
      if not stashed[connection] then
        counts[name] = (counts[name] or 0) + 1
      end
    end
    for _, name in ipairs(lists.keys(counts)) do
      core.log("warn", WARNING:format(name, counts[name]))
    end
  end,
})

---Note that a handler serves a connection, until the result is closed.
---@param owner holt.Scope|nil The scope that has set the handler.
---@param name string Of the route or the server.
---@param connection table As the handler gets it.
---@return holt.Guard|nil
function M.track(owner, name, connection)
  if not owner or owner.state ~= "active" then
    return nil
  end
  local members = scope.group(owner, OPEN).members
  members[connection] = name
  return defer(function() members[connection] = nil end)
end

return M
