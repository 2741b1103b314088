--- Reloading: the script of `holt run` runs again in the same process, in a new scope.
--
-- - The new scope prepares while the former one goes on.
-- - Its top level returns: within one turn of the loop it becomes active and the former one begins to drain, so no event and no request
--   is missed or handled twice.
-- - Its top level raises: it is closed, and globals and the script's modules are as before.
-- @module holt.script.reload
local core = require("holt.core")
local digest = require("holt.script.digest")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local loader = require("holt.script.loader")
local modules = require("holt.script.modules")
local paths = require("holt.util.paths")
local scope = require("holt.script.scope")
local startup = require("holt.script.startup")
local tables = require("holt.util.tables")
local text = require("holt.util.text")

local M = {}

local load = load -- A script may have a global of this name.

M.TOP_LEVEL_MAX = 30 -- seconds until the top level must have returned
local SETTLING = 0.2 -- seconds that a reload waits for the scope that ends: without work under way it is closed by then

---`holt run` sets it for a node of a topology. It returns a note if that file has changes, which a reload does not apply.
---@type (fun(): string|nil)|nil
M.topology_note = nil

local script ---@type { path: string, arguments: string[], directory?: string }|nil `directory` is the first working directory.
local active ---@type holt.Scope|nil The run of the script, once its top level has returned.
local preparing ---@type holt.Scope|nil The run of a reload under way.
local first_returned = core.gate()

local function restore(values, before)
  for key in pairs(tables.merged(values)) do
    values[key] = before[key]
  end
  tables.assign(values, before)
end

---Whether two values of options ask for the same. Functions and objects are made anew by each run, and count as alike.
---@param a any
---@param b any
---@return boolean
function M.is_alike(a, b)
  if type(a) ~= "table" or type(b) ~= "table" or getmetatable(a) then
    return a == b or (type(a) == type(b) and (type(a) == "function" or type(a) == "userdata" or type(a) == "table"))
  end
  return tables.equal(a, b, M.is_alike)
end

--- Nodes -------------------------------------------------------------------------------------------------------------

---A node that the script has made. It passes from run to run, as long as each asks for it.
---@class holt.ScriptNode
---@field node holt.Node
---@field given table The options that it was made with.
---@field maker holt.Scope
---@field owner? holt.Scope The newest run that has asked for it and has succeeded.
---@field asker holt.Scope The newest run that has asked for it.

local made = {} ---@type holt.ScriptNode[]

local function dismiss(node)
  core.go(function()
    drain.node(node, false) -- the hooks belong to a run that goes on
    node:close()
  end)
end

local NODE = scope.kind({
  name = "node",
  is_kept = true,
  start = function(claim)
    claim.made.owner = claim.scope
  end,
  drain = function(claim, reason)
    local node = claim.made.node
    if reason == "reload" and claim.made.owner == claim.scope and node:is_open() then
      table.insert(active.notes, node.name .. ": the script does not make this node any more; closing it")
      dismiss(node)
    elseif reason == "refused" and claim.made.maker == claim.scope then
      dismiss(node)
    end
  end,
  close = function(claim, reason)
    if reason == "close" then
      lists.remove(made, claim.made)
    end
  end,
})

local function claim(record, run)
  record.asker = run
  scope.add(NODE, { made = record, scope = run }, record.node)
end

local function changed_options(before, now)
  return table.concat(lists.filter(lists.keys(tables.merged(before, now)), function(name)
    local is_read_again = name == "schema" and before.schema and now.schema
    return not is_read_again and not M.is_alike(before[name], now[name])
  end), ", ")
end

---The node that the former run made under these options; nil when a new one has to be made. Options that changed are told.
---@param given table
---@return holt.Node|nil
function M.node(given)
  local run = scope.current()
  for _, kept in ipairs(run and run.state == "preparing" and made or {}) do
    if kept.given.name == given.name and scope.precedes(kept.asker, run) and kept.node:is_open() and not drain.is_draining(kept.node) then
      claim(kept, run)
      local changed = changed_options(kept.given, given)
      if changed ~= "" then
        table.insert(run.notes, ("%s: changed options need a restart: %s"):format(kept.node.name, changed))
      end
      return kept.node
    end
  end
  return nil
