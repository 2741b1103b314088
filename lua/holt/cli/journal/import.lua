--- holt journal import: lines of JSON, or the items of an array, become entries. After a kill, a full disk or refused lines, a second
-- run writes only the lines that are missing: see holt.cli.journal.resume.
local core = require("holt.core")
local errors = require("holt.errors")
local input = require("holt.cli.journal.input")
local lines = require("holt.cli.journal.lines")
local lists = require("holt.util.lists")
local open = require("holt.cli.journal.open")
local progress_bar = require("holt.util.progress")
local resume = require("holt.cli.journal.resume")
local term = require("holt.cli.lib.term")

local LAP = 1000
local IN_FLIGHT = 512
local LARGE = 256 * 1024 -- bytes of a message that may be too large: nothing is begun before its answer
local PIECE = 64 * 1024

local verb = {
  name = "journal import",
  usage = "holt journal import FILE --db FOLDER [options]",
  summary = "Write every line of FILE, {\"name\": …, \"payload\": …}, or every item of its JSON array, into the journal. Lines that are "
    .. "refused are told by number, and the rest goes on (exit code 5). Run again after a kill, a full disk, or with mended lines, "
    .. "it writes only the lines that are missing.",
  examples = {
    { "holt journal import shop.ndjson --db copy --schema shop.proto", "from a file" },
    { "holt journal export --db data | holt journal import - --db copy", "from standard input" },
    { "holt journal import shop.ndjson --db copy --continue", "the file has grown: write its new lines" },
  },
  flags = lists.joined(open.kept, {
    { "strict", help = "end at the first line that is refused, or has a bad key" },
    { "continue", help = "skip the lines of an earlier import also if that was complete, or came from standard input" },
    { "again", help = "write every line, also those that an earlier import wrote" },
  }),
  arguments = { min = 1, max = 1, names = "FILE" },
}

local Import = {}
Import.__index = Import

function Import:refuse(number, err)
  progress_bar("importing", nil)
  term.say("line %d: %s", number, err.message or tostring(err))
  self.refused = self.refused + 1
  self.resume:miss()
  self.is_over = self.is_over or self.is_strict
end

-- The disk takes no more: told once, and nothing behind the last lap counts as done.
function Import:stop(number, err)
  if not self.failure or number < self.failed_at then
    self.failure, self.failed_at = err, number
  end
  self.resume:miss()
  self.is_over = true
end

function Import:write(number, name, bytes, key)
  local hash, err = core.journal_emit(self.log[1], name, bytes, nil, nil, key)
  self.pending = self.pending - 1
  if hash then
    self.written = self.written + 1
  elseif err.code == "disk_full" or err.code == "io" or err.code == "locked" or err.code == "closed" then
    self:stop(number, err)
  else
    self:refuse(number, err)
  end
  self.room:open()
end

function Import:wait(most)
  while self.pending > most do
    self.room = core.gate()
    self.room:wait()
  end
end

-- The name, the bytes and the key of a line's entry; false for a line that makes none; or nil and the reason why it is refused.
local function entry_of(log, line, place)
  if lines.is_blank(line) then
    return false
  end
  local name, payload, key = lines.parse(line, log.codecs.schema ~= nil, place)
  if not name then
    return nil, payload
  elseif name == "EventPeer" then
    return false -- where another holder was reached, said by that holder
  end
  local bytes, full = log.codecs:encode_users(name, payload)
  if not bytes then
    return nil, full
  end
  return full, bytes, key
end

function Import:take(number, line)
  local full, bytes, key = entry_of(self.log, line, { number = number, is_strict = self.is_strict })
  if full == nil then
    return self:refuse(number, bytes)
  elseif not full or self.resume:has(full, bytes, key) then
    self.skipped = self.skipped + 1
    return
  end
  if #bytes > LARGE then
    self:wait(0)
  end
  self.pending = self.pending + 1
  if #bytes > LARGE then
    self:write(number, full, bytes, key)
  else
    core.go(self.write, self, number, full, bytes, key)
  end
  self:wait(IN_FLIGHT)
end

function Import:read(read, path, file, values)
  local size = file and file:seek("end")
  local next_line = self.resume:open({
    file = file,
    lines = function(is_midway)
      return is_midway and lines.split(read) or input.lines(read, path)
    end,
    entry_of = function(line)
      return entry_of(self.log, line)
    end,
  }, values)
  local count = 0
  for number, line, length in next_line do
    self.number, count = self.resume.done + number, count + 1
    self.resume:pass(self.number, line, length)
    if not lines.is_blank(line) then
      self:take(self.number, line)
    end
    if count % LAP == 0 then
      self:wait(0)
      self.resume:lap()
      if size then
        progress_bar("importing", self.resume.bytes / size)
      end
      core.sleep(0)
    end
    if self.is_over then
      break
    end
  end
end

local function import(log, path, values)
  local file, why = io.stdin, nil
  if path ~= "-" then
    file, why = io.open(path, "rb")
  end
  if not file then
    error(errors.new("not_found", ("cannot read %s"):format(why)), 0)
  end
  local function read()
    local piece, problem = file:read(PIECE)
    if problem then
      error(errors.new("io", ("cannot read %s: %s"):format(path, problem)), 0)
    end
    return piece
  end
  local size = path ~= "-" and file:seek("end") or nil -- nil: it comes through a pipe, and only once
  if size then
    file:seek("set")
    read() -- a folder opens as a file does, but cannot be read
  end
  local self = setmetatable({
    log = log,
    resume = resume.new(log),
    is_strict = values.strict,
    pending = 0,
    written = 0,
    skipped = 0,
    refused = 0,
    number = 1,
    room = core.gate(),
  }, Import)
  local ok, err = pcall(self.read, self, read, path, size and file, values)
  self:wait(0)
  progress_bar("importing", nil)
  if not ok then
    self:stop(self.number, err)
  end
  self.resume:close()
  if self.failure then
    term.say("line %d: %s; %s", self.failed_at, self.failure.message or tostring(self.failure),
      size and "repair that and run it again: it continues here" or "the lines after it were not read; --continue goes on here")
  end
  return self
end

function verb.run(values, arguments)
  local path = arguments[1]
  if not values.db then
    term.say("import into which journal? Give --db FOLDER")
    return 2
  elseif values.continue and values.again then
    term.say("--continue skips the lines of an earlier import, --again writes them; give one of the two")
    return 2
  end
  local log, code = open.typed(values, verb)
  if not log then
    return code
  end
  local ok, result = pcall(import, log, path, values)
  if not ok then
    return open.leave(log, open.fail(result))
  end
  term.say("%d written, %d refused, %d skipped%s", result.written, result.refused, result.skipped,
    result.resume.done > 0 and (", after %d lines of the run before"):format(result.resume.done) or "")
  return open.leave(log, result.failure and 1 or result.refused > 0 and 5 or 0)
end

return verb
