--- The control socket: what a running node answers to this user's other programs.
-- One JSON object a line: { "id": 1, "op": "eval", "code": "return 1+1" } gives { "id": 1, "ok": true, "value": [2] };
-- a failure gives { "id": 1, "ok": false, "error": { "code": …, "message": … } }.
-- The operations eval, status, clients, why, session, stop and stop_step concern this process. All others are those of holt.api: emit,
-- call and object only translate the requests of the shell.
-- @module holt.control
local blocked_loop = require("holt.control.blocked_loop")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local lockstep = require("holt.script.lockstep")
local log = require("holt.log")
local must = require("holt.util.must")
local options = require("holt.util.options")
local prompt = require("holt.script.prompt")
local startup = require("holt.script.startup")
local tables = require("holt.util.tables")
local wide = require("holt.util.wide")

local M = {}

local load = load -- A script may have a global of this name.

-- --- Operations -------------------------------------------------------------------------------------------------

local operations = {}

local function environment(context)
  local session = require("holt.control.session")
  return setmetatable({}, {
    __index = function(_, key)
      local value = session.global(key)
      if value == nil and key == "node" then
        return context.nodes[#context.nodes]
      elseif value == nil and key == "holt" then
        return require("holt")
      end
      return value
    end,
    __newindex = _G,
  })
end

---@param peer? holt.ControlPeer
---@return holt.audit.Origin
local function origin_of(peer)
  return peer and peer.origin or { via = "socket" }
end

---@param context table
---@param peer? holt.ControlPeer
---@return holt.Node|nil
local function auditing_node(context, peer)
  return peer and peer.node or context.nodes[#context.nodes]
end

---@param context table
---@param peer? holt.ControlPeer
---@param entry holt.audit.Entry
local function write_audit(context, peer, entry)
  require("holt.audit").write(auditing_node(context, peer), origin_of(peer), entry)
end

---@param context table
---@param peer? holt.ControlPeer
---@param chunk function
---@return any notes
local function reload_audited(context, peer, chunk)
  local entry = { operation = "node_reload", outcome = "done" }
  require("holt.audit").start(auditing_node(context, peer), origin_of(peer), entry)
  local ok, result = pcall(prompt.call, chunk)
  if not ok then
    require("holt.audit").set_error(entry, result)
  end
  write_audit(context, peer, entry)
  if not ok then
    error(result, 0)
  end
  return result
end

---Run Lua code, which sees `node`, `holt` and the script's globals. Gives a list of results. A member first catches up with the
---cluster's acknowledged writes; `at_once` skips that. With `exact`, for the test kit, results that JSON would change come as
---`{"exact": text}`.
---@param request { code: string, exact?: boolean, at_once?: boolean }
function operations.eval(context, request, peer)
  if type(request.code) ~= "string" then
    error(errors.new("invalid", "eval needs \"code\", a text of Lua"), 0)
  end
  local env = environment(context)
  local chunk = load("return " .. request.code, "=eval", "t", env)
  local problem
  if not chunk then
    chunk, problem = load(request.code, "=eval", "t", env)
  end
  if not chunk then
    error(errors.new("script_error", tostring(problem)), 0)
  end
  local questions = require("holt.control.questions")
  if questions.is_reload(request.code) then
    return reload_audited(context, peer, chunk)
  elseif not questions.only_reads(request.code) then
    write_audit(context, peer, { operation = "eval", outcome = "started" }) -- The code may never return, or end the process.
    if not request.at_once then
      prompt.catch_up()
    end
  end
  return prompt.call(chunk)
end

---Gives [NodeStatus](node.md#nodestatus), `pid`, and two flags. `start_finished`: the script's top level has returned or called
---`holt.started()`. `started`: the start has finished, or `start_timeout` has passed.
function operations.status(context)
  local node = context.nodes[#context.nodes]
  local status = node and node:status() or {}
  status.pid = core.pid()
  status.started = startup.has_started()
  status.start_finished = startup.has_finished()
  status.restart_awaits_top_level = true -- Without this field, `holt up` of 0.9.0 would not wait for `start_finished`.
  return status
end

-- The node that the socket belongs to, for requests that say `own`; else the one that was made last.
local function node_of(context, request, peer)
  return request.own and peer and peer.node or context.nodes[#context.nodes]
    or error(errors.new("not_found", "the script has made no node yet"), 0)
end

---List this member's clients, each with `name`, `address`, and [its link's counters](node.md#peerstatus).
---@param request { own?: boolean }
function operations.clients(context, request, peer)
  return require("holt.link.clients")(node_of(context, request, peer))
end

local function unpacked(text)
  local bytes = type(text) == "string" and core.from_base64(text)
  if not bytes then
    error(errors.new("invalid", "emit may have \"packed\", a text in base64"), 0)
  end
  return select(2, must(core.msgpack_decode(bytes)))
end

-- A bridge with exports replaces the node's `emit`, and the listeners at its broker are unknown.
local function may_be_heard(node, subject)
  return rawget(node, "emit") ~= nil or node.backend.may_be_heard(node, tostring(subject))
end

---Emit an event with `args`, or with `packed`: the exact arguments, as MessagePack in base64. See [below](#checks-of-emit).
---@param request { subject: string, args?: any[], packed?: string, own?: boolean, check_listeners?: boolean }
function operations.emit(context, request, peer)
  local node = node_of(context, request, peer)
  if request.args and require("holt.api.schema").problem(request.args, { type = "array" }) then
    error(errors.new("invalid", "emit may have \"args\", a list"), 0)
  end
  local is_denied
  local is_checked = request.own and type(request.subject) == "string"
  if is_checked and not require("holt.api.emit_rules").check(node, request.subject) then
    is_denied = true
  end
  -- Check for listeners before emitting, because the event removes a listener that was added with `once`.
  local is_unheard = request.check_listeners and not may_be_heard(node, request.subject)
  local before = request.own and node:stats().no_peer
  if request.packed then
    must(node:emit(request.subject, unpacked(request.packed)))
  else
    require("holt.api").perform(node, "event_emit", { subject = request.subject, values = request.args })
  end
  if before and node:stats().no_peer > before then
    error(errors.new("no_peer", ("node %s has no peer: the event went nowhere"):format(node.name)), 0)
  end
  if request.check_listeners then
    return { is_unheard = is_unheard, is_denied = is_denied }
  end
  return true
end

---Call the node that serves a subject. Gives a list of what the handler returns.
---@param request { subject: string, value?: any, timeout?: number, own?: boolean }
function operations.call(context, request, peer)
  return require("holt.api").perform(node_of(context, request, peer), "call_send", request).values
end

---Trace `event` as `holt why` does, or without it list this node's latest events. Gives `steps`, and the nodes that are `missing`.
---@param request { event?: string, timeout?: number, own?: boolean }
function operations.why(context, request, peer)
  return require("holt.monitor.inspect").why(node_of(context, request, peer), request.event, (request.timeout or 5) / 2)
end

---See [Prompts](#prompts).
---@param request { method: string }
function operations.session(_, request, peer)
  return require("holt.control.session").answer(peer, request)
end

---See [Shared objects](#shared-objects). With `needs_caller`, closing your side of the connection cancels a waiting `pop`, or a cluster
---change that has not started.
---@param request { method: string, name?: string, timeout?: number, needs_caller?: boolean, own?: boolean }
function operations.object(context, request, peer)
  local api = require("holt.api")
  local operation = api.by_method[request.method]
    or error(errors.new("invalid", ("there is no method %q"):format(tostring(request.method))), 0)
  request.value, request.values, request.stale = json.keep_lists(request.value), json.keep_lists(request.values), request.is_local
  request.input, request.jobs = json.keep_lists(request.input), json.keep_lists(request.jobs)
  request.job = type(request.id64) == "string" and core.from_base64(request.id64) or request.job
  local caller = tables.merged(origin_of(peer))
  if request.needs_caller and peer and peer.control then
    function caller.is_gone()
      return not peer.control:is_there(peer.client)
    end
  end
  local answer = api.perform(node_of(context, request, peer), operation.name, request, caller)
  return operation.result and answer[operation.result] or answer
end

---Close the node and end the process.
function operations.stop(context, _, peer)
  write_audit(context, peer, { operation = "stop", outcome = "started" })
  context.stop()
  return true
end

---Lets `holt up` stop several nodes together. After "prepare", a shutdown pauses twice: when work has finished ("work"), and when the hooks
---have run ("hooks"). It continues when you request the next step, or after `timeout` seconds. Gives true when the step has finished, or at
---once for "exit". "prepare" gives "stopping" if the shutdown has already started.
---@param request { step: "prepare"|"work"|"hooks"|"exit", timeout: number }
function operations.stop_step(_, request)
  if not lockstep.STEPS[request.step] or type(request.timeout) ~= "number" then
    error(errors.new("invalid", "stop_step needs \"step\" (prepare, work, hooks or exit) and \"timeout\", in seconds"), 0)
  end
  lockstep.allow(request.step, request.timeout)
  if request.step == "prepare" and require("holt.node").is_ending then
    return "stopping"
  end
  return true
end

-- --- Requests ---------------------------------------------------------------------------------------------------

local function run(context, request, peer)
  local operation = operations[request.op]
  local shared = not operation and require("holt.api").by_name[request.op]
  if shared and not shared.feed then
    local node = node_of(context, request, peer)
    request.id, request.op, request.own = nil, nil, nil
    return require("holt.api").run(node, shared, json.keep_lists(request), tables.merged(origin_of(peer)))
  elseif not operation then
    local near = type(request.op) == "string" and options.nearest(request.op, lists.keys(operations))
    error(errors.new("invalid", ("there is no op %q%s; there are: %s"):format(tostring(request.op),
      near and (", did you mean '" .. near .. "'?") or "", table.concat(lists.keys(operations), ", "))), 0)
  end
  return operation(context, request, peer)
end

local function as_list(...)
  return jsonable.list(select("#", ...), ...)
end

local function as_exact_list(...)
  local text = jsonable.pack(...)
  return text and { exact = text } or as_list(...)
end

-- The function that turns the results of a request into the value of its answer.
local function form_of(request)
  if request.op ~= "eval" then
    return jsonable.value
  end
  return request.exact and as_exact_list or as_list
end

local function answer_of(id, form, ok, ...)
  local answer = { id = id, ok = ok }
  if jsonable.is_encoded((...)) then
    return must(json.encode(answer)):sub(1, -2) .. ',"value":' .. jsonable.encode((...)) .. "}"
  elseif ok then
    answer.value = form(...)
  else
    answer.error = jsonable.error((...))
  end
  return json.encode(answer) or assert(json.encode(jsonable.shallow(answer)))
end

---Answer one line.
---@param context { nodes: table[], stop: fun() }
---@param line string
---@param peer? holt.ControlPeer Where it came from.
---@return string
function M.answer(context, line, peer)
  local request, problem = json_reader.decode(line)
  if type(request) ~= "table" then
    local words = problem and tostring(problem) or "it is not an object"
    return answer_of(json.null, false, false,
      errors.new("invalid", "the request is not understood: " .. words .. "; send one JSON object a line"))
  end
  local id = request.id == nil and json.null or request.id
  local is_text = request.op == "eval" or request.op == "session" or request.op == "emit" and request.packed
  local lossy = not is_text and wide.problem(line) or nil -- Code and packed values are strings, which may be long.
  if lossy then
    return answer_of(id, false, false, lossy)
  end
  local ok, text = pcall(answer_of, id, form_of(request), pcall(run, context, request, peer))
  if ok then
    return text
  end
  return answer_of(id, false, false, text)
end

---Answer requests until the socket is closed; run this in a task.
---@param control table From holt.core.control_open.
---@param context { nodes: table[], stop: fun() }
---@param node? holt.Node The node that the socket belongs to.
function M.serve(control, context, node)
  local function answer(client, line, uid)
    local origin = { actor = require("holt.audit").user(uid), via = "socket" }
    local peer = { control = control, client = client, node = node or context.nodes[#context.nodes], origin = origin }
    function peer.answer(text)
      core.go(answer, client, text, uid)
    end
    control:answer(client, M.answer(context, line, peer)) -- a client that hung up misses its answer
  end
  while true do
    local client, line, uid = control:next()
    if not client then
      return
    end
    core.go(answer, client, line, uid)
  end
end

local has_told = false -- whether the missing place for a socket was logged: once a process

---Open the control socket of a node and serve it. Without a configured path, the node runs without a socket if none can be created.
---@param name string Of the node.
---@param path string|nil A path, "none", or nil for the usual place.
---@param context { nodes: table[], stop: fun() }
---@return table|nil control nil when "none".
---@return holt.Error?
function M.open(name, path, context)
  path = path ~= "" and path or nil -- an empty HOLT_CONTROL counts as unset
  if path == "none" then
    return nil
  end
  local place, control, err = path, nil, nil
  if not place then
    place, err = core.control_path(name)
  end
  if place then
    control, err = core.control_open(place)
  end
  if not control and (path or err.code == "address_in_use") then
    return nil, err
  elseif not control then
    if not has_told then
      log.warn("%s runs without a control socket, so `holt status` and other commands cannot reach it: %s", name, err.message)
    end
    has_told = true
    return nil
  end
  local newest = context.nodes[#context.nodes]
  core.go(M.serve, control, context, newest and newest.name == name and newest or nil)
  blocked_loop.serve(control)
  log.debug("control socket at %s", place)
  return control
end

-- --- The other side ---------------------------------------------------------------------------------------------

---@class holt.ControlClient
---@field private stream table
---@field private last_id integer
---@field path string Empty for one of `over`.
---@field is_operator? boolean It reaches the node over links: see holt.cli.lib.ask.operator.
---@field deafness? fun(pattern: string): holt.Error|nil With --connect: why no event of the pattern can reach the verb.
local Client = {}
Client.__index = Client

---Call a control socket. One request at a time.
---@param path string
---@param timeout? number Seconds: 5.
---@return holt.ControlClient|nil
---@return holt.Error?
function M.connect(path, timeout)
  local stream, err = core.connect("unix:" .. path, timeout or 5)
  if not stream then
    return nil, err
  end
  return setmetatable({ stream = stream, last_id = 0, path = path }, Client)
end

---The same over any stream of lines.
---@param stream { write: function, read_line: function, close: function }
---@return holt.ControlClient
function M.over(stream)
  return setmetatable({ stream = stream, last_id = 0, path = "" }, Client)
end

---Ask and wait for the answer.
---@param request table
---@param timeout? number Seconds: no limit.
---@return any value The answer's value (of eval: a list), or nil.
---@return holt.Error?
---@return boolean|nil has_answered The error is the node's own answer, or nothing was sent; else it may have done what it was asked.
function Client:request(request, timeout)
  self.last_id = self.last_id + 1
  request.id = self.last_id
  local text, problem = json.encode(request)
  if not text then
    return nil, errors.new("invalid", "the request cannot be sent: " .. assert(problem).message), true
  end
  local ok, err = self.stream:write(text .. "\n", timeout)
  if not ok then
    return nil, err
  end
  while true do
    local line
    line, err = self.stream:read_line(timeout)
    if not line then
      return nil, err
    end
    local answer = json_reader.decode(line)
    if type(answer) ~= "table" then
      return errors.fail("protocol", "the control socket answered with no JSON object")
    elseif answer.id == self.last_id then -- else: late, of a request that timed out
      if answer.ok then
        return answer.value
      end
      return nil, core.mark_err(answer.error), true
    end
  end
end

---Close the connection.
function Client:close()
  self.stream:close()
end

return M
