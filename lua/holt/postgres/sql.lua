--- What the text of a script does, as far as its key words show. Pure.
-- @module holt.postgres.sql
local M = {}

local COMMITS_ALWAYS = { call = true, ["do"] = true, vacuum = true, analyze = true, analyse = true, cluster = true, reindex = true }
local COMMITS_IF = { "^create index concurrently ", "^create unique index concurrently ", "^drop index concurrently ",
  "^alter table .* detach partition .* concurrently $", "^alter database .* tablespace ", "^drop database " }
local SESSION_VERBS = { set = true, listen = true, prepare = true, declare = true }
local TRANSACTION_VERBS = { begin = true, start = true, commit = true, ["end"] = true, abort = true, rollback = true }

-- The position behind the spaces and comments at `at`.
---@param text string
---@param at integer
---@return integer
local function skip_blanks(text, at)
  local depth = 0
  while true do
    local behind = text:match("^/%*()", at)
    if behind then
      depth = depth + 1
    elseif depth > 0 then
      behind = text:match("^%*/()", at)
      depth, behind = behind and depth - 1 or depth, behind or text:match("^.[^*/]*()", at)
    else
      behind = text:match("^%s+()", at) or text:match("^%-%-[^\r\n]*()", at)
    end
    if not behind then
      return at
    end
    at = behind
  end
end

-- The position behind the quoted text or name at `at`; nil if none begins there.
---@param text string
---@param at integer
---@return integer|nil
local function skip_quoted(text, at)
  if text:find("^[eE]'", at) then
    local stop = text:find("['\\]", at + 2)
    while stop and (text:sub(stop, stop) == "\\" or text:sub(stop + 1, stop + 1) == "'") do
      stop = text:find("['\\]", stop + 2)
    end
    return (stop or #text) + 1
  end
  local quote = text:match("^['\"]", at) or text:match("^%$%$", at) or text:match("^%$[%a_\128-\255][%w_\128-\255]*%$", at)
  return quote and (select(2, text:find(quote, at + #quote, true)) or #text) + 1
end

-- Each statement as its tokens in lower case, with a space behind each. "?" stands for what is quoted.
---@param text string
---@return string[]
local function outline(text)
  local statements, tokens, at = {}, {}, skip_blanks(text, 1)
  while at <= #text or tokens[1] do
    local behind = skip_quoted(text, at)
    local token = behind and "?" or text:match("^[%w_\128-\255][%w_$\128-\255]*", at) or text:match("^.", at) or ";"
    if token ~= ";" then
      tokens[#tokens + 1] = token:lower()
    elseif tokens[1] then
      statements[#statements + 1], tokens = table.concat(tokens, " ") .. " ", {}
    end
    at = skip_blanks(text, behind or at + #token)
  end
  return statements
end

---The first word of a text, in lower case.
---@param text string
---@return string
function M.verb(text)
  local word, at = text:match("^%s*(%a+)"), 0
  while not word do
    at = skip_blanks(text, at + 1)
    word = text:sub(at, at) ~= ";" and text:match("^%a*", at)
  end
  return word:lower()
end

---Whether the statement, outside a transaction, may commit a part of its work before it fails.
---@param text string
---@return boolean
function M.commits_on_its_way(text)
  local first = outline(text)[1] or ""
  for _, pattern in ipairs(COMMITS_IF) do
    if first:find(pattern) then
      return true
    end
  end
  return COMMITS_ALWAYS[first:match("^%a*")] == true
end

---Whether a statement of the text changes the session beyond its transaction.
---@param text string
---@return boolean
function M.changes_session(text)
  if not (text:find(";", 1, true) or SESSION_VERBS[M.verb(text)]) then
    return false
  end
  for _, statement in ipairs(outline(text)) do
    local verb, second = statement:match("^(%a*) ?(%a*)")
    local is_local = second == "local" or second == "transaction" or second == "constraints"
      or verb == "declare" and not statement:find(" with hold for ", 1, true)
    if SESSION_VERBS[verb] and not is_local then
      return true
    end
  end
  return false
end

---Whether a statement of the text begins or ends a transaction.
---@param text string
---@return boolean
function M.controls_transaction(text)
  for _, statement in ipairs(outline(text)) do
    if TRANSACTION_VERBS[statement:match("^%a*")] and not statement:find("^rollback.* to ") then
      return true
    end
  end
  return false
end

return M
