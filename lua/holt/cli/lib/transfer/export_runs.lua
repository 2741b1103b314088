--- The warning of an export whose open runs have children, parents or jobs that it lacks.
-- @module holt.cli.lib.transfer.export_runs
local contents = require("holt.objects.contents")
local core = require("holt.core")
local lists = require("holt.util.lists")
local store = require("holt.workflow.store")
local term = require("holt.cli.lib.term")

local M = {}

local WARNING = "export: warning: open runs have children, parents or jobs in %s, which this export lacks; to include them: holt export %s"

---@param needed table<string, string>
---@param workflow any
local function need_workflow(needed, workflow)
  if type(workflow) == "string" then
    needed[store.names(workflow).runs] = store.PREFIX .. workflow
  end
end

---Note the objects that a piece of a map of runs refers to.
---@param needed table<string, string> For the name of each object, the argument that exports it.
---@param bytes string
---@param now number
function M.note(needed, bytes, now)
  contents.each_entry(bytes, false, now, function(key, value)
    local entry = key:find("^open:") and select(2, core.msgpack_decode(value --[[@as string]]))
    if type(entry) ~= "table" or entry.ended then
      return
    elseif type(entry.parent) == "table" then
      need_workflow(needed, entry.parent.workflow)
    elseif entry.kind == "child" then
      need_workflow(needed, entry.target)
    elseif entry.kind == "job" and type(entry.target) == "string" then
      needed[entry.target] = entry.target
    end
  end)
end

---@param needed table<string, string>
---@param exported table<string, any> By the name of each object.
---@param names string[] The arguments of the export.
function M.warn(needed, exported, names)
  local lacking = {}
  for _, name in ipairs(lists.keys(needed)) do
    if not exported[name] then
      table.insert(lacking, needed[name])
    end
  end
  if lacking[1] and names[1] then
    term.say(WARNING, table.concat(lacking, ", "), table.concat(lists.joined(names, lacking), " "))
  end
end

return M
