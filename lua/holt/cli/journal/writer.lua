--- Lines of JSON become entries of a journal, in their order; many are on their way to the disk at once.
-- @module holt.cli.journal.writer
local core = require("holt.core")
local lines = require("holt.cli.journal.lines")
local text = require("holt.util.text")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local IN_FLIGHT = 512
local LARGE = 256 * 1024 -- bytes of a message that may be too large: nothing is begun before its answer
local IS_FATAL = { disk_full = true, io = true, locked = true, closed = true }

---@class holt.JournalWriter
---@field written integer
---@field private log holt.Log
---@field private pending integer
---@field private answers holt.WaitQueue
---@field private on_failure fun(number: integer, err: holt.Error, is_fatal?: true)
local Writer = {}
Writer.__index = Writer

---The name, the bytes and the key of a line's entry; false for a line that makes none; or nil and the reason why it is refused.
---@param log { codecs: table } A journal.
---@param line string|false
---@param place? holt.LinePlace
---@return string|false|nil name
---@return any bytes
---@return string? key
function M.entry_of(log, line, place)
  if text.is_blank(line) then
    return false
  end
  local name, payload, key = lines.parse(line, log.codecs:schema() ~= nil, place)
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

---Wait until at most so many entries are on their way.
---@param most integer
function Writer:wait(most)
  while self.pending > most do
    self.answers:wait()
  end
end

---Begin to write an entry, and wait until there is room for the next one.
---@param number integer Of its line.
---@param name string
---@param bytes string
---@param key? string
function Writer:write(number, name, bytes, key)
  local is_large = #bytes > LARGE
  self:wait(is_large and 0 or IN_FLIGHT)
  self.pending = self.pending + 1
  core.go(function()
    local hash, err = core.journal_emit(self.log[1], name, bytes, nil, nil, key)
    self.pending, self.written = self.pending - 1, self.written + (hash and 1 or 0)
    if err then
      self.on_failure(number, err, IS_FATAL[err.code])
    end
    self.answers:wake_all()
  end)
  self:wait(is_large and 0 or IN_FLIGHT)
end

---@param log holt.Log
---@param on_failure fun(number: integer, err: holt.Error, is_fatal?: true) `is_fatal`: the journal takes no further entry either.
---@return holt.JournalWriter
function M.new(log, on_failure)
  return setmetatable({ log = log, on_failure = on_failure, pending = 0, written = 0, answers = wait_queue.new() }, Writer)
end

return M
