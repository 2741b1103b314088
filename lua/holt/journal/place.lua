--- The place of a group in a journal: for each author the sequence up to which its entries are dealt with. Positions differ between
-- holders, but every holder has the entries of one author in the same order.
--
-- The shared map `holt.places` has `{ sequence, round }` under `ID#AUTHOR`, and `true` under `ID#` once the group has begun. A save
-- writes only the authors that have moved, and `round` counts the saves.
--
-- A member reads all records once. They only rise, so what it remembers is a lower bound: a later turn reads only the records of the
-- authors in holt.journal.pending.
--
-- - An author has forked: a sequence names several entries, so holt.journal.forks tells which of its entries are new.
-- - Retention has dropped the entries of an author: after a margin its record moves to holt.journal.retired. That is read
--   only for an author without a record whose entries would otherwise count as new.
-- - This member lacks entries that the place passes: they are saved in holt.journal.missed before a later entry is handled.
-- - The cluster is restored: the place goes back with the handlers' writes, so a member discards what it remembers.
-- @module holt.journal.place
local by_author = require("holt.journal.by_author")
local core = require("holt.core")
local feeds = require("holt.journal.feeds")
local forks = require("holt.journal.forks")
local gaps = require("holt.journal.gaps")
local missed = require("holt.journal.missed")
local must = require("holt.util.must")
local pending = require("holt.journal.pending")
local prefetch = require("holt.journal.prefetch")
local quota = require("holt.cluster.quota")
local retired = require("holt.journal.retired")
local roster = require("holt.journal.roster")

local M = {}

local MAP = feeds.MAP
local OPENING = 1 -- the sequence of an author's first entry, which is no event
local WRITE_KEYS = 256 -- in one command
local BUCKETS = 32 -- in one read or transaction
local LARGE = 256 -- A place with so many authors outlives its handler, so that a reload need not read it again.
local LINEARIZABLE = { linearizable = true }

local map_of = feeds.map

---@type table<holt.Log, table<string, holt.Place>> By id.
local parked = setmetatable({}, { __mode = "k" })

---@class holt.Place
---@field private log holt.Log
---@field group? string Its name.
---@field prefix string
---@field id string
---@field private history? string The one that it was loaded from: see `history_of`.
---@field private recalled table<string, integer> By retired author. Another member may have raised it since an earlier turn.
---@field private is_current table<string, true> The authors that were recalled in this turn.
---@field private scan "due"|"current"|"past" Whether all records were read: not yet, in this turn, or in an earlier one.
---@field private pending holt.PendingAuthors
---@field private roster holt.Roster
---@field private witness? { author: string, sequence: integer } The last record that was saved or read.
---@field private mark? integer The revision of the key which says that the group has begun.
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
  local self = setmetatable({ log = log, prefix = id .. "#", group = group, id = id, is_marked = false, missed = {} }, Place)
  self:reset()
  return self
end

---Names the history of the cluster. It changes with a restore, which a client outlives, and is nil once the node is closed.
---@param log holt.Log
---@return string|nil
function M.history_of(log)
  local id = (core.cluster_status(log.node) or {}).id
  return id and ("%s/%d"):format(id, core.client_era(log.node))
end

---Take the place that an earlier turn has parked.
---@param log holt.Log
---@param id string
---@return holt.Place|nil
function M.unpark(log, id)
  local places = parked[log] or {}
  local place = places[id]
  places[id] = nil
  return place
end

---A turn has ended. The next one at this node may be that of another handler.
function Place:park()
  if self.roster:size() >= LARGE then
    parked[self.log] = parked[self.log] or {}
    parked[self.log][self.id] = self
  end
end

---Discard all that this member remembers.
---@package
function Place:reset()
  self.sequences, self.rounds, self.round = by_author.new(), by_author.new(), 1
  self.recalled, self.is_current = by_author.new(), by_author.new()
  self.moved, self.dropped, self.lacked, self.recovered, self.forked = {}, {}, {}, {}, {}
  self.forks = forks.new(self.log, MAP, self.id, self.group)
  self.pending, self.roster, self.scan, self.witness = pending.new(self.log), roster.new(), "due", nil
  gaps.reset(self)
end

