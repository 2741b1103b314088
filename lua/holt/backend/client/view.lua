--- A view that the member holds for this client, with the methods of the views of `core`. A page that cannot be had raises.
-- @module holt.backend.client.view
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local snapshots = require("holt.backend.client.snapshot")
local reading = require("holt.objects.object.reading")

local M = {}

local KEEP = 10 -- seconds between two words to the member, while a loop is at work on one page
local LOST = "%s has changed, and the state that this loop or export reads is gone: the client has moved to another member, or left it "
  .. "unread for too long; begin again"

---@class holt.ClientView
---@field private target holt.Target
---@field private opening string The read that opened it.
---@field private id integer
---@field private revision integer Of the object.
---@field private era integer That of the revision: see core.client_era.
---@field private turns any[] Method and bytes of each page so far.
---@field private heard number When the member last heard of it.
---@field is_closed boolean
local View = {}
View.__index = View

---Open the view again at a member that does not hold it. False if the object has changed.
---@return boolean
function View:resume()
  local is_resumed = reading.continued(snapshots.ask(self.target, "views.resume", self.id, self.opening, self.revision, self.turns))
  return is_resumed and self.era == core.client_era(self.target.node)
end

---@param method string
---@param bytes integer
---@return any page
---@return boolean? flag
function View:turn(method, bytes)
  local target, turns = self.target, self.turns
  while true do
    local is_held, page, flag = reading.continued(snapshots.ask(target, "views.page", self.id, #turns // 2, method, bytes))
    if is_held then
      table.move({ method, bytes }, 1, 2, #turns + 1, turns)
      self.heard = core.now()
      return page, flag
    elseif not self:resume() then
      snapshots.lose(target.node, errors.new("compacted", LOST:format(target.subject)))
    end
  end
end

---The reader is still at work.
function View:keep()
  if not self.is_closed and core.now() - self.heard > KEEP then
    self.heard = core.now()
    ask.notify(self.target.node, "views.keep", self.id)
  end
end

---@param bytes integer
---@return string entries
---@return boolean? is_removed
function View:read(bytes)
  if self.is_closed then
    return "", false
  end
  return self:turn("read", bytes)
end

---@param bytes integer
---@return holt.StoredJob[]|nil
function View:jobs(bytes)
  return not self.is_closed and self:turn("jobs", bytes) or nil
end

---@param bytes integer
---@return table[]|nil
function View:ids(bytes)
  return not self.is_closed and self:turn("ids", bytes) or nil
end

---@param bytes integer
---@return holt.StoredResult[]|nil
function View:results(bytes)
  return not self.is_closed and self:turn("results", bytes) or nil
end

function View:close()
  if not self.is_closed then
    self.is_closed = true
    core.client_pin(self.target.node, false)
    ask.notify(self.target.node, "views.close", self.id)
  end
end

View.__close = View.close

---The view of each loop whose only page has come by a lookup.
M.CLOSED = setmetatable({ is_closed = true }, View)

local collected = {} ---@type holt.ClientView[]

-- A finaliser may run while C is in the middle of a question, so the member is told later.
function View:__gc()
  collected[#collected + 1] = not self.is_closed and self or nil
end

---Close the views that were collected.
function M.tidy()
  while #collected > 0 do
    table.remove(collected):close()
  end
end

---@param target holt.Target
---@param opening string
---@param id integer
---@param revision integer
---@param is_closed? boolean The member does not hold it.
---@return holt.ClientView
function M.new(target, opening, id, revision, is_closed)
  local view = { target = target, opening = opening, id = id, revision = revision, turns = {}, heard = core.now(), is_closed = is_closed }
  view.era = core.client_era(target.node)
  if not is_closed then
    core.client_pin(target.node, true) -- the next member has the view only if the object is unchanged
  end
  return setmetatable(view, View)
end

return M
