--- One node in a process of its own: start it, ask it, wait for it, kill it, start it again.
-- @module holt.test.node
local arguments = require("holt.util.arguments")
local control = require("holt.control")
local core = require("holt.core")
local data = require("holt.test.data")
local folder = require("holt.test.folder")
local incidents = require("holt.test.incidents")
local json = require("holt.json")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local options = require("holt.util.options")
local parcel = require("holt.test.sim.parcel")
local program = require("holt.test.program")
local results = require("holt.test.results")
local semaphore = require("holt.util.semaphore")
local waiting = require("holt.test.waiting")

local M = {}

local PAUSE = 0.005 -- seconds between two attempts to reach a new node

---@class holt.test.Node: holt.test.Program
---@field script string Path of its Lua file.
---@field listen string[] Where it listens.
---@field is_client? boolean It was started as a client of a cluster.
---@field client holt.ControlClient|nil While it runs.
---@field cut fun(self: holt.test.Node, other?: holt.test.Others, how?: { silent?: boolean, timeout?: number })
---@field heal fun(self: holt.test.Node, other?: holt.test.Others, opts?: { timeout?: number })
---@field delay fun(self: holt.test.Node, seconds: number, other?: holt.test.Others, opts?: { timeout?: number })
---@field throttle fun(self: holt.test.Node, rate: number, other?: holt.test.Others, opts?: { timeout?: number })
---@field settle fun(self: holt.test.Node, timeout?: number)
---@field package data_variables table<string, string> Fixed at the first start, so that a restart finds the same data.
---@field protected given holt.test.Command
---@field protected door holt.test.Door|nil The way to this node through the network of the kit.
local Node = setmetatable({}, { __index = program.Program })
Node.__index = Node
M.Node = Node

---@class holt.test.Command
---@field name string
---@field script string Path of a Lua file.
---@field listen? string[] Addresses.
---@field connect? (string|holt.test.Node)[] Addresses, or nodes.
---@field flags? string[] More flags of `holt run`.
---@field args? string[] Arguments of the script.
---@field env? table<string, string|false>
---@field prefix? string[] Words in front of the command.
---@field input? boolean
---@field handover? fun(): table<string, string>|nil The variables with its part of the plan, for each start.
---@field addresses? table<string, string> See holt.test.Program.
---@field program? string Default: `test.executable`.
---@field control? string Path of the control socket; default: in the folder of the spec.

-- --- Starting ---------------------------------------------------------------------------------------------------

