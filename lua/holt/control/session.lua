--- Sessions at the control socket: code that a prompt sends runs here in a task of its own, what it prints goes back there, and
-- events and changes are watched. One session a connection, begun with its first request, ended when the connection is gone.
-- Requests are { "op": "session", "method": …, … }:
--
-- - run: `code` begins to run. Its end is an item { type = "done", lines | values, failed, reason }. It has a `reason` if the
--   code has returned nil and that string.
-- - next: the items since the last `next`; waits for one.
-- - cancel: end what runs, also where it holds the loop.
-- - complete: what may follow `line`.
-- - watch: events of a pattern, or changes of a shared object, as items { type = "event" | "change" }.
-- @module holt.control.session
local audit = require("holt.audit")
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local json_reader = require("holt.util.json_reader")
local jsonable = require("holt.util.jsonable")
local json = require("holt.json")
local lists = require("holt.util.lists")
local prompt = require("holt.script.prompt")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local load = prompt.load

local ITEMS_MAX, BYTES_MAX = 10000, 16 * 1024 * 1024 -- not yet taken by the client
local PATIENCE = 20 -- seconds that `next` waits for an item
-- Seconds between two checks whether the client is still there. One that has only closed its sending side gets its answers meanwhile.
local CLIENT_POLL = 1
local INSTRUCTIONS = 100000 -- of Lua between two looks from code that holds the loop
local FRAMES = 8 -- lines of a traceback

---@class holt.ControlPeer
---@field control table The control socket.
---@field client integer
---@field node holt.Node
---@field origin holt.audit.Origin
---@field answer fun(line: string) Answer another request of this client.

---@class holt.Session
---@field private peer holt.ControlPeer
---@field private kept table<string, any> Locals of earlier chunks.
---@field private items table[]
---@field private watches function[] Each ends one.
local Session = {}
Session.__index = Session

local sessions = {} -- by control socket and client

--- What goes to the client -------------------------------------------------------------------------------------------

