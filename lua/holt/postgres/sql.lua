--- What the text of a script does, as far as its key words show. Pure.
-- @module holt.postgres.sql
local lists = require("holt.util.lists")

local M = {}

local COMMITS_ALWAYS = { call = true, ["do"] = true, vacuum = true, analyze = true, analyse = true, cluster = true, reindex = true }
local COMMITS_IF = { "^create index concurrently ", "^create unique index concurrently ", "^drop index concurrently ",
  "^alter table .* detach partition .* concurrently $", "^alter database .* tablespace ", "^drop database " }
local SESSION_VERBS = { set = true, reset = true, listen = true, prepare = true, declare = true }
local RESETS_ALL = { "^reset all $", "^discard all $" }
local SETS = { "^update pg_settings ", "^update pg_catalog %. pg_settings ", table.unpack(RESETS_ALL) }
local LOCK = " pg_[try_]*advisory_lock[_shared]* %("
local TEMPORARY = { "^create [%a ]-temp[orary]* table ", "^create [%a ]-temp[orary]* view ", "^create temp[orary]* sequence ",
  "^select .* into temp[orary]* " }
local OBJECTS = { "^listen ", "^declare .* with hold for ", LOCK, " pg_temp %. ", " into temp[orary]* ", table.unpack(TEMPORARY) }
local WRITES = { " into ", "[()] delete from ", "[()] update .+ set " } -- INTO is a part of INSERT, MERGE and SELECT INTO.
local NAME = "[%a_\128-\255][%w_$\128-\255]*%.[%w_$.\128-\255]+" -- The name of a custom setting has a dot.
local QUERY_VERBS = { select = true, insert = true, update = true, delete = true, merge = true, with = true, values = true,
  table = true, [""] = true } -- A query in brackets has no verb.
local CURSOR_VERBS = { declare = true, fetch = true, close = true }
local LOCAL_VERBS = { set = true, savepoint = true, release = true, rollback = true, lock = true, show = true }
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

-- Whether a semicolon behind these tokens lies within the BEGIN ATOMIC … END of a function.
---@param tokens string[]
---@return boolean
local function is_in_body(tokens)
  if tokens[1] ~= "create" then
    return false
  end
  local text = table.concat(tokens, " "):gsub("^create or replace", "create"):gsub("%b()", "")
  local body = text:match("^create function .- begin atomic(.*)") or text:match("^create procedure .- begin atomic(.*)")
  return body ~= nil and not (";" .. body):find("; end$")
end