local function command_of(self)
  local given = self.given
  local command = lists.joined(given.prefix,
    { given.program or program.holt, "run", self.script, "--name=" .. self.name, "--control=" .. self.control })
  for _, address in ipairs(self.listen) do
    command[#command + 1] = "--listen=" .. address
  end
  for _, target in ipairs(given.connect or {}) do
    command[#command + 1] = "--connect=" .. (type(target) == "table" and target:address() or target)
  end
  command = lists.joined(command, given.flags, given.args and given.args[1] and { "--" }, given.args)
  command.env = merged(self.data_variables, { HOLT_TEST_ERRORS = incidents.path() }, given.handover and given.handover(), given.env)
  command.input = given.input
  return command
end

---Start the process and go on at once; `wait_start` waits until it answers.
---@param given holt.test.Command
---@param door? holt.test.Door
---@return holt.test.Node
function M.launch(given, door)
  local self = setmetatable({ name = given.name, script = given.script, given = given, lines = {}, door = door }, Node)
  self.is_node, self.addresses = true, given.addresses
  self.control = given.control or folder.sockets() .. "/" .. given.name .. ".sock"
  self.data_variables = data.variables(lists.joined(given.args, given.flags), given.env)
  self:relaunch()
  return self
end

---The nodes that the spec has started, also those that have ended.
---@return holt.test.Node[]
function M.all()
  return lists.filter(program.all(), function(one)
    return one.is_node and not one.is_hidden
  end)
end

-- A request that runs `code` with the node of the kit as `node`, also if the script makes several.
local function at_own_node(self, code)
  local choice = "local node = node for _, one in ipairs(require('holt.node').all()) do if one.name == %q then node = one end end return "
  return { op = "eval", code = choice:format(self.name) .. code, at_once = true }
end

---Wait until the node answers on its control socket.
function Node:wait_start(timeout)
  local deadline = core.now() + (timeout or waiting.timeout)
  while true do
    local client = control.connect(self.control, waiting.scaled(1))
    local status = client and client:request({ op = "status" }, waiting.scaled(5))
    if client and type(status) == "table" and status.name and status.name ~= self.name then
      local list = client:request(at_own_node(self, "node:status()"), waiting.scaled(5))
      status = list and list[1]
    end
    if type(status) == "table" and status.name == self.name then
      self.client = client
      self.listen = #status.listen > 0 and status.listen or self.listen -- a restart takes the same port
      if self.door and status.cluster and status.cluster.role == "client" then
        self.is_client, self.listen = true, {}
      end
      break
    elseif client then
      client:close()
    end
    if not self:is_running() then
      self:wait()
      waiting.fail(("node %s %s before it was ready"):format(self.name, self:describe_end()))
    elseif core.now() > deadline then
      waiting.fail(("node %s: waited %s for its start; %s"):format(self.name, waiting.seconds(timeout),
        status and "its script has not made a node" or "it does not answer"))
    end
    core.sleep(PAUSE)
  end
  if self.door then
    self.door:open(self.listen[1])
  end
end

---Whether the node answers, and its script has not yet started.
---@param self holt.test.Node
---@param timeout? number
---@return boolean
function M.is_starting(self, timeout)
  local status = self:request({ op = "status" }, timeout)
  return status ~= nil and status.started == false
end

---In pedantic mode, wait until the script has started. The node's `start_timeout` is the limit. A crash meanwhile is an incident.
---@param self holt.test.Node
function M.wait_script(self)
  while incidents.is_pedantic() and M.is_starting(self) do
    core.sleep(PAUSE)
  end
end

---Runs after each end of the process.
---@protected
function Node:ended()
  if self.client then
    self.client:close()
    self.client = nil
  end
  if self.door then
    self.door:close()
  end
end

---Start it again after `kill` or `stop`, with the same name, address and options.
function Node:restart(opts)
  local timeout = arguments.trailing_timeout("node:restart", opts)
  if self:is_running() then
    self:stop(nil, { timeout = timeout })
  end
  self:relaunch()
  self:wait_start(timeout)
  M.wait_script(self)
end

---The first half of `restart`: the process is there, the node does not answer yet.
function Node:relaunch()
  if self.process then
    program.note_crash(self)
  end
  if self.door then
    self.listen = self.given.listen or {} -- without the addresses that the script has added
    self.door:expect()
  end
  self.listen = self.listen or self.given.listen or {}
  program.launch(self, command_of(self))
  if self.door then
    self.door:belongs_to(self.process:pid())
  end
end

---Where other nodes connect to it.
---@return string
function Node:address()
  return self.door and self.door.address or self.listen[1]
end

---Where it serves HTTP by the option `http`.
---@return string
function Node:http_address(opts)
  local address = self:eval(at_own_node(self, "node[require('holt.node.fields').HTTP_ADDRESS]").code, opts)
  if not address then
    waiting.fail(("node %s does not have the option http; set it in the topology, or in `options`"):format(self.name))
  end
  return address
end

-- --- Asking -----------------------------------------------------------------------------------------------------

-- A node that does not answer: why.
local function silence(self, err)
  if self.process:wait(getmetatable(err) and err.code == "end_of_stream" and waiting.scaled(2) or 0) then
    program.reap(self)
    return ("node %s %s"):format(self.name, self:describe_end())
  elseif self.is_paused then
    return ("node %s is paused"):format(self.name)
  end
  return ("node %s: %s"):format(self.name, err and err.message or "it does not answer")
end

---Send a request to the control socket. Several tasks of a spec may do so; they take turns.
---@param request table
---@param timeout? number
---@return any answer
---@return string? problem
function Node:request(request, timeout)
  self.turn = self.turn or semaphore.new(1)
  local _ <close> = self.turn:acquire()
  if not self.client then
    return nil, ("node %s %s; start it again with restart()"):format(self.name, self:describe_end())
  end
  local answer, err, has_answered = self.client:request(request, timeout or waiting.timeout)
  if answer == nil and err then
    return nil, has_answered and err.message or silence(self, err)
  end
  return answer
end

-- This code calls the function in a parcel.
local CALL_PARCEL = [[
  local core = require("holt.core")
  local parcel = require("holt.test.sim.parcel")
  local prompt = require("holt.script.prompt")
  return core.to_base64(parcel.to_spec(xpcall(prompt.call, parcel.describe_error, parcel.open(core.from_base64(%q), _ENV))))
]]

-- Return the results of a protected call, or fail at the line of the spec.
local function check_eval(self, ok, ...)
  if not ok then
    waiting.fail("eval in node %s: %s", self.name, (...))
  end
  return ...
end

local function eval_function(self, f, ...)
  local bytes = check_eval(self, pcall(parcel.to_node, f, ...))
  local answer, problem = self:request({ op = "eval", code = CALL_PARCEL:format(core.to_base64(bytes)) })
  check_eval(self, answer, problem)
  return check_eval(self, parcel.open(core.from_base64(answer[1])))
end

---Run Lua code in the node, and return what it returns. The globals of the script, `node` and `holt` are there.
---@param code function|string A string is an expression, or statements.
---@param ... any The arguments of a function, or the timeout of a string.
---@return any ...
function Node:eval(code, ...)
  if type(code) == "function" then
    return eval_function(self, code, ...)
  elseif type(code) ~= "string" then
    waiting.fail("eval in node %s: expected a function or a string of Lua, got %s", self.name, type(code))
  end
  local timeout = arguments.unwrap_timeout("node:eval", (...))
  local answer, problem = self:request({ op = "eval", code = code, exact = true }, timeout)
  if not answer then
    waiting.fail(("eval in node %s: %s\n%s"):format(self.name, problem, code))
  end
  return results.of(answer)
end

---Emit an event from this node.
---@param subject string
---@param ... any
function Node:emit(subject, ...)
  local bytes, problem = core.msgpack_encode(...)
  if bytes then
    problem = select(2, self:request({ op = "emit", subject = subject, packed = core.to_base64(bytes) }))
  end
  if problem then
    waiting.fail(("emit %s from node %s: %s"):format(subject, self.name, problem))
  end
end

---What `node:status()` gives there; nil while it does not answer.
---@return table|nil
---@return string? problem
function Node:status(opts)
  local timeout = arguments.trailing_timeout("node:status", opts)
  local usual = self.is_paused and 2 or waiting.scaled(2)
  local list, problem = self:request(at_own_node(self, "node:status()"), timeout or usual)
  return list and list[1], problem
end

---See holt.test.Place.
---@private
---@return holt.HandlerFigures[]
function Node:handler_records()
  local code = "require('holt.script.records').list(node)"
  local list = self:request(at_own_node(self, code), waiting.scaled(2))
  return list and list[1] or {}
end

---See holt.test.Place.
---@private
function Node:ask_member()
  self:request(at_own_node(self, "node.backend.further_subjects(node, 'holt.')"), waiting.scaled(2))
end

-- What the left side of "count == 3" is now, where it is a mere name.
local function left_side(self, condition)
  local name = condition:match("^%s*return%s+([#%w_.%[%]\"']+)%s*[=~<>]=?") or condition:match("^%s*([#%w_.%[%]\"']+)%s*[=~<>]=?")
  local list = name and self:request({ op = "eval", code = name }, waiting.scaled(1))
  if not list then
    return ""
  end
  local value = list[1] ~= json.null and list[1] or nil
  local text = type(value) == "table" and json.encode(value) or type(value) == "string" and ("%q"):format(value) or tostring(value)
  return (" %s is %s"):format(name, text)
end

---Wait until Lua code in the node gives something true, and return that.
---@param condition string|fun(node: holt.test.Node): any A string as for `eval`; or a function, which runs here.
---@param opts? holt.Timeout
---@return any
function Node:wait_for(condition, opts)
  local timeout = arguments.unwrap_timeout("node:wait_for", opts)
  return waiting.until_true(function()
    if type(condition) ~= "string" then
      return condition(self)
    end
    return (self:eval(condition))
  end, timeout, function()
    local what = type(condition) == "string" and condition or "a function to return true"
    local seen = type(condition) == "string" and left_side(self, condition) or ""
    return ("node %s: waited %s for: %s;%s"):format(self.name, waiting.seconds(timeout), what, seen ~= "" and seen or " in vain")
  end)
end

---Call a function in the node until it returns a true value, and return that.
---@param f function
---@param ... any Its arguments.
---@return any
function Node:wait_eval(f, ...)
  if type(f) ~= "function" then
    waiting.fail("wait_eval in node %s: expected a function, got %s; wait_for takes a string of Lua", self.name, type(f))
  end
  local args = table.pack(...)
  local value, err
  return waiting.until_true(function()
    value, err = eval_function(self, f, table.unpack(args, 1, args.n))
    return value
  end, nil, function()
    local returned = err == nil and tostring(value) or ("%s, %s"):format(value, err)
    return ("node %s: waited %s for a function to return a true value; it returned %s"):format(self.name, waiting.seconds(), returned)
  end)
end

-- Two nodes that have dialled each other may have two peers for their one link.
local COUNT_LINKS = [[
  local count, is_counted = 0, {}
  for _, peer in ipairs(node:status().peers) do
    if peer.up and not is_counted[peer.boot] then
      is_counted[peer.boot] = true
      count = count + 1
    end
  end
  return count
]]

---Wait until exactly this many of its links are up.
---@param count integer
---@param opts? holt.Timeout
function Node:wait_links(count, opts)
  local timeout = arguments.unwrap_timeout("node:wait_links", opts)
  local up
  waiting.until_true(function()
    up = self:eval(COUNT_LINKS)
    return up == count
  end, timeout, function()
    return ("node %s: waited %s for %d links; it has %d"):format(self.name, waiting.seconds(timeout), count, up)
  end)
end

---Run a command of the program `holt` on this node: `ada:holt("get", "stock", "apple")`.
---@param ... string
---@return holt.test.Program
function Node:holt(verb, ...)
  local command = { program.holt, verb, ... }
  local may_be_subcommand = type(command[3]) == "string" and command[3]:find("^%l+$")
  table.insert(command, may_be_subcommand and 4 or 3, "--control=" .. self.control) -- Options must follow a subcommand.
  return program.start(command)
end

options.take_none(Node, "node:", "address")

return M
