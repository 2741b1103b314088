--- The authors that have a record in a group's place, and which of them to move to holt.journal.retired.
--
-- An author is *kept* while this holder has an entry that its record covers, and *gone* afterwards. The newest gone authors stay:
-- MARGIN of them, or one for each kept author. An author that this holder has never heard of is gone once a later one is.
-- @module holt.journal.roster
local by_author = require("holt.journal.by_author")

local M = {}

local MARGIN = 256

---@class holt.Roster
---@field private standing table<string, "kept"|"gone"> By author.
---@field private counts { kept: integer, gone: integer }
---@field private last_index integer The highest index of an author with a record.
---@field private unknown table<string, integer> The round of each author that this holder has never heard of.
---@field private arrivals table<string, integer> The round of each gone author that is not in the queue yet.
---@field private queue table<integer, string> Gone authors from `first` to `last`, the oldest first. Some may have come back.
---@field private is_queued table<string, true>
---@field private first integer
---@field private last integer
local Roster = {}
Roster.__index = Roster

---@return holt.Roster
function M.new()
  return setmetatable({ standing = by_author.new(), counts = { kept = 0, gone = 0 }, last_index = 0, unknown = {}, arrivals = {},
    queue = {}, is_queued = by_author.new(), first = 1, last = 0 }, Roster)
end

---@private
---@param author string
---@param standing "kept"|"gone"|nil
function Roster:set(author, standing)
  local former = self.standing[author]
  if former then
    self.counts[former] = self.counts[former] - 1
  end
  if standing then
    self.counts[standing] = self.counts[standing] + 1
  end
  self.standing[author], self.unknown[author] = standing, nil
end

---An author has this record.
---@param author string
---@param tip holt.Tip|nil
---@param sequence integer
---@param round integer
function Roster:note(author, tip, sequence, round)
  if not tip then
    self.unknown[author] = round
    return
  end
  self.last_index = math.max(self.last_index, tip.index)
  if tip.horizon < sequence then
    self:set(author, "kept")
  elseif self.standing[author] ~= "gone" then
    self:set(author, "gone")
    self.arrivals[author] = round
  end
end

---An author has no record any more.
---@param author string
function Roster:forget(author)
  self:set(author, nil)
end

---@return integer
function Roster:size()
  return self.counts.kept + self.counts.gone
end

---Whether an author without a record has arrived so early that it has probably been retired.
---@param tip holt.Tip
---@return boolean
function Roster:is_early(tip)
  return self:size() >= MARGIN and tip.index <= self.last_index
end

---@private
function Roster:adopt_unknown()
  local newest = 0
  for _, round in pairs(self.arrivals) do
    newest = math.max(newest, round)
  end
  local unknown = self.unknown
  self.unknown = {}
  for author, round in pairs(unknown) do
    if round < newest then
      self:set(author, "gone")
      self.arrivals[author] = round
    else
      self.unknown[author] = round
    end
  end
end

---@private
function Roster:enqueue_arrivals()
  local rounds, by_round = {}, {}
  for author, round in pairs(self.arrivals) do
    if not by_round[round] then
      rounds[#rounds + 1], by_round[round] = round, {}
    end
    table.insert(by_round[round], author)
  end
  table.sort(rounds)
  for _, round in ipairs(rounds) do
    for _, author in ipairs(by_round[round]) do
      if not self.is_queued[author] then
        self.last = self.last + 1
        self.queue[self.last], self.is_queued[author] = author, true
      end
    end
  end
  self.arrivals = {}
end

---Take the authors that are to be retired off the roster, and append them to a list.
---@param list string[]
function Roster:take_due(list)
  if next(self.arrivals) then
    self:adopt_unknown()
    self:enqueue_arrivals()
  end
  while self.counts.gone > math.max(MARGIN, self.counts.kept) do
    local author = self.queue[self.first]
    self.queue[self.first], self.is_queued[author], self.first = nil, nil, self.first + 1
    if self.standing[author] == "gone" then
      self:forget(author)
      list[#list + 1] = author
    end
  end
end

return M