---Read keys of the map during a turn. No other node writes them, so a member needs no barrier after that of `load`.
---@private
---@param keys string[]
---@param most integer In one read.
---@return table<string, any>
function Place:read(keys, most)
  local node, values = self.log.node, {}
  local opts = not node.backend.reads_locally and LINEARIZABLE or nil
  for first = 1, #keys, most do
    for key, value in pairs(must(map_of(node):get_all(table.move(keys, first, first + most - 1, 1, {}), opts))) do
      values[key] = value
    end
    if keys[first + most] then
      core.sleep(0)
    end
  end
  return values
end

---Whether the cluster has lost a record. Before it has agreed on version 6, nothing else shows a restore from copied data directories.
---@private
---@return boolean
function Place:has_gone_back()
  if not self.witness then
    return false
  end
  local author = self.witness.author
  local key, bucket_key = self.prefix .. author, retired.key(self.id, author)
  local stored = self:read({ key, bucket_key }, BUCKETS)
  local record = stored[key] or { 0 }
  return math.max(record[1], (retired.find(stored[bucket_key], author))) < self.witness.sequence
end

---Begin a turn; what this member could not save stays. Raises an error table.
---@return boolean has_begun
---@return boolean has_gone_back Entries that earlier turns have dealt with may be new again.
function Place:load()
  local map, key = self:missed_key()
  local mark = must(map:entry(self.prefix, LINEARIZABLE))
  self.missed = self:read({ key }, 1)[key] or {}
  local history, revision = M.history_of(self.log), mark and mark.revision
  local has_other_mark = self.mark ~= nil and revision ~= self.mark
  local was_dropped = self.is_marked and (not mark or has_other_mark)
  local has_gone_back = history ~= self.history or was_dropped or self:has_gone_back()
  if has_gone_back or self.scan == "due" then -- A scan that was interrupted begins again.
    self:reset()
  elseif self.scan == "current" then
    self.scan = "past"
  end
  self.forks:invalidate()
  for _, range in ipairs(self.recovered) do
    self.missed = missed.without(self.missed, range)
  end
  self.history, self.is_current, self.is_marked, self.mark = history, by_author.new(), mark ~= nil, revision
  local unsaved = {}
  for author in pairs(self.moved) do
    unsaved[#unsaved + 1] = { author = author, sequence = math.maxinteger }
  end
  self:recall(unsaved) -- Another member may have got further, and a save must not lower a record.
  return self.is_marked, has_gone_back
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

---Whether this turn has read how far the group is with an author.
---@private
---@param author string
---@return boolean
function Place:has_read(author)
  if self.scan == "current" and self.sequences[author] then
    return true
  end
  return self.is_current[author] == true
end

---The cluster has this record of an author.
---@private
---@param author string
---@param record integer[]
function Place:take_record(author, record)
  local sequence, round = record[1], record[2]
  if sequence >= self:done(author) then
    self.sequences[author], self.rounds[author] = sequence, round
    self.witness = { author = author, sequence = sequence }
  end
  self.round = math.max(self.round, round + 1)
end

---@private
---@param authors string[]
function Place:recall_records(authors)
  local keys = {}
  for i, author in ipairs(authors) do
    keys[i] = self.prefix .. author
    pending.pace(i)
  end
  local records = self:read(keys, WRITE_KEYS)
  for i, author in ipairs(authors) do
    if records[keys[i]] then
      self:take_record(author, records[keys[i]])
      self.is_current[author] = true
    elseif not self.moved[author] then
      self:drop_record(author)
    end
    pending.pace(i)
  end
end

---@private
---@param authors string[]
function Place:recall_retired(authors)
  local keys, waiting = {}, {}
  for i, author in ipairs(authors) do
    if not self.is_current[author] then
      local key = retired.key(self.id, author)
      if not waiting[key] then
        keys[#keys + 1], waiting[key] = key, {}
      end
      table.insert(waiting[key], author)
    end
    pending.pace(i)
  end
  local buckets = self:read(keys, BUCKETS)
  for i, key in ipairs(keys) do
    for _, author in ipairs(waiting[key]) do
      self.recalled[author], self.is_current[author] = retired.find(buckets[key], author), true
    end
    pending.pace(i)
  end
end

---Read how far the group is with the authors of those of these entries that seem new. Raises an error table.
---@param entries { author: string, sequence: integer }[]
---@return boolean has_recalled
function Place:recall(entries)
  local authors = {}
  for i, entry in ipairs(entries) do
    if entry.sequence > self:done(entry.author) and not self:has_read(entry.author) then
      authors[#authors + 1] = entry.author
    end
    pending.pace(i)
  end
  if not authors[1] then
    return false
  elseif self.scan ~= "current" then
    self:recall_records(authors)
  end
  self:recall_retired(authors)
  return true
end

---An author's record has moved to its bucket, or it never had one.
---@private
---@param author string
function Place:drop_record(author)
  self.recalled[author] = self:done(author)
  self.sequences[author], self.rounds[author], self.is_current[author] = nil, nil, nil
  self.roster:forget(author)
end

---The sequence with which an author was retired, or 0.
---@param t any A transaction.
---@param author string
---@return integer
function Place:retired_at(t, author)
  return (retired.find(t:get(map_of(self.log.node), retired.key(self.id, author)), author))
end

---Move some of the dropped authors to their buckets, in one transaction.
---@private
---@param opts { fence: integer, timeout: number }
---@return true|nil ok
---@return holt.Error? err
function Place:retire(opts)
  local map, first = map_of(self.log.node), math.max(#self.dropped - BUCKETS + 1, 1)
  local ok, err = self.log.node:txn(function(t)
    t:fence(map, opts.fence)
    for i = first, #self.dropped do
      local author = self.dropped[i]
      local key, _, ack_key = retired.key(self.id, author), self:ack_key(author)
      local record = t:get(map, self.prefix .. author)
      if record then -- Otherwise another member has retired it.
        local sequence = math.max(record[1], t:get(map, ack_key) or 0)
        t:set(map, key, retired.with(t:get(map, key), author, sequence))
        t:remove(map, self.prefix .. author)
        t:remove(map, ack_key)
      end
    end
  end, { timeout = opts.timeout })
  if not ok then
    return nil, err
  end
  for _ = first, #self.dropped do
    self:drop_record(table.remove(self.dropped))
  end
  return true
end

---Where the missed entries are stored.
---@return holt.Map map
---@return string key
function Place:missed_key()
  return map_of(self.log.node), self.id .. "%-"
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
  M.unpark(self.log, self.id)
  local map, keys = map_of(self.log.node), {}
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
  local map = map_of(self.log.node)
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
      ok, err = map:set_all(records, { fence = opts.fence, timeout = opts.timeout, with_old = false })
    elseif not self.forks:is_saved() then
      ok, err = self.forks:save(opts)
    elseif not self.is_marked then
      ok, err, self.mark = map:set(self.prefix, true, { fence = opts.fence, timeout = opts.timeout, with_revision = true })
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
    if authors[1] then
      self.witness = { author = authors[1], sequence = self.sequences[authors[1]] }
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
  return map_of(self.log.node), self.id .. "%#" .. author
end

---Whether the group has yet to deal with this entry. It may wait, and raise an error table.
---@param entry holt.Entry
---@return boolean
function Place:is_new(entry)
  if entry.sequence > self:done(entry.author) and not self:has_read(entry.author) then
    if self.scan ~= "due" then
      self:recall_held((self.pending:fetch())) -- One read serves the authors whose entries follow.
    end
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
---@param after integer The entries up to this one belong to an earlier entry of the same batch.
---@return holt.SequenceRange|nil
function Place:late_range(author, sequence, after)
  local range = missed.find(self.missed, author, sequence)
  return range and missed.held_part(self.log, { author = author, from = math.max(range.from, after + 1), to = range.to }, sequence)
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

---Whether one acknowledgement can cover an entry and the earlier entries of its author in a batch.
---@param entry holt.Entry
---@param previous integer|nil The sequence of the last of those.
---@return boolean
function Place:may_follow(entry, previous)
  if not previous then
    return true
  elseif entry.sequence <= previous or self.forked[entry.author] then
    return false
  end
  return gaps.lacks_to(self.log, self, entry.author, previous + 1) <= previous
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
---@param tip holt.Tip
---@param from integer
---@param to integer
---@return integer|nil
local function start_of(log, tip, from, to)
  local position, err = core.journal_find_number(log[1], tip.author, from)
  if not position and tip.horizon >= from then
    local truncated, is_scattered = gaps.truncated_to(log, tip.author)
    if is_scattered and truncated > from then
      return (core.journal_bounds(log[1]))
    elseif tip.horizon < to then
      position, err = core.journal_find_number(log[1], tip.author, tip.horizon + 1)
    end
  end
  if err and err.code ~= "not_found" then -- What is not found is dropped, or not on the disk yet.
    return (core.journal_bounds(log[1]))
  end
  return position
end

-- Whether this holder may have entries of a range at `position` or behind it.
---@param log holt.Log
---@param tip holt.Tip
---@param range holt.SequenceRange
---@param position integer
---@return boolean
local function may_fill(log, tip, range, position)
  local behind = core.journal_find_number(log[1], tip.author, math.max(range.to, tip.horizon) + 1)
  if behind and behind < position then
    return false
  end
  return start_of(log, tip, range.from, range.to) ~= nil
end

---Ask the handling member for a turn if this member holds entries that the group has missed. The caller repeats it, also after a failure.
---@param position integer This member has dealt with all before it.
---@param ttl number Seconds for which the request stands.
function Place:request_turn(position, ttl)
  local map, key = self:missed_key()
  for _, range in ipairs(map:get(key) or {}) do
    local is_readable = core.journal_prefetch(self.log[1], range.author, range.from, ttl)
    local tip = is_readable and core.journal_tip(self.log[1], range.author)
    if tip and may_fill(self.log, tip, range, position) then
      local _ <close> = quota.use_reserve()
      map:set(self.id .. "%?", true, { ttl = ttl })
      return
    end
  end
end

---Whether a member that holds missed entries waits for a turn.
---@return boolean
function Place:is_turn_requested()
  return self.missed[1] ~= nil and map_of(self.log.node):get(self.id .. "%?") == true
end

---Read all records.
---@private
function Place:scan_records()
  local count = 0
  for key, record in map_of(self.log.node):pairs({ prefix = self.prefix, linearizable = not self.log.node.backend.reads_locally }) do
    local author = key:sub(#self.prefix + 1)
    if author ~= "" then
      self:take_record(author, record)
      self.roster:note(author, (core.journal_tip(self.log[1], author)), record[1], record[2])
    end
    count = count + 1
    pending.pace(count)
  end
  self.scan = "current"
end

---Recall the authors of which this holder has entries.
---@private
---@param tips holt.Tip[]
function Place:recall_held(tips)
  local held = {}
  for i, tip in ipairs(tips) do
    if tip.sequence > math.max(tip.horizon, OPENING) and not self:has_read(tip.author) then
      held[#held + 1] = tip
    end
    pending.pace(i)
  end
  self:recall(held)
end

---Look no more at those of these authors that have nothing to handle, to pass or to report, until they change.
---@private
---@param tips holt.Tip[]
function Place:settle(tips)
  for i, tip in ipairs(tips) do
    local author = tip.author
    if self.sequences[author] then
      self.roster:note(author, tip, self.sequences[author], self.rounds[author])
    end
    local has_work = tip.forked or tip.sequence > math.max(self:done(author), tip.horizon, OPENING)
    if self.is_marked and not has_work and not gaps.is_unchecked(self.log, self, tip) then
      self.pending:remove(tip)
    end
    pending.pace(i)
  end
end

---Learn which authors have news, and how far the group is with them. Raises an error table.
---@private
function Place:survey()
  if self.scan == "due" then
    self:scan_records()
  end
  repeat
    local page, has_more = self.pending:fetch()
    self:recall_held(page)
    self:settle(page)
  until not has_more
  self:recall_held(self.pending:list())
end

---The authors that may have news. Other tasks may run first.
---@return holt.Tip[]
function Place:news()
  return self.pending:list()
end

---The position of this holder before which no entry is new. It takes a few look-ups for each author that has new entries.
---Raises an error table.
---@return integer
function Place:find_first_new()
  self:survey()
  local box = self.log[1]
  local first, start = must(core.journal_bounds(box))
  for i, listed in ipairs(self:news()) do
    local done = math.max(self:done(listed.author), OPENING)
    if listed.sequence > done then
      prefetch(self.log, listed.author, done + 1)
    end
    local tip = core.journal_tip(box, listed.author) -- Retention may have moved its horizon while other tasks ran.
    if tip and tip.forked then
      self.forked[tip.author], start = true, first
    elseif tip and tip.sequence > done then
      start = math.min(start, start_of(self.log, tip, done + 1, tip.sequence) or start)
    end
    pending.pace(i)
  end
  for _, range in ipairs(self.missed) do
    prefetch(self.log, range.author, range.from)
    local tip = core.journal_tip(box, range.author)
    if tip then
      start = math.min(start, start_of(self.log, tip, range.from, range.to) or start)
    end
  end
  return start
end

---The same for a turn, which also reports the entries that the group has missed.
---@return integer
function Place:find_start()
  local start = self:find_first_new()
  gaps.check_place(self.log, self) -- The reader notices what retention drops after this.
  return start
end

-- The highest sequence above `low` of an entry of this author that lies before `position`.
---@param log holt.Log
---@param tip holt.Tip
---@param low integer
---@param position integer
---@return integer|nil
local function last_before(log, tip, low, position)
  local found, high, probe = nil, tip.sequence, low + 1
  while low < high do
    prefetch(log, tip.author, probe)
    if (core.journal_find_number(log[1], tip.author, probe) or position) < position then
      found, low = probe, probe
    else
      high = probe - 1
    end
    probe = (low + high + 1) // 2
  end
  return found
end

---Count the entries up to these as dealt with.
---@param entries { author: string, sequence: integer }[]
function Place:cover(entries)
  for i, last in ipairs(entries) do
    self:pass_lacking(last.author, last.sequence)
    self:advance(last.author, last.sequence)
    pending.pace(i)
  end
end

---Whether an author has neither a record nor entries, and is so old that it counts as retired when gaps are looked for.
---@param tip holt.Tip
---@return boolean
function Place:seems_retired(tip)
  local is_read = self.scan == "current" or self.is_current[tip.author]
  if not is_read or self:done(tip.author) > 0 then
    return false
  end
  return tip.sequence <= tip.horizon and self.roster:is_early(tip)
end

---Where the sequence is stored up to which the absent entries of an author were reported.
---@param author string
---@return holt.Map map
---@return string key
function Place:absent_key(author)
  return map_of(self.log.node), self.id .. "%~" .. author
end

---All before this position is dealt with, also the entries that the handler does not want: a successor need not read them.
---@param position integer
---@return boolean has_new_fork Entries before the position may be new: find the start again.
function Place:pass(position)
  self:survey()
  gaps.check_absent(self.log, self)
  gaps.pass(self.log, self, position)
  local tips, passed, has_new_fork = self:news(), {}, false
  local is_at_start = position <= (core.journal_bounds(self.log[1]) or 0)
  for i, tip in ipairs(tips) do
    local author = tip.author
    has_new_fork = has_new_fork or (tip.forked and not self.forked[author])
    local last = not is_at_start and last_before(self.log, tip, math.max(self:done(author), OPENING, tip.horizon), position)
    if last then
      passed[#passed + 1] = { author = author, sequence = last }
    end
    pending.pace(i)
  end
  self:recall(passed)
  self:cover(passed)
  for _, range in ipairs(self.missed) do
    prefetch(self.log, range.author, range.to)
    if (core.journal_find_number(self.log[1], range.author, range.to) or position) < position then
      self:recover(missed.held_part(self.log, range, range.to))
    end
  end
  self:settle(tips)
  self.roster:take_due(self.dropped)
  return has_new_fork
end

---Begin a new group at this position. What was gone before this holder got its first entry of an author is no gap.
---@param position integer
function Place:begin(position)
  self:pass(position)
  for i, tip in ipairs(self:news()) do
    local truncated = tip.horizon > 0 and gaps.truncated_to(self.log, tip.author)
    if truncated and not start_of(self.log, tip, OPENING + 1, truncated) then
      self:recall({ { author = tip.author, sequence = truncated } })
      self:advance(tip.author, truncated)
    end
    pending.pace(i)
  end
end

return M
