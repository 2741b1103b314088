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
local text = require("holt.util.text")
local writers = require("holt.cli.journal.writer")

local LAP = 1000

local verb = {
  name = "journal import",
  usage = "holt journal import FILE --data FOLDER [options]",
  summary = 'Append the entries in a JSON file to a journal. FILE contains one {"name": …, "payload": …} object per line, or a JSON array '
    .. "of such objects. Rejected lines are reported by number, and the other lines are imported. Exits with 5 if a line was rejected, or "
    .. "an invalid key or unknown field was left out. If you run the import again after a kill, a full disk or fixing rejected lines, it "
    .. "writes only the missing lines.",
  examples = {
    { "holt journal import shop.ndjson --data copy --schema shop.proto", "import a file" },
    { "holt journal export --data data | holt journal import - --data copy --codec json", "import from standard input" },
    { "holt journal import shop.ndjson --data copy --continue", "import only the lines that were added since the last import" },
  },
  flags = lists.joined(open.kept, {
    { "strict", help = "stop at the first line that is rejected, or has an invalid key or an unknown field" },
    { "continue", help = "skip the lines of an earlier import, even if it completed or read from standard input" },
    { "again", help = "write every line, including lines that an earlier import wrote" },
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

-- The exit code 5 invites a second run. So the import is recorded as incomplete, and that run skips the lines that are written.
function Import:count_shortened_line()
  if self.shortened_lines == 0 then
    self.resume:miss()
  end
  self.shortened_lines = self.shortened_lines + 1
end

function Import:take(number, line)
  local place = { number = number, is_strict = self.is_strict } ---@type holt.LinePlace
  local full, bytes, key = writers.entry_of(self.log, line, place)
  if full and place.has_dropped_field then
    self:count_shortened_line()
  end
  if full == nil then
    self:refuse(number, bytes)
  elseif not full or self.resume:has(full, bytes, key) then
    self.skipped = self.skipped + 1
  else
    self.writer:write(number, full, bytes, key)
  end
end

function Import:read(read, path, file, values)
  local size = file and file:seek("end")
  local next_line = self.resume:open({
    file = file,
    lines = function(is_midway)
      return is_midway and lines.split(read) or input.lines(read)
    end,
    entry_of = function(line)
      return writers.entry_of(self.log, line)
    end,
  }, values)
  local count = 0
  for number, line, length in next_line do
    self.number, count = self.resume.done + number, count + 1
    self.resume:pass(self.number, line, length)
    if not text.is_blank(line) then
      self:take(self.number, line)
    end
    if count % LAP == 0 then
      self.writer:wait(0)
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
  local read = input.pieces(file, path)
  local size = path ~= "-" and file:seek("end") or nil -- nil: it comes through a pipe, and only once
  if size then
    file:seek("set")
    read() -- a folder opens as a file does, but cannot be read
  end
  local self = setmetatable({
    log = log,
    resume = resume.new(log),
    is_strict = values.strict,
    skipped = 0,
    refused = 0,
    shortened_lines = 0,
    number = 1,
  }, Import)
  self.writer = writers.new(log, function(number, problem, is_fatal)
    (is_fatal and self.stop or self.refuse)(self, number, problem)
  end)
  local ok, err = pcall(self.read, self, read, path, size and file, values)
  self.writer:wait(0)
  progress_bar("importing", nil)
  if not ok then
    self:stop(self.number, err)
  end
  self.resume:close()
  if self.failure then
    term.say("line %d: %s; %s", self.failed_at, self.failure.message or tostring(self.failure),
      size and "repair that and run it again: it continues here" or "the lines after it were not read; --continue resumes here")
  end
  term.say("%d written, %d refused, %d skipped%s%s", self.writer.written, self.refused, self.skipped,
    self.shortened_lines > 0 and (", %d with a field left out"):format(self.shortened_lines) or "",
    self.resume.done > 0 and (", after %d lines of the previous run"):format(self.resume.done) or "")
  if self.failure then
    return 1
  end
  return self.refused + self.shortened_lines > 0 and 5 or 0
end

function verb.run(values, arguments)
  if not values.db then
    term.stop(2, "import into which journal? Give --data FOLDER")
  elseif values.continue and values.again then
    term.stop(2, "--continue skips the lines of an earlier import, --again writes them; give one of the two")
  end
  return open.use(open.typed(values, verb), import, arguments[1], values)
end

return verb
