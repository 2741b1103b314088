--- Within a node of a scenario, simulated or real: starts the script, runs what the spec sends, and reports what happens.
-- @module holt.test.sim.agent
-- luacheck: ignore 121 122
local core = require("holt.core")
local errors = require("holt.errors")
local first = require("holt.test.sim.inside.first_node")
local invoke = require("holt.script.invoke")
local lines = require("holt.test.sim.inside.lines")
local merged = require("holt.util.tables").merged
local parcel = require("holt.test.sim.parcel")
local reading = require("holt.objects.object.reading")

local M = {}

local load = load -- A script may have a global of this name.

local describe = parcel.describe_error

local send, first_node, is_peeking, is_stopping
local is_set = {} -- by the names of the globals that predicates have read

local function tell(...)
  send(parcel.to_spec(...))
end

local globals = setmetatable({}, {
  __newindex = _G,
  __index = function(_, name)
    local value = rawget(_G, name)
    if value == nil then
      value = name == "node" and first_node or name == "holt" and require("holt") or nil
    end
    if is_peeking and not is_set[name] and is_set[name] ~= (value ~= nil) then
      is_set[name] = value ~= nil
      tell("global", name, value ~= nil)
    end
    return value
  end,
})

local function capture_output()
  local function joined(separator, ...)
    local words = table.pack(...)
    for i = 1, words.n do
      words[i] = tostring(words[i])
    end
    return table.concat(words, separator)
  end
  local out = {}
  function out:write(...)
    tell("output", joined("", ...))
    return self
  end
  function out:flush()
    return self
  end
  out.setvbuf, out.close = out.flush, out.flush
  io.stdout, io.stderr = out, out
  function io.write(...) return out:write(...) end
  function print(...) out:write(joined("\t", ...), "\n") end
end

---@param node holt.Node
---@return boolean
local function is_member(node)
  return node.cluster_settings.has_cluster and node.backend.reads_locally
end

local function watch_nodes(plan)
  local nodes, config = require("holt.node"), require("holt.node.config")
  local on_new, resolve = nodes.on_new, config.resolve
  config.set_layer("flags", plan.options)
  config.set_own_cluster(plan.own_cluster)
  require("holt.node.under_test").is_in_spec = true
  function config.resolve(given)
    local settings, origins = resolve(given)
    if plan.data and not first_node and settings.data ~= false then
      settings.data, origins.data = plan.data, "flags"
    elseif plan.is_real and settings.data and settings.data:find(plan.folder:match("^.*/"), 1, true) ~= 1 then -- outside the spec's folder
      settings.data = ("%s.other/%s"):format(plan.folder, settings.data:gsub("%.%.", "__"))
    end
    if not first_node then
      first.settings = merged(settings)
    end
    return settings, origins
  end
  function nodes.on_new(node)
    local fire = node.events.fire
    function node.events.fire(events, name, ...) -- A listener would show in the node's records.
      if name == "leader" then
        tell("leader")
      elseif name == "error" and (...).code == "script_error" and not (...).handler then -- Such as the error of a transport in Lua.
        tell("raised", describe(...))
      end
      return fire(events, name, ...)
    end
    first_node = first_node or node
    tell("made", is_member(node))
    return on_new and on_new(node)
  end
end

---@param report holt.Report
local function tell_raised(report)
  if not report.is_joined and not report.is_contained then
    tell("raised", describe(report.value), report.what:find("^handler of requests"))
  end
end

local function compile(code)
  return type(code) == "function" and code or load("return " .. code, "=eval", "t", globals) or assert(load(code, "=eval", "t", globals))
end

local function record_spans()
  local records, limits = require("holt.otlp.record"), require("holt.otlp.settings").apply().limits
  require("holt.trace").add_sink(function(span)
    tell("span", records.of(span, limits))
  end)
end

local function set_up(plan, prepare)
  require("holt.test.sim.switch").start(plan, tell)
  if prepare then
    prepare(plan)
  end
  require("holt.script.marks").on_mark = function(name) tell("mark", name) end
  if plan.is_traced then
    record_spans()
  end
  capture_output()
  watch_nodes(plan)
  invoke.observe(tell_raised)
  if next(plan.histories) then
    require("holt.test.sim.recorder").start(plan.histories, tell)
  end
  require("holt.script.loader").look_beside(plan.script)
  require("holt.script.reload").set_arg(plan.script, plan.args)
  if plan.setup then
    compile(plan.setup)()
  end
