--- holt new NAME: the files of a small project, whose specs pass.
local core = require("holt.core")
local exists = require("holt.util.paths").exists
local shell = require("holt.util.shell")
local templates = require("holt.cli.lib.templates")
local term = require("holt.cli.lib.term")

local verb = {
  name = "new",
  usage = "holt new FOLDER",
  summary = "Begin a project: a script, a topology, a spec and a README. Files that exist are never overwritten.",
  examples = {
    { "holt new shop && cd shop && holt test", "make the project shop, and run its specs" },
    { "holt new .", "the same in this folder" },
  },
  flags = {},
  arguments = { min = 1, max = 1, names = "FOLDER" },
}

-- Make folders with their parents; true, or the system's words.
local function make_folders(paths)
  local process, err = core.spawn({ "mkdir", "-p", "--", stderr = "pipe", table.unpack(paths) })
  if not process then
    return nil, err.message
  end
  local lines = {}
  for line in function() return process.stderr:read_line() end do -- to the end: mkdir dies of a pipe that is closed before
    lines[#lines + 1] = line:gsub("^mkdir: ", "")
  end
  process.stderr:close()
  local code, signal = process:wait()
  if code == 0 and not signal then
    return true
  end
  return nil, #lines > 0 and table.concat(lines, "; ") or "mkdir was ended by " .. tostring(signal)
end

local function write(path, text)
  local file, problem = io.open(path, "w")
  local ok = file
  if file then
    ok, problem = file:write(text)
    local is_closed, why = file:close() -- a full disk shows here
    ok, problem = ok and is_closed, problem or why
  end
  return ok, problem
end

function verb.run(_, arguments)
  if arguments[1] == "" then
    term.stop(2, "new: the name of the folder is empty; give one, as in: holt new shop")
  end
  local folder = arguments[1]:gsub("(.)/+$", "%1")
  for _, file in ipairs(templates) do
    local path = folder .. "/" .. file.path
    if exists(path) then
      term.stop(1, "%s exists already, and nothing was written; choose another folder", path)
    end
  end
  local ok, problem = make_folders({ folder, folder .. "/spec" })
  if not ok then
    term.stop(1, "cannot make the folder %s: %s", folder, problem)
  end
  local name = (core.real_path(folder) or folder):match("[^/]+$") or "holt"
  for _, file in ipairs(templates) do
    local path = folder .. "/" .. file.path
    ok, problem = write(path, (file.text:gsub("PROJECT", function()
      return name
    end)))
    if not ok then
      term.stop(1, "cannot write %s: %s", path, problem)
    end
    term.print(path)
  end
  local word = folder:find("[^%w%._/-]") and shell.quote(folder) or folder
  term.note("next: %sholt test", folder ~= "." and "cd " .. word .. " && " or "")
  return 0
end

return verb
