--- Lets `holt journal import` go on behind the lines that an earlier run wrote.
--
-- - A note beside the journal has the spans of positions that the runs of one import wrote, and its last lap: the line up to which
--   all lines are written.
-- - An input is recognised by its content. If the checksums of its head and of the bytes before the lap fit, reading begins at the lap.
--   Otherwise it is the same input if it begins with the entries of the first run, apart from the lines that this run missed.
-- - Behind the lap, each entry of the spans stands for one equal line, which is not written again.
-- @module holt.cli.journal.resume
local core = require("holt.core")
local term = require("holt.cli.lib.term")

local M = {}

local NOTE = "imports"
local NOTES_MAX = 8 -- older imports are forgotten, complete ones first
local PIECE = 64 * 1024
local HEAD = 64 * 1024 -- bytes of a file by which it is known before the first lap
local PROBE_ENTRIES, PROBE_BYTES = 1000, 4 * 1024 * 1024 -- so much of an input is compared to recognise it
local OPEN = 0 -- the end of a span whose run was killed

---@class holt.ImportNote
---@field lines integer Lines before the lap.
---@field position integer Of the journal at the lap.
---@field bytes integer Bytes before the lap.
---@field sum integer Their checksum.
---@field head integer Bytes of the head; 0: the input was a pipe.
---@field head_sum integer
---@field missed integer Lines that were refused or failed, in all runs.
---@field complete integer 1: the last run wrote or found every line.
---@field spans integer[] For each run its first position, and the one behind its last.

---@alias holt.ImportLines fun(): integer|nil, string|false|nil, integer|nil

---@class holt.ImportInput
---@field file? file* nil for a pipe.
---@field lines fun(is_midway: boolean): holt.ImportLines The lines from the file's present place on.
---@field entry_of fun(line: string|false): string|false|nil, any, string? The name, the bytes and the key of a line's entry.

-- A note is a line of these numbers, then its spans. A stored note may end after head_sum.
local FIELDS = { "lines", "position", "bytes", "sum", "head", "head_sum", "missed", "complete" }

---@class holt.Resume
---@field done integer Lines before the place where this run began to read.
---@field bytes integer Bytes read so far.
---@field private log holt.Log
---@field private notes holt.ImportNote[]
---@field private note? holt.ImportNote
---@field private number integer The last line that was read.
---@field private sum integer
---@field private is_lap_over? boolean The next run must begin at the present lap.
---@field private has_missed? boolean
---@field private behind? fun(): string|nil The entries of earlier runs that are still to be compared.
---@field private passed table<string, integer> Those that were read ahead of their lines, counted.
local Resume = {}
Resume.__index = Resume

--- Notes -----------------------------------------------------------------------------------------------------------------

---@param log holt.Log
---@return integer
local function next_position(log)
  return (select(2, core.journal_bounds(log[1])))
end

