--- For scripts/check-includes: no file includes the private header of another folder, and each module of bus/events/ includes and calls
-- only the modules that its row names.

local EVENTS = "runtime/bus/events/"
local TOP = "the files at the top"

---@alias holt.check.Text { path: string, text: string }
---@alias holt.check.Complain fun(format: string, ...)

---@param text string
---@param position integer
---@return integer
local function line_at(text, position)
  return select(2, text:sub(1, position - 1):gsub("\n", "")) + 1
end

---@param source holt.check.Text
---@param each fun(path: string, line: integer)
local function each_include(source, each)
  for position, header in ("\n" .. source.text):gmatch('()\n[ \t]*#[ \t]*include[ \t]*"([^"\n]+)') do
    each("runtime/" .. header, line_at(source.text, position --[[@as integer]]))
  end
end

---@param source holt.check.Text
---@param complain holt.check.Complain
local function check_private_headers(source, complain)
  each_include(source, function(path, line)
    local folder = path:match("^(.*/)[^/]+_impl%.h$")
    if folder and source.path:sub(1, #folder) ~= folder then
      complain("%s:%d: %s is private to its folder; use the header of that module", source.path, line, path)
    end
  end)
end

---@param source holt.check.Text
---@return string code Each line keeps its number.
local function without_comments(source)
  return (source.text:gsub("/%*.-%*/", function(comment)
    return (comment:gsub("[^\n]+", ""))
  end))
end

---@param rows string[][] Module, job, and the modules that it may use.
---@param sources holt.check.Text[]
---@param complain holt.check.Complain
local function check_event_modules(rows, sources, complain)
  local allowed = {}
  for _, row in ipairs(rows) do
    local name = row[1]:match("[%w_]+")
    local uses = { [name] = true }
    for word in row[3]:gsub("no module", ""):gmatch("[%w_]+") do
      uses[word] = true
      if not allowed[word] then
        complain("docs/ARCHITECTURE.md: the row of %s names %s, which is no module of an earlier row", name, word)
      end
    end
    allowed[name] = uses
  end

  ---@param path string
  ---@return string? module Nothing outside the folder, and for its public header.
  local function module_of(path)
    local name, separator = path:match("^" .. EVENTS .. "([%w_]+)([./])")
    if not name or path == EVENTS .. "events.h" then
      return nil
    end
    return (separator == "/" or allowed[name]) and name or TOP
  end

  local homes = {}
  for _, source in ipairs(sources) do
    if module_of(source.path) then
      for name in without_comments(source):gmatch("\n%a[%w_ *]-%f[%w_](holt_[%w_]+)%b()%s*{") do
        homes[name] = module_of(source.path)
      end
    end
  end

  for _, source in ipairs(sources) do
    local module = module_of(source.path)
    local function use(other, what, line)
      if other and not allowed[module][other] then
        complain("%s:%d: %s may not use %s: %s (see docs/ARCHITECTURE.md)", source.path, line, module, other, what)
      end
    end
    if allowed[module] then
      each_include(source, function(path, line) use(module_of(path), path, line) end)
      local code = without_comments(source)
      for position, name in code:gmatch("()%f[%w_](holt_[%w_]+)%(") do
        if homes[name] and homes[name] ~= module then
          use(homes[name], name, line_at(code, position --[[@as integer]]))
        end
      end
    elseif module and module ~= TOP then
      complain("%s: its module has no row in docs/ARCHITECTURE.md", source.path)
    end
  end
end

---@param rows string[][]
---@param sources holt.check.Text[]
---@param complain holt.check.Complain
return function(rows, sources, complain)
  for _, source in ipairs(sources) do
    check_private_headers(source, complain)
  end
  check_event_modules(rows, sources, complain)
end
