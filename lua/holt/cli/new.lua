--- holt new NAME: the files of a small project, whose specs pass.
local core = require("holt.core")
local editor = require("holt.cli.lib.project.editor")
local exists = require("holt.util.paths").exists
local lists = require("holt.util.lists")
local manual = require("holt.cli.lib.help.manual")
local shell = require("holt.util.shell")
local starters = require("holt.cli.lib.project.starters")
local templates = require("holt.cli.lib.project.templates")
local term = require("holt.cli.lib.term")

local verb = {
  name = "new",
  usage = "holt new FOLDER [options]",
  summary = "Create a new project. The project has a script, a topology, a spec, a README, settings for busted and editors, and a "
    .. ".gitignore for keys and data. Existing files are never overwritten.",
  examples = {
    { "holt new shop && cd shop && holt test", "create the project shop, and run its specs" },
    { "holt new .", "create a project in the current directory" },
    { "holt new shop --template background", "start from the project of a tutorial" },
    { "holt new trips --from booking", "start from an example with a workflow on three members and a Python worker" },
  },
  flags = {
    { "template", value = "NAME", values = starters.TEMPLATES, help = "start from a tutorial's project: events, background or devices" },
    { "from", value = "EXAMPLE", values = { "booking" }, help = "start from a copy of this example: booking" },
  },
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

-- Write a file and print its path, or stop the verb.
local function write(path, text)
  local file, problem = io.open(path, "w")
  local ok = file
  if file then
    ok, problem = file:write(text)
    local is_closed, why = file:close() -- a full disk shows here
    ok, problem = ok and is_closed, problem or why
  end
  if not ok then
    term.stop(1, "cannot write %s: %s", path, problem)
  end
  term.print(path)
end

-- The files that the flags ask for.
---@return { path: string, text: string }[]
local function project_files(values)
  if values.template and values.from then
    term.stop(2, "new: give either --template or --from")
  elseif values.template then
    return starters.template(values.template)
  elseif values.from then
    return starters.booking()
  end
  return templates.project
end

-- The folders that these files need.
---@return string[]
local function folders_of(folder, files)
  local folders = { folder }
  for _, file in ipairs(files) do
    local parent = (folder .. "/" .. file.path):match("^(.*)/")
    if parent ~= "" and not lists.find(folders, parent) then
      folders[#folders + 1] = parent
    end
  end
  return folders
end

-- The files that set busted up, unless the project has its own.
---@return { path: string, text: string }[]
local function busted_settings(folder)
  for _, file in ipairs(templates.busted) do
    if exists(folder .. "/" .. file.path) then
      term.note("%s/%s already exists, and was not changed; to make specs wait for the start of scripts, call test.pedantic() in them",
        folder, file.path)
      return {}
    end
  end
  return templates.busted
end

-- The file that keeps keys and data out of git, unless the project has its own.
---@return { path: string, text: string }[]
local function git_settings(folder)
  local path = folder .. "/" .. templates.gitignore.path
  if exists(path) then
    term.note("%s already exists, and was not changed; make sure that it ignores keys and data: /keys/, *.keys and /data/", path)
    return {}
  end
  return { templates.gitignore }
end

local function write_editor_settings(folder)
  local path, text = folder .. "/" .. editor.FILE, editor.settings()
  if exists(path) or exists(path .. "c") then
    term.note("the editor's settings already exist, and were not changed; %s says what to add", manual.locate("docs/reference/README.md"))
  elseif not text then
    term.note("%s was left out: holt's type definitions are not installed beside this program; install the whole package of holt", path)
  else
    write(path, text)
  end
end

function verb.run(values, arguments)
  if arguments[1] == "" then
    term.stop(2, "new: the name of the folder is empty; give one, as in: holt new shop")
  end
  local folder = arguments[1]:gsub("(.)/+$", "%1")
  local files = project_files(values)
  for _, file in ipairs(files) do
    local path = folder .. "/" .. file.path
    if exists(path) then
      term.stop(1, "%s exists already, and nothing was written; choose another directory", path)
    end
  end
  local ok, problem = make_folders(folders_of(folder, files))
  if not ok then
    term.stop(1, "cannot make the folder %s: %s", folder, problem)
  end
  files = lists.joined(files, busted_settings(folder), git_settings(folder))
  local name = (core.real_path(folder) or folder):match("[^/]+$") or "holt"
  for _, file in ipairs(files) do
    local path = folder .. "/" .. file.path
    write(path, (file.text:gsub("PROJECT", function()
      return name
    end)))
  end
  write_editor_settings(folder)
  local word = folder:find("[^%w%._/-]") and shell.quote(folder) or folder
  term.note("next: %sholt test", folder ~= "." and "cd " .. word .. " && " or "")
  return 0
end

return verb
