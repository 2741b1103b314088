--- The place of a group in a journal: for each author the sequence up to which its entries are dealt with. Positions differ between
-- holders, but every holder has the entries of one author in the same order.
--
-- The shared map `holt.places` has `{ sequence, round }` under `ID#AUTHOR`, and `true` under `ID#` once the group has begun. A save
-- writes only the authors that have moved, and `round` counts the saves.
--
-- - An author has forked: a sequence names several entries, so holt.journal.forks tells which of its entries are new.
-- - Retention has dropped the entries of an author: after a margin its record moves to holt.journal.retired. That is read
--   only for an author without a record whose entries would otherwise count as new.
-- - This member lacks entries that the place passes: they are saved in holt.journal.missed before a later entry is handled.
-- - The cluster is restored: the place goes back with the handlers' writes, so a member discards what it remembers.
-- @module holt.journal.place
local core = require("holt.core")
local forks = require("holt.journal.forks")
local gaps = require("holt.journal.gaps")
local missed = require("holt.journal.missed")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local retired = require("holt.journal.retired")

local M = {}

local MAP = "holt.places"
local OPENING = 1 -- the sequence of an author's first entry, which is no event
local MARGIN = 256 -- the least number of dropped authors that stay
local WRITE_KEYS = 256 -- in one command
local BUCKETS = 32 -- in one read or transaction

---@class holt.Place
---@field private log holt.Log
---@field group? string Its name.
---@field prefix string
---@field id string
---@field private cluster any The id of the cluster that it was loaded from.
---@field private recalled table<string, integer> By retired author. Another member may have raised it since an earlier turn.
---@field private is_current table<string, true> The authors that were recalled in this turn.
---@field private sequences table<string, integer> By author.
---@field private rounds table<string, integer> By author: the save in which it moved last.
---@field private round integer Of the next save.
---@field private moved table<string, true> The authors that the next save writes.
---@field private dropped string[] The authors that the next save retires.
---@field private forked table<string, true>
---@field private forks holt.ForkedEntries
---@field private missed holt.SequenceRange[]
---@field private lacked holt.SequenceRange[] What the next save adds to the missed entries.
---@field private recovered holt.SequenceRange[] What it removes from them.
---@field private is_marked boolean The map says that the group has begun.
local Place = {}
Place.__index = Place

---@param log holt.Log
---@param id string
---@param group? string
---@return holt.Place
function M.new(log, id, group)
  return setmetatable({ log = log, prefix = id .. "#", sequences = {}, rounds = {}, round = 1, moved = {}, dropped = {}, forked = {},
    is_marked = false, group = group, id = id, recalled = {}, is_current = {}, missed = {}, lacked = {}, recovered = {},
    forks = forks.new(log, MAP, id, group) }, Place)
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
  local map, key = self:missed_key()
  self.missed = must(map:get_all({ key }, { linearizable = true }))[key] or {}
  local cluster = (core.cluster_status(self.log.node) or {}).id
  local was_dropped = self.is_marked and not is_marked
  if cluster ~= self.cluster or was_dropped then
    self.moved, self.recalled, self.lacked, self.recovered = {}, {}, {}, {}
    self.forks = forks.new(self.log, MAP, self.id, self.group)
    gaps.reset(self)
  end
  self.forks:invalidate()
  for _, range in ipairs(self.recovered) do
    self.missed = missed.without(self.missed, range)
  end
  self.cluster, self.is_current = cluster, {}
  for author in pairs(self.moved) do
    sequences[author], rounds[author] = math.max(sequences[author] or 0, self.sequences[author]), self.round
  end
  self.sequences, self.rounds, self.dropped, self.is_marked = sequences, rounds, {}, is_marked
  return is_marked
end

---Whether the cluster has all that is known here.
---@return boolean
function Place:is_saved()
  if self.lacked[1] or self.recovered[1] or not self.forks:is_saved() then
    return false
  end
  return self.is_marked and not next(self.moved) and not self.dropped[1]
end

---The sequence up to which an author is dealt with, as far as it is loaded or recalled.
---@param author string
---@return integer
function Place:done(author)
  return math.max(self.sequences[author] or 0, self.recalled[author] or 0)
end