-- Items beyond the bounds are counted instead, but for the end of a run.
function Session:put(item, bytes)
  if (#self.items >= ITEMS_MAX or self.bytes > BYTES_MAX) and item.type ~= "done" then
    self.missed = self.missed + 1
    return
  end
  self.items[#self.items + 1] = item
  self.bytes = self.bytes + (bytes or 100)
  self.changed:wake_all()
end

-- Values for people, as the client wants them, or for programs.
local function present(self, count, ...)
  if self.form.is_json then
    return { values = jsonable.list(count, ...) }
  end
  local lines = {}
  for i = 1, count do
    lines[i] = show.utf8(show.text((select(i, ...)), self.form))
  end
  return { lines = json.array(lines) }
end

local function new_print(self)
  return function(...)
    local parts = table.pack(...)
    for i = 1, parts.n do
      parts[i] = tostring(parts[i])
    end
    local text = table.concat(parts, "\t")
    if self.is_over then
      print(text) -- a handler outlives the prompt that made it
    else
      self:put({ type = "print", text = show.utf8(text) }, #text)
    end
  end
end

--- What code sees ----------------------------------------------------------------------------------------------------

local function read_global(name)
  return _G[name]
end

---A global of the script. Where the script forbids undeclared globals, as with pl.strict, one that it has not declared is nil.
---@param name any
---@return any
function M.global(name)
  local is_declared, value = pcall(read_global, name)
  if is_declared then
    return value
  end
end

-- A script that forbids undeclared globals lets only a main chunk declare one.
local assign_global = assert(load("local name, value = ... _G[name] = value", "=prompt"))

-- Globals of the script, and: `node`, the node that was asked; holt; print, which prints at the prompt; locals of earlier chunks.
local function new_environment(self)
  local own = { node = self.peer.node, holt = require("holt"), print = new_print(self) }
  return setmetatable({}, {
    __index = function(_, key)
      local value = self.kept[key]
      if value == nil then
        value = own[key]
      end
      if value == nil then
        value = _G[key]
      end
      return value
    end,
    __newindex = function(_, key, value)
      if self.kept[key] ~= nil then
        self.kept[key] = value
      else
        assign_global(key, value)
      end
    end,
  })
end

-- Locals that begin a line are kept for the chunks that follow: code that hands them over, put behind the chunk.
local function keeping(code)
  local names = {}
  for line in ("\n" .. code):gmatch("\nlocal%s+([^\n]*)") do
    local name = line:match("^function%s+([%a_][%w_]*)")
    names[#names + 1] = name
    for word in (name and "" or line:match("^[%w_%s,<>]*")):gmatch("[^,]+") do
      local plain = word:match("^%s*([%a_][%w_]*)%s*$") or word:match("^%s*([%a_][%w_]*)%s*<const>%s*$")
      names[#names + 1] = plain
    end
  end
  local fields = {}
  for i, name in ipairs(names) do
    fields[i] = ("[%q]=%s"):format(name, name)
  end
  return #names > 0 and ("%s\n;(...){%s}"):format(code, table.concat(fields, ",")) or nil
end

-- Of what is neither an expression nor statements: what to tell. For a statement's first word that is none, the expression's problem.
local function nearer(code, as_expression, as_statements)
  local word = as_statements:match("unexpected symbol near '(.+)'$")
  local is_first = word and code:match("^%s*(.*)"):sub(1, #word) == word
  return is_first and as_expression or as_statements
end

local function compile(self, code, chunk_name)
  local before, expression = code:match("^(%s*)=(.*)$")
  expression = expression and before .. expression -- its lines keep their numbers
  local name = "=" .. (chunk_name or "prompt")
  local chunk, problem = load("return " .. (expression or code), name, "t", self.environment)
  if not chunk and not expression then
    local longer = keeping(code)
    chunk = longer and load(longer, name, "t", self.environment)
    if not chunk then
      local as_statements
      chunk, as_statements = load(code, name, "t", self.environment)
      problem = not chunk and nearer(code, problem, as_statements) or nil
    end
  end
  if not chunk then
    error(errors.new("script_error", tostring(problem)), 0)
  end
  return chunk
end

--- Running -----------------------------------------------------------------------------------------------------------

-- Where it was raised: the line of a chunk of several, and the calls on the way there that are no part of holt.
local function whereabouts(code, message, traceback, chunk_name)
  local lines = {}
  local number = tonumber(message:match("^" .. chunk_name .. ":(%d+):"))
  if number and code:find("\n", 1, true) then
    local line = lists.matches(code .. "\n", "([^\n]*)\n")[number]
    lines[1] = line and ("%d | %s"):format(number, line)
  end
  local frames = {}
  for frame in traceback:gmatch("\n%s+([^\n]+)") do
    if frame:find("in function 'xpcall'", 1, true) then
      break
    elseif not frame:find("^%[C%]") and not frame:find("^lua/holt/") and not frame:find("^%(%.%.%.") and #frames < FRAMES then
      frames[#frames + 1] = frame
    end
  end
  if #frames > 1 then
    table.move(frames, 1, #frames, #lines + 1, lines)
  end
  return #lines > 0 and table.concat(lines, "\n") or nil
end

-- Code that holds the loop: the client's requests are looked at from within it.
local function look(self)
  local peer = self.peer
  if not peer.control:is_there(peer.client) then
    error(errors.new("canceled", "the prompt has left"), 0)
  end
  while true do
    local line = peer.control:take(peer.client)
    if not line then
      return
    end
    local request = json_reader.decode(line)
    peer.answer(line)
    if type(request) == "table" and request.op == "session" and request.method == "cancel" then
      error(errors.new("canceled", "interrupted"), 0)
    end
  end
end

local function done(self, code, chunk_name, ok, ...)
  local first, second = ...
  if not ok then
    local failed = jsonable.error(first.value)
    local place = whereabouts(code, failed.message, first.traceback, chunk_name)
    return { type = "done", failed = failed, place = place and show.utf8(place) }
  elseif first == nil and errors.is(second) then
    return { type = "done", failed = jsonable.error(second), is_returned = true }
  end
  local item = present(self, select("#", ...), ...)
  item.type = "done"
  if first == nil and type(second) == "string" then
    item.reason = show.utf8(second)
  end
  return item
end

---Start Lua code, which error messages call `chunk`.
---@param request { code: string, chunk?: string, form?: table }
function Session:run(request)
  local code, chunk_name = request.code, request.chunk or "prompt"
  if type(code) ~= "string" then
    error(errors.new("invalid", "run needs \"code\", a text of Lua"), 0)
  elseif self.task then
    error(errors.new("busy", "what was typed before still runs; cancel it first"), 0)
  end
  self.form = request.form or {}
  local chunk = compile(self, code, chunk_name)
  self.is_canceled = false
  audit.write(self.peer.node, self.peer.origin, { operation = "eval", outcome = "started" })
  self.task = core.go_quiet(function()
    if not self.is_canceled then
      debug.sethook(function()
        look(self)
      end, "", INSTRUCTIONS)
    end
    local results = table.pack(xpcall(function()
      if self.is_canceled then
        error(errors.new("canceled", "interrupted"), 0)
      end
      prompt.catch_up()
      return prompt.call(chunk, function(locals)
        tables.assign(self.kept, locals)
      end)
    end, invoke.catch))
    debug.sethook() -- the coroutine is used again
    self.task = nil
    local ok, item = pcall(done, self, code, chunk_name, table.unpack(results, 1, results.n))
    self:put(ok and item or { type = "done", failed = jsonable.error(item) })
  end)
  return true
end

---Cancel the running code. Gives false if there is none.
function Session:cancel()
  if not self.task then
    return false
  end
  self.is_canceled = true
  if self.task:status() ~= "new" then
    self.task:cancel()
  end
  return true
end

---Take the queued items, waiting up to `wait` seconds for one.
---@param request { wait?: number }
function Session:next(request)
  if #self.items == 0 then
    self.changed:wait(core.now() + math.min(tonumber(request.wait) or PATIENCE, PATIENCE))
  end
  local items = json.array(self.items)
  if self.missed > 0 then
    items[#items + 1] = { type = "missed", count = self.missed }
  end
  self.items, self.bytes, self.missed = {}, 0, 0
  return items
end

---Give the tab completions for `line`.
---@param request { line: string }
function Session:complete(request)
  return require("holt.control.complete").words(self.environment, self.kept, self.peer.node, tostring(request.line or ""))
end

---Watch the shared object `name`, or else the events that match `name`. Waits up to `flush` seconds until other nodes know the
---subscription.
---@param request { name: string, only?: "events"|"object", form?: table, flush?: number }
function Session:watch(request)
  self.form = request.form or {}
  local stop, about = require("holt.objects.observe").start(self.peer.node, request, function(item, count, ...)
    self:put(tables.merged(item, present(self, count, ...)), 1000)
  end)
  self.watches[#self.watches + 1] = stop
  return about
end

--- Life --------------------------------------------------------------------------------------------------------------

local function close(self, key)
  self.is_over = true
  sessions[key] = nil
  self:cancel()
  for _, stop in ipairs(self.watches) do
    pcall(stop)
  end
  self.changed:wake_all()
end

local function new_session(peer, key)
  local self = setmetatable({ peer = peer, kept = {}, items = {}, bytes = 0, missed = 0, watches = {}, form = {} }, Session)
  self.changed = wait_queue.new()
  self.environment = new_environment(self)
  sessions[key] = self
  core.go(function()
    while peer.control:is_there(peer.client) do
      core.sleep(CLIENT_POLL)
    end
    close(self, key)
  end)
  return self
end

local METHODS = { run = true, cancel = true, next = true, complete = true, watch = true }

---Answer one request; raises what goes wrong.
---@param peer holt.ControlPeer
---@param request table
---@return any
function M.answer(peer, request)
  if not METHODS[request.method] then
    error(errors.new("invalid", ("a session has no method %q"):format(tostring(request.method))), 0)
  elseif not peer.node then
    error(errors.new("not_found", "the script has made no node yet"), 0)
  end
  local key = ("%p %d"):format(peer.control, peer.client)
  local self = sessions[key] or new_session(peer, key)
  return self[request.method](self, request)
end

return M
