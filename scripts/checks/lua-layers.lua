--- For scripts/check-includes: a module of lua/holt/ requires only modules of its own row and of earlier ones, and never in a cycle.
-- Nor do two folders with the same parent use each other, be it by way of other folders or of the files beside them.
--
-- A module requires every module that it names in a string: so `require`, `pcall(require, …)`, a lazy wrapper, a table of names and
-- `package.loaded[…]` all count. `"holt.folder." .. name` counts as every module below that folder. Comments do not count, nor does
-- code within a string, which runs in another process; but a module that such code requires must exist.

local NATIVE = { ["holt.core"] = true } -- in C, below all layers

---Call `visit` for each string of Lua source, with the code between the string before and this one.
---@param text string
---@param visit fun(value: string|nil, before: string, after: string, at: integer) At the end once more, without a value.
local function each_string(text, visit)
  local at, before = 1, ""
  while true do
    local first = text:match("^[^\"'%[%-]*()", at)
    if first > #text then
      return visit(nil, before .. text:sub(at), "", #text)
    end
    local is_comment = text:find("^%-%-", first) ~= nil
    local level, inner = text:match("^%[(=*)%[()", is_comment and first + 2 or first)
    local mark, last, value = text:sub(first, first), first, nil
    before = before .. text:sub(at, first - 1)
    if level then
      last = select(2, text:find("]" .. level .. "]", inner, true)) or #text
      value = not is_comment and text:sub(inner, last - #level - 2) or nil
    elseif is_comment then
      last = text:find("\n", first, true) or #text
    elseif mark == '"' or mark == "'" then
      repeat
        last = text:find("[\\" .. mark .. "]", last + (text:sub(last, last) == "\\" and 2 or 1)) or #text
      until text:sub(last, last) == mark or last == #text
      value = text:sub(first + 1, last - 1)
    else
      before = before .. mark
    end
    if value then
      visit(value, before, text:sub(last + 1, last + 20), first)
      before = ""
    end
    at = last + 1
  end
end

---@class holt.check.Module
---@field name string
---@field path string
---@field text string
---@field row? integer
---@field requires { module: holt.check.Module, place: string }[]

---Fill in `module.requires`.
---@param module holt.check.Module
---@param modules table<string|integer, holt.check.Module> In order, and by name.
---@param complain fun(format: string, ...)
local function find_requires(module, modules, complain)
  each_string(module.text, function(value, before, after, at)
    if not (before .. (value or "")):find("holt", 1, true) then
      return
    end
    local function place()
      return ("%s:%d"):format(module.path, select(2, module.text:sub(1, at):gsub("\n", "")) + 1)
    end
    local function add(other)
      if other ~= module then
        table.insert(module.requires, { module = other, place = place() })
      end
    end
    local function must_exist(name)
      if name:find("^holt%.") and not modules[name] and not NATIVE[name] then
        complain("%s: there is no module %s", place(), name)
      end
    end
    if before:find("package%.loaded%.holt%f[^%w_]") then
      add(modules.holt)
    end
    if not value then
      return
    end
    local tail = before:sub(-40)
    local is_loaded = tail:find("require%s*[(,]?%s*$") or tail:find("package%.loaded%[%s*$") or tail:find("lazy[%w_]*%(%s*$")
    if value:find("^holt%.") and after:find("^%s*%.%.") and (is_loaded or value:find("^holt%..+%.$")) then
      for _, other in ipairs(modules) do
        if other.name:sub(1, #value) == value then
          add(other)
        end
      end
    elseif modules[value] and (is_loaded or module.name:sub(1, #value + 1) ~= value .. ".") then -- a file names its part in messages
      add(modules[value])
    elseif is_loaded then
      must_exist(value)
    end
    for name in value:gmatch("require%s*%(?%s*\\?[\"']([%w_.]+)") do
      must_exist(name)
    end
  end)
end

---Complain of one cycle for each require that closes one, by depth-first search.
---@param modules holt.check.Module[]
---@param complain fun(format: string, ...)
local function find_cycles(modules, complain)
  local path, depth_of, is_done = {}, {}, {}
  local function visit(module)
    path[#path + 1] = module.name
    depth_of[module] = #path
    for _, edge in ipairs(module.requires) do
      if depth_of[edge.module] then
        complain("%s: a cycle: %s -> %s", edge.place, table.concat(path, " -> ", depth_of[edge.module]), edge.module.name)
      elseif not is_done[edge.module] and edge.module.row == module.row then -- a cycle across rows has a require that points up
        visit(edge.module)
      end
    end
    path[#path], depth_of[module], is_done[module] = nil, nil, true
  end
  for _, module in ipairs(modules) do
    if not is_done[module] then
      visit(module)
    end
  end
end

---Where two paths part: the file or folder of each that lies in their deepest common folder. A folder ends with a slash.
---@param a string
---@param b string
---@return string
---@return string
local function siblings(a, b)
  local common = 0
  for position in a:gmatch("()/") do
    local slash = position --[[@as integer]]
    if a:sub(1, slash) == b:sub(1, slash) then
      common = slash
    end
  end
  local parent = a:sub(1, common)
  return parent .. a:match("^[^/]+/?", common + 1), parent .. b:match("^[^/]+/?", common + 1)
end

---@alias holt.check.Use { to: string, place: string }

---The shortest way from `start` to each file or folder that it uses, by breadth-first search.
---@param uses table<string, holt.check.Use[]>
---@param start string
---@return table<string, string> ways In words.
local function ways_from(uses, start)
  local ways, queue = { [start] = "" }, { start }
  for _, from in ipairs(queue) do
    for _, use in ipairs(uses[from] or {}) do
      if not ways[use.to] then
        ways[use.to] = ("%s\n  %s uses %s"):format(ways[from], use.place, use.to)
        queue[#queue + 1] = use.to
      end
    end
  end
  return ways
end

---Complain of each two folders that use each other.
---@param modules holt.check.Module[]
---@param complain fun(format: string, ...)
local function find_folder_cycles(modules, complain)
  local uses, folders = {}, {}
  for _, module in ipairs(modules) do
    for _, edge in ipairs(module.requires) do
      local points_up = module.row and edge.module.row and edge.module.row > module.row -- That has its own complaint.
      if not points_up then
        local from, to = siblings(module.path, edge.module.path)
        if not uses[from] and from:find("/$") then
          folders[#folders + 1] = from
        end
        uses[from] = uses[from] or {}
        table.insert(uses[from], { to = to, place = edge.place })
      end
    end
  end
  local ways = {}
  for i, folder in ipairs(folders) do
    ways[folder] = ways_from(uses, folder)
    for _, earlier in ipairs({ table.unpack(folders, 1, i - 1) }) do
      if ways[earlier][folder] and ways[folder][earlier] then
        complain("a cycle of folders: %s and %s%s%s", earlier, folder, ways[earlier][folder], ways[folder][earlier])
      end
    end
  end
end

---@param rows string[][] Of the table: the folders and files of a layer, and a description.
---@param sources { path: string, text: string }[]
---@param complain fun(format: string, ...)
return function(rows, sources, complain)
  local row_of, is_found, modules = {}, {}, {}
  for number, row in ipairs(rows) do
    for entry in row[1]:gmatch("`(.-)`") do
      row_of[entry] = number
    end
  end
  for i, source in ipairs(sources) do
    local entry = source.path:match("^lua/holt/([^/]+/?)")
    local name = source.path:match("^lua/(.*)%.lua$"):gsub("/init$", ""):gsub("/", ".")
    modules[i] = { name = name, path = source.path, text = source.text, row = row_of[entry], requires = {} }
    modules[name], is_found[entry] = modules[i], true
    if not row_of[entry] then
      complain("%s: %s has no layer in docs/internals/folders.md", source.path, entry)
    end
  end
  for entry in pairs(row_of) do
    if not is_found[entry] then
      complain("docs/internals/folders.md: a layer names %s, which lua/holt/ does not have", entry)
    end
  end
  for _, module in ipairs(modules) do
    find_requires(module, modules, complain)
    for _, edge in ipairs(module.requires) do
      if module.row and edge.module.row and edge.module.row > module.row then
        complain("%s: %s may not require %s, of a higher layer (see docs/internals/folders.md)", edge.place, module.name, edge.module.name)
      end
    end
  end
  find_cycles(modules, complain)
  find_folder_cycles(modules, complain)
end