---Look among the retired authors for those of these entries that seem new. Raises an error table.
---@param entries { author: string, sequence: integer }[]
---@return boolean has_waited
function Place:recall(entries)
  local keys, authors = {}, {}
  for _, entry in ipairs(entries) do
    local author = entry.author
    local is_known = self.sequences[author] or self.is_current[author]
    if not is_known and entry.sequence > self:done(author) then
      local key = retired.key(self.id, author)
      if not authors[key] then
        keys[#keys + 1], authors[key] = key, {}
      end
      table.insert(authors[key], author)
    end
  end
  for first = 1, #keys, BUCKETS do
    local batch = table.move(keys, first, first + BUCKETS - 1, 1, {})
    local buckets = must(self.log.node:map(MAP):get_all(batch, { linearizable = true }))
    for _, key in ipairs(batch) do
      for _, author in ipairs(authors[key]) do
        self.recalled[author], self.is_current[author] = retired.find(buckets[key], author), true
      end
    end
  end
  return #keys > 0
end

---The sequence with which an author was retired, or 0.
---@param t any A transaction.
---@param author string
---@return integer
function Place:retired_at(t, author)
  return (retired.find(t:get(self.log.node:map(MAP), retired.key(self.id, author)), author))
end

---Move some of the dropped authors to their buckets, in one transaction.
---@private
---@param opts { fence: integer, timeout: number }
---@return true|nil ok
---@return holt.Error? err
function Place:retire(opts)
  local map, first = self.log.node:map(MAP), math.max(#self.dropped - BUCKETS + 1, 1)
  local ok, err = self.log.node:txn(function(t)
    t:fence(map, opts.fence)
    for i = first, #self.dropped do
      local author = self.dropped[i]
      local key, _, ack_key = retired.key(self.id, author), self:ack_key(author)
      local sequence = math.max(self:done(author), t:get(map, ack_key) or 0)
      t:set(map, key, retired.with(t:get(map, key), author, sequence))
      t:remove(map, self.prefix .. author)
      t:remove(map, ack_key)
    end
  end, { timeout = opts.timeout })
  if not ok then
    return nil, err
  end
  for _ = first, #self.dropped do
    local author = table.remove(self.dropped)
    self.recalled[author] = self:done(author)
    self.sequences[author], self.rounds[author], self.is_current[author] = nil, nil, nil
  end
  return true
end

---Where the missed entries are stored.
---@return holt.Map map
---@return string key
function Place:missed_key()
  return self.log.node:map(MAP), self.id .. "%-"
end

---Pass a range, and add it to the missed entries, except for what was saved or acknowledged meanwhile.
---@private
---@param t any A transaction.
---@param ranges holt.SequenceRange[]
---@param range holt.SequenceRange
---@return holt.SequenceRange[]
function Place:add_missed(t, ranges, range)
  local author = range.author
  local map, ack_key = self:ack_key(author)
  local record = t:get(map, self.prefix .. author) or { 0 }
  local done = math.max(record[1], t:get(map, ack_key) or 0, self:retired_at(t, author))
  if done >= range.to then
    return ranges
  end
  t:set(map, self.prefix .. author, { range.to, self.round })
  return missed.with(ranges, { author = author, from = math.max(range.from, done + 1), to = range.to })
end

---Save the recovered ranges and the first lacked one. Repeating it changes nothing.
---@private
---@param opts { fence: integer, timeout: number }
---@return true|nil ok
---@return holt.Error? err
function Place:save_missed(opts)
  local map, key = self:missed_key()
  local ranges = self.missed
  local ok, err = self.log.node:txn(function(t)
    t:fence(map, opts.fence)
    ranges = t:get(map, key) or {}
    for _, range in ipairs(self.recovered) do
      ranges = missed.without(ranges, range)
    end
    if self.lacked[1] then
      ranges = self:add_missed(t, ranges, self.lacked[1])
    end
    missed.store(t, map, key, ranges)
  end, { timeout = opts.timeout })
  if not ok then
    return nil, err
  end
  table.remove(self.lacked, 1)
  self.missed, self.recovered = ranges, {}
  return true
end

---Remove all keys of the place. Raises an error table.
---@param opts { fence: integer, timeout?: number }
---@return boolean was_there
function Place:drop(opts)
  local map, keys = self.log.node:map(MAP), {}
  for _, kind in ipairs({ "#", "%#", "%@", "%-", "%!", "%?", "%~" }) do
    for key in map:pairs({ prefix = self.id .. kind, linearizable = true, timeout = opts.timeout }) do
      keys[#keys + 1] = key
    end
  end
  for first = 1, #keys, BUCKETS do
    must(map:remove_all(table.move(keys, first, first + BUCKETS - 1, 1, {}), opts))
  end
  return #keys > 0
end

---Write what has changed. Each record is true by itself, so a save may end half-way.
---@param opts { fence: integer, timeout: number }
---@return true|nil ok
---@return holt.Error? err
function Place:save(opts)
  local _ <close> = quota.use_reserve()
  local map = self.log.node:map(MAP)
  while self.lacked[1] or self.recovered[1] do
    local ok, err = self:save_missed(opts)
    if not ok then
      return nil, err
    end
  end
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
    elseif not self.forks:is_saved() then
      ok, err = self.forks:save(opts)
    elseif not self.is_marked then
      ok, err = map:set(self.prefix, true, opts)
      self.is_marked = ok == true
    else
      ok, err = self:retire(opts)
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
  return self.log.node:map(MAP), self.id .. "%#" .. author
end

---Whether the group has yet to deal with this entry. It may wait, and raise an error table.
---@param entry holt.Entry
---@return boolean
function Place:is_new(entry)
  if not self.sequences[entry.author] then
    self:recall({ entry })
  end
  if self.forked[entry.author] then
    return self.forks:is_new(entry)
  elseif entry.sequence > self:done(entry.author) then
    return true
  end
  return missed.find(self.missed, entry.author, entry.sequence) ~= nil
end

---The missed entries that are dealt with once this entry is. Nil if it is not a missed one.
---@param author string
---@param sequence integer
---@return holt.SequenceRange|nil
function Place:late_range(author, sequence)
  local range = missed.find(self.missed, author, sequence)
  return range and missed.held_part(self.log, range, sequence)
end

---These missed entries are dealt with.
---@param range holt.SequenceRange
function Place:recover(range)
  self.missed = missed.without(self.missed, range)
  table.insert(self.recovered, range)
end

---The group has read what this member has of an author up to `sequence`. Pass what the member lacks of that.
---@param author string
---@param sequence integer
---@return boolean has_lacked A save is due before a later entry is handled.
function Place:pass_lacking(author, sequence)
  local from = math.max(self:done(author), OPENING) + 1
  if from > sequence or not self.is_marked then
    return false
  end
  local range = gaps.lacking(self.log, self, { author = author, from = from, to = sequence })
  if range then
    table.insert(self.lacked, range)
    self:advance(author, range.to)
  end
  return range ~= nil
end

---@param author string
---@return boolean
function Place:has_forked(author)
  return self.forked[author] == true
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
  if sequence > self:done(author) then
    self.sequences[author], self.rounds[author], self.moved[author] = sequence, self.round, true
  end
end

---The handler is done with an entry.
---@param author string
---@param sequence integer
---@param hash string
function Place:mark_handled(author, sequence, hash)
  self:advance(author, sequence)
  if self.forked[author] then
    self.forks:add(hash)
  end
end

-- A position before which this holder has no entry of an author between two sequences. Nil if it has none at all.
---@param log holt.Log
---@param head holt.Head
---@param from integer
---@param to integer
---@return integer|nil
local function start_of(log, head, from, to)
  local position, err = core.journal_find_number(log[1], head.author, from)
  if not position and head.horizon >= from then
    local truncated, is_scattered = gaps.truncated_to(log, head.author)
    if is_scattered and truncated > from then
      return (core.journal_bounds(log[1]))
    elseif head.horizon < to then
      position, err = core.journal_find_number(log[1], head.author, head.horizon + 1)
    end
  end
  if err and err.code ~= "not_found" then -- What is not found is dropped, or not on the disk yet.
    return (core.journal_bounds(log[1]))
  end
  return position
end

-- Whether this holder may have entries of a range at `position` or behind it.
---@param log holt.Log
---@param head holt.Head
---@param range holt.SequenceRange
---@param position integer
---@return boolean
local function may_fill(log, head, range, position)
  local behind = core.journal_find_number(log[1], head.author, math.max(range.to, head.horizon) + 1)
  if behind and behind < position then
    return false
  end
  return start_of(log, head, range.from, range.to) ~= nil
end

---Ask the handling member for a turn if this member holds entries that the group has missed. The caller repeats it, also after a failure.
---@param position integer This member has dealt with all before it.
---@param ttl number Seconds for which the request stands.
function Place:request_turn(position, ttl)
  local map, key = self:missed_key()
  local ranges, heads = map:get(key), {}
  if not ranges then
    return
  end
  for _, head in ipairs(core.journal_authors(self.log[1]) or {}) do
    heads[head.author] = head
  end
  for _, range in ipairs(ranges) do
    if heads[range.author] and may_fill(self.log, heads[range.author], range, position) then
      local _ <close> = quota.use_reserve()
      map:set(self.id .. "%?", true, { ttl = ttl })
      return
    end
  end
end

---Whether a member that holds missed entries waits for a turn.
---@return boolean
function Place:is_turn_requested()
  return self.missed[1] ~= nil and self.log.node:map(MAP):get(self.id .. "%?") == true
end

---The position of this holder before which no entry is new. It takes a few look-ups for each author that has new entries.
---Raises an error table.
---@return integer
function Place:find_start()
  local box, held, heads = self.log[1], {}, {}
  for _, head in ipairs(core.journal_authors(box) or {}) do
    if head.sequence > math.max(head.horizon, OPENING) then
      held[#held + 1] = head
    end
  end
  self:recall(held)
  gaps.check_place(self.log, self) -- Nothing waits after this, so the journal stays as it is.
  local first, start = must(core.journal_bounds(box))
  for _, head in ipairs(core.journal_authors(box) or {}) do
    heads[head.author] = head
    self.forked[head.author] = head.forked or nil
    local done = math.max(self:done(head.author), OPENING)
    if head.forked then
      start = first
    elseif head.sequence > done then
      start = math.min(start, start_of(self.log, head, done + 1, head.sequence) or start)
    end
  end
  for _, range in ipairs(self.missed) do
    if heads[range.author] then
      start = math.min(start, start_of(self.log, heads[range.author], range.from, range.to) or start)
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

---Let the next save retire the oldest of the authors whose handled entries are all dropped here.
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
  self.dropped = table.move(gone, 1, #gone - math.max(MARGIN, kept), 1, {})
end

---Count the entries up to these as dealt with.
---@param entries { author: string, sequence: integer }[]
function Place:cover(entries)
  for _, last in ipairs(entries) do
    self:pass_lacking(last.author, last.sequence)
    self:advance(last.author, last.sequence)
  end
end

---The index in `heads` up to which an author without a record and without entries counts as retired when gaps are looked for.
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

---Where the sequence is stored up to which the absent entries of an author were reported.
---@param author string
---@return holt.Map map
---@return string key
function Place:absent_key(author)
  return self.log.node:map(MAP), self.id .. "%~" .. author
end

---All before this position is dealt with, also the entries that the handler does not want: a successor need not read them.
---@param position integer
---@return boolean has_new_fork Entries before the position may be new: find the start again.
function Place:pass(position)
  gaps.check_absent(self.log, self)
  gaps.pass(self.log, self, position)
  local horizons, passed, has_new_fork = {}, {}, false
  for _, head in ipairs(core.journal_authors(self.log[1]) or {}) do
    local author = head.author
    horizons[author] = head.horizon
    has_new_fork = has_new_fork or (head.forked and not self.forked[author])
    local last = last_before(self.log, head, math.max(self:done(author), OPENING, head.horizon), position)
    if last then
      passed[#passed + 1] = { author = author, sequence = last }
    end
  end
  self:recall(passed)
  self:cover(passed)
  for _, range in ipairs(self.missed) do
    if (core.journal_find_number(self.log[1], range.author, range.to) or position) < position then
      self:recover(missed.held_part(self.log, range, range.to))
    end
  end
  self:prune(horizons)
  return has_new_fork
end

---Begin a new group at this position. What was gone before this holder got its first entry of an author is no gap.
---@param position integer
function Place:begin(position)
  self:pass(position)
  for _, head in ipairs(core.journal_authors(self.log[1]) or {}) do
    local truncated = head.horizon > 0 and gaps.truncated_to(self.log, head.author)
    if truncated and not start_of(self.log, head, OPENING + 1, truncated) then
      self:advance(head.author, truncated)
    end
  end
end

return M
