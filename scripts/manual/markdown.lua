--- Annotations as Markdown: classes, functions, options and events. Pure.
local lists = require("holt.util.lists")

local M = {}

-- How the text calls an object of a class, where that is not the class's last word.
local VARIABLES = {
  ["holt.Container"] = "object",
  ["holt.Emitter"] = "events",
  ["holt.JournalEvents"] = "log.events",
  ["holt.NodeEvents"] = "node.events",
  ["holt.Postgres"] = "db",
  ["holt.PostgresSession"] = "session",
  ["holt.PostgresTransaction"] = "tx",
  ["holt.Run"] = "w",
  ["holt.Scenario"] = "s",
  ["holt.Shared"] = "object",
  ["holt.StandIn"] = "server",
  ["holt.Stdin"] = "holt.stdin",
  ["holt.Txn"] = "t",
}

-- The type that a name has unless a page says otherwise. The index of the reference lists these names.
M.USUAL = {
  { type = "number", words = "seconds", "timeout", "seconds", "ttl", "wait", "delay", "visibility", "within", "request_timeout" },
  { type = "string", words = "a string",
    "name", "id", "text", "bytes", "path", "subject", "pattern", "event", "field", "address", "lease", "tenant", "prefix", "payload",
    "topic", "url", "hash", "code", "message", "format", "error", "script", "node", "group", "worker", "digest", "trace_id" },
  { type = "integer", words = "an integer", "count", "limit", "fence", "revision", "sequence", "size", "position", "attempts", "most",
    "concurrency", "priority", "workers", "max_bytes" },
  { type = "boolean", words = "a boolean", "closed", "stale", "force", "linearizable", "is_…", "has_…" },
  { type = "function", words = "a function", "f" },
  { type = "any", words = "any value", "key", "value", "expected", "item", "body", "result", "input", "why", "..." },
}

