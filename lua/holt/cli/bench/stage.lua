--- The parent of a bench: starts its parts as processes of this program, and hears what they tell through holt.cli.bench.report.
-- @module holt.cli.bench.stage
local children = require("holt.cli.lib.launch.children")
local core = require("holt.core")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local progress_bar = require("holt.util.progress")
local shell = require("holt.util.shell")
local signals = require("holt.cli.lib.launch.signals")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---@class holt.BenchStage
---@field group holt.Children
---@field told { listening?: string, relaying?: string, next?: integer, leading?: true } What the first part has told of each.
---@field private what string
---@field private on_result fun(result: table)
---@field private news holt.WaitQueue
---@field private has_ended? boolean A part has.
---@field private path? string
local Stage = {}
Stage.__index = Stage

---A folder for the parts, which is gone at the end.
---@return string
function Stage:folder()
  if not self.path then
    local pipe <close> = assert(io.popen("mktemp -d"))
    self.path = pipe:read("l")
  end
  return self.path
end

---@private
function Stage:remove_folder()
  if self.path then
    os.execute("rm -rf " .. shell.quote(self.path))
  end
end

---Start a part. Stops the verb if that fails.
---@param name string
---@param flags table<string, string|number|boolean> Of `holt bench`; false leaves one out.
---@return table child
function Stage:start(name, flags)
  local command = { core.executable(), "bench", self.what }
  for _, flag in ipairs(lists.keys(flags)) do
    if flags[flag] == true then
      command[#command + 1] = "--" .. flag
    elseif flags[flag] then
      command[#command + 1] = ("--%s=%s"):format(flag, flags[flag])
    end
  end
  local child, err = self.group:start(name, command, function(_, line, which)
    local result = which == "stdout" and json_reader.decode(line)
    progress_bar("", nil)
    if type(result) ~= "table" then
      io.stderr:write(line, "\n")
    elseif result.listening or result.relaying or result.leading then
      self.told = tables.merged(result, self.told)
      self.news:wake_all()
    else
      self.on_result(result)
    end
  end, function()
    self.has_ended = true
    self.news:wake_all()
  end)
  if not child then
    self:remove_folder()
  end
  return child or term.stop(1, "%s", tostring(err))
end

---Wait until a part has told this, and return it; nil if a part ends before.
---@param field "listening"|"relaying"|"leading"
---@return any
function Stage:await(field)
  while not self.told[field] and not self.has_ended do
    self.news:wait()
  end
  return self.told[field]
end

---Wait for the part that drives the bench, and end the others. Stops the verb if that part has failed.
---@param driver table
---@param words string What the message calls it.
function Stage:finish(driver, words)
  driver.ended:wait()
  self.group:kill()
  self.group:wait()
  self:remove_folder()
  if driver.code ~= 0 or driver.signal then
    term.stop(1, "the %s %s; see its output above", words, children.describe_end(driver))
  end
end

---@param what "bus"|"cluster"|"journal"
---@param on_result fun(result: table)
---@return holt.BenchStage
function M.new(what, on_result)
  local self = setmetatable({ what = what, on_result = on_result, group = children.new(), told = {}, news = wait_queue.new() }, Stage)
  local function abort()
    self.group:kill()
    self:remove_folder() ---@diagnostic disable-line: invisible
    core.exit(1)
  end
  signals.on_hangup(signals.on_end(abort, abort))
  return self
end

return M