end

local function top_level(plan, prepare)
  core.mark_top_level()
  require("holt.script.scope").within(nil, set_up, plan, prepare) -- what `setup` opens outlives a reload
  local result, second, third = assert(load(plan.source, "@" .. plan.script))(table.unpack(plan.args))
  invoke.conclude_top_level(result, second, third)
  if type(result) == "table" and result.nodes and not first_node then
    error(("%s is a topology file; give it as `topology` (--topology)"):format(plan.script), 0)
  end
end

local function run_script(plan, prepare)
  require("holt.script.digest").set_script(plan.source)
  core.go(function()
    local ok, raised = require("holt.script.reload").first(plan.script, plan.args, function() return pcall(top_level, plan, prepare) end)
    if not ok and not require("holt.node").is_end(raised) then
      tell("fatal", describe(raised))
      core.exit(1)
    end
  end)
  core.go(tell, "started")
end

local function outcome(ok, ...)
  if ok then
    return true, ...
  end
  return false, describe(...)
end

local function call(code, ...)
  return require("holt.script.prompt").call(compile(code), ...)
end

local requests = {}

-- Code that fails because its node stops gets no answer, as after a crash.
local function answer(id, ok, ...)
  if ok or not require("holt.node").is_end((...)) then
    tell("result", id, outcome(ok, ...))
  end
end

function requests.eval(id, ...)
  core.go(function(...) answer(id, pcall(call, ...)) end, ...)
end

local function call_after_barrier(...)
  require("holt.script.prompt").catch_up()
  return call(...)
end

function requests.eval_after_barrier(id, ...)
  core.go(function(...) answer(id, pcall(call_after_barrier, ...)) end, ...)
end

-- See holt.test.sim.revisions.
function requests.revisions()
  local applied = {}
  for _, node in ipairs(require("holt.script.nodes").all()) do
    local cluster = is_member(node) and core.cluster_id(node)
    if cluster then
      applied[cluster] = core.cluster_revision(node)
    end
  end
  return parcel.to_spec(applied)
end

-- Under `holt run` the process of a script that has closed its nodes is gone; here it stays for the spec's questions.
local function reload(source, path, is_forced)
  if first_node and not require("holt.node").all()[1] then
    return errors.fail("unsupported", "the script has closed its nodes")
  end
  return require("holt.script.reload").run(source, path, is_forced)
end

function requests.reload(id, source, path, is_forced)
  requests.eval(id, reload, source, path, is_forced)
end

-- As SIGTERM under `holt run`.
function requests.stop(is_for_good)
  if is_stopping then
    return
  end
  is_stopping = true
  core.go(function()
    local nodes = require("holt.node")
    nodes.is_ending = true
    for _, node in ipairs(is_for_good and nodes.all() or {}) do
      if node.cluster_settings.has_cluster then
        node:leave() -- a client refuses
      end
    end
    require("holt.script.drain").stop(nodes.all())
    core.exit(0)
  end)
end

requests.line, requests.hosts = lines.receive, lines.set_hosts

function requests.paths(path, cpath)
  package.path, package.cpath = path, cpath
end

-- Predicates ask the same at every step. What they send is kept if it has no values that a call could change.
local peeks = setmetatable({}, { __mode = "v" })

local function peek(...)
  if is_stopping and first_node and not first_node:is_open() then
    return parcel.to_spec()
  end
  is_peeking = true
  reading.is_observing = true
  local seen = parcel.to_spec(outcome(pcall(core.unblockable, ...)))
  reading.is_observing = false
  is_peeking = false
  return seen
end

local function dispatch(bytes, kind, code, ...)
  if kind ~= "peek" then
    return requests[kind](code, ...)
  end
  local is_sound, f = pcall(compile, code)
  if is_sound and select("#", ...) == 0 and not debug.getupvalue(f, debug.getupvalue(f, 1) == "_ENV" and 2 or 1) then
    peeks[bytes] = f
  end
  return peek(call, code, ...)
end

local function receive(bytes)
  local known = peeks[bytes]
  return known and peek(known) or dispatch(bytes, parcel.open(bytes, globals))
end

---@param to_spec fun(parcel: string)
---@param prepare? fun(plan: table) Runs before the script.
---@return fun(parcel: string): string? receive
function M.new(to_spec, prepare)
  send = to_spec
  function requests.start(plan)
    run_script(plan, prepare)
  end
  return receive
end

return M
