--- Atomic writes of a file that the user names: it is written under a temporary name, synced and renamed.
-- A symbolic link stays, and the file behind it is replaced. A device or a pipe gets the bytes directly.
-- @module holt.cli.lib.transfer.aside
local core = require("holt.core")
local errors = require("holt.errors")
local files = require("holt.file")
local lists = require("holt.util.lists")

local M = {}

local PART = "^holt%-" .. ("%x"):rep(16) .. "%.part$"
local ABANDONED = 3600 -- seconds without a write, after which a temporary file is that of a killed program
local LOCK_WAIT, LOCK_AGAIN = 5, 0.05 -- seconds

---@class holt.Aside
---@field private file file*|nil
---@field private path string As the user gave it.
---@field private folder? string With `name` and `part`; nil for a device or a pipe.
---@field private name? string
---@field private part? string
local Aside = {}
Aside.__index = Aside

---@param path string
---@return string folder
---@return string name
local function split(path)
  local folder, name = path:match("^(.*)/([^/]*)$")
  return folder == "" and "/" or folder or ".", name or path
end

-- Call a function that locks the folder; another backup may hold that lock for a moment.
---@param f fun(...): true|nil, holt.Error?
---@return true|nil
---@return holt.Error? err
local function when_unlocked(f, ...)
  local deadline = core.now() + LOCK_WAIT
  local ok, err = f(...)
  while err and err.code == "locked" and core.now() < deadline do
    core.sleep(LOCK_AGAIN)
    ok, err = f(...)
  end
  return ok, err
end

-- The regular file that `path` means, behind all links; false for a device or a pipe.
---@param path string
---@return string|false|nil
---@return holt.Error? err
local function resolve(path)
  if path:find("^/dev/std%l+$") or path:find("^/dev/fd/") or path:find("^/proc/[^/]+/fd/") then
    return false
  end
  local found = files.stat(path)
  if found and found.kind == "folder" then
    return errors.fail("invalid", ("%s is a folder; give the name of a file"):format(path))
  elseif found then
    return found.kind == "file" and found.path
  end
  local folder, name = split(path)
  if (files.stat(folder) or {}).kind ~= "folder" then
    return errors.fail("not_found", ("there is no folder %s"):format(folder))
  end
  if lists.find(files.list(folder) or {}, name) then -- a link to a file that does not exist yet: opening it shows where that file belongs
    local made <close>, why = io.open(path, "ab")
    if not made then
      return errors.fail("not_found", ("cannot follow the link %s"):format(why))
    end
    local real = core.real_path(path)
    return real ~= nil and os.remove(real) and real
  end
  return path
end

---@param folder string
local function remove_abandoned(folder)
  for _, name in ipairs(files.list(folder) or {}) do
    local found = name:find(PART) and files.stat(folder .. "/" .. name)
    if found and found.modified < core.wall() - ABANDONED then
      os.remove(folder .. "/" .. name)
    end
  end
end

---Begin a file; or nil and the reason. An existing file of that name stays until `finish`.
---@param path string
---@return holt.Aside|nil
---@return holt.Error? err
function M.new(path)
  local self = setmetatable({ path = path }, Aside)
  local real, err = resolve(path)
  if real == nil then
    return nil, err
  elseif real then
    self.folder, self.name = split(real)
    if self.name == "" or self.name:sub(1, 1) == "." or #self.name > 255 then
      return errors.fail("invalid", ("%s: the name of the file has 1 to 255 bytes and no dot in front"):format(real))
    end
    remove_abandoned(self.folder)
    self.part = ("holt-%016x.part"):format(math.random(0))
    local ok, problem = when_unlocked(core.file_begin, self.folder, self.part)
    if not ok then
      return nil, problem
    end
  end
  local file, why = io.open(real and self.folder .. "/" .. self.part or path, "ab")
  if not file then
    self:close()
    return errors.fail("io", tostring(why))
  end
  self.file = file
  return self
end

---@param text string
---@return boolean|nil
---@return holt.Error? err
function Aside:write(text)
  local ok, why = self.file:write(text)
  if not ok then
    return errors.fail("io", ("%s: %s"):format(self.path, why))
  end
  return true
end

---Finish the file: on return it is synced to disk and has its final name.
---@return boolean|nil
---@return holt.Error? err
function Aside:finish()
  local ok, why = self.file:close()
  self.file = nil
  if not ok then
    return errors.fail("io", ("%s: %s"):format(self.path, why))
  end
  if not self.part then
    return true
  end
  return when_unlocked(core.file_settle, self.folder, self.part, self.name)
end

---Remove an unfinished file.
function Aside:close()
  if self.file then
    self.file:close()
    self.file = nil
  end
  if self.part then
    os.remove(self.folder .. "/" .. self.part)
  end
end

Aside.__close = Aside.close

return M
