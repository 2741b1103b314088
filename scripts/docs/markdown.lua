--- Annotations as Markdown: classes, functions, options and events. Pure.
local annotations = require("scripts.docs.annotations")

local M = {}

-- How the text calls an object of a class, where that is not the class's last word.
local VARIABLES = {
  ["holt.Container"] = "object",
  ["holt.Emitter"] = "events",
  ["holt.JournalEvents"] = "log.events",
  ["holt.NodeEvents"] = "node.events",
  ["holt.Shared"] = "object",
  ["holt.Txn"] = "t",
}

---@class holt.DocsIndex
---@field places table<string, string> Pages and anchors of classes, by name.
---@field aliases table<string, table>
---@field paths table<string, string> "holt.log" by the class behind it.

---@param name string "holt.SharedEmitter"
---@return string
function M.title(name)
  return (name:gsub("^holt%.", ""))
end

---The anchor that a heading gets.
---@param heading string
---@return string
function M.anchor(heading)
  return (heading:lower():gsub("[^%w%s_-]", ""):gsub("%s", "-"))
end

local function in_cell(text)
  return (text:gsub("|", "\\|"))
end

-- The first heading of a page.
local function title_of(path)
  local file <close> = assert(io.open(path))
  return file:read("a"):match("%f[^\n%z]# ([^\n]+)")
end

---Text of a description: paths of pages become links with their titles.
---@param text string|nil
---@return string
function M.text(text)
  return ((text or ""):gsub("docs/([%w_/-]+%.md)", function(page)
    return ("[%s](%s)"):format(title_of("docs/" .. page), page:match("^reference/(.+)$") or "../" .. page)
  end))
end

