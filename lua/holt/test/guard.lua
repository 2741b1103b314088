--- What the kit does around each spec of busted: it ends what the spec started, fails the one that leaves something behind, and shows
-- what nodes have printed where a spec fails.
-- @module holt.test.guard
local core = require("holt.core")
local data = require("holt.test.data")
local folder = require("holt.test.folder")
local leftovers = require("holt.test.leftovers")
local lists = require("holt.util.lists")
local ports = require("holt.test.ports")
local program = require("holt.test.program")

local M = {}

local SHOWN = 40 -- lines of each program, the last ones

-- --- What is ended, and when ------------------------------------------------------------------------------------

-- Files of specs, their describes and the spec that runs, the outermost first: what there was when each began. What is started in
-- `setup` of a describe lives as long as the describe, what a spec starts as long as the spec.
local scopes = {}

local function enter()
  local own = lists.set(require("holt.node").all())
  scopes[#scopes + 1] = { programs = #program.all(), ports = ports.count(), has_folder = folder.exists(), nodes = own }
end

-- Nodes that were made with holt.node are closed as those of the kit are ended: at once.
local function leave()
  local scope = table.remove(scopes) or { programs = 0, ports = 0, nodes = {} }
  for _, node in ipairs(require("holt.node").all()) do
    if not scope.nodes[node] then
      core.node_close(node, false)
      node:close()
    end
  end
  if package.loaded["holt.http.client"] then
    require("holt.http.client").release()
  end
  if package.loaded["holt.postgres.library"] then
    require("holt.postgres.library").release()
  end
  program.stop_after(scope.programs)
  ports.release_after(scope.ports)
  data.forget()
  if not scope.has_folder then
    folder.remove()
  end
end

local before
local place = "the spec" -- file and line of the one that runs

---Runs in front of each spec.
function M.begin()
  enter()
  before = leftovers.snapshot()
end

---@return boolean
function M.is_in_spec()
  return before ~= nil
end

---Runs behind each spec.
function M.finish()
  leave()
  local lines = before and leftovers.since(before) or {}
  before = nil
  if #lines > 0 then
    error(("%s: this spec left behind:\n  %s"):format(place, table.concat(lines, "\n  ")), 0)
  end
end

-- --- What nodes have printed ------------------------------------------------------------------------------------

-- The last lines of each program of this spec.
local function outputs()
  pcall(core.sleep, 0.02) -- what was printed last is still on its way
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
      return (run.own_rewrite and run.own_rewrite(name, message) or message) .. outputs()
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
  listen(busted, { "test", "start" }, is_loaded, function(element)
    place = ("%s:%d"):format(element.trace.short_src, element.trace.currentline)
    show_outputs(busted, element)
    finish_last(file_of(busted, element))
  end)
  listen(busted, { "file", "end" }, is_loaded, leave)
  local function guard()
    busted.before_each(M.begin)
    busted.after_each(M.finish)
  end
  guard()
  listen(busted, { "describe", "start" }, is_loaded, function(element)
    enter()
    show_outputs(busted, element) -- `setup` and `before_each` run before the first test starts
  end)
  listen(busted, { "describe", "end" }, is_loaded, leave)
  listen(busted, { "file", "start" }, is_loaded, function(file)
    enter()
    if not is_guarded(busted, file) then
      guard()
    end
  end)
end

return M
