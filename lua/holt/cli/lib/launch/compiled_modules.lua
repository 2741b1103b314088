--- For `holt up --watch`: the files of a node's modules that are written in another language, such as Fennel or Teal.
--
-- Only the script's own searcher knows which file such a module is. So the node appends the version of each to a report, which is a
-- file of the launcher. The launcher remembers them through restarts, since a node that fails may not get as far as to report them.
-- @module holt.cli.lib.launch.compiled_modules
local core = require("holt.core")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local sources = require("holt.cli.lib.launch.sources")
local text = require("holt.util.text")

local M = {}

local open = io.open -- A script may replace it.

---In a node: the function that reports a module to its launcher, or nil if the launcher does not watch.
---@return fun(path: string, source: string)|nil
function M.reporter()
  local report_path = os.getenv("HOLT_UP_MODULES")
  if not report_path then
    return nil
  end
  core.unsetenv("HOLT_UP_MODULES") -- It is not for the programs that the script starts.
  return function(path, source)
    local report <close> = open(report_path, "ab")
    local absolute = paths.resolve(path, core.real_path(".") or ".") -- A link stays in the path, since a deploy may change its target.
    if report then
      report:write(absolute, "\0", sources.version(absolute, source), "\0")
    end
  end
end

---In the launcher: what it knows of one node's modules.
---@class holt.CompiledModules
---@field report_path? string Nil if the launcher does not watch.
---@field private loaded table<string, string> By path: the version with which the node runs.
local Modules = {}
Modules.__index = Modules

---@param report_path? string
---@return holt.CompiledModules
function M.new(report_path)
  return setmetatable({ report_path = report_path, loaded = {} }, Modules)
end

---@param path string
---@return string
local function current_version(path)
  return sources.version(path, text.read_lua(path) or paths.read(path) or "")
end

---@private
function Modules:read_report()
  local report <close> = self.report_path and open(self.report_path, "rb")
  local content = report and report:read("a") or ""
  for path, version in content:gmatch("([^\0]+)\0([^\0]+)\0") do
    self.loaded[path] = version
  end
end

---Two suffixes for the script's mark, each with one line for each module.
---@return string loaded The versions with which the node runs.
---@return string current The versions that are there now.
function Modules:marks()
  self:read_report()
  local loaded = ""
  local current = ""
  for _, path in ipairs(lists.keys(self.loaded)) do
    loaded = loaded .. "\n" .. self.loaded[path]
    current = current .. "\n" .. current_version(path)
  end
  return loaded, current
end

---The node's process has ended.
function Modules:remove_report()
  self:read_report()
  if self.report_path then
    os.remove(self.report_path)
  end
end

---A new process of the node is about to start, with the files as they are now.
function Modules:renew()
  self:remove_report()
  for path in pairs(self.loaded) do
    self.loaded[path] = current_version(path)
  end
end

return M
