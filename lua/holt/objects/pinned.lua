--- Views of several objects at one revision, for an export that has workflows. A run lies in a map and a queue, and also in its parent,
-- in the queues of its jobs, and in whatever its transactions write.
-- @module holt.objects.pinned
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")

local M = {}

local KINDS = lists.set({ "map", "record", "queue", "counter" })
local CLIENT_VIEWS_MAX = 56 -- A member holds 64 views for a client, whose loops need some too.
local TRIES = 5

---@class holt.PinnedViews
---@field views table<string, { view: any, about: table }> Those that were not taken yet, by name.
local Pinned = {}
Pinned.__index = Pinned

---Hand a view over to the caller.
---@param name string
---@return any view
---@return any about
function Pinned:take(name)
  local held = self.views[name] or {}
  self.views[name] = nil
  return held.view, held.about
end

---At a client, tell the member that the views are still needed.
function Pinned:keep()
  for _, held in pairs(self.views) do
    if type(held.view) ~= "table" then
      return
    end
    held.view:keep()
  end
end

function Pinned:close()
  for name in pairs(self.views) do
    self:take(name):close()
  end
end

---@param node holt.Node
---@param list { name: string, kind: string }[]
---@return holt.PinnedViews
local function open_all(node, list)
  local views = {}
  for _, found in ipairs(list) do
    local view, about
    if found.kind == "queue" then
      view, about = must(core.queue_view(node, found.name))
    else
      view, about = must(core.object_view(node, found.name, true))
    end
    views[found.name] = view and { view = view, about = about }
  end
  return setmetatable({ views = views }, Pinned)
end

---@param found { kind: string }
---@return boolean
local function has_view(found)
  return KINDS[found.kind]
end

---Open the objects that `find` lists. Raises error tables.
---@param node holt.Node
---@param find fun(): table[]
---@return holt.PinnedViews
---@return table[] list
function M.open(node, find)
  for _ = 1, TRIES do
    local list = find()
    local wanted = lists.filter(list, has_view)
    if #wanted > CLIENT_VIEWS_MAX and not node.backend.holds_state(node) then
      local text = "workflows are exported at one revision, which a client can do for %d objects; name fewer, or export at a member"
      error(errors.new("limit", text:format(CLIENT_VIEWS_MAX)), 0)
    end
    local pinned = must(node.backend.with_views(node, wanted, open_all))
    local missed = lists.filter(find(), function(found) return has_view(found) and not pinned.views[found.name] end)
    if not missed[1] then
      return pinned, list
    end
    pinned:close()
  end
  error(errors.new("contended", "objects were created each time that the export began; name the objects, or export at a member"), 0)
end

return M
