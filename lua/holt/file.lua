--- Files, without holding the loop: `holt.file`. Worker threads do the work while the task waits.
-- @module holt.file
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local loop = require("holt.util.loop")
local options = require("holt.util.options")
local semaphore = require("holt.util.semaphore")
local timed = require("holt.util.timed")

local M = {}

local PIECE, PIECE_MAX = 64 * 1024, 16 * 1024 * 1024
local LINE_MAX = defaults.file_read.max_bytes
local READ_RULES = { max_bytes = { "integer", min = 0 }, timeout = { "seconds" } }
local READS = lists.set({ "open", "read", "stat", "list" })
local MODES = { r = "open", w = "create", a = "append" }

local workers = semaphore.new(2) -- of libuv's four threads; the others stay free for the log of a cluster, and for journals
local descriptors = semaphore.new(16) -- that `read` and `append` hold, however many tasks call them
local writers = setmetatable({}, { __mode = "v" }) -- by path: writes take effect in the order of the calls

local function turn_to_write(path)
  local line = writers[path] or semaphore.new(1)
  writers[path] = line
  return line:acquire()
end

local function told(verb, path, result, ...)
  if not result then
    local err = ...
    err.message = ("cannot %s %s: %s"):format(verb, path, err.message)
  end
  return result, ...
end

---A call in a task of its own, which outlives a time-out or a cancel.
---@class holt.FileAttempt
---@field may_have_changed? boolean An operation that changes something has reached the disk.
---@field is_at_disk? boolean A worker thread is busy with it.
---@field is_abandoned? boolean Its caller waits no more.
---@field paths table<string, true> The files that it changes.
---@field ended holt.Gate

local attempts = setmetatable({}, { __mode = "k" }) ---@type table<thread, holt.FileAttempt>
local overdue = {} ---@type table<holt.FileAttempt, true> The abandoned attempts that are still at the disk.

-- An abandoned attempt takes no further step, and its result is dropped. So a read that has timed out consumes nothing.
local function call_for(attempt, operation, ...)
  if not attempt.is_abandoned then
    attempt.is_at_disk = true
    attempt.may_have_changed = attempt.may_have_changed or not READS[operation]
    local result, kind, size, modified, descriptor = core.fs(operation, ...)
    attempt.is_at_disk = false
    if not attempt.is_abandoned then
      return result, kind, size, modified, descriptor
    elseif descriptor then
      descriptor:close()
    end
  end
  return errors.fail("canceled", "the caller waits no more")
end

local function call(verb, path, ...)
  local _ <close> = workers:acquire()
  local attempt = attempts[coroutine.running()]
  if attempt then
    return told(verb, path, call_for(attempt, ...))
  end
  return told(verb, path, core.fs(...))
end

local function await_overdue(paths)
  for attempt in pairs(overdue) do
    for _, path in ipairs(paths) do
      if attempt.paths[path] then
        attempt.ended:wait()
        return await_overdue(paths)
      end
    end
  end
end

local function run_attempt(attempt, f, ...)
  local thread = coroutine.running()
  attempts[thread] = attempt
  local _ <close> = defer(function()
    attempts[thread], overdue[attempt] = nil, nil
    attempt.ended:open()
  end)
  return f(...)
end

local function words_of_timeout(what, path, timeout)
  return ("%s: the disk has not answered for %s within %g s"):format(what, path, timeout)
end

-- An attempt that is at the disk keeps its permits after the time-out, so a disk that hangs takes no further threads. Later changes of
-- its files wait for it.
local function within(what, timeout, f, subject, argument)
  local attempt = { paths = {}, ended = core.gate() }
  local task = timed.start(run_attempt, attempt, f, subject, argument)
  local _ <close> = defer(function()
    attempt.is_abandoned = true
    if attempt.is_at_disk then
      overdue[attempt] = true
    else
      task:cancel()
    end
  end)
  local results = timed.join(task, timeout)
  if results then
    return table.unpack(results, 1, results.n)
  end
  local path = type(subject) == "table" and subject.path or subject
  local text = words_of_timeout(what, path, timeout)
  if attempt.may_have_changed then
    return errors.fail("unknown", text .. "; the change may still take effect")
  end
  return errors.fail("timeout", text)
end

-- As `call`, for an operation that changes these paths. A cancel does not stop a worker thread, so each change is an attempt, which
-- later changes can wait for.
local function change(paths, verb, path, operation, subject, argument)
  local attempt = attempts[coroutine.running()]
  if attempt then
    attempt.paths = lists.set(paths)
  elseif paths[1] then
    return within(verb, nil, function() return change(paths, verb, path, operation, subject, argument) end)
  end
  await_overdue(paths)
  return call(verb, path, operation, subject, argument)
end

