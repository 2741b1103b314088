--- A remote map whose store is a table of user functions: get, set, remove, clear, size, keys. With `atomic` each operation
-- runs exactly once, without it at least once.
--
-- `atomic(change)` calls `change(kept)` with the text that was stored last (nil at first) and stores the text that it returns,
-- in one transaction with the changes that the other functions make meanwhile. If `change` raises an error, everything must be
-- rolled back.
-- @module holt.remote_map.functions
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local messages = require("holt.remote_map.messages")
local must = require("holt.util.must")

local M = {}

local NEEDED = { "get", "set", "remove", "clear", "size", "keys" }
local KNOWN = { get = true, set = true, remove = true, clear = true, size = true, keys = true, atomic = true }

---@class holt.FunctionStore
---@field functions table<string, function>
---@field object holt.RemoteMap
local Store = {}
Store.__index = Store

---The message for an invalid table of functions, or nil.
---@param given table
---@return string|nil
function M.problem(given)
  for _, name in ipairs(NEEDED) do
    if type(given[name]) ~= "function" then
      return ("needs the function %s; a store is holt.redis { … }, or a table of the functions %s, and atomic"):format(
        name,
        table.concat(NEEDED, ", ")
      )
    end
  end
  for name, value in pairs(given) do
    if not KNOWN[name] then
      return ("has '%s', which is not a function of a store: %s, atomic"):format(tostring(name), table.concat(NEEDED, ", "))
    elseif type(value) ~= "function" then
      return ("has '%s', which must be a function"):format(name)
    end
  end
end

---@param object holt.RemoteMap
---@param functions table<string, function>
---@return holt.FunctionStore
function M.new(object, functions)
  return setmetatable({ functions = functions, object = object, is_atomic = functions.atomic ~= nil }, Store)
end

-- Convert between the bytes in the log and the Lua values of the functions.
local function decoded(self, bytes, is_key)
  return (select(2, must(core.object_decode(self.object.coded, bytes, is_key))))
end

local function encoded(self, value, is_key)
  return (must(core.object_encode(self.object.coded, value, is_key)))
end

local function get(self, key)
  local value = self.functions.get(decoded(self, key, true))
  return value ~= nil and encoded(self, value)
end

local reads = {}

function reads.sync()
  return messages.entry(true)
end

function reads.get(self, texts)
  return messages.found(texts, function(key) return get(self, key) end)
end

function reads.size(self)
  return messages.entry(true, ("%d"):format(self.functions.size()))
end

