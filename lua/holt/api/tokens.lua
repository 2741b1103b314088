--- The file of bearer tokens: a line `NAME TOKEN RULES` for each, with rules as certificates have them.
--
-- - The file is read again when a request comes, at most once a second, and every few seconds without requests.
-- - A new text counts once two reads in a row agree: a file that is rewritten in place may be read half written, without a token or
--   without its rules. A request whose token the new text changes waits for the second read.
-- - It cannot be read any more, or has a faulty line: the log says so, and the tokens of the last good text stay.
-- @module holt.api.tokens
local core = require("holt.core")
local crypto = require("holt.crypto")
local paths = require("holt.util.paths")
local texts = require("holt.util.text")

local M = {}

local INTERVAL, SLACK = 1, 0.01 -- seconds; timers round to milliseconds
local IDLE_INTERVAL = 3 -- seconds
local TOKEN_MIN = 16 -- characters
local FAULTY_RULE = "a rule is allow or deny, then emit, hear, call, read, write, produce, lock, fetch, append or share, "
  .. "then a pattern; ; stands "
  .. "between two rules. A pattern has words with dots between them; "
  .. "* and > are words of their own, for one word and for the rest"

---@class holt.api.Token
---@field name string
---@field text string Its rules, as written.
---@field rules holt.Rules

---No problem quotes the text, where a token may stand in any place.
---@param text string
---@return table<string, holt.api.Token>|nil tokens By the digest of each.
---@return string? problem
function M.parse(text)
  local tokens, number = {}, 0
  for line in (texts.without_mark(text):gsub("\r\n?", "\n") .. "\n"):gmatch("([^\n]*)\n") do
    number = number + 1
    if texts.first_invalid(line) then
      return nil, ("line %d is %s"):format(number, texts.NOT_UTF8)
    elseif line:find("^%s*[^#%s]") then
      local name, secret, rest = line:match("^%s*(%S+)%s+([%w._~+/=-]+)%f[%s\0](.*)$")
      local digest, written = crypto.sha256(secret or ""), (rest or ""):gsub("%s+", " "):gsub(" $", "")
      local rules = core.rules_read(written)
      local problem = not name and "write NAME TOKEN RULES; a token has letters, digits and . _ ~ + / = -"
        or #secret < TOKEN_MIN and ("a token has at least %d characters; make one with: openssl rand -hex 24"):format(TOKEN_MIN)
        or tokens[digest] and "an earlier line has the same token"
        or not rules and FAULTY_RULE
      if problem then
        return nil, ("line %d: %s"):format(number, problem)
      end
      tokens[digest] = { name = name, text = written, rules = rules }
    end
  end
  return tokens
end

---@param token holt.api.Token
---@param right string A verb of rules; "lock" asks for writing the object lock:NAME.
---@param name string
---@return boolean
function M.allows(token, right, name)
  if right == "lock" then
    return token.rules:allow("write", "lock:" .. name)
  end
  return token.rules:allow(right, name)
end

---@class holt.api.TokenFile
---@field path string
---@field tokens table<string, holt.api.Token> By the digest of each.
---@field next table<string, holt.api.Token> Those of the last read, if its text was good; else `tokens`.
---@field text? string Of the last read, if it was good.
---@field problem? string The last that was logged.
---@field read_at number

---The servers of one file share its tokens, also across a reload.
---@type table<string, holt.api.TokenFile>
local files = setmetatable({}, { __mode = "v" })

---@param file holt.api.TokenFile
---@return string|nil problem
local function refresh(file)
  local text, problem = paths.read(file.path)
  if text and text == file.text then
    file.tokens = file.next
  else
    local parsed
    if text then
      parsed, problem = M.parse(text)
    end
    for digest, token in pairs(parsed or {}) do
      local known = file.tokens[digest]
      parsed[digest] = known and known.name == token.name and known.text == token.text and known or token
    end
    file.next, file.text = parsed or file.tokens, parsed and text
  end
  file.read_at = core.now()
  return problem and ("the tokens of the API, %s: %s"):format(file.path, problem)
end

---@param file holt.api.TokenFile
---@param seconds number Since the last read.
local function refresh_after(file, seconds)
  if core.now() < file.read_at + seconds then
    return
  end
  local problem = refresh(file)
  if problem and problem ~= file.problem then
    core.log("error", problem .. "; the earlier tokens stay valid")
  end
  file.problem = problem
end

---A server calls this periodically. Otherwise an idle node would miss a revocation that a faulty text follows.
---@param path string
function M.look(path)
  local file = files[path]
  if file then
    local awaits_second_read = file.next ~= file.tokens
    refresh_after(file, awaits_second_read and INTERVAL or IDLE_INTERVAL)
  end
end

---`find` gives the same table for a token until its line changes.
---@param path string
---@return (fun(secret: string, may_wait?: boolean): holt.api.Token|nil)|nil find
---@return string? problem
function M.open(path)
  local file = files[path] or { path = path, tokens = {}, read_at = 0 }
  local problem = refresh(file)
  if problem then
    return nil, problem
  end
  file.tokens, files[path] = files[path] and file.tokens or file.next, file
  local function find(secret, may_wait)
    refresh_after(file, INTERVAL)
    local digest = crypto.sha256(secret)
    if may_wait and file.next[digest] ~= file.tokens[digest] then
      core.sleep(math.max(0, file.read_at + INTERVAL - core.now()) + SLACK)
      return find(secret)
    end
    return file.tokens[digest]
  end
  return find
end

return M
