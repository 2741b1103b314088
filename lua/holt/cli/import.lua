--- holt import: writes the output of holt export into a cluster, in steps.
--
-- - The whole input is read and checked first. Its operations wait in a spool, in steps of some 128 KiB.
-- - Then the cluster tries the largest operation of each sort on each object, without effect. That finds an object of another kind or
--   codec, an entry that is too large, and a missing permission.
-- - Only then are the steps written; the node splits a step that is too large for one entry of its log. If one fails, the message names
--   the last line that was imported.
-- - Entries of maps and records and the number of a counter are set, and a queue is emptied first: a repeated import doubles nothing,
--   but it brings back the jobs that have finished meanwhile. A queue that has jobs needs --replace, and a used one gets a warning.
-- - Workflows are merged and not replaced: see holt.cli.lib.transfer.import_passes.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local import_runs = require("holt.cli.lib.transfer.import_runs")
local input = require("holt.cli.journal.input")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local passes = require("holt.cli.lib.transfer.import_passes")
local reading = require("holt.cli.lib.transfer.entries.read")
local spool = require("holt.cli.lib.transfer.spool")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local STEP_BYTES, STEP_LINES = 128 * 1024, 1000
local LONGEST = 64 * 1024 * 1024 -- bytes of a line: the largest entry, with every byte escaped
local GUARDED_TRIES = 3
local REACHED_QUEUES = { "reply", "own_dead" } -- A job needs the permission to write the queues in these fields, so each is tried.
local TOLD_MAX = 20 -- wrong lines, and warnings
local IN_USE = "queue '%s' has been in use: the import replaces its jobs (%d now), and jobs of the input that have finished here run again"
local HAS_JOBS = "queue '%s' has %d job%s, which the import would delete; give --replace to allow that"
local MAY_HAVE_JOBS = "queue '%s' %s, so it may have jobs that the import would delete; give --replace to allow that"
local NEEDS_REPLACE = "; the next import needs --replace if this one has written jobs"
local HALF_DONE = "only a part was imported, and the workflows of the input may be paused; fix the cause, and import again to finish"
local NOTHING = passes.NOTHING

---@class holt.Import
---@field spool? holt.Spool The steps; nil if the input is only checked.
---@field may_replace? boolean The jobs of a queue may be deleted.
---@field has_begun_queue? boolean A step that replaces a queue has been sent.
---@field objects holt.ImportedObject[]
---@field largest table<holt.ImportedObject, table<string, { line: integer, item: string }>> For each sort of operation.
---@field steps_left table<string, integer> The steps in the spool that are not sent yet, by the name of their object.
---@field entries integer
---@field wrong integer Lines.
---@field doubts integer Warnings.
---@field items string[] Of the step that is being gathered.
---@field lines integer[] Their line numbers.
---@field bytes integer
local Import = {}
Import.__index = Import

--- Checking ----------------------------------------------------------------------------------------------------------

