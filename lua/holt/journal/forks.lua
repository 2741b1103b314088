--- The entries of forked authors that a group has handled. A sequence names several of them, so they are remembered by hash.
--
-- Each is a key `ID%!HASH` of `holt.places`. Their number is limited, so that a faulty author cannot fill the cluster's state.
-- @module holt.journal.forks
local core = require("holt.core")

local M = {}

local HASHES_MAX = 10000

---@class holt.ForkedEntries
---@field private log holt.Log
---@field private map_name string
---@field private group? string
---@field private prefix string
---@field private handled? table<string, true> By key. It is read when a turn first needs it.
---@field private count integer The size of `handled`.
---@field private unsaved table<string, true> By key.
---@field private warned table<string, true> By text.
local Forks = {}
Forks.__index = Forks

---@param log holt.Log
---@param map_name string
---@param id string Of the place.
---@param group? string
---@return holt.ForkedEntries
function M.new(log, map_name, id, group)
  return setmetatable({ log = log, map_name = map_name, group = group, prefix = id .. "%!", count = 0, unsaved = {}, warned = {} }, Forks)
end

---@private
---@param text string
function Forks:warn_once(text)
  if not self.warned[text] then
    self.warned[text] = true
    core.log("warn", ("%s: journal '%s': group '%s' %s"):format(self.log.node.name, self.log.name, self.group, text))
  end
end

---Forget what was read, because another member may have had a turn.
function Forks:invalidate()
  self.handled = nil
end

---@private
---@return table<string, true> handled
function Forks:load()
  local handled, count = {}, 0
  for key in self.log.node:map(self.map_name):pairs({ prefix = self.prefix, linearizable = true }) do
    handled[key], count = true, count + 1
  end
  for key in pairs(self.unsaved) do
    if not handled[key] then
      handled[key], count = true, count + 1
    end
  end
  self.handled, self.count = handled, count
  return handled
end

---Whether the group has yet to handle this entry. It may wait, and raise an error table.
---@param entry { author: string, hash?: string } The hash of a damaged entry may be unknown.
---@return boolean
function Forks:is_new(entry)
  local handled = self.handled or self:load()
  if entry.hash and handled[self.prefix .. entry.hash] then
    return false
  end
  self:warn_once(("handles all branches of the forked author %s (it wrote two entries with the same sequence number); "
    .. "entries that were handled before the fork was known come once more, as duplicates"):format(entry.author:sub(1, 16)))
  return true
end

---Remember an entry that `is_new` has accepted in this turn.
---@param hash string
function Forks:add(hash)
  if self.count >= HASHES_MAX then
    self:warn_once(("remembers only %d entries of forked authors, so each failover delivers the others again; exclude these authors with "
      .. "the option 'authors'"):format(HASHES_MAX))
    return
  end
  local handled, key = assert(self.handled), self.prefix .. hash
  handled[key], self.unsaved[key], self.count = true, true, self.count + 1
end

---@return boolean
function Forks:is_saved()
  return next(self.unsaved) == nil
end

---@param opts { fence: integer, timeout: number }
---@return true|nil ok
---@return holt.Error? err
function Forks:save(opts)
  local ok, err = self.log.node:map(self.map_name):set_all(self.unsaved, opts)
  if not ok then
    return nil, err
  end
  self.unsaved = {}
  return true
end

return M
