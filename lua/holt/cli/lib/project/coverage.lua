--- The report of `holt test --coverage`, from the counters that runtime/scripting/script/coverage.c leaves in a folder.
-- @module holt.cli.lib.project.coverage
local code_lines = require("holt.cli.lib.project.code_lines")
local core = require("holt.core")
local file = require("holt.file")
local paths = require("holt.util.paths")
local term = require("holt.cli.lib.term")
local text = require("holt.util.text")

local M = {}

local COUNTER_BYTES = 8
local RANGES_MAX = 8 -- The table names so many ranges of missed lines for a file.
local LEFT_OUT = { "_spec%.lua$", "/%.busted$", "/spec/", "^/tests?/", "/lua/holt/", "/share/lua/5%.4/" }

---@class holt.cli.CoveredFile
---@field path string
---@field name string The path within the project.
---@field lines { number: integer, hits: integer }[]
---@field covered integer The number of lines that ran.

---Make a folder for the counters, which is removed when the result is closed.
---@return { path: string }
function M.folder()
  local reserved = os.tmpname()
  local path = reserved .. ".coverage"
  assert(file.mkdir(path))
  return setmetatable({ path = path }, { __close = function()
    for _, name in ipairs(file.list(path) or {}) do
      os.remove(path .. "/" .. name)
    end
    os.remove(path)
    os.remove(reserved)
  end })
end

-- Returns nil for a file that is not the project's own code.
local function name_in_project(path, specs)
  local root = assert(core.real_path(".")):gsub("/$", "") .. "/"
  if path:sub(1, #root) ~= root or specs[path] then
    return nil
  end
  for _, pattern in ipairs(LEFT_OUT) do
    if path:sub(#root):find(pattern) then
      return nil
    end
  end
  return path:sub(#root + 1)
end

---@return holt.cli.CoveredFile|nil
local function read_counters(bytes, specs)
  local count = #bytes >= COUNTER_BYTES and string.unpack("I8", bytes) or 0
  if count == 0 then -- The process was killed while it made the file.
    return nil
  end
  local path, text_at = string.unpack("z", bytes, (count + 1) * COUNTER_BYTES + 1)
  local name = name_in_project(path, specs)
  if not name or paths.read(path) ~= bytes:sub(text_at) then
    return nil
  end
  local source = text.read_lua(path)
  local chunk = source and load(source, "@" .. path, "t")
  if not chunk then
    return nil
  end
  local can_run, lines, covered = code_lines(chunk), {}, 0
  for number = 1, count do
    if can_run[number] then
      local hits = string.unpack("I8", bytes, number * COUNTER_BYTES + 1)
      lines[#lines + 1] = { number = number, hits = hits }
      covered = covered + math.min(hits, 1)
    end
  end
  return { path = path, name = name, lines = lines, covered = covered }
end

---The files below the current folder that ran with the text that they have now, sorted by name.
---@param folder string
---@param spec_paths string[] These files are specs, whatever their names are.
---@return holt.cli.CoveredFile[]
function M.collect(folder, spec_paths)
  local specs, files = {}, {}
  for _, path in ipairs(spec_paths) do
    specs[core.real_path(path) or path] = true
  end
  for _, name in ipairs(assert(file.list(folder))) do
    files[#files + 1] = read_counters(assert(paths.read(folder .. "/" .. name)), specs)
  end
  table.sort(files, function(a, b) return a.name < b.name end)
  return files
end

---@param files holt.cli.CoveredFile[]
---@return string
function M.lcov(files)
  local out = {}
  for _, one in ipairs(files) do
    out[#out + 1] = ("TN:\nSF:%s\n"):format(one.path)
    for _, line in ipairs(one.lines) do
      out[#out + 1] = ("DA:%d,%d\n"):format(line.number, line.hits)
    end
    out[#out + 1] = ("LF:%d\nLH:%d\nend_of_record\n"):format(#one.lines, one.covered)
  end
  return table.concat(out)
end

local function missed_ranges(lines)
  local ranges, first = {}, nil
  for _, line in ipairs(lines) do
    if line.hits > 0 then
      first = nil
    elseif first then
      ranges[#ranges] = first .. "-" .. line.number
    else
      first = line.number
      ranges[#ranges + 1] = tostring(first)
    end
  end
  if #ranges > RANGES_MAX then
    return table.concat(ranges, " ", 1, RANGES_MAX) .. " ..."
  end
  return table.concat(ranges, " ")
end

-- It rounds down, so 100 % means every line.
local function percent(covered, count)
  return ("%.1f %%"):format(covered * 1000 // count / 10)
end

---@param files holt.cli.CoveredFile[]
---@param stream 1|2 Where the table will be printed.
---@return string
function M.table(files, stream)
  if #files == 0 then
    return "coverage: the specs ran no script or module below this directory"
  end
  local rows = { { "FILE", "LINES", "RAN", "COVERED", "MISSED" } }
  local count, covered, width = 0, 0, #"total"
  for _, one in ipairs(files) do
    local name = term.safe(stream, one.name)
    rows[#rows + 1] = { name, #one.lines, one.covered, percent(one.covered, #one.lines), missed_ranges(one.lines) }
    count, covered = count + #one.lines, covered + one.covered
    width = math.max(width, utf8.len(name) or #name)
  end
  rows[#rows + 1] = { "total", count, covered, percent(covered, count), "" }
  local out = {}
  for i, row in ipairs(rows) do
    local padding = (" "):rep(width - (utf8.len(row[1]) or #row[1]))
    out[i] = ("%s%s  %5s  %5s  %7s  %s"):format(row[1], padding, table.unpack(row, 2)):gsub(" +$", "")
  end
  return table.concat(out, "\n")
end

return M
