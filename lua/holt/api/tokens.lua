--- The file of bearer tokens: a line `NAME TOKEN RULES` for each, with rules as certificates have them.
--
-- - The file is read again when a request comes, at most once a second.
-- - It cannot be read any more, or has a faulty line: the log says so, and the tokens of the last good text stay.
-- @module holt.api.tokens
local core = require("holt.core")
local crypto = require("holt.crypto")
local observe = require("holt.collections.observe")

local M = {}

local INTERVAL = 1 -- seconds
local TOKEN_MIN = 16 -- characters
local RIGHTS = { emit = true, hear = true, call = true, read = true, write = true, lock = true, share = true }

---@class holt.api.Token
---@field name string
---@field rules { is_allowed: boolean, right: string, pattern: string }[]
---@field has_allow boolean

---@param token holt.api.Token
---@param text string
---@return string|nil problem
local function read_rules(token, text)
  for rule in text:gmatch("[^;%s][^;]*") do
    local word, right, pattern = rule:match("^(%S+)%s+(%S+)%s+(%S+)%s*$")
    if word ~= "allow" and word ~= "deny" or not RIGHTS[right] then
      return "a rule is allow or deny, then emit, hear, call, read, write, lock or share, then a pattern; ; stands between two rules"
    elseif core.subject_problem(pattern, true) then
      return "a pattern has words with dots between them; * and > are words of their own, for one word and for the rest"
    end
    table.insert(token.rules, { is_allowed = word == "allow", right = right, pattern = pattern })
    token.has_allow = token.has_allow or word == "allow"
  end
end

---No problem quotes the text, where a token may stand in any place.
---@param text string
---@return table<string, holt.api.Token>|nil tokens By the digest of each.
---@return string? problem
function M.parse(text)
  if text:find("\0", 1, true) then
    return nil, "it has zero bytes, as text in UTF-16 does; save it as UTF-8"
  end
  local tokens, number = {}, 0
  for line in (text:gsub("^\xEF\xBB\xBF", ""):gsub("\r\n?", "\n") .. "\n"):gmatch("([^\n]*)\n") do
    number = number + 1
    if line:find("^%s*[^#%s]") then
      local name, secret, rules = line:match("^%s*(%S+)%s+([%w._~+/=-]+)%f[%s\0](.*)$")
      local token, digest = { name = name, rules = {}, has_allow = false }, crypto.sha256(secret or "")
      local problem = not name and "write NAME TOKEN RULES; a token has letters, digits and . _ ~ + / = -"
        or #secret < TOKEN_MIN and ("a token has at least %d characters; make one with: openssl rand -hex 24"):format(TOKEN_MIN)
        or tokens[digest] and "an earlier line has the same token"
        or read_rules(token, rules)
      if problem then
        return nil, ("line %d: %s"):format(number, problem)
      end
      tokens[digest] = token
    end
  end
  return tokens
end

---With an `allow`, all that no `allow` covers is denied. A `deny` wins.
---@param token holt.api.Token
---@param right string
---@param name string
---@return boolean
function M.allows(token, right, name)
  local is_allowed, is_regular = not token.has_allow, not ("." .. name .. "."):find("..", 1, true) -- `covers` skips empty words
  for _, rule in ipairs(token.rules) do
    if rule.right == right and (rule.pattern == ">" or observe.covers(rule.pattern, name)) then
      if not rule.is_allowed then
        return false
      end
      is_allowed = is_allowed or is_regular or rule.pattern == ">"
    end
  end
  return is_allowed
end

---The words of a pattern for subjects of `count` words, with `*` where any word fits.
---@param pattern string
---@param count integer
---@return string[]
local function words_of(pattern, count)
  local words = {}
  for word in pattern:gmatch("[^.]+") do
    repeat
      words[#words + 1] = word == ">" and "*" or word
    until word ~= ">" or #words >= count
  end
  return words
end

---Whether the rules allow any subject of a pattern. It tries the most general subjects that the pattern shares with each rule.
---@param token holt.api.Token
---@param right string
---@param pattern string
---@return boolean
function M.allows_some(token, right, pattern)
  local others, longest = { ">" }, #words_of(pattern, 0)
  for i, rule in ipairs(token.rules) do
    others[i + 1], longest = rule.pattern, math.max(longest, #words_of(rule.pattern, 0))
  end
  for _, other in ipairs(others) do
    for count = 1, longest + 1 do
      local words, others_words = words_of(pattern, count), words_of(other, count)
      for i, word in ipairs(words) do
        words[i] = word == "*" and others_words[i] or word
      end
      if M.allows(token, right, table.concat(words, ".")) then
        return true
      end
    end
  end
  return false
end

---@param path string
---@return string|nil text
---@return string? problem
local function read(path)
  local file <close>, why = io.open(path, "rb")
  if not file then
    return nil, why
  end
  return file:read("a")
end

---@param path string
---@return (fun(secret: string): holt.api.Token|nil)|nil find
---@return string? problem
function M.open(path)
  local tokens, known, told, read_at = nil, nil, nil, 0
  local function refresh()
    local text, problem = read(path)
    if text and text ~= known then
      local parsed
      parsed, problem = M.parse(text)
      tokens, known = parsed or tokens, parsed and text or known
    end
    read_at = core.now()
    return problem and ("the tokens of the API, %s: %s"):format(path, problem)
  end
  local problem = refresh()
  if problem then
    return nil, problem
  end
  return function(secret)
    if core.now() >= read_at + INTERVAL then
      problem = refresh()
      if problem and problem ~= told then
        core.log("error", problem .. "; the earlier tokens stay valid")
      end
      told = problem
    end
    return tokens and tokens[crypto.sha256(secret)]
  end
end

return M
