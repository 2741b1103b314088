--- The place of a group in a journal: for each author the sequence up to which its entries are dealt with. Positions differ between
-- holders, but every holder has the entries of one author in the same order.
--
-- The shared map `holt.places` has `{ sequence, round }` under `ID#AUTHOR`, and `true` under `ID#` once the group has begun. A save
-- writes only the authors that have moved, and `round` counts the saves.
--
-- - An author has forked: a sequence names several entries, so all its entries count as new.
-- - Retention has dropped the entries of an author: its record goes, after a margin for members that drop them later.
-- @module holt.journal.place
local core = require("holt.core")
local gaps = require("holt.journal.gaps")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")

local M = {}

local MAP = "holt.places"
local OPENING = 1 -- the sequence of an author's first entry, which is no event
local MARGIN = 256 -- the least number of dropped authors that stay
local WRITE_KEYS = 256 -- in one command

---@class holt.Place
---@field private log holt.Log
---@field group? string Its name.
---@field prefix string
---@field private sequences table<string, integer> By author.
---@field private rounds table<string, integer> By author: the save in which it moved last.
---@field private round integer Of the next save.
---@field private moved table<string, true> The authors that the next save writes.
---@field private dropped string[] The authors that the next save removes.
---@field private forked table<string, true>
---@field private is_marked boolean The map says that the group has begun.
local Place = {}
Place.__index = Place

---@param log holt.Log
---@param id string
---@param group? string
---@return holt.Place
function M.new(log, id, group)
  return setmetatable({ log = log, prefix = id .. "#", sequences = {}, rounds = {}, round = 1, moved = {}, dropped = {}, forked = {},
    is_marked = false, group = group }, Place)
end