-- Errors that many calls share. The page of clusters lists them.
M.SHARED_ERRORS = {
  { title = "write errors", "no_quorum", "unknown", "timeout", "closed" },
  { title = "read errors", "no_quorum", "timeout", "closed" },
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

local function is_usual(name, type)
  for _, usual in ipairs(M.USUAL) do
    if usual.type == type then
      return lists.find(usual, (name:gsub("^is_.+", "is_…"):gsub("^has_.+", "has_…"))) ~= nil
    end
  end
  return false
end

-- The description of an argument or field, without the "Seconds." that its usual type says.
local function without_unit(item)
  local words = item.description and is_usual(item.name, item.type) and item.description:gsub("^Seconds%.%s*", "") or item.description
  return words ~= "" and words or nil
end

local function is_plain(type)
  return type:find("^%l+%??$") ~= nil or type == "T"
end

---Words as code, joined by commas.
---@param words string[]
---@return string
function M.codes(words)
  return "`" .. table.concat(words, "`, `") .. "`"
end

-- The heading of a page that has this anchor; without an anchor, the first heading.
local function title_of(path, anchor)
  local file <close> = assert(io.open(path))
  for heading in file:read("a"):gmatch("%f[^\n%z]#+ ([^\n]+)") do
    if anchor == "" or anchor == "#" .. M.anchor(heading) then
      return heading
    end
  end
  error(("%s has no heading %s"):format(path, anchor))
end

---A description without the summaries of other pages. After "See", the path of a section and a colon, the rest of the paragraph
---repeats that section for editors. The reference only refers to the section.
---@param text string|nil
---@return string
local function without_summaries(text)
  return ((text or ""):gsub("(See docs/[%w_/.#-]+): [^\n]+", "%1."))
end

---Text of a description: paths of pages and of their sections become links with their titles.
---@param text string|nil
---@return string
function M.text(text)
  return (without_summaries(text):gsub("docs/([%w_/-]+%.md)(#?[%w_-]*)", function(page, anchor)
    local target = page:match("^reference/(.+)$") or "../" .. page
    return ("[%s](%s%s)"):format(title_of("docs/" .. page, anchor), target, anchor)
  end))
end

-- The parts of a type, between the separators that are in no brackets.
local function split(type, separator)
  local list, depth, from = {}, 0, 1
  for at = 1, #type do
    local sign = type:sub(at, at)
    if sign:find("[%(%{<]") then
      depth = depth + 1
    elseif sign:find("[%)%}>]") then
      depth = depth - 1
    elseif sign == separator and depth == 0 then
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

-- The type behind an alias; of one that lists its values, these values.
local function resolve(index, type)
  local alias = index.aliases[type]
  if not alias or alias.type then
    return alias and alias.type or type
  end
  local values = {}
  for i, value in ipairs(alias.values) do
    values[i] = '"' .. value.value .. '"'
  end
  return table.concat(values, "|")
end

-- A type as code. Its fields and parameters lose their usual types.
local function as_code(type)
  type = type:gsub("|nil$", "?"):gsub("([%w_.]+)(%??): (%l+)%f[, )\0]", function(name, optional, plain)
    return is_usual(name, plain) and name .. optional or nil
  end)
  return "`" .. type:gsub("holt%.(%u)", "%1") .. "`"
end

---The fields of a table's type, each as code.
---@param fields string "wait?: number, worker?: string"
---@return string
function M.inline_fields(fields)
  local parts = split(fields, ",")
  for i, part in ipairs(parts) do
    parts[i] = as_code(part:match("%S.*"))
  end
  return table.concat(parts, ", ")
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
      parts[#parts + 1] = as_code(table.concat(plain, "|"))
      plain = {}
    end
  end
  for _, part in ipairs(type:find("^fun%(") and { type } or split(type, "|")) do -- the results of a function end the type
    part = resolve(index, part)
    local name, rest = part:match("^(holt%.%u%w*)([%[%]%?]*)$")
    local inner = part:match("^%((.*holt%..*)%)%[%]$")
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

-- The class of an argument that has no description and no other type: the heading links to it.
local function place_of(index, param)
  return param and not param.description and index.places[param.type]
end

-- How a heading shows options that have nothing but a timeout, by their type.
local TIMEOUTS = { ["{ timeout?: number }"] = "{timeout}", ["holt.Timeout"] = "{timeout}|seconds" }

local function timeout_form(param)
  return param and param.name == "options" and TIMEOUTS[param.type]
end

local function heading(index, item, page)
  local names = {}
  for i, name in ipairs(item.parameters) do
    local param = lists.find_by(item.params, "name", name)
    local link = place_of(index, param) and M.link(index, param.type, page):gsub("^%b[]", "[" .. name .. "]")
    names[i] = (link or timeout_form(param) or name) .. (param and param.is_optional and "?" or "")
  end
  return ("%s(%s)"):format(M.call(index, item), table.concat(names, ", "))
end

local function is_event_name(index, param)
  local alias = index.aliases[param.type]
  return alias and not alias.type
end

-- What there is to say about an argument, if it has a description or another type than the usual one.
local function argument_sentence(index, param, page)
  local description = without_unit(param)
  local words = description and " " .. M.text(description) or ""
  local options = param.name == "options" and param.type:match("^{ (.*) }$")
  if timeout_form(param) then
    local text = description and M.text(description):gsub("^Default:", "Default timeout:")
    return text and (text:find("^Default timeout") and text or "`timeout`: " .. text)
  elseif options then
    return ("Options: %s.%s"):format(M.inline_fields((options:gsub("%?:", ":"))), words)
  elseif is_usual(param.name, param.type) or param.type == "T" or is_event_name(index, param) or place_of(index, param) then
    return description and ("`%s`:%s"):format(param.name, words)
  end
  return (description and "`%s` (%s):%s" or "`%s`: %s.%s"):format(param.name, M.type(index, param.type, page), words)
end

---What three or more functions of a class say about an argument, unless another function has that argument and says nothing.
---@param index holt.DocsIndex
---@param functions table[]
---@param page string
---@return string[] sentences
function M.common_arguments(index, functions, page)
  local counts, is_excluded, common = {}, { options = true }, {}
  for _, item in ipairs(functions) do
    for _, param in ipairs(item.params) do
      local sentence = argument_sentence(index, param, page)
      if sentence then
        counts[sentence] = (counts[sentence] or 0) + 1
        common[#common + 1] = counts[sentence] == 3 and { name = param.name, sentence = sentence } or nil
      else
        is_excluded[param.name] = true
      end
    end
  end
  local kept = {}
  for _, argument in ipairs(common) do
    kept[#kept + 1] = not is_excluded[argument.name] and argument.sentence or nil
    is_excluded[argument.name] = true
  end
  return kept
end

-- Whether a description names the results: "Whether it runs.", "Close it. False if it was closed.", "Returns its hash."
local function names_results(description)
  local first = description:match("^%a*")
  return lists.find({ "Whether", "The", "A", "How", "What", "Where", "All", "Seconds" }, first)
    or description:find("[Rr]eturns? ") or description:find("False[ :]") or description:find("^Iterate")
end

local function errors_sentence(codes, page)
  for _, shared in ipairs(M.SHARED_ERRORS) do
    local others = lists.filter(codes, function(code)
      return not lists.find(shared, code)
    end)
    if #codes - #others == #shared then
      local link = ("[%s](%s#errors)."):format(shared.title, page == "cluster.md" and "" or "cluster.md")
      return #others > 0 and ("Errors: %s, %s"):format(M.codes(others), link) or link:gsub("%l", string.upper, 1)
    end
  end
  return #codes > 0 and ("Errors: %s."):format(M.codes(codes)) or "Can fail."
end

---The description of a result, and the codes that it ends with: "The sender; or the error: timeout, closed."
---@param result table
---@return string|nil words
---@return string codes
local function split_errors(result)
  local description = (result.description or ""):gsub("%.$", "")
  if result.name == "err" then
    return nil, description
  end
  local words, codes = description:match("^(.-)[;,]? ?[Oo]r the error:?([%l_, ]*)$")
  words = words or description
  return words ~= "" and M.text(words):gsub("^%u%f[%l ]", string.lower) or nil, codes or ""
end

---A result in the sentence "Returns …". A description such as "the names" replaces its name and its type.
---@param index holt.DocsIndex
---@param result { name?: string, type: string, words?: string }
---@param page string
---@return string
local function result_phrase(index, result, page)
  local type, words = result.type, result.words
  if words and lists.find({ "the", "a", "its", "their", "what", "why", "whether" }, words:match("^%l+")) then
    return words
  end
  local has_name = result.name and result.name ~= "..." and type ~= "true"
  local is_named = has_name and (is_plain(type) or words and not type:find("holt%."))
  return (is_named and "`" .. result.name .. "`" or M.type(index, type, page)) .. (words and " (" .. words .. ")" or "")
end

local function add_results(sentences, index, item, page)
  local results, codes, is_simple, first, second = {}, {}, true, item.returns[1], item.returns[2]
  local fails = second and first.type ~= "nil"
    and (second.type:find("holt.Error", 1, true) or second.name == "err" or (second.type == "any" and first.type:find("|nil$")))
  for _, result in ipairs(item.returns) do
    local type = fails and result.type:gsub("|nil$", ""):gsub("|holt%.Error$", "") or result.type
    local words, named = split_errors(result)
    for code in named:gmatch("[%l_]+") do
      codes[#codes + 1] = code
    end
    if type == "self" or result.name == "self" then
      results[#results + 1] = fails and "itself" or nil
    elseif not (fails and result.name == "err") then
      results[#results + 1] = result_phrase(index, { name = result.name, type = type, words = words }, page)
      is_simple = is_simple and not words and (is_plain((type:gsub("|nil$", ""))) or type:find("^fun%(%): [%l, |?]+$"))
    end
  end
  local is_only_true = fails and #results == 1 and results[1] == "`true`"
  if #results > 0 and not is_only_true and not (is_simple and names_results(without_summaries(item.description))) then
    sentences[#sentences + 1] = "Returns " .. table.concat(results, #results == 2 and " and " or "; ") .. "."
  end
  sentences[#sentences + 1] = fails and errors_sentence(codes, page) or nil
end

-- The events that a function listens to, each with the arguments of its handler.
local function event_lines(lines, index, item)
  for _, param in ipairs(item.name == "on" and item.params or {}) do
    for _, value in ipairs(is_event_name(index, param) and index.aliases[param.type].values or {}) do
      local gets, words = (value.description or ""):match("^(%b())%s*(.*)$")
      lines[#lines + 1] = ("- `%s%s`: %s"):format(value.value, gets or "()", M.text(words or value.description))
    end
  end
end

---@param index holt.DocsIndex
---@param item table
---@param page string
---@param common string[] Sentences about arguments that stand above all functions of the class.
---@return string[] lines
function M.func(index, item, page, common)
  local sentences = {}
  for _, param in ipairs(item.params) do
    local sentence = argument_sentence(index, param, page)
    sentences[#sentences + 1] = not lists.find(common, sentence) and sentence or nil
  end
  add_results(sentences, index, item, page)
  local lines = { "### " .. heading(index, item, page), "", M.text(item.description), "", table.concat(sentences, " "), "" }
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

-- The type that the first words of a description imply.
local OPENINGS = { Whether = "boolean", Seconds = "number", ["How many"] = "integer", ["The number of"] = "integer" }

local function is_implied(field)
  for words, type in pairs(OPENINGS) do
    if field.type == type and (field.description or ""):find("^" .. words .. " ") then
      return true
    end
  end
  return false
end

---What stands in brackets behind the name of a field: its default, and its type unless the name, default or description shows that.
---@param index holt.DocsIndex
---@param field table
---@param page string
---@return string[] notes
function M.notes(index, field, page)
  local _, default = M.split_default(field.description)
  local is_literal = default and (default:find('^[%d"]') or default == "true" or default == "false")
  local is_shown = is_literal and is_plain(field.type) or is_implied(field)
  local notes = {}
  notes[1] = not is_shown and not is_usual(field.name, field.type) and M.type(index, field.type, page) or nil
  notes[#notes + 1] = default and (is_literal and "default " or "default: ") .. M.text(default)
  return notes
end

---A field as an item of a list.
---@param field table
---@param notes string[]
---@return string
function M.field(field, notes)
  local words = M.text((M.split_default(without_unit(field))))
  local brackets = #notes > 0 and " (" .. table.concat(notes, "; ") .. ")" or ""
  return ("- `%s`%s%s"):format(field.name, brackets, words ~= "" and ": " .. words or "")
end

---Fields as a list. Neighbours with the same description, or with none, share an item.
---@param index holt.DocsIndex
---@param fields table[]
---@param page string
---@return string[] lines
function M.fields(index, fields, page)
  local lines, before = {}, "-"
  for i, field in ipairs(fields) do
    local notes = M.notes(index, field, page)
    if fields[i + 1] and without_unit(fields[i + 1]) == without_unit(field) then
      before = before .. M.field({ name = field.name }, notes):sub(2) .. ","
    else
      lines[#lines + 1], before = before .. M.field(field, notes):sub(2), "-"
    end
  end
  lines[#lines + 1] = ""
  return lines
end

return M
