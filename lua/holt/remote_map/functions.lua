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
  elseif errors.is(answer) and answer.code == "canceled" then
    error(answer, 0)
  end
  return messages.refusal(tostring(answer))
end

-- The stored text: identity, step, then the answers up to that step that the cluster may request again.
local function once(self, map, asked)
  local answer, stop, refusal
  local function change(kept)
    local id, at, answers = map.id, 0, {}
    if kept then
      local place
      id, at, place = string.unpack("<i8i8", kept)
      while place <= #kept do
        answers[#answers + 1], place = string.unpack("<s4", kept, place)
      end
    end
    if id ~= map.id then
      at, answers = 0, {}
    end
    answer, stop = nil, nil
    if at < map.sure then
      stop = "lost"
    elseif at >= asked.step then
      answer = answers[#answers - (at - asked.step)]
      stop = not answer and "past" or nil
    elseif at < asked.step - 1 and not asked.begins then
      stop = "past"
    else
      answer = refusal or write(self, asked)
      answers[#answers + 1] = answer
      local first = math.max(1, #answers - (asked.step - map.sure) + 1)
      for i = first, #answers do
        answers[i] = string.pack("<s4", answers[i])
      end
      return string.pack("<i8i8", map.id, asked.step) .. table.concat(answers, "", first)
    end
    return kept
  end
  local ok, why = protected(self.functions.atomic, change)
  if not ok and errors.is(why) and why.code == "canceled" then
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
---@return "lost"|"past"|holt.Error|nil stop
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