-- Each statement as its tokens in lower case, with a space behind each. "?" stands for what is quoted.
---@param text string
---@param keeps_names? boolean A quoted name stands for itself.
---@return string[]
local function outline(text, keeps_names)
  local statements, tokens, at = {}, {}, skip_blanks(text, 1)
  while at <= #text or tokens[1] do
    local behind = skip_quoted(text, at)
    local token = behind and "?" or text:match("^[%w_\128-\255][%w_$\128-\255]*", at) or text:match("^.", at) or ";"
    if keeps_names and behind then
      token = text:match('^"([^" ;()]+)"', at) or token
    end
    if token ~= ";" or at <= #text and is_in_body(tokens) then
      tokens[#tokens + 1] = token:lower()
    elseif tokens[1] then
      statements[#statements + 1], tokens = table.concat(tokens, " ") .. " ", {}
    end
    at = skip_blanks(text, behind or at + #token)
  end
  return statements
end

---@param text string
---@param patterns string[]
---@param except? string A statement with this pattern does not count.
---@return boolean
local function has_statement(text, patterns, except)
  for _, statement in ipairs(outline(text, true)) do
    for _, pattern in ipairs(patterns) do
      if statement:find(pattern) and not (except and statement:find(except)) then
        return true
      end
    end
  end
  return false
end

-- A quick test that spares most texts the outline.
---@param text string
---@param ... string
---@return boolean
local function mentions(text, ...)
  local lower = text:lower()
  return lists.any({ ... }, function(word) return lower:find(word, 1, true) end)
end

---The text with "?" in place of each literal, and without comments.
---@param text string
---@param bytes_max integer It ends with the token that passes this length.
---@return string
function M.without_literals(text, bytes_max)
  local pieces, bytes, at = {}, 0, skip_blanks(text, 1)
  while at <= #text and bytes < bytes_max do
    local behind = skip_quoted(text, at) or text:match("^%.?%d[%w_.]*()", at)
    local token = "?"
    if not behind or text:find('^"', at) then
      behind = behind or text:match("^[%w_$\128-\255]+()", at) or at + 1
      token = text:sub(at, behind - 1)
    end
    at = skip_blanks(text, behind)
    if at > behind and at <= #text then
      token = token .. " "
    end
    pieces[#pieces + 1], bytes = token, bytes + #token
  end
  return table.concat(pieces)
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

---Whether a statement of the text is a SET, RESET, LISTEN, PREPARE or DECLARE that outlasts its transaction.
---@param text string
---@return boolean
function M.has_session_command(text)
  if not (text:find(";", 1, true) or SESSION_VERBS[M.verb(text)]) then
    return false
  end
  for _, statement in ipairs(outline(text, true)) do
    local verb, second = statement:gsub(" %. ", "."):match("^(%S*) (%S*)")
    local is_local = second == "local" or second == "transaction" or second == "constraints"
      or verb == "declare" and not statement:find(" with hold for ", 1, true)
    if SESSION_VERBS[verb] and not is_local then
      return true
    end
  end
  return false
end

---Whether a statement of the text changes the session beyond its transaction.
---@param text string
---@return boolean
function M.changes_session(text)
  if M.has_session_command(text) then
    return true
  elseif not mentions(text, "set_config", "pg_settings", "discard") then
    return false
  end
  for _, statement in ipairs(outline(text, true)) do
    for at in statement:gmatch(" set_config ()%(") do
      if not (statement:match("^%b()", at --[[@as integer]]) or ""):find(", true %)$") then
        return true
      end
    end
  end
  return has_statement(text, SETS)
end

---What the text may do to the settings, apart from the functions that it runs.
---@param text string
---@return "none"|"local"|"lasting" effect Only queries have "none", and "local" ends with the transaction.
function M.effect_on_settings(text)
  if M.changes_session(text) then
    return "lasting"
  end
  local effect = mentions(text, "set_config") and "local" or "none"
  for _, statement in ipairs(text:find(";", 1, true) and outline(text) or { text }) do
    local verb = M.verb(statement)
    if LOCAL_VERBS[verb] then
      effect = "local"
    elseif not (QUERY_VERBS[verb] or CURSOR_VERBS[verb]) then
      return "lasting"
    end
  end
  return effect
end

---Whether the text may create or change a function, or an object that runs one.
---@param text string
---@return boolean
function M.defines(text)
  return mentions(text, "create", "alter") and has_statement(text, { "^create ", "^alter ", "^do " })
end

-- The last statement that does not begin or end a transaction, if it is a query.
---@param text string
---@return string|nil
local function last_query(text)
  local statements = outline(text, true)
  while statements[1] and TRANSACTION_VERBS[M.verb(statements[#statements])] do
    table.remove(statements)
  end
  local last = statements[#statements]
  return last and QUERY_VERBS[M.verb(last)] and last or nil
end

---Whether the last statement of the text is a query that calls this function.
---@param text string
---@param name string In lower case.
---@return boolean
function M.ends_with_call(text, name)
  return (last_query(text) or ""):find((" %s ("):format(name), 1, true) ~= nil
end

---Whether the last statement of the text is a query that writes, also within its WITH.
---@param text string
---@return boolean
function M.ends_with_write(text)
  local last = "( " .. (last_query(text) or "")
  return lists.any(WRITES, function(pattern) return last:find(pattern) end)
end

---Whether the last statement of the text takes more advisory locks of the session than it releases.
---@param text string
---@return boolean
function M.ends_with_lock(text)
  if not text:lower():find("advisory_lock", 1, true) then
    return false
  end
  local last = last_query(text)
  if not last or last:find(" pg_advisory_unlock_all (", 1, true) then
    return false
  end
  local _, locks = last:gsub(LOCK, "")
  local _, unlocks = last:gsub(" pg_advisory_unlock[_shared]* %(", "")
  return locks > unlocks
end

---Whether the text may leave a cursor, a channel, a temporary object or an advisory lock in the session.
---@param text string
---@return boolean
function M.leaves_objects(text)
  return mentions(text, "listen", "hold", "temp", "advisory") and has_statement(text, OBJECTS, " on commit drop ")
end

---What a text seems to make for later calls. This is a guess, for a warning.
---@param text string
---@return string|nil
function M.meant_to_last(text)
  local lower = text:lower()
  if not (lower:find("advisory_lock", 1, true) or lower:find("set_config", 1, true) or lower:find("temp", 1, true)) then
    return nil
  elseif not (mentions(lower, "advisory_lock", "set_config") or lower:find("%stemp[orary]*%s")) then -- A column "attempts" is common.
    return nil
  elseif not mentions(lower, "advisory_unlock") and has_statement(text, { LOCK }) then
    return "the advisory lock"
  end
  local last = table.remove(outline(text)) or ""
  if has_statement(last, TEMPORARY, " on commit drop ") then
    return "the temporary object"
  end
  local sets_config = last:find(" set_config (", 1, true) and M.changes_session(last)
  return sets_config and "the setting" or nil
end

---Whether the text begins by reading a sequence's last value, which only an earlier call can have set.
---Outside a SELECT this is a guess: a column's default may call nextval.
---@param text string
---@return boolean
function M.reads_earlier_sequence(text)
  if not mentions(text, "currval", "lastval") then
    return false
  end
  local first = (outline(text)[1] or ""):gsub(" returning .*", "")
  local may_set = first:find("^create ") or first:find("^alter ") or mentions(first, "nextval", "setval")
  return not may_set and mentions(first, " currval (", " lastval (")
end

---Whether the whole text is one SELECT of nothing but calls of set_config.
---@param text string
---@return boolean
function M.only_sets_config(text)
  if not mentions(text, "set_config") then
    return false
  end
  local statements = outline(text)
  local columns = #statements == 1 and statements[1]:match("^select( .*)")
  if not columns then
    return false
  end
  columns = columns:gsub("%b()", "()"):gsub(" pg_catalog %. ", " "):gsub(" as ", " ")
  for column in columns:gmatch("[^,]+") do
    if not column:find("^ set_config %(%) %S* ?$") then -- One word behind the call is the column's name.
      return false
    end
  end
  return true
end

---@param value string
---@return string
function M.literal(value)
  return "E'" .. value:gsub("['\\]", "%0%0") .. "'"
end

---@param text string
---@return boolean
function M.locks_transaction(text)
  return mentions(text, "advisory_xact_lock")
end

---@param text string
---@return boolean
function M.prepares(text)
  return mentions(text, "prepare") and has_statement(text, { "^prepare " })
end

---@param text string
---@return boolean
function M.resets_all(text)
  return mentions(text, "reset", "discard") and has_statement(text, RESETS_ALL)
end

---@param names table<string, string>
---@param value any
---@param seen table<table, true>
local function add_candidates(names, value, seen)
  if type(value) == "string" then
    for word in value:lower():gmatch("[%w_$.\128-\255]+") do
      if word:find("^" .. NAME) and utf8.len(word) then
        names[word] = "candidate"
      end
    end
  elseif type(value) == "table" and not seen[value] then
    seen[value] = true
    for key, item in pairs(value) do
      add_candidates(names, key, seen)
      add_candidates(names, item, seen)
    end
  end
end

---The words in the code of a function that may be names of custom settings.
---@param code string
---@return string[]
function M.dotted_words(code)
  local names = {}
  add_candidates(names, (code:gsub('"', "")), {})
  return lists.keys(names)
end

---Whether the code of a function calls set_config with a name that is not a constant.
---@param code string
---@return boolean
function M.computes_setting(code)
  for arguments in code:lower():gmatch("set_config%s*(%b())") do
    if not arguments:find("^%(%s*'[^']*'[%s:%a]*,") then
      return true
    end
  end
  return false
end

---The custom settings that a call names. Beside set_config, every word with a dot is a candidate.
---@param text string
---@param parameters table
---@return table<string, "set"|"candidate">
function M.custom_settings(text, parameters)
  local names = {}
  if mentions(text, "set_config") then
    add_candidates(names, { text:gsub("pg_catalog%.", ""), parameters }, {})
  end
  if text:find(";", 1, true) or SESSION_VERBS[M.verb(text)] then
    for _, statement in ipairs(outline(text, true)) do
      local plain = statement:gsub(" %. ", "."):gsub("^reset ", "set "):gsub("^set local ", "set "):gsub("^set session ", "set ")
      local name = plain:match("^set (" .. NAME .. ") ")
      if name then
        names[name] = "set"
      end
    end
  end
  return names
end

---Whether a statement of the text is a COPY from or to the client.
---@param text string
---@return boolean
function M.copies_with_client(text)
  if not text:lower():find("copy", 1, true) then
    return false
  end
  for _, statement in ipairs(outline(text)) do
    local outer = statement:gsub("%b()", "")
    local file = outer:match("^copy .- from (%S+)") or outer:match("^copy .- to (%S+)")
    if file == "stdin" or file == "stdout" then
      return true
    end
  end
  return false
end

---Whether a statement of the text begins or ends a transaction.
---@param text string
---@return boolean
function M.controls_transaction(text)
  return lists.any(outline(text), function(statement)
    return TRANSACTION_VERBS[statement:match("^%a*")] and not statement:find("^rollback.* to ")
  end)
end

return M