-- The parts of a type, between the "|" that are in no brackets.
local function alternatives(type)
  local list, depth, from = {}, 0, 1
  if type:find("^fun%(") then -- what follows it are its results
    return { type }
  end
  for at = 1, #type do
    local sign = type:sub(at, at)
    if sign:find("[%(%{<]") then
      depth = depth + 1
    elseif sign:find("[%)%}>]") then
      depth = depth - 1
    elseif sign == "|" and depth == 0 then
      list[#list + 1] = type:sub(from, at - 1)
      from = at + 1
    end
  end
  list[#list + 1] = type:sub(from)
  return list
end

---A class with a link to its place.
---@param index holt.DocsIndex
---@param name string
---@param page string The page that it is for.
---@return string
function M.link(index, name, page)
  local place = index.places[name]
  if not place then
    return "`" .. name .. "`"
  end
  return ("[%s](%s)"):format(M.title(name), place.page == page and "#" .. place.anchor or place.page .. "#" .. place.anchor)
end

---A type, with links to classes.
---@param index holt.DocsIndex
---@param type string
---@param page string The page that it is for.
---@return string
function M.type(index, type, page)
  local parts, plain = {}, {}
  local function flush()
    if #plain > 0 then
      parts[#parts + 1] = "`" .. table.concat(plain, "` or `") .. "`"
      plain = {}
    end
  end
  for _, part in ipairs(alternatives(type)) do
    local name, rest = part:match("^(holt%.%u%w*)([%[%]%?]*)$")
    local inner = part:match("^%((.*)%)%[%]$")
    if inner then
      flush()
      parts[#parts + 1] = ("list of (%s)"):format(M.type(index, inner, page))
    elseif name then
      flush()
      parts[#parts + 1] = (rest:find("[]", 1, true) and "list of " or "") .. M.link(index, name, page)
    else
      plain[#plain + 1] = part
    end
  end
  flush()
  return table.concat(parts, " or ")
end

--- Functions ------------------------------------------------------------------------------------------------------------

---How a function is called: "map:get", "holt.log.info".
---@param index holt.DocsIndex
---@param item table
---@return string
function M.call(index, item)
  if item.sign == "." then
    return (index.paths[item.class] or item.receiver) .. "." .. item.name
  end
  return M.variable(item.class) .. ":" .. item.name
end

---@param class string
---@return string
function M.variable(class)
  return VARIABLES[class] or class:match("%u%l+$"):lower()
end

local function heading(index, item)
  local names, known = {}, {}
  for _, param in ipairs(item.params) do
    known[param.name] = param
  end
  for i, name in ipairs(item.parameters) do
    names[i] = name .. (known[name] and known[name].is_optional and "?" or "")
  end
  return ("%s(%s)"):format(M.call(index, item), table.concat(names, ", "))
end

local function parameter_lines(lines, index, item, page)
  local plain = {}
  local function flush()
    if #plain > 0 then
      lines[#lines + 1] = "- " .. table.concat(plain, ", ")
      plain = {}
    end
  end
  for _, param in ipairs(item.params) do
    local alias = index.aliases[param.type]
    local type = alias and not alias.type and "one of the events below" or M.type(index, alias and alias.type or param.type, page)
    local words = ("`%s`: %s"):format(param.name, type)
    if param.description then
      flush()
      lines[#lines + 1] = ("- %s. %s"):format(words, M.text(param.description))
    else
      plain[#plain + 1] = words
    end
  end
  flush()
end

local function result_lines(lines, index, item, page)
  local results, first, second = {}, item.returns[1], item.returns[2]
  local fails = second and (second.type:find("holt.Error", 1, true) or (second.type == "any" and first.type:find("|nil$")))
  local codes = ""
  for _, result in ipairs(item.returns) do
    local type = result.type
    if fails then
      type = type:gsub("|nil$", ""):gsub("|holt%.Error$", "")
    end
    if type == "holt.Error?" and result.name == "err" then
      codes = result.description and ": " .. result.description:gsub("[%l_]+", "`%0`") or ""
    elseif type ~= "self" and result.name ~= "self" then
      local name = result.name and result.name ~= "..." and type ~= "true" and ("`%s`: "):format(result.name) or ""
      local words = result.description and (" (%s)"):format(M.text(result.description):gsub("%.$", "")) or ""
      results[#results + 1] = name .. M.type(index, type, page) .. words
    end
  end
  if #results > 0 or fails then
    lines[#lines + 1] = "- returns " .. (#results > 0 and table.concat(results, ", ") or "itself")
  end
  if fails then
    lines[#lines + 1] = "- or nil and an error" .. codes
  end
end

-- The events that a function listens to.
local function event_lines(lines, index, item)
  for _, param in ipairs(item.params) do
    local alias = index.aliases[param.type]
    if alias and item.name == "on" then
      table.move({ "", "| event | the handler gets | |", "|---|---|---|" }, 1, 3, #lines + 1, lines)
      for _, value in ipairs(alias.values) do
        local gets, words = (value.description or ""):match("^(%b())%s*(.*)$")
        gets = (gets or "()"):sub(2, -2)
        gets = gets ~= "" and "`" .. gets .. "`" or ""
        lines[#lines + 1] = ("| `%s` | %s | %s |"):format(value.value, gets, in_cell(M.text(words or value.description)))
      end
    end
  end
end

---@param index holt.DocsIndex
---@param item table
---@param page string
---@return string[] lines
function M.func(index, item, page)
  local lines = { "### " .. heading(index, item), "", M.text(item.description), "" }
  parameter_lines(lines, index, item, page)
  result_lines(lines, index, item, page)
  event_lines(lines, index, item)
  lines[#lines + 1] = ""
  return lines
end

--- Fields ----------------------------------------------------------------------------------------------------------------

---A description and the default that it ends with.
---@param description string|nil
---@return string words
---@return string|nil default
function M.split_default(description)
  local words, default = (" " .. (description or "")):match("^(.-)%s*Default:?%s+(.+)%.$")
  if not words or default:find(". ", 1, true) then
    return description or "", nil
  end
  return words:match("^%s*(.-)$"), default
end

---Fields as a table.
---@param index holt.DocsIndex
---@param fields table[]
---@param page string
---@return string[] lines
function M.fields(index, fields, page)
  local has_default = false
  for _, field in ipairs(fields) do
    has_default = has_default or select(2, M.split_default(field.description)) ~= nil
  end
  local lines = has_default and { "| | type | default | |", "|---|---|---|---|" } or { "| | type | |", "|---|---|---|" }
  for _, field in ipairs(fields) do
    local words, default = M.split_default(field.description)
    lines[#lines + 1] = ("| `%s` | %s |%s %s |"):format(field.name, in_cell(M.type(index, field.type, page)),
      has_default and (" %s |"):format(in_cell(M.text(default))) or "", in_cell(M.text(words)))
  end
  lines[#lines + 1] = ""
  return lines
end

---Classes in a type that an index does not have.
---@param index holt.DocsIndex
---@param type string
---@return string[]
function M.unknown(index, type)
  local list = {}
  for name in annotations.names(type) do
    if not index.places[name] and not index.aliases[name] then
      list[#list + 1] = name
    end
  end
  return list
end

return M
