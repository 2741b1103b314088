--- The socket at which `holt up` takes the requests of `holt restart`. Its lines are those of holt.control.
--
-- | request                            | answer                                                                     |
-- |------------------------------------|----------------------------------------------------------------------------|
-- | { op = "nodes" }                   | { names, takes_new }                                                       |
-- | { op = "restart", names, timeout } | true, once the restart has begun                                           |
-- | { op = "progress" }                | the next { line }, and at the end { exit, problem }; it waits for that one |
-- @module holt.cli.lib.launch.rolling.server
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local launched = require("holt.cli.lib.launch.launched")
local lists = require("holt.util.lists")
local rolling = require("holt.cli.lib.launch.rolling")
local term = require("holt.cli.lib.term")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local LAST_ANSWERS_MAX = 1 -- A launcher that ends gives a command this many seconds to read how its restart has ended.

---@class holt.RestartServer
---@field package host holt.KeeperHost
---@field package socket table
---@field package unread table<integer, table[]> The answers to `progress`, by client.
---@field package changed holt.WaitQueue It is woken when `unread` changes.
local Server = {}
Server.__index = Server

---@param client integer
---@param request table
function Server:perform(client, request)
  local function report(progress)
    table.insert(self.unread[client], progress)
    self.changed:wake_all()
  end
  local caller = { names = request.names, timeout = request.timeout }
  function caller.tell(line)
    report({ line = line })
  end
  function caller.is_there()
    return self.socket:is_there(client)
  end
  term.note("holt restart %s", table.concat(request.names or { "--all" }, " "))
  local ok, exit, problem = pcall(rolling.run, self.host, caller)
  if not ok then
    problem = errors.text(exit)
    exit = 1
  end
  self.host.busy_with = nil
  if problem then
    term.say("holt restart: %s", problem)
  end
  report({ exit = exit, problem = problem })
  if not caller.is_there() then
    self.unread[client] = nil
  end
end

---@param client integer
---@return table
function Server:next_progress(client)
  local unread = self.unread[client]
  self.changed:wait_until(function() return unread[1] end)
  local progress = table.remove(unread, 1)
  if progress.exit then
    self.unread[client] = nil
    self.changed:wake_all()
  end
  return progress
end

---@param names any
---@return boolean
local function is_name_list(names)
  return type(names) == "table" and not lists.any(names, function(name) return type(name) ~= "string" end)
end

---@param client integer
---@param request table
---@return any value
---@return string? refusal
function Server:respond(client, request)
  local host = self.host
  local is_restart = request.op == "restart" and is_name_list(request.names or {})
  if request.op == "nodes" then
    return { names = lists.pluck(host.keepers, "name"), takes_new = host.takes_new }
  elseif request.op == "progress" and self.unread[client] then
    return self:next_progress(client)
  elseif not is_restart or type(request.timeout) ~= "number" then
    return nil, "holt up does not understand the request"
  elseif host.busy_with then
    return nil, ("holt up is busy with %s; try again when that has ended"):format(host.busy_with)
  end
  host.busy_with = "another restart"
  self.unread[client] = {}
  host.go(self.perform, self, client, request)
  return true
end

---@param client integer
---@param line string
function Server:answer(client, line)
  local request = json_reader.decode(line)
  if type(request) ~= "table" then
    request = {}
  end
  local value, refusal = self:respond(client, request)
  local err = refusal and { code = "invalid", message = refusal }
  self.socket:answer(client, json.encode({ id = request.id, ok = not err, value = value, error = err }))
end

function Server:__close()
  self.changed:wait_until(function() return not next(self.unread) end, core.now() + LAST_ANSWERS_MAX)
  self.socket:close()
end

---Serve until the result is closed.
---@param host holt.KeeperHost
---@return holt.RestartServer|nil server Nil if there is no place for sockets.
function M.open(host)
  local path = launched.own_path("ctl")
  local socket = path and core.control_open(path)
  if not socket then
    return nil
  end
  local server = setmetatable({ host = host, socket = socket, unread = {}, changed = wait_queue.new() }, Server)
  core.go(function()
    for client, line in function() return socket:next() end do
      core.go(server.answer, server, client, line)
    end
  end)
  return server
end

return M