-- The keys after the cursor, in the order of their bytes.
function reads.page(self, texts)
  local after, most, has_values = texts[1], tonumber(texts[2]), texts[3] == "1"
  local list = {}
  for _, key in ipairs(self.functions.keys()) do
    local bytes = encoded(self, key, true)
    if after == "0" or bytes > after:sub(2) then
      list[#list + 1] = bytes
    end
  end
  table.sort(list)
  local parts = { messages.entry(true, #list > most and "+" .. list[most] or "0") }
  for i = 1, math.min(most, #list) do
    local value = has_values and get(self, list[i])
    if not has_values or value then -- the entry may have been removed meanwhile
      parts[#parts + 1] = messages.entry(true, list[i]) .. messages.entry(true, value)
    end
  end
  return table.concat(parts)
end

local function write(self, asked)
  local functions = self.functions
  if asked.verb == "clear" then
    functions.clear()
    return messages.entry(true)
  end
  return messages.write(asked, function(key) return get(self, key) end, function(key, value)
    if value then
      functions.set(decoded(self, key, true), decoded(self, value))
    else
      functions.remove(decoded(self, key, true))
    end
  end)
end

-- As `pcall`, for code that calls the user's functions.
local function protected(f, ...)
  local ok, result = pcall(f, ...)
  if not ok then
    invoke.note_joined(result, nil, "store of a remote map")
  end
  return ok, result
end

-- The answer of `f`, or its error, which is returned to the caller.
local function tried(f, ...)
  local ok, answer = protected(f, ...)
  if ok then
    return answer
  elseif errors.has_code(answer, "canceled") then
    error(answer, 0)
  end
  return messages.refusal(tostring(answer))
end

local NONCES = "\3" -- No answer begins with this byte.
local OWNER = -1 -- The nonces of this step are the name of the cluster, eight bytes each. Release 0.9 reads and ignores them.

---@class holt.KeptSteps
---@field at integer The last step.
---@field answers table<integer, string> By step: those that the cluster may request again.
---@field nonces table<integer, integer> Of their requests. Data stored by release 0.4 has none.
---@field owner? string The cluster that has stored the text, if it has another name.

-- The stored text: identity, step, then texts: NONCES with pairs of a step and its nonce, and the answers up to the last step.
---@param text string|nil
---@param map holt.RemoteState
---@return holt.KeptSteps
local function read_steps(text, map)
  local steps, list = { at = 0, answers = {}, nonces = {} }, {}
  if not text then
    return steps
  end
  local id, at, place = string.unpack("<i8i8", text)
  while place <= #text do
    list[#list + 1], place = string.unpack("<s4", text, place)
  end
  local has_nonces = list[1] and list[1]:sub(1, 1) == NONCES
  local packed = has_nonces and table.remove(list, 1) or ""
  local nonces = {}
  local owner = ""
  for from = 2, #packed, 16 do
    local step, nonce = string.unpack("<i8i8", packed, from)
    nonces[step] = nonce
    if step == OWNER then
      owner = owner .. string.pack("<i8", nonce):match("^[^\0]*")
    end
  end
  if owner ~= "" and owner ~= map.cluster then
    steps.owner = owner
  end
  if steps.owner or id ~= map.id then
    return steps
  end
  steps.at = at
  steps.nonces = nonces
  table.move(list, 1, #list, at - #list + 1, steps.answers)
  return steps
end

---@param steps holt.KeptSteps
---@param map holt.RemoteState
---@return string
local function write_steps(steps, map)
  local first, nonces, answers = steps.at, { NONCES }, {}
  while first > map.sure + 1 and steps.answers[first - 1] do
    first = first - 1
  end
  for step = first, steps.at do
    answers[#answers + 1] = string.pack("<s4", steps.answers[step])
    nonces[#nonces + 1] = steps.nonces[step] and string.pack("<i8i8", step, steps.nonces[step])
  end
  for from = 1, #map.cluster, 8 do
    nonces[#nonces + 1] = string.pack("<i8c8", OWNER, map.cluster:sub(from, from + 7))
  end
  return string.pack("<i8i8s4", map.id, steps.at, table.concat(nonces)) .. table.concat(answers)
end

local function once(self, map, asked)
  local answer, stop, refusal
  local function change(kept)
    local steps, step = read_steps(kept, map), asked.step
    answer, stop = messages.kept_answer(asked, steps.answers[step], steps.nonces[step]), nil
    if not answer and steps.at == map.rewind then
      steps = { at = step - 1, answers = {}, nonces = {} }
    end
    if steps.owner and not messages.may_use_foreign(asked) then
      stop = "foreign"
      map.owner = steps.owner
    elseif steps.at < map.sure then
      stop = "lost"
    elseif answer then
      return kept
    elseif steps.at >= step then
      stop, map.ahead = "past", steps.at
    elseif steps.at < step - 1 and not asked.begins then
      stop = "past"
    else
      answer = refusal or write(self, asked)
      steps.at, steps.answers[step], steps.nonces[step] = step, answer, asked.nonce
      return write_steps(steps, map)
    end
    return kept
  end
  local ok, why = protected(self.functions.atomic, change)
  if not ok and errors.has_code(why, "canceled") then
    error(why, 0)
  elseif not ok then -- nothing was done: store the refusal, if the store can
    refusal = messages.refusal(tostring(why))
    ok, why = protected(self.functions.atomic, change)
  end
  if not ok then
    return nil, errors.new("script_error", "the store's function atomic: " .. tostring(why))
  end
  return answer, stop
end

---Run operations in order: see holt.remote_map.redis.
---@param map holt.RemoteState
---@param list holt.RemoteAsked[]
---@return string[] answers
---@return "lost"|"past"|"foreign"|holt.Error|nil stop
function Store:run(map, list)
  local answers = {}
  for i, asked in ipairs(list) do
    local answer, stop
    if reads[asked.verb] then
      answer = tried(reads[asked.verb], self, asked.texts)
    elseif self.is_atomic then
      answer, stop = once(self, map, asked)
    else
      answer = tried(write, self, asked)
    end
    if not answer then
      return answers, stop
    end
    answers[i] = answer
  end
  return answers
end

return M
