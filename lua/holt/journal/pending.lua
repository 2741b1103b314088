--- The authors of a journal that a group has yet to look at. An author enters with each change, and leaves when the place has dealt
-- with it. So the work of a group follows the authors that have news, however many starts the journal has seen.
-- @module holt.journal.pending
local core = require("holt.core")

local M = {}

local SLICE = 256 -- Authors that are looked at before other tasks run.

---@class holt.PendingAuthors
---@field private log holt.Log
---@field private revision integer The changes up to this one are fetched.
---@field private tips table<integer, holt.Tip> By index.
---@field private order holt.Tip[] By revision, with some that have been removed or replaced.
local Pending = {}
Pending.__index = Pending

---At first all authors have news.
---@param log holt.Log
---@return holt.PendingAuthors
function M.new(log)
  return setmetatable({ log = log, revision = 0, tips = {}, order = {} }, Pending)
end

---Let other tasks run if this many items of a long loop are done.
---@param count integer
function M.pace(count)
  if count % SLICE == 0 then
    core.sleep(0)
  end
end

---Add a page of the authors that have changed. It does not wait.
---@return holt.Tip[] page
---@return boolean has_more
function Pending:fetch()
  local page, has_more = core.journal_tips(self.log[1], self.revision)
  for _, tip in ipairs(page or {}) do
    self.tips[tip.index], self.revision = tip, tip.revision
    table.insert(self.order, tip)
  end
  return page or {}, has_more == true
end

---All of them as they are now, in the order of their changes. Other tasks may run first.
---@return holt.Tip[]
function Pending:list()
  while select(2, self:fetch()) do
    core.sleep(0)
  end
  local list = {}
  for _, tip in ipairs(self.order) do
    if self.tips[tip.index] == tip then
      list[#list + 1] = tip
    end
  end
  self.order = table.move(list, 1, #list, 1, {})
  return list
end

---An author stays if it has changed again since this tip.
---@param tip holt.Tip
function Pending:remove(tip)
  if self.tips[tip.index] == tip then
    self.tips[tip.index] = nil
  end
end

return M