---Read the place from the cluster; what this member could not save stays. Raises an error table.
---@return boolean has_begun
function Place:load()
  local sequences, rounds, is_marked = {}, {}, false
  for key, value in self.log.node:map(MAP):pairs({ prefix = self.prefix, linearizable = true }) do
    local author = key:sub(#self.prefix + 1)
    if author == "" then
      is_marked = true
    else
      sequences[author], rounds[author] = value[1], value[2]
      self.round = math.max(self.round, value[2] + 1)
    end
  end
  for author in pairs(self.moved) do
    sequences[author], rounds[author] = math.max(sequences[author] or 0, self.sequences[author]), self.round
  end
  self.sequences, self.rounds, self.dropped, self.is_marked = sequences, rounds, {}, is_marked
  return is_marked
end

---Whether the cluster has all that is known here.
---@return boolean
function Place:is_saved()
  return self.is_marked and not next(self.moved) and not self.dropped[1]
end

---Write what has changed. Each record is true by itself, so a save may end half-way.
---@param opts { fence: integer, timeout: number }
---@return true|nil ok
---@return holt.Error? err
function Place:save(opts)
  local _ <close> = quota.use_reserve()
  local map = self.log.node:map(MAP)
  while not self:is_saved() do
    local records, authors = {}, {}
    for author in pairs(self.moved) do
      authors[#authors + 1], records[self.prefix .. author] = author, { self.sequences[author], self.rounds[author] }
      if #authors == WRITE_KEYS then
        break
      end
    end
    local ok, err
    if authors[1] then
      ok, err = map:set_all(records, opts)
    elseif not self.is_marked then
      ok, err = map:set(self.prefix, true, opts)
      self.is_marked = ok == true
    else
      local keys = {}
      for _ = 1, math.min(#self.dropped, WRITE_KEYS // 2) do
        local author = table.remove(self.dropped)
        keys[#keys + 1] = self.prefix .. author
        keys[#keys + 1] = select(2, self:ack_key(author))
      end
      ok, err = map:remove_all(keys, opts)
    end
    if not ok then
      return nil, err
    end
    for _, author in ipairs(authors) do
      self.moved[author] = nil
    end
  end
  self.round = self.round + 1
  return true
end

---Where `t:ack` keeps the highest acknowledged sequence of an author: `ID%#AUTHOR`. No save writes there, so it never goes back.
---@param author string
---@return holt.Map map
---@return string key
function Place:ack_key(author)
  return self.log.node:map(MAP), self.prefix:sub(1, -2) .. "%#" .. author
end

---Whether the group has yet to deal with this entry.
---@param entry holt.Entry
---@return boolean
function Place:is_new(entry)
  return entry.sequence > (self.sequences[entry.author] or 0) or self.forked[entry.author] == true
end

---Whether `find_start` has met an author that has forked.
---@return boolean
function Place:has_fork()
  return next(self.forked) ~= nil
end

---The entries of this author are dealt with up to this one.
---@param author string
---@param sequence integer
function Place:advance(author, sequence)
  if sequence > (self.sequences[author] or 0) then
    self.sequences[author], self.rounds[author], self.moved[author] = sequence, self.round, true
  end
end

---The position of this holder before which no entry is new. It takes a few look-ups for each author that has new entries.
---Raises an error table.
---@return integer
function Place:find_start()
  gaps.check_place(self.log, self)
  local box = self.log[1]
  local first, start = must(core.journal_bounds(box))
  for _, head in ipairs(core.journal_authors(box) or {}) do
    self.forked[head.author] = head.forked or nil
    local done = self.sequences[head.author] or OPENING
    if head.forked then
      start = first
    elseif head.sequence > done then
      local position, err = core.journal_find_number(box, head.author, done + 1)
      if not position and head.horizon > done then
        position, err = core.journal_find_number(box, head.author, head.horizon + 1)
      end
      if position then
        start = math.min(start, position)
      elseif err and err.code ~= "not_found" then -- what is not found is dropped, or not on the disk yet
        start = first
      end
    end
  end
  return start
end

-- The highest sequence above `low` of an entry of this author that lies before `position`.
---@param log holt.Log
---@param head holt.Head
---@param low integer
---@param position integer
---@return integer|nil
local function last_before(log, head, low, position)
  local found, high, probe = nil, head.sequence, low + 1
  while low < high do
    if (core.journal_find_number(log[1], head.author, probe) or position) < position then
      found, low = probe, probe
    else
      high = probe - 1
    end
    probe = (low + high + 1) // 2
  end
  return found
end

---Forget the oldest of the authors whose handled entries are all dropped here.
---@private
---@param horizons table<string, integer> By author.
function Place:prune(horizons)
  local gone, newest, kept = {}, 0, 0
  for author, sequence in pairs(self.sequences) do
    if (horizons[author] or 0) >= sequence then
      gone[#gone + 1], newest = author, math.max(newest, self.rounds[author])
    else
      kept = kept + (horizons[author] and 1 or 0)
    end
  end
  for author, round in pairs(self.rounds) do
    if not horizons[author] and round < newest then -- it was dropped before this holder could learn of it
      gone[#gone + 1] = author
    end
  end
  table.sort(gone, function(a, b)
    return self.rounds[a] < self.rounds[b]
  end)
  for i = 1, #gone - math.max(MARGIN, kept) do
    local author = gone[i]
    self.sequences[author], self.rounds[author], self.moved[author] = nil, nil, nil
    self.dropped[#self.dropped + 1] = author
  end
end

---Count dropped entries as dealt with. New authors beyond the margin get no record, as if they were pruned.
---@param dropped { author: string, sequence: integer }[] In the order of their arrival.
function Place:cover(dropped)
  for index, last in ipairs(dropped) do
    if index > #dropped - MARGIN or self.sequences[last.author] then
      self:advance(last.author, last.sequence)
    end
  end
end

---The index in `heads` up to which an author without a record may have been pruned.
---@param heads holt.Head[] In the order of their arrival.
---@return integer
function Place:last_forgotten(heads)
  local known, last = 0, 0
  for index, head in ipairs(heads) do
    if self.sequences[head.author] then
      known, last = known + 1, index
    end
  end
  return known >= MARGIN and last or 0
end

---All before this position is dealt with, also the entries that the handler does not want: a successor need not read them.
---@param position integer
---@return boolean has_new_fork Entries before the position may be new: find the start again.
function Place:pass(position)
  gaps.pass(self.log, self, position)
  local horizons, has_new_fork = {}, false
  for _, head in ipairs(core.journal_authors(self.log[1]) or {}) do
    local author = head.author
    horizons[author] = head.horizon
    has_new_fork = has_new_fork or (head.forked and not self.forked[author])
    local last = last_before(self.log, head, math.max(self.sequences[author] or OPENING, head.horizon), position)
    if last then
      self:advance(author, last)
    end
  end
  self:prune(horizons)
  return has_new_fork
end

return M