end

---A node was made.
---@param node holt.Node
---@param given table
function M.made(node, given)
  local run = scope.current()
  if not run then
    return
  end
  made[#made + 1] = { node = node, given = tables.merged(given), maker = run }
  claim(made[#made], run)
end

--- Running the script ------------------------------------------------------------------------------------------------

---Set the global `arg` as lua5.4 does: the words before the script have negative indices.
---@param path string
---@param arguments string[]
function M.set_arg(path, arguments)
  rawset(_G, "arg", table.move(arguments, 1, #arguments, 1, { [-2] = core.executable() or "holt", [-1] = "run", [0] = path }))
end

---Run the script for the first time, in the running task. Its scope is active at once.
---@param path string
---@param arguments string[]
---@param f fun(): boolean, ... Returns as `pcall` does.
---@return any ...
function M.first(path, arguments, f)
  script = { path = path, arguments = arguments, directory = core.real_path(".") }
  local run = scope.new()
  scope.activate(run)
  local results = table.pack(scope.within({ role = "top", scope = run }, f))
  active = run
  first_returned:open()
  if results[1] then -- after an error, the senders keep the events for the next start
    startup.finish()
  end
  return table.unpack(results, 1, results.n)
end

---Wait until the top level of the script's first run has returned.
---@param timeout number
function M.await_first(timeout)
  first_returned:wait(timeout)
end

-- The time limits of the runs that prepare or were refused.
local limits = setmetatable({}, { __mode = "k" }) ---@type table<holt.Scope, { deadline: number, exceeded_at?: string }>

-- The watchdog asks this about a task that holds the loop, when no timer can fire.
local function is_overdue(where)
  local context = scope.context()
  local limit = context and context.scope and limits[context.scope.run]
  if not limit or core.now() < limit.deadline then
    return false
  end
  limit.exceeded_at = limit.exceeded_at or where
  return true
end

-- Run the chunk to the end of its top level: true; or nil and why not.
local function prepare(run, chunk)
  limits[run] = { deadline = core.now() + M.TOP_LEVEL_MAX }
  core.abort_if(is_overdue)
  local task = core.go_quiet(scope.within, { role = "top", scope = run }, function()
    core.mark_top_level()
    invoke.conclude_top_level(chunk(table.unpack(script.arguments)))
    for _, check in ipairs(run.checks) do
      check()
    end
  end)
  local watcher = core.go_quiet(function()
    run.decided:wait() -- a stop refuses the run
    task:cancel()
  end)
  local ok, err = task:join(M.TOP_LEVEL_MAX)
  watcher:cancel()
  if run.state ~= "preparing" then
    task:cancel()
    return errors.fail("closed", "the process is stopping")
  elseif limits[run].exceeded_at then
    task:cancel()
    local problem = "%s: the new script still computes after %g s; end this loop, or put it into holt.go with a call that waits"
    return errors.fail("timeout", problem:format(limits[run].exceeded_at, M.TOP_LEVEL_MAX))
  elseif not ok and task:cancel() then
    local problem = "the top level of %s has not returned within %g s; put a loop into holt.go, and do not wait there for a timer, "
      .. "an event or a job: a reload starts these when the top level has returned"
    return errors.fail("timeout", problem:format(script.path, M.TOP_LEVEL_MAX))
  elseif ok then
    limits[run] = nil
  end
  return ok, err
end

---Run the top level of a script that never becomes active, in a process that has no other script.
---@param chunk function
---@param path string
---@param arguments string[]
---@return boolean|nil ok
---@return holt.Error? err
function M.prepare_only(chunk, path, arguments)
  assert(not script)
  script = { path = path, arguments = arguments }
  return prepare(scope.new(), chunk)
end

-- A canceled task still runs up to its next wait, and then cleans up. So the code of a refused run keeps its own globals until the
-- run has closed, while the former run has the restored ones at once.
---@param chunks function[] All functions of a chunk share its first upvalue, `_ENV`.
---@param globals table
---@param closing holt.Task
local function isolate(chunks, globals, closing)
  chunks = lists.filter(chunks, function(chunk) return select(2, debug.getupvalue(chunk, 1)) == _G end)
  local function set_globals(environment)
    for _, chunk in ipairs(chunks) do
      debug.setupvalue(chunk, 1, environment)
    end
  end
  globals._G = globals
  set_globals(setmetatable(globals, debug.getmetatable(_G)))
  core.go_quiet(function()
    closing:join()
    set_globals(_G) -- Its functions may live on in holt.stash.
  end)
end

local function reload(new, chunk, path, source)
  local old, globals, loaded = active, tables.merged(_G), tables.merged(package.loaded)
  local look_back = loader.look_again(path)
  M.set_arg(path, script.arguments)
  modules.prepare(new)
  digest.prepare(source)
  if package.loaded["holt.time.zone"] then
    require("holt.time.zone").forget()
  end
  local ok, err = prepare(new, chunk)
  digest.conclude(ok)
  preparing = nil
  if not ok then
    local refused_globals = tables.merged(_G)
    restore(_G, globals)
    restore(package.loaded, tables.merged(loaded, loader.own_modules()))
    local chunks = lists.joined({ chunk }, modules.restore())
    look_back()
    if new.state == "preparing" then
      local closing = drain.refuse(new)
      isolate(chunks, refused_globals, closing)
      closing:join(SETTLING)
    end
    err.message = err.message .. "; nothing was changed"
    return nil, err
  end
  active, script.path = new, path
  modules.accept(new)
  loader.tidy_paths()
  scope.activate(new)
  startup.finish()
  drain.retire(old, drain.longest_timeout(lists.pluck(made, "node"))):join(SETTLING)
  return new.notes
end

-- The path of the script's file, also after the script has changed its working directory.
local function find_script()
  local has_moved = script.directory and core.real_path(".") ~= script.directory
  if has_moved and not core.real_path(script.path) then
    return paths.resolve(script.path, script.directory)
  end
  return script.path
end

---Run the script again. A failure leaves everything as it was.
---@param source? string Its text; by default the file is read.
---@param path? string Where the script and its modules are from now on.
---@param is_forced? boolean Accept workflows that do not fit their open runs.
---@return string[]|nil notes What the reload could not change.
---@return holt.Error? err
function M.run(source, path, is_forced)
  if not script then
    return errors.fail("unsupported", "only a script that runs by holt run can be reloaded")
  elseif scope.process.state ~= "active" then
    return errors.fail("closed", "the process is stopping")
  elseif preparing then
    return errors.fail("limit", "a reload is under way; try again when it has ended")
  elseif not active then
    return errors.fail("unsupported", ("the top level of %s still runs; put its loop into holt.go, or the call that waits, and "
      .. "restart the node once"):format(script.path))
  end
  path = path or find_script()
  local err
  if not source then
    source, err = text.read_lua(path)
  end
  if not source then
    return nil, err
  end
  local chunk, broken = load(source, "@" .. path)
  if not chunk then
    return errors.fail("script_error", tostring(broken) .. "; nothing was changed")
  end
  preparing = scope.new()
  preparing.is_forced = is_forced
  local ok, notes, problem = core.go(reload, preparing, chunk, path, source):join() -- in a task of its own: the caller may be canceled
  if not ok then
    error(notes, 0)
  elseif notes and M.topology_note then
    notes[#notes + 1] = M.topology_note()
  end
  return notes, problem
end

---Reload and log the result: for a signal.
---@return holt.Error? err
function M.log()
  local notes, err = M.run()
  for _, note in ipairs(notes or {}) do
    core.log("warn", note)
  end
  core.log(notes and "info" or "error", notes and "reloaded " .. script.path or "not reloaded: " .. tostring(err))
  return err
end

---Whether this process runs a script that can be reloaded.
---@return boolean
function M.is_on()
  return script ~= nil
end

---The file of the script that runs, if the process has one.
---@return string|nil
function M.script_path()
  return script and script.path
end

return M
