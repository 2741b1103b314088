--- The index of an authority: every certificate it has signed, one JSON object a line. Pure.
-- @module holt.cli.keys.index
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local time = require("holt.time")

local M = {}

local DAY = 24 * 60 * 60
M.DAYS_LEFT = 30 -- a certificate with less than that is marked

---@class holt.Issued
---@field name string Of the node.
---@field serial string
---@field from integer Seconds since 1970, as all times here.
---@field expires integer
---@field chain_expires? integer The earliest end of it and the authorities above it, where they are known.
---@field rules? string
---@field hosts? string[] Its IP addresses and DNS names, besides the name of the node.
---@field revoked? integer
---@field is_revoked? boolean Where a list says so, but not when.
---@field is_replaced? boolean When it was read, there was a newer one of that name.

local ORDER = { "name", "serial", "from", "expires", "rules", "hosts", "revoked" }

---@param seconds integer
---@return string
function M.date(seconds)
  return time.format(seconds, { digits = 0 })
end

-- The opposite of M.date; nil: the text is no date.
local function seconds_of(text)
  local seconds = type(text) == "string" and time.parse(text)
  return seconds and math.tointeger(math.floor(seconds)) or nil
end

local function is_list_of_strings(value)
  return type(value) == "table" and not lists.any(value, function(item) return type(item) ~= "string" end)
end

local function entry_of(line)
  local found = json_reader.decode(line)
  if type(found) ~= "table" or type(found.name) ~= "string" or type(found.serial) ~= "string" then
    return nil
  elseif found.hosts and not is_list_of_strings(found.hosts) then
    return nil
  end
  local entry = { name = found.name, serial = found.serial, from = seconds_of(found.from), expires = seconds_of(found.expires) }
  entry.rules = type(found.rules) == "string" and found.rules or nil
  entry.hosts = found.hosts
  entry.revoked = seconds_of(found.revoked)
  local is_whole = entry.from and entry.expires and (entry.rules or not found.rules) and (entry.revoked or not found.revoked)
  return is_whole and entry or nil
end

local function mark_replaced(list)
  local seen = {}
  for i = #list, 1, -1 do
    list[i].is_replaced = seen[list[i].name]
    seen[list[i].name] = true
  end
  return list
end

---@param text string
---@param path string For the message.
---@return holt.Issued[]|nil
---@return holt.Error? err
function M.read(text, path)
  local list, number = {}, 0
  for line in text:gmatch("[^\n]*") do
    number = number + 1
    local entry = entry_of(line)
    if entry then
      list[#list + 1] = entry
    elseif line:find("%S") then
      return errors.fail("corrupt", ("%s:%d is damaged: take the line from a backup, or delete it if its node is gone"):format(
        path, number))
    end
  end
  return mark_replaced(list)
end

---@param list holt.Issued[]
---@return string
function M.write(list)
  local lines = {}
  for i, entry in ipairs(list) do
    local texts = { name = entry.name, serial = entry.serial, rules = entry.rules, hosts = entry.hosts, from = M.date(entry.from) }
    texts.expires, texts.revoked = M.date(entry.expires), entry.revoked and M.date(entry.revoked)
    local parts = {}
    for _, key in ipairs(ORDER) do
      parts[#parts + 1] = texts[key] and ("%q:%s"):format(key, json.encode(texts[key]))
    end
    lines[i] = "{" .. table.concat(parts, ",") .. "}\n"
  end
  return table.concat(lines)
end

---Whether a certificate is good: neither revoked nor expired.
---@param entry holt.Issued
---@param now number
---@return boolean
function M.is_good(entry, now)
  return not entry.revoked and entry.expires > now
end

---The newest certificate of a name.
---@param list holt.Issued[]
---@param name string
---@return holt.Issued|nil
function M.newest(list, name)
  for i = #list, 1, -1 do
    if list[i].name == name then
      return list[i]
    end
  end
  return nil
end

---@param entry holt.Issued
---@param now number
---@return integer
function M.days_left(entry, now)
  return math.max(0, ((entry.chain_expires or entry.expires) - math.floor(now) + DAY // 2) // DAY) -- to the nearest day
end

---What to know about a certificate, in a word.
---@param entry holt.Issued
---@param now number
---@return "revoked"|"expired"|"replaced"|"ends soon"|"good"
function M.state(entry, now)
  if entry.revoked or entry.is_revoked then
    return "revoked"
  elseif (entry.chain_expires or entry.expires) <= now then
    return "expired"
  elseif entry.is_replaced then
    return "replaced"
  end
  return M.days_left(entry, now) < M.DAYS_LEFT and "ends soon" or "good"
end

return M
