--- What the kit does around each spec of busted: it ends what the spec started, fails the one that leaves something behind, and shows
-- what nodes have printed where a spec fails. It also judges the incidents of the spec: see holt.test.incidents.
-- @module holt.test.guard
local core = require("holt.core")
local data = require("holt.test.data")
local defer = require("holt.util.defer")
local early_exit = require("holt.test.early_exit")
local finally = require("holt.test.finally")
local folder = require("holt.test.folder")
local incidents = require("holt.test.incidents")
local leftovers = require("holt.test.leftovers")
local lists = require("holt.util.lists")
local matchers = require("holt.test.matchers")
local ports = require("holt.test.ports")
local program = require("holt.test.program")
local traces = require("holt.test.traces")
local verdict = require("holt.test.verdict")

local M = {}

local SHOWN = 40 -- lines of each program, the last ones
local OUTPUT_DELAY = 0.02 -- seconds that the output of another process may need to arrive

-- --- What is ended, and when ------------------------------------------------------------------------------------

-- Files of specs, their describes and the spec that runs, the outermost first: what there was when each began. What is started in
-- `setup` of a describe lives as long as the describe, what a spec starts as long as the spec.
local scopes = {}

local function inventory()
  local own = lists.set(require("holt.node").all())
  return { programs = #program.all(), ports = ports.count(), has_folder = folder.exists(), nodes = own, recordings = traces.count() }
end

---@param block? table The file or describe; a spec has none.
local function enter(block)
  local scope = inventory()
  scope.block = block
  table.insert(scopes, scope)
  incidents.enter()
end

---Let what was started since the inventory `old` outlive the scopes from index `first` on.
---@param first integer
---@param old table
local function hand_outwards(first, old)
  local new = inventory()
  local started = math.max(0, new.programs - old.programs)
  program.move_last(started, scopes[first].programs)
  for i = first, #scopes do
    local scope = scopes[i]
    scope.programs = scope.programs + started
    scope.ports = new.ports
    if new.recordings > old.recordings then
      scope.recordings = new.recordings
    end
    if started > 0 or not old.has_folder then
      scope.has_folder = new.has_folder
    end
    for node in pairs(new.nodes) do
      scope.nodes[node] = scope.nodes[node] or not old.nodes[node]
    end
  end
end

---Run `f` in the scope of `block`, although blocks inside it may have begun.
---@param block table
---@param f function
local function run_in_scope(block, f)
  local first = #scopes + 1
  while first > 1 and scopes[first - 1].block ~= block do
    first = first - 1
  end
  if not scopes[first] then
    return f()
  end
  local old = inventory()
  local _ <close> = defer(incidents.suspend(#scopes - first + 1))
  f()
  hand_outwards(first, old)
end

---busted runs `lazy_setup` just before the first spec, which may be in an inner block. What it starts belongs to its own block.
---@param block table
local function scope_lazy_setups(block)
  for _, hook in ipairs(block.lazy_setup or {}) do
    hook.own_run = hook.own_run or hook.run
    hook.run = function()
      run_in_scope(block, hook.own_run)
    end
  end
end

-- Nodes that were made with holt.node are closed as those of the kit are ended: at once.
local function end_nodes(scope)
  for _, node in ipairs(require("holt.node").all()) do
    if not scope.nodes[node] then
      core.node_close(node, false)
      node:close()
    end
  end
  if package.loaded["holt.http.client"] then
    require("holt.http.client").release()
  end
  if package.loaded["holt.http.socket"] then
    require("holt.http.socket").release()
  end
  if package.loaded["holt.postgres.library"] then
    require("holt.postgres.library").release()
  end
  program.stop_after(scope.programs)
end

local function release()
  local scope = table.remove(scopes) or { programs = 0, ports = 0, nodes = {}, recordings = 0 }
  program.gather_incidents()
  incidents.tear_down(end_nodes, scope)
  ports.release_after(scope.ports)
  traces.stop_after(scope.recordings)
  data.forget()
  if not scope.has_folder then
    folder.remove()
  end
end

local before
local place = "the spec" -- file and line of the one that runs

-- --- Incidents --------------------------------------------------------------------------------------------------

-- Print the incidents so far, unless they are a failure. The errors that are expected have `timeout` seconds to come.
local function failure_so_far(where, timeout)
  local missing = incidents.await_expected(program.gather_incidents, timeout)
  local text, is_failure = incidents.take()
  if missing then
    return ("%s: %s%s"):format(where, missing, text and "\n" .. text or "")
  elseif is_failure then
    return ("%s: %s"):format(where, text)
  elseif text then
    io.stdout:flush()
    io.stderr:write(("\n%s: %s\n"):format(where, text))
  end
end

-- The last verdict of a scope that was released.
local function conclude(where)
  incidents.torn_down()
  local failure = failure_so_far(where, 0)
  incidents.leave()
  return failure
end

-- A describe or a file has ended.
local function leave(element)
  release()
  local failure = conclude(element.name)
  if failure then
    error(failure, 0)
  end
end

-- Incidents make the spec itself fail. From a hook they would be an error beside its success.
local function judge_after(busted, element)
  local run = element.run
  element.run = function()
    run()
    local failure = failure_so_far(place)
    if failure then
      busted.fail(failure, 0)
    end
  end
end

-- A spec that has failed gets no second failure. Its incidents may be the reason, so they go into the message.
local function last_incidents()
  incidents.waive_expected()
  pcall(program.gather_incidents)
  local text = incidents.take()
  return text and "\n" .. text or ""
end

---End all that the kit has started. Outside a spec that is the end of the script's checks, so its incidents are judged.
---@param timeout? number
function M.stop_all(timeout)
  program.gather_incidents()
  incidents.tear_down(program.stop_after, 0, timeout)
  incidents.torn_down()
  if not before then
    ports.release_after(0)
    traces.stop_after(0)
  end
  data.forget()
  folder.remove()
  local failure = not before and failure_so_far("test.stop_all", 0)
  if failure then
    error(failure, 0)
  end
end

-- --- One spec ---------------------------------------------------------------------------------------------------

---Runs in front of each spec.
function M.begin()
  enter()
  before = leftovers.snapshot()
end

---@return boolean
function M.is_in_spec()
  return before ~= nil
end

-- End what the spec has started, and raise an error if something is left or has gone wrong meanwhile.
local function clean_up()
  release()
  local lines = before and leftovers.since(before) or {}
  before = nil
  local failures = { (conclude(place)) }
  if #lines > 0 then
    table.insert(failures, ("%s: this spec left behind:\n  %s"):format(place, table.concat(lines, "\n  ")))
  end
  if failures[1] then
    error(table.concat(failures, "\n"), 0)
  end
end

-- --- What nodes have printed ------------------------------------------------------------------------------------

-- The last lines of each program of this spec.
local function outputs()
  pcall(core.sleep, OUTPUT_DELAY) -- what was printed last is still on its way
  local parts = {}
  for _, one in ipairs(program.all()) do
    local lines = {}
    for i = math.max(1, #one.lines - SHOWN + 1), #one.lines do
      lines[#lines + 1] = "  " .. one.lines[i].text
    end
    if #lines > 0 and not one.is_hidden then
      local left_out = #one.lines > SHOWN and (" (the last %d of %d lines)"):format(SHOWN, #one.lines) or ""
      parts[#parts + 1] = ("\n%s printed%s:\n%s"):format(one.name, left_out, table.concat(lines, "\n"))
    end
  end
  return table.concat(parts)
end

-- The file of specs that holds `element`.
local function file_of(busted, element)
  while element and element.descriptor ~= "file" do
    element = busted.parent(element)
  end
  return element
end

-- busted asks a file to rewrite each message of a failure; there the outputs are added. A file that runs again (--repeat) has loaded
-- this module anew.
local function show_outputs(busted, element)
  local file = file_of(busted, element)
  local run = file and file.run
  if type(run) == "table" and run.shown_by ~= M then
    if not run.shown_by then
      run.own_rewrite = run.rewriteMessage
    end
    run.shown_by = M
    run.rewriteMessage = function(name, message)
      local printed = outputs()
      return (run.own_rewrite and run.own_rewrite(name, message) or message) .. last_incidents() .. printed
    end
  end
end

-- --- busted -----------------------------------------------------------------------------------------------------

---The running busted, or nil.
---@return table|nil
local function find_busted()
  local busted = package.loaded["busted"]
  return package.loaded["busted.runner"] and busted and busted.subscribe and busted or nil
end

local latest_spec ---@type table|nil

---Runs behind each spec.
function M.finish()
  if not (latest_spec and verdict.is_held(latest_spec)) then
    return clean_up()
  end
  local ok, problem = pcall(clean_up)
  before = nil
  verdict.release(assert(find_busted()), latest_spec, not ok and tostring(problem) .. outputs() or nil)
end

-- Whether the specs of `file` are guarded by hooks of the whole run, as after --helper=holt.test.
local function is_guarded(busted, file)
  local suite = busted.parent(file)
  return lists.find_by(suite and suite.before_each or {}, "run", M.begin) ~= nil
end

-- Hooks of one level run in the order of their making. What `after_each` of the file does with its nodes comes before their end.
local function finish_last(file)
  local hooks = file and file.after_each or {}
  local hook = lists.find_by(hooks, "run", M.finish)
  if hook then
    table.insert(hooks, lists.remove(hooks, hook))
  end
end

-- Run f(element) for each event of busted as long as `is_loaded()`.
local function listen(busted, channel, is_loaded, f)
  busted.subscribe(channel, function(element)
    if is_loaded() then
      f(element)
    end
    return nil, true
  end)
end

---Guard specs, and show outputs in their failures. That holds for the file that runs now, and for later ones as long as `is_loaded()`.
---@param is_loaded fun(): boolean
function M.watch(is_loaded)
  local busted = find_busted()
  if not busted then
    return
  end
  matchers.watch(busted)
  early_exit.watch(busted)
  verdict.watch(busted)
  listen(busted, { "test", "start" }, is_loaded, function(element)
    place = ("%s:%d"):format(element.trace.short_src, element.trace.currentline)
    show_outputs(busted, element)
    finish_last(file_of(busted, element))
    judge_after(busted, element)
    finally.enter(element)
    if M.is_in_spec() then
      latest_spec = element
      verdict.hold(element)
    end
  end)
  listen(busted, { "file", "end" }, is_loaded, leave)
  local function guard()
    busted.before_each(M.begin)
    busted.after_each(M.finish)
  end
  guard()
  listen(busted, { "describe", "start" }, is_loaded, function(element)
    enter(element)
    scope_lazy_setups(busted.parent(element))
    show_outputs(busted, element) -- `setup` and `before_each` run before the first test starts
  end)
  listen(busted, { "describe", "end" }, is_loaded, leave)
  listen(busted, { "file", "start" }, is_loaded, function(file)
    enter(file)
    scope_lazy_setups(busted.parent(file))
    if not is_guarded(busted, file) then
      guard()
    end
  end)
end

return M
