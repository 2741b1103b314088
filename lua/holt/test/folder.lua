--- The folder of the running spec, which is gone at its end.
-- @module holt.test.folder
local runner_notes = require("holt.test.runner_notes")
local tables = require("holt.util.tables")

local M = {}

local SHORT_PATH_MAX = 48 -- The path of a socket has at most 107 bytes. This leaves room for the name of a node.

local folder, socket_folder
local has_sockets = false -- whether its folder for control sockets is there

---Run a shell command and return what it prints.
---@param command string
---@return string
function M.shell(command)
  local pipe <close> = assert(io.popen("unset LD_PRELOAD; " .. command))
  return (pipe:read("a"):gsub("%s+$", ""))
end

M.quote = require("holt.util.shell").quote

-- A new folder in `parent`, or in /tmp if that fails.
local function make(parent)
  return M.shell(("mktemp -d %s/holt-spec-XXXXXX 2>/dev/null || mktemp -d /tmp/holt-spec-XXXXXX"):format(M.quote(parent)))
end

---A folder for the files of this spec, in TMPDIR. It is made at the first call and removed at the end of the spec.
---@return string
function M.path()
  if not folder then
    folder = make((os.getenv("TMPDIR") or ""):match("^(/.-)/*$") or "/tmp")
    runner_notes.set("folder", folder)
  end
  return folder
end

---A folder for the sockets of this spec: the same, unless its path is too long.
---@return string
function M.sockets()
  if not socket_folder then
    socket_folder = #M.path() <= SHORT_PATH_MAX and M.path() or make("/tmp")
    runner_notes.set("sockets", socket_folder)
  end
  return socket_folder
end

---Write a file into that folder, and return its path.
---@param name string
---@param text string
---@return string path
function M.write(name, text)
  local path = M.path() .. "/" .. name
  local parent = name:match("^(.*)/")
  if parent then
    os.execute("mkdir -p " .. M.quote(M.path() .. "/" .. parent))
  end
  local file <close> = assert(io.open(path, "wb"))
  assert(file:write(text))
  return path
end

---Variables for programs of this spec: their control sockets lie in its folder.
---@param env? table<string, string|false> More of them.
---@return table<string, string|false>
function M.environment(env)
  return tables.merged({ XDG_RUNTIME_DIR = M.sockets() }, env)
end

---Where the control socket of a node lies in that environment.
---@param name string
---@return string
function M.control_path(name)
  if not has_sockets then
    os.execute("mkdir -p -m 700 " .. M.quote(M.sockets() .. "/holt"))
    has_sockets = true
  end
  return ("%s/holt/%s.sock"):format(M.sockets(), name)
end

---@return boolean
function M.exists()
  return folder ~= nil
end

---Remove the folder with all that is in it.
function M.remove()
  if folder then
    os.execute("rm -rf " .. M.quote(folder) .. " " .. M.quote(socket_folder or folder))
    folder, socket_folder, has_sockets = nil, nil, false
    runner_notes.set("folder", nil)
    runner_notes.set("sockets", nil)
  end
end

return M
