--- Mappings between a broker's topics and subjects: what the wildcards of one pattern cover takes their place in the other.
-- Pure.
-- @module holt.connector.mapping
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

---How one side writes its names.
---@class holt.Syntax
---@field separator string Between two words: "/".
---@field any string The wildcard for one word: "+".
---@field rest string The wildcard for the last words: "#".
---@field is_mqtt? boolean `rest` also covers no word, and a wildcard at the start covers no word that begins with "$".
---@field problem fun(name: string, is_pattern: boolean): string|nil What is wrong with a name or a pattern.

---@type holt.Syntax
M.SUBJECTS = {
  separator = ".",
  any = "*",
  rest = ">",
  problem = function(name, is_pattern)
    return core.subject_problem(name, is_pattern) or name:find("^_holt%.") and "subjects that begin with _holt are holt's own" or nil
  end,
}

---@type holt.Syntax
M.MQTT = {
  separator = "/",
  any = "+",
  rest = "#",
  is_mqtt = true,
  problem = function(name, is_pattern)
    local plain = is_pattern and ("/" .. name:gsub("/", "//") .. "/"):gsub("/%+/", ""):gsub("/#/$", "") or name
    if name == "" or #name > 65535 then
      return "a topic has 1 to 65535 bytes"
    elseif not utf8.len(name) or name:find("[%z\1-\31\127]") or name:find("\194[\128-\159]") then
      return "a topic is UTF-8 without control characters"
    elseif plain:find("[+#]") then
      return is_pattern and "+ must be a whole level, and # the whole last level" or "only a filter has the wildcards + and #"
    end
  end,
}

---@class holt.Mapping
---@field from string The pattern of the source.
---@field private source holt.Syntax
---@field private target holt.Syntax
---@field private from_words string[]
---@field private to_words string[]
local Mapping = {}
Mapping.__index = Mapping

---@param name string
---@param syntax holt.Syntax
---@return string[]
local function split(name, syntax)
  return lists.matches(name .. syntax.separator, "(.-)%" .. syntax.separator)
end

-- The wildcards of a pattern in their order: "1" for one word, "n" for the rest.
---@param words string[]
---@param syntax holt.Syntax
---@return string
local function wildcards(words, syntax)
  local kinds = ""
  for _, word in ipairs(words) do
    kinds = kinds .. (word == syntax.any and "1" or word == syntax.rest and "n" or "")
  end
  return kinds
end

---@param word string
---@param syntax holt.Syntax
---@return boolean
local function is_plain(word, syntax)
  return not word:find(syntax.separator, 1, true) and word ~= syntax.any and word ~= syntax.rest
end

---@param word string
---@param syntax holt.Syntax
---@return string
local function not_plain(word, syntax)
  return ("the other side cannot have the word %q, because %s %s and %s have a meaning there; name both sides in a pair")
    :format(word, syntax.separator, syntax.any, syntax.rest)
end

---@param from string
---@param to? string Default: the same words.
---@param source holt.Syntax
---@param target holt.Syntax
---@return holt.Mapping|nil mapping
---@return string? problem
function M.new(from, to, source, target)
  local problem = source.problem(from, true)
  if problem then
    return nil, problem
  end
  local from_words, to_words = split(from, source), to and split(to, target) or {}
  for i, word in ipairs(to and {} or from_words) do
    to_words[i] = word == source.any and target.any or word == source.rest and target.rest or word
    if to_words[i] == word and word ~= source.any and word ~= source.rest and not is_plain(word, target) then
      problem = not_plain(word, target)
    end
  end
  problem = problem or target.problem(table.concat(to_words, target.separator), true)
  if problem then
    return nil, problem .. (to and "" or ("; map it to a valid name explicitly: { [%q] = … }"):format(from))
  elseif wildcards(from_words, source) ~= wildcards(to_words, target) then
    return nil, ("%q must have the same wildcards, in the same order, as the pattern that is mapped to it"):format(to)
  end
  return (setmetatable({ from = from, source = source, target = target, from_words = from_words, to_words = to_words }, Mapping))
end

---The words that the wildcards of a pattern cover in a name; nil if the pattern does not cover it.
---@param pattern string[]
---@param name string
---@param syntax holt.Syntax
---@return string[]|nil
local function capture(pattern, name, syntax)
  local words, covered = split(name, syntax), {}
  if syntax.is_mqtt and name:find("^%$") and not is_plain(pattern[1], syntax) then
    return nil
  end
  for i, word in ipairs(pattern) do
    if word == syntax.rest then
      return (words[i] or syntax.is_mqtt) and table.move(words, i, #words, #covered + 1, covered) or nil
    elseif not words[i] or (word ~= syntax.any and word ~= words[i]) then
      return nil
    end
    covered[#covered + 1] = word == syntax.any and words[i] or nil
  end
  return #words == #pattern and covered or nil
end

---@param pattern string
---@param name string
---@param syntax holt.Syntax
---@return boolean
function M.covers(pattern, name, syntax)
  return capture(split(pattern, syntax), name, syntax) ~= nil
end

---The name on the other side.
---@param name string
---@return string|nil translated
---@return string? problem The mapping covers the name, and the other side cannot have it.
function Mapping:translate(name)
  local covered, target = capture(self.from_words, name, self.source), self.target
  if not covered then
    return nil
  end
  for _, word in ipairs(covered) do
    if not is_plain(word, target) then
      return nil, not_plain(word, target)
    end
  end
  local words, next_covered = {}, 1
  for _, word in ipairs(self.to_words) do
    if word == target.rest then
      table.move(covered, next_covered, #covered, #words + 1, words)
    elseif word == target.any then
      words[#words + 1], next_covered = covered[next_covered], next_covered + 1
    else
      words[#words + 1] = word
    end
  end
  local translated = table.concat(words, target.separator)
  local problem = target.problem(translated, false)
  return not problem and translated or nil, problem
end

return M