-- Let functions of one or two parameters take `{ timeout = seconds }` as their last argument.
-- Without `needs_argument`, it may be the second. `run` makes a call that has a timeout; the default is `within`.
local function add_timeouts(class, prefix, names, needs_argument, run)
  run = run or within
  for name in names:gmatch("%S+") do
    local f, what = class[name], prefix .. name
    class[name] = function(subject, argument, opts)
      if not needs_argument then
        argument, opts = arguments.skip_optional(argument, opts)
      end
      local timeout = type(opts) == "table" and arguments.trailing_timeout(what, opts)
      if timeout then
        return run(what, timeout, f, subject, argument)
      end
      return f(subject, argument)
    end
  end
end

local function done(result, err)
  if not result then
    return nil, err
  end
  return true
end

local function check_path(name, path)
  if type(path) ~= "string" or path:find("\0", 1, true) then
    local found = type(path) == "string" and "one with a zero byte" or type(path)
    error(("holt.file.%s: the path must be a string, got %s"):format(name, found), 3)
  end
end

--- An open file -------------------------------------------------------------------------------------------------------

---@class holt.File
local File = {}
File.__index = File
File.__name = "holt.file"

local function check_mode(self, method, is_reading)
  if (self.mode == "r") ~= is_reading then
    error(("file:%s: not allowed, because %s was opened with the mode \"%s\""):format(method, self.path, self.mode), 3)
  end
end

---@alias holt.FileReadLimit { what: string, timeout: number, deadline: number }

-- A read takes its bytes in the caller's task, so that a cancel loses none. Only the call to the disk is an attempt.
local function read_within(what, timeout, read, self, argument)
  return read(self, argument, { what = what, timeout = timeout, deadline = core.now() + timeout })
end

---@param limit holt.FileReadLimit
local function fail_late(self, limit)
  return errors.fail("timeout", words_of_timeout(limit.what, self.path, limit.timeout))
end

local function fetch(self, size)
  local _ <close> = self._fetching:acquire() -- A file whose disk hangs takes one thread, however often its reads time out.
  return call("read", self.path, "read", self.descriptor, nil, self.offset, size)
end

---@param limit holt.FileReadLimit
local function fetch_within(self, size, limit)
  local piece, err = within(limit.what, math.max(0, limit.deadline - core.now()), fetch, self, size)
  if not piece and err.code == "timeout" then
    return fail_late(self, limit)
  end
  return piece, err
end

---@param limit? holt.FileReadLimit
local function read_piece(self, size, limit)
  local piece, err
  if limit then
    piece, err = fetch_within(self, size, limit)
  else
    piece, err = fetch(self, size)
  end
  if not piece or piece == "" then
    return nil, err
  end
  self.offset = self.offset + #piece
  return piece
end

function File:read(most, limit)
  check_mode(self, "read", true)
  most = math.tointeger(most or PIECE)
  if not most or most < 1 then
    error("file:read: expected a number of bytes above 0; holt.file.read reads a whole file", 2)
  end
  core.before_take()
  local turn <close> = self.turns:acquire(limit and limit.deadline)
  if not turn then
    return fail_late(self, limit)
  elseif self.at > #self.buffer then
    return read_piece(self, math.min(most, PIECE_MAX), limit)
  end
  local piece = self.buffer:sub(self.at, self.at + math.min(most, PIECE) - 1)
  self.at = self.at + #piece
  return piece
end