function Import:end_step()
  if #self.items > 0 and self.spool and self.wrong == 0 then
    local lines = string.pack("<" .. ("i8"):rep(#self.lines), table.unpack(self.lines))
    self.spool:add(string.pack("<I4s4s4", #self.objects, lines, table.concat(self.items)))
    local name = self.objects[#self.objects].name
    self.steps_left[name] = (self.steps_left[name] or 0) + 1
  end
  self.items, self.lines, self.bytes = {}, {}, 0
end

---@param number integer
---@param item string
function Import:add(number, item)
  local size = #item
  if self.bytes + size > STEP_BYTES or #self.items == STEP_LINES then
    self:end_step()
  end
  local place = #self.items + 1
  self.items[place] = item
  self.lines[place] = number
  self.bytes = self.bytes + size
  local of = self.objects[#self.objects]
  local largest = self.largest[of]
  local sort = string.unpack("s1", item)
  if sort == "job" then
    local _, job = core.msgpack_decode((select(2, string.unpack("<s1s4", item))))
    import_runs.note(of, job)
    for _, field in ipairs(REACHED_QUEUES) do
      local queue = job[field]
      if queue and not largest["names " .. queue] then
        largest["names " .. queue] = { line = number, item = item }
      end
    end
  end
  if not largest[sort] or size > #largest[sort].item then
    largest[sort] = { line = number, item = item }
  end
end

---@param number integer Of its last line.
function Import:end_object(number)
  local of = self.objects[#self.objects]
  if of and of.last then
    self:add(number, of.last)
  end
  self:end_step()
end

---@param file file*
---@param path string
function Import:read(file, path)
  local number
  local reader = reading.new(function(doubt)
    self.doubts = self.doubts + 1
    if self.doubts <= TOLD_MAX then
      term.say("import: warning: line %d: %s", number, doubt)
    end
  end)
  for at, text in input.lines(input.pieces(file, path), LONGEST) do
    number = at
    local items, problem, begun = reader:take(text)
    if begun then
      self:end_object(number - 1)
      self.objects[#self.objects + 1], self.largest[begun] = begun, {}
    elseif items and #items > 0 then
      self.entries = self.entries + 1
    end
    for i = 1, items and #items or 0 do
      self:add(number, items[i])
    end
    if problem then
      term.say("import: line %d: %s", number, problem)
      self.wrong = self.wrong + 1
      if self.wrong == TOLD_MAX then
        break
      end
    end
  end
  self:end_object(number)
end

-- Read everything; stops unless all lines are good.
---@param file file*
---@param path string
---@param is_strict? boolean
function Import:check(file, path, is_strict)
  local ok, err = pcall(self.read, self, file, path)
  if not ok and errors.is(err) then
    transfer.fail("%s; nothing was changed", err.message)
  elseif not ok then
    error(err, 0)
  elseif self.wrong > 0 then
    local count = self.wrong == 1 and "1 line is" or ("%s%d lines are"):format(self.wrong == TOLD_MAX and "at least " or "", self.wrong)
    transfer.fail("%s wrong; nothing was changed", count)
  elseif #self.objects == 0 then
    transfer.fail("%s is empty, so nothing was changed; did the export fail?", path)
  elseif self.doubts > 0 and is_strict then
    transfer.fail("--strict rejects input that causes warnings; nothing was changed")
  elseif self.doubts > TOLD_MAX then
    term.say("import: and %d more warnings", self.doubts - TOLD_MAX)
  end
end

--- Writing -----------------------------------------------------------------------------------------------------------

---@param carrier holt.Carrier
---@param action "try"|"write"
---@param of holt.ImportedObject
---@param items string
---@param steps_left? integer How many further steps write this object.
---@param revision? integer The one that the object must have.
---@return boolean has_answered
---@return table answer Or why there is none: { message, exit, code, is_unsure }.
local function send(carrier, action, of, items, steps_left, revision)
  local request = { name = of.name, kind = of.kind, options = core.to_base64(of.options), items = core.to_base64(items) }
  request.steps_left, request.revision = steps_left or 0, revision
  request.merges = passes.role_of(of) and true
  local ok, answer = pcall(carrier.ask, carrier, action, request)
  if not ok and (type(answer) ~= "table" or not answer.exit) then
    error(answer, 0)
  end
  return ok, answer
end

---@param exit integer
---@param done string
---@param format string
local function stop(exit, done, format, ...)
  error({ message = ("%s; %s"):format(format:format(...), done), exit = exit }, 0)
end

-- Whether the import replaces the jobs of this object.
---@param of holt.ImportedObject
---@return boolean
local function is_replaced(of)
  return of.kind == "queue" and not passes.role_of(of)
end

-- Stop unless the queue is known to have no job.
---@param of holt.ImportedObject
---@param present { replaces?: integer, revision?: integer } The answer to a try.
---@param done string
local function require_empty(of, present, done)
  local count = present.replaces or 0
  if count > 0 then
    stop(1, done, HAS_JOBS, of.name, count, count == 1 and "" or "s")
  elseif not present.revision then
    stop(1, done, MAY_HAVE_JOBS, of.name, "could not be read")
  end
end

-- Send the first step of a queue that must be empty. The step applies only at the revision at which the queue was seen empty.
---@param carrier holt.Carrier
---@param of holt.ImportedObject
---@param items string
---@param steps_left integer
---@param done string
---@return boolean has_answered
---@return table answer
local function fill(carrier, of, items, steps_left, done)
  for _ = 1, GUARDED_TRIES do
    local has_tried, present = send(carrier, "try", of, NOTHING)
    if not has_tried or present.code then
      stop(present.exit or asking.EXIT[present.code] or 1, done, "queue '%s': %s", of.name, present.message)
    end
    require_empty(of, present, done)
    local ok, answer = send(carrier, "write", of, items, steps_left, present.revision)
    if answer.code ~= "contended" then
      return ok, answer
    end
  end
  return false, stop(1, done, MAY_HAVE_JOBS, of.name, "keeps changing")
end

-- With --replace: send the step that empties a queue, if no run has put a job there since the last check. A busy queue overtakes every
-- check; it is replaced if none of them has found a job of a run.
---@param carrier holt.Carrier
---@param of holt.ImportedObject
---@param items string
---@param steps_left integer
---@param done string
---@return boolean has_answered
---@return table answer
local function replace(carrier, of, items, steps_left, done)
  local serves_runs, ok, answer = false, false, {}
  for _ = 1, GUARDED_TRIES do
    local _, present = send(carrier, "try", of, NOTHING)
    if present.replaces and import_runs.check(carrier, of, done) then
      serves_runs = true
    end
    ok, answer = send(carrier, "write", of, items, steps_left, present.revision)
    if answer.code ~= "contended" then
      return ok, answer
    end
  end
  if serves_runs then
    return ok, answer
  end
  return send(carrier, "write", of, items, steps_left)
end

-- Stop unless the cluster would take this operation.
---@param carrier holt.Carrier
---@param of holt.ImportedObject
---@param sample { line: integer, item: string }
---@return { replaces?: integer, revision?: integer } present `replaces` counts the jobs of a queue that has been in use.
local function try(carrier, of, sample)
  local ok, answer = send(carrier, "try", of, sample.item)
  if not ok then
    stop(answer.exit, "nothing was changed", "line %d: %s", sample.line, answer.message)
  elseif answer.code then
    stop(asking.EXIT[answer.code] or 1, "nothing was changed", "line %d: %s [%s]", sample.line, answer.message, answer.code)
  end
  return answer
end

---@param carrier holt.Carrier
function Import:try(carrier)
  for _, of in ipairs(self.objects) do
    local samples = {}
    for _, sample in pairs(self.largest[of]) do
      samples[#samples + 1] = sample
    end
    tables.sort_by(samples, "line")
    local present = {}
    for _, sample in ipairs(samples) do
      present = try(carrier, of, sample)
    end
    if is_replaced(of) and not self.may_replace then
      require_empty(of, present, "nothing was changed")
    end
    if present.replaces then
      import_runs.check(carrier, of, "nothing was changed")
      term.say("import: warning: " .. IN_USE, of.name, present.replaces)
    end
  end
end

-- Add to the report of an interrupted import that a repeat needs --replace, if a queue may have got jobs.
---@param progress string
---@return string
function Import:with_advice(progress)
  return self.has_begun_queue and progress .. NEEDS_REPLACE or progress
end

---@param carrier holt.Carrier
---@param pass string
---@param has_workflows boolean
function Import:write_pass(carrier, pass, has_workflows)
  local last, is_begun = 0, {}
  local function progress(code)
    if has_workflows then
      return HALF_DONE
    elseif code == "full" then
      return (last == 0 and "no earlier line was imported" or ("everything up to line %d was imported"):format(last))
        .. "; make room or raise the quota first, then import again; replacing a queue needs spare room, too"
    end
    return last == 0 and "no earlier line was imported" or ("everything up to line %d was imported; import again to finish"):format(last)
  end
  local function done(code)
    return self:with_advice(progress(code))
  end
  local function write(of, lines, items)
    local function line(i)
      return (string.unpack("<i8", lines, 8 * i - 7))
    end
    self.steps_left[of.name] = math.max(0, self.steps_left[of.name] - 1)
    local ok, answer
    if is_replaced(of) and not is_begun[of.name] then
      local begin = self.may_replace and replace or fill
      ok, answer = begin(carrier, of, items, self.steps_left[of.name], done())
      is_begun[of.name] = true
      self.has_begun_queue = true
    else
      ok, answer = send(carrier, "write", of, items, self.steps_left[of.name])
    end
    if not ok then
      stop(answer.is_unsure and 6 or answer.exit, done(answer.code), "lines %d to %d: %s%s", line(1), line(#lines // 8), answer.message,
        answer.is_unsure and "; they may or may not have been imported" or "")
    end
    last = answer.done > 0 and line(answer.done) or last
    if answer.code then
      stop(asking.EXIT[answer.code] or 1, done(answer.code), "line %d: %s [%s]", line(answer.done + 1), answer.message, answer.code)
    end
  end
  for step in self.spool:records() do
    local place, lines, all = string.unpack("<I4s4s4", step)
    local items = passes.select(pass, self.objects[place], all)
    if items then
      write(self.objects[place], lines, items)
    end
  end
end

---@param carrier holt.Carrier
function Import:write(carrier)
  local function switch(of, item)
    local ok, answer = send(carrier, "write", of, item)
    if not ok or answer.code then
      stop(answer.exit or asking.EXIT[answer.code] or 1, self:with_advice(HALF_DONE), "queue '%s': %s", of.name, answer.message)
    end
  end
  local has_workflows = lists.filter(self.objects, passes.role_of)[1] ~= nil
  local worked = lists.filter(self.objects, passes.has_workers)
  for _, of in ipairs(worked) do
    switch(of, passes.PAUSE)
  end
  for _, pass in ipairs(has_workflows and passes.ALL or { "contents" }) do
    self:write_pass(carrier, pass, has_workflows)
  end
  for _, of in ipairs(worked) do
    if not self.largest[of].pause then -- The input says nothing about a pause.
      switch(of, passes.RESUME)
    end
  end
  for _, of in ipairs(worked) do
    pcall(carrier.ask, carrier, "find_orphans", { name = of.name }) -- If this fails, a worker finds these runs.
  end
end

---@param values table
---@param arguments string[]
---@return integer
local function run(values, arguments)
  if values.check then
    no_effect.warn(values, { "node", "control", "timeout", "replace" }, "with --check, which contacts no node")
    no_effect.warn({ cluster = values.cluster_name }, { "cluster" }, "with --check, which contacts no node")
  end
  local file = (arguments[1] or "-") == "-" and io.stdin or transfer.must(io.open(arguments[1], "r"))
  local steps <close> = not values.check and spool.new() or nil
  local import = setmetatable({ spool = steps, objects = {}, largest = {}, entries = 0, wrong = 0, doubts = 0, items = {}, lines = {},
    bytes = 0, steps_left = {}, may_replace = values.replace }, Import)
  import:check(file, file == io.stdin and "standard input" or arguments[1], values.strict)
  local told = ("import: %d objects, %d entries"):format(#import.objects, import.entries)
  if values.check then
    term.say("%s: all lines are valid; nothing was changed", told)
    return 0
  end
  values.takes_any_member = true
  return transfer.run("import", values, function(carrier)
    import:try(carrier)
    import:write(carrier)
    term.say("%s", told)
    return 0
  end)
end

return {
  name = "import",
  usage = "holt import [FILE] [options]",
  summary = "Import shared objects from the output of holt export. All lines are validated first, and then written in batches. Entries and "
    .. "counters are overwritten. A queue must be empty, unless you give --replace. Jobs that have finished since the export come back.",
  examples = {
    { "holt import shop.ndjson --node n1", "import a file" },
    { "holt export stock --node n1 | holt import --node m1", "copy an object from one cluster to another" },
    { "holt import shop.ndjson --check", "validate the file without changing anything" },
  },
  flags = asking.flags(
    { "check", help = "only validate the input; does not contact a node" },
    { "replace", help = "first delete the existing jobs of each imported queue" },
    { "strict", help = "import nothing if a job would be left out because an earlier one has its id" }
  ),
  arguments = { min = 0, max = 1, names = "[FILE]" },
  run = run,
}