-- End the last span at `position`. False: no run of this import has written anything.
---@param note holt.ImportNote
---@param position integer
---@return boolean
local function end_span(note, position)
  local spans = note.spans
  spans[#spans] = position
  if spans[#spans - 1] < position then
    return true
  elseif #spans > 2 then
    spans[#spans], spans[#spans - 1] = nil, nil
    return true
  end
  return note.lines > 0
end

---@param log holt.Log
---@return holt.ImportNote[]
local function read_notes(log)
  local list = {}
  for line in (core.journal_note(log[1], NOTE) or ""):gmatch("[^\n]+") do
    local note, numbers = {}, {}
    for number in line:gmatch("%d+") do
      numbers[#numbers + 1] = math.tointeger(number)
    end
    for i, field in ipairs(FIELDS) do
      note[field] = numbers[i] or 0
    end
    note.spans = #numbers > #FIELDS and { table.unpack(numbers, #FIELDS + 1) } or { note.position, OPEN }
    if note.spans[#note.spans] ~= OPEN or end_span(note, next_position(log)) then
      list[#list + 1] = note
    end
  end
  return list
end

---@private
function Resume:save()
  local rows = {}
  for _, note in ipairs(self.notes) do
    local numbers = {}
    for k, field in ipairs(FIELDS) do
      numbers[k] = note[field]
    end
    rows[#rows + 1] = table.concat(numbers, " ") .. " " .. table.concat(note.spans, " ")
  end
  core.journal_set_note(self.log[1], NOTE, table.concat(rows, "\n"))
end

--- Recognising an input --------------------------------------------------------------------------------------------------

---@param name string
---@param bytes string
---@param entry_key string|nil
---@return string
local function key_of(name, bytes, entry_key)
  return string.pack("s2s2", name, entry_key or "") .. bytes
end

-- The two entries that may stand for a line: a program that knows no keys imports it without its key.
---@param name string
---@param bytes string
---@param entry_key string|nil
---@return string
---@return string
local function keys_of(name, bytes, entry_key)
  local key = key_of(name, bytes, entry_key)
  return key, entry_key and key_of(name, bytes) or key
end

-- The entries that this folder wrote within the spans, from a position on, as keys.
---@param log holt.Log
---@param spans integer[]
---@param from integer
---@return fun(): string|nil
local function entries_in(log, spans, from)
  local at, reader = 1, nil
  return function()
    while spans[at] do
      reader = reader or log:read({ from = math.max(from, spans[at], (core.journal_bounds(log[1]))), raw = true })
      local entry = reader()
      if not entry or entry.position >= spans[at + 1] then
        reader:close()
        at, reader = at + 2, nil
      elseif entry.holder == log.id and entry.name ~= "EventPeer" then
        return key_of(entry.name, entry.payload, entry.key)
      end
    end
  end
end

-- The checksum of the first `size` bytes; nil when the file has less.
---@param file file*
---@param size integer
---@return integer|nil
local function sum_of(file, size)
  file:seek("set")
  local sum = 0
  while size > 0 do
    local piece = file:read(math.min(size, PIECE))
    if not piece then
      return nil
    end
    sum, size = core.checksum(sum, piece), size - #piece
  end
  return sum
end

-- Two ways to the same lines: `peek(i)` looks ahead, and the iterator gives all of them afterwards.
---@param next_line holt.ImportLines
---@return fun(i: integer): string|false|nil peek
---@return holt.ImportLines
local function looking_ahead(next_line)
  local kept, count, given = {}, 0, 0
  local function peek(i)
    if i > count then
      count, kept[i] = i, table.pack(pcall(next_line))
    end
    return kept[i][1] and kept[i][3] or nil
  end
  return peek, function()
    given = given + 1
    local line = kept[given]
    kept[given] = nil
    if not line then
      return next_line()
    elseif not line[1] then
      error(line[2], 0)
    end
    return line[2], line[3], line[4]
  end
end

-- Whether the input begins with the entries of the note's first run, with at most as many other lines between them as were missed.
---@param log holt.Log
---@param note holt.ImportNote
---@param input holt.ImportInput
---@param peek fun(i: integer): string|false|nil
---@return boolean
local function begins_alike(log, note, input, peek)
  local next_entry = entries_in(log, { note.spans[1], note.spans[2] }, 0)
  local wanted, found, others, bytes, i = next_entry(), 0, 0, 0, 0
  while wanted and found < PROBE_ENTRIES and bytes < PROBE_BYTES do
    i = i + 1
    local line = peek(i)
    if line == nil or others > note.missed then
      return false
    end
    local name, payload, entry_key = input.entry_of(line)
    bytes = bytes + #(line or "") + 1
    if name and (key_of(name, payload, entry_key) == wanted or key_of(name, payload) == wanted) then
      wanted, found = next_entry(), found + 1
    elseif name then
      others = others + 1
    end
  end
  return found > 0 and others <= note.missed
end

-- The newest note that fits, taken out of the list.
---@param notes holt.ImportNote[]
---@param fits fun(note: holt.ImportNote): boolean
---@return holt.ImportNote|nil
local function take_note(notes, fits)
  for i = #notes, 1, -1 do
    if fits(notes[i]) then
      return table.remove(notes, i)
    end
  end
end

---@param notes holt.ImportNote[]
local function make_room(notes)
  if #notes < NOTES_MAX then
    return
  end
  for i = 1, #notes - 1 do
    if notes[i].complete == 1 then
      table.remove(notes, i)
      return
    end
  end
  table.remove(notes, 1)
end

--- One run ---------------------------------------------------------------------------------------------------------------

---@param log holt.Log
---@return holt.Resume
function M.new(log)
  return setmetatable({ log = log, notes = read_notes(log), passed = {}, done = 0, number = 0, bytes = 0, sum = 0 }, Resume)
end

---Find the earlier import of this input, and return the lines that are left to look at; they are numbered from `done` on.
---@param input holt.ImportInput
---@param wishes { continue?: boolean, again?: boolean }
---@return holt.ImportLines
function Resume:open(input, wishes)
  local file, position = input.file, next_position(self.log)
  local head = file and math.min(file:seek("end"), HEAD) or 0
  local head_sum = file and sum_of(file, head) or 0
  local note = file and take_note(self.notes, function(old)
    return old.head > 0 and sum_of(file, old.head) == old.head_sum and sum_of(file, old.bytes) == old.sum
  end)
  ---@param old holt.ImportNote
  local function is_continued(old)
    return not wishes.again and (old.complete == 0 or wishes.continue)
  end
  if note and is_continued(note) then
    self.done, self.number, self.bytes, self.sum = note.lines, note.lines, note.bytes, note.sum
  end
  if file then
    file:seek("set", self.bytes)
  end
  local peek, next_line = looking_ahead(input.lines(self.done > 0))
  if not note and (file or wishes.continue) then
    note = take_note(self.notes, function(old)
      return begins_alike(self.log, old, input, peek)
    end)
    if note then
      note.lines, note.bytes, note.sum, note.position = 0, 0, 0, note.spans[1]
    end
  end
  if note and is_continued(note) then
    self.behind = entries_in(self.log, { table.unpack(note.spans) }, note.position)
    if note.position < core.journal_bounds(self.log[1]) and note.position < note.spans[#note.spans] then
      term.say("warning: compaction has removed entries of the earlier import, so the lines after line %d are imported again", self.done)
    end
  else
    if note and not wishes.again then
      term.say("warning: this input was imported before, and its lines are written again; --continue writes only new lines")
    end
    note = { lines = 0, position = position, bytes = 0, sum = 0, head = 0, head_sum = 0, missed = 0, complete = 0, spans = {} }
  end
  note.head, note.head_sum, note.complete = head, head_sum, 0
  table.move({ position, OPEN }, 1, 2, #note.spans + 1, note.spans)
  make_room(self.notes)
  self.note, self.notes[#self.notes + 1] = note, note
  self:save()
  return next_line
end

---Whether an earlier run wrote this entry, and no line before has stood for it.
---@param name string
---@param bytes string
---@param entry_key string|nil
---@return boolean
function Resume:has(name, bytes, entry_key)
  local passed, key, bare = self.passed, keys_of(name, bytes, entry_key)
  local found = passed[key] and key or bare
  if passed[found] then
    passed[found] = passed[found] > 1 and passed[found] - 1 or nil
    return true
  end
  for other in self.behind or function() end do
    if other == key or other == bare then
      return true
    end
    passed[other] = (passed[other] or 0) + 1
  end
  self.behind = nil
  return false
end

---A line was read.
---@param number integer
---@param line string|false
---@param length integer 0: reading cannot begin behind it.
function Resume:pass(number, line, length)
  self.number, self.bytes = number, self.bytes + length
  if line and length > 0 then
    self.sum = core.checksum(self.sum, length > #line and line .. "\n" or line)
  else
    self.is_lap_over = true
  end
end

---A line was not written: the next run looks at it again.
function Resume:miss()
  self.has_missed, self.is_lap_over = true, true
  if self.note then
    self.note.missed = self.note.missed + 1
    self:save()
  end
end

---No write is under way: note that every line so far is in the journal.
function Resume:lap()
  if self.is_lap_over or self.behind or next(self.passed) then
    return
  end
  local note = self.note --[[@as holt.ImportNote]]
  note.lines, note.bytes, note.sum, note.position = self.number, self.bytes, self.sum, next_position(self.log)
  self:save()
end

---The run is over, and no write is under way.
function Resume:close()
  local note, position = self.note, next_position(self.log)
  if not note then
    return
  end
  self:lap()
  note.complete = self.has_missed and 0 or 1
  if not end_span(note, position) then
    table.remove(self.notes)
  end
  self:save()
end

return M