function File:read_line(_, limit)
  check_mode(self, "read_line", true)
  core.before_take()
  local turn <close> = self.turns:acquire(limit and limit.deadline)
  if not turn then
    return fail_late(self, limit)
  end
  local parts = {}
  while #parts <= LINE_MAX // PIECE do
    local ends = self.buffer:find("\n", self.at, true)
    parts[#parts + 1] = self.buffer:sub(self.at, (ends or 0) - 1)
    if ends then
      self.at = ends + 1
      local line = table.concat(parts)
      return line:byte(-1) == 13 and line:sub(1, -2) or line
    end
    local is_read, seeks = false, self.seeks
    local _ <close> = defer(function() -- After a failure the next call gets the start of the line.
      if not is_read and self.seeks == seeks then
        self.buffer, self.at = table.concat(parts), 1
      end
    end)
    local piece, err = read_piece(self, PIECE, limit)
    if err then
      return nil, err
    end
    self.buffer, self.at, is_read = piece or "", 1, true
    if not piece then
      local rest = table.concat(parts)
      return rest ~= "" and rest or nil
    end
  end
  return errors.fail("too_large", ("%s has a line of more than %d bytes; read it in pieces"):format(self.path, LINE_MAX))
end

File.lines = loop.lines

function File:seek(offset)
  check_mode(self, "seek", true)
  if math.type(offset) ~= "integer" or offset < 0 then
    error("file:seek: expected a number of bytes from the start of the file", 2)
  end
  self.offset, self.buffer, self.at = offset, "", 1
  self.seeks = self.seeks + 1
end

function File:write(text)
  check_mode(self, "write", false)
  arguments.expect("file:write", text, "string", "a string to write")
  local _ <close> = self.turns:acquire()
  return done(change({ self.path, self.given_path }, "write", self.path, "write", self.descriptor, text))
end

function File:sync()
  local _ <close> = self.turns:acquire()
  return done(call("sync", self.path, "sync", self.descriptor))
end

function File:close()
  if self.turns:is_free() then
    return self.descriptor:close()
  end
  core.go_quiet(function() -- behind the calls of other tasks
    local _ <close> = self.turns:acquire()
    self.descriptor:close()
  end)
end

File.__close = File.close

--- By path ------------------------------------------------------------------------------------------------------------

---@param path string
---@param mode? "r"|"w"|"a"
---@return holt.File|nil, holt.Error?
function M.open(path, mode)
  check_path("open", path)
  mode = tostring(mode or "r"):match("^([rwa])b?$") or error('holt.file.open: the mode must be "r", "w" or "a"', 2)
  local changed = mode == "r" and {} or { path }
  local real, err, size, modified, descriptor = change(changed, "open", path, MODES[mode], path)
  if not real then
    return nil, err
  end
  return setmetatable({ path = real, mode = mode, size = size, modified = modified, descriptor = descriptor, turns = semaphore.new(1),
    _fetching = semaphore.new(1), offset = 0, buffer = "", at = 1, seeks = 0, given_path = path }, File)
end

local function read_whole(path, most)
  local _ <close> = descriptors:acquire()
  local file <close>, err = M.open(path)
  local parts = {}
  while not err do
    if math.max(file.size, file.offset) > most then
      return errors.fail("too_large", ("%s has more than %d bytes; raise max_bytes, or use holt.file.open"):format(path, most))
    end
    local piece
    piece, err = file:read(math.max(PIECE, file.size - file.offset))
    if not piece and not err then
      return table.concat(parts)
    end
    parts[#parts + 1] = piece
  end
  return nil, err
end

---@param path string
---@param opts? { max_bytes?: integer, timeout?: number }
---@return string|nil, holt.Error?
function M.read(path, opts)
  check_path("read", path)
  local given = options.check("holt.file.read", opts, READ_RULES)
  local most = given.max_bytes or defaults.file_read.max_bytes
  if given.timeout then
    return within("holt.file.read", given.timeout, read_whole, path, most)
  end
  return read_whole(path, most)
end

---@param path string
---@param text string
---@return true|nil, holt.Error?
function M.write(path, text)
  check_path("write", path)
  arguments.expect("holt.file.write", text, "string", "a string to write")
  local _ <close> = turn_to_write(path)
  return done(change({ path }, "write", path, "replace", path, text))
end

---@param path string
---@param text string
---@return true|nil, holt.Error?
function M.append(path, text)
  check_path("append", path)
  arguments.expect("holt.file.append", text, "string", "a string to write")
  local _ <close> = turn_to_write(path)
  local _ <close> = descriptors:acquire()
  local file <close>, err = M.open(path, "a")
  if not file then
    return nil, err
  end
  return file:write(text)
end

---@param path string
---@return holt.FileStatus|nil, holt.Error?
function M.stat(path)
  check_path("stat", path)
  local real, kind, size, modified = call("look at", path, "stat", path)
  if not real then
    return nil, kind
  end
  return { path = real, kind = kind, size = size, modified = modified }
end

---@param path string
---@return string[]|nil, holt.Error?
function M.list(path)
  check_path("list", path)
  local text, err = call("list", path, "list", path)
  if not text then
    return nil, err
  end
  local names = setmetatable(lists.matches(text, "[^\0]+"), core.array_metatable)
  table.sort(names)
  return names
end

---@param path string
---@return true|nil, holt.Error?
function M.mkdir(path)
  check_path("mkdir", path)
  for ends in path:gmatch("[^/]+()") do
    local part = path:sub(1, ends - 1)
    local ok, err = change({ part }, "make the folder", part, "mkdir", part)
    if not ok and (M.stat(part) or {}).kind ~= "folder" then
      return nil, err
    end
  end
  return true
end

---@param path string
---@return true|nil, holt.Error?
function M.remove(path)
  check_path("remove", path)
  return done(change({ path }, "remove", path, "remove", path))
end

---@param from string
---@param to string
---@return true|nil, holt.Error?
function M.rename(from, to)
  check_path("rename", from)
  check_path("rename", to)
  return done(change({ from, to }, "rename", from .. " to " .. to, "rename", from, to))
end

add_timeouts(M, "holt.file.", "open stat list mkdir remove", false)
add_timeouts(M, "holt.file.", "write append rename", true)
add_timeouts(File, "file:", "read read_line", false, read_within)
add_timeouts(File, "file:", "sync", false)
add_timeouts(File, "file:", "write", true)
options.take_none(File, "file:", "seek")
options.check_self(File, "file", "sync close")

return M
