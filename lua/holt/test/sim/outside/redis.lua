--- A stand-in for Redis. It reads RESP, answers the commands about the connection, and keeps those of MULTI until EXEC.
-- @module holt.test.sim.outside.redis
local core = require("holt.core")

local M = { needs_function = true }

local OF_CONNECTION = { AUTH = true, SELECT = true, CLIENT = true, WATCH = true, UNWATCH = true }

local function encode(value, refusal)
  if value == nil and refusal then
    return "-" .. tostring(refusal):gsub("[\r\n]", " ") .. "\r\n"
  elseif not value or value == core.null then
    return "$-1\r\n"
  elseif value == true or math.type(value) == "integer" then
    return value == true and "+OK\r\n" or (":%d\r\n"):format(value)
  elseif type(value) ~= "table" then
    return ("$%d\r\n"):format(#tostring(value)) .. value .. "\r\n"
  end
  local parts = { ("*%d\r\n"):format(#value) }
  for i, item in ipairs(value) do
    parts[i + 1] = encode(item)
  end
  return table.concat(parts)
end

local function answer(line, command, ...)
  local queued = line.queued
  if command == "MULTI" or command == "DISCARD" then
    line.queued = command == "MULTI" and {} or nil
    return encode(true)
  elseif command == "EXEC" and queued then
    line.queued = nil
    for i, words in ipairs(queued) do
      queued[i] = answer(line, table.unpack(words))
    end
    return ("*%d\r\n"):format(#queued) .. table.concat(queued)
  elseif queued then
    table.insert(queued, { command, ... })
    return "+QUEUED\r\n"
  elseif command == "PING" or OF_CONNECTION[command] then
    return command == "PING" and "+PONG\r\n" or encode(true)
  end
  return encode(line.service.f(command, ...))
end

---@param bytes string
---@param at integer
---@return string[] words
---@return integer|nil after Where the next command begins; nil: this one is malformed.
function M.read_command(bytes, at)
  local words, count, after = {}, bytes:match("^%*([1-9]%d?%d?%d?%d?%d?%d?)\r\n()", at)
  for i = 1, tonumber(count) or 0 do
    local length, from = bytes:match("^%$(%d%d?%d?%d?%d?%d?%d?%d?%d?)\r\n()", after)
    if not length or from + length + 1 > #bytes then
      return words, nil
    end
    words[i], after = bytes:sub(from, from + length - 1), from + length + 2
  end
  return words, after
end

---@param line holt.test.sim.ServedLine
---@param bytes string Whole commands.
function M.hear(line, bytes)
  local at = 1
  while at <= #bytes and not line.is_over do
    local words, after = M.read_command(bytes, at)
    at = assert(after, "the stand-in for Redis got bytes that are no command")
    words[1] = words[1]:upper()
    local is_answered, reply = line:serve(words[1] == "AUTH" and "AUTH" or table.concat(words, " "), function()
      return answer(line, table.unpack(words))
    end)
    if is_answered then
      line:send(reply)
    end
  end
end

return M
