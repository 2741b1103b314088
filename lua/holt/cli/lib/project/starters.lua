--- The projects that `holt new` copies from share/holt: the templates of the tutorials, and the example booking.
-- @module holt.cli.lib.project.starters
local file = require("holt.file")
local installation = require("holt.cli.lib.installation")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")

local M = { TEMPLATES = { "events", "background", "devices" } }

local PYTHON_LIBRARY = "examples/languages/python/holt/"
local MARKER = PYTHON_LIBRARY .. "__init__.py"

-- The files of each project, by their paths in it.
local PATHS = {
  events = { "README.md", "shop.lua", "shop.proto", "topology.lua", "spec/shop_spec.lua" },
  background = { "README.md", "orders.lua", "schema.sql", "worker.py", "topology.lua", "spec/orders_spec.lua" },
  devices = { "README.md", "device.lua", "hub.lua", "topology.lua", "spec/fleet_spec.lua" },
  booking = { "README.md", "booking.lua", "services.lua", "mock.lua", "render.py", "topology.lua", "spec/booking_spec.lua",
    "spec/booking_sim_spec.lua" },
}

-- Call `operation` with a path in share/holt, and return its result. A failure ends the program.
-- An image that copies only the program and share/doc/holt has the same files there.
local function installed(operation, path, flag)
  local folder = installation.find("share/holt/", MARKER) or installation.find("share/doc/holt/", MARKER)
  if not folder then
    term.stop(1, "the examples are not installed beside this program; install the whole package of holt, or leave out %s", flag)
  end
  local result, err = operation(folder .. path)
  if not result then
    term.stop(1, "cannot read the example: %s; install holt again, or leave out %s", err.message, flag)
  end
  return result
end

---@return { path: string, text: string }[]
local function python_library(flag)
  local files = {}
  for _, name in ipairs(installed(file.list, PYTHON_LIBRARY, flag)) do
    if name:find("%.py$") or name == "py.typed" then
      files[#files + 1] = { path = "holt/" .. name, text = installed(file.read, PYTHON_LIBRARY .. name, flag) }
    end
  end
  return files
end

---The files of a template, with paths that count from the project's folder.
---@param name string One of `TEMPLATES`.
---@return { path: string, text: string }[]
function M.template(name)
  local files = {}
  for i, path in ipairs(PATHS[name]) do
    files[i] = { path = path, text = installed(file.read, ("templates/%s/%s"):format(name, path), "--template") }
  end
  if name == "background" then
    return lists.joined(files, python_library("--template"))
  end
  return files
end

---The same for the example booking.
---@return { path: string, text: string }[]
function M.booking()
  local files = {}
  for i, path in ipairs(PATHS.booking) do
    local text = installed(file.read, "examples/booking/" .. path:gsub("^spec/", ""), "--from")
    files[i] = { path = path, text = text:gsub("examples/booking/", ""):gsub("\n[^\n]*`holt new [^\n]*", "") }
  end
  return lists.joined(files, python_library("--from"))
end

return M
