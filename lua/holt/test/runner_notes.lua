--- What `holt test` must know about the process that runs the specs. The notes are in a file, because that process may be killed.
-- @module holt.test.runner_notes
local M = {}

local open = io.open -- A spec may replace it with a stub.

---@class holt.test.RunnerNotes
---@field output? string The output format that busted has chosen.
---@field folder? string The temporary directory of the running spec.
---@field sockets? string The directory of its sockets.

local notes = {}

---The file that this process writes. It is nil under plain busted.
---@type string|nil
M.path = nil

---@param key "output"|"folder"|"sockets"
---@param value string|nil
function M.set(key, value)
  notes[key] = value
  local file <close> = M.path and open(M.path, "wb")
  if not file then
    return
  end
  for name, text in pairs(notes) do
    file:write(name, "=", text, "\0")
  end
end

---Read the notes of a process that has ended, and remove their file.
---@param path string|nil
---@return holt.test.RunnerNotes
function M.take(path)
  local found = {}
  local file <close> = path and open(path, "rb")
  if path and file then
    os.remove(path)
    for name, text in file:read("a"):gmatch("(%l+)=([^\0]*)\0") do
      found[name] = text
    end
  end
  return found
end

return M
