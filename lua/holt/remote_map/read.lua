--- The read methods of a remote map.
-- @module holt.remote_map.read
local arguments = require("holt.util.arguments")
local asking = require("holt.remote_map.ask")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local ask, fetch, encode, decode = asking.ask, asking.fetch, asking.encode, asking.decode
local PAGE = 64 -- entries that are read together

---@class holt.RemoteMap
local RemoteMap = { internal = {} }

-- The values of any number of keys, given as bytes, read in steps whose answers fit into the log.
local function fetch_all(self, method, keys, opts)
  local all, at, most = {}, 1, PAGE
  while at <= #keys do
    local found, err = fetch(self, method, table.move(keys, at, math.min(#keys, at + most - 1), 1, {}), opts)
    if found then
      table.move(found, 1, #found, at, all)
      at = at + #found
    elseif err.code == "too_large" and most > 1 then
      most = most // 2
    else
      return nil, err
    end
  end
  return all
end

local function read_options(method, opts)
  return object.check_freshness("remote_map", method, options.check("remote_map:" .. method, opts, object.READ_RULES))
end

-- A read goes through the log, so it is linearizable whatever its options say.
local function read(self, method, opts, f, argument)
  opts = read_options(method, opts)
  return object.conclude(self, opts, f(self, opts, argument))
end

---@param self holt.RemoteMap
---@param key any It can be encoded.
---@return string|false|nil bytes Of the key's value.
---@return holt.Error? err
function RemoteMap.internal.find_key(self, key)
  local found, err = fetch(self, "get", assert(encode(self, { key }, 1)), {})
  return found and found[1], err
end

local function read_value(self, opts, key)
  local texts, err = encode(self, { key }, 1)
  if not texts then
    return nil, err
  end
  local found
  found, err = fetch(self, "get", texts, opts)
  if not found then
    return nil, err
  elseif found[1] then
    return decode(self, found[1])
  end
end

---The value of a key, or nil; it reflects every earlier write.
function RemoteMap:get(key, opts)
  local outage = object.check_key(self, "get", key)
  if outage then
    return object.fail_read(self, "get", opts, outage)
  end
  return read(self, "get", opts, read_value, key)
end

local function read_values(self, opts, keys)
  local texts, err = encode(self, keys, 1)
  if not texts then
    return nil, err
  end
  local found
  found, err = fetch_all(self, "get_all", texts, opts)
  if not found then
    return nil, err
  end
  local result, problem = asking.by_key(self, keys, found)
  if problem then
    return nil, problem
  end
  return result
end

---The values of the keys that exist, by key.
function RemoteMap:get_all(keys, opts)
  local outage = object.check_keys(self, "get_all", keys)
  if outage then
    return object.fail_read(self, "get_all", opts, outage)
  end
  return read(self, "get_all", opts, read_values, keys)
end

local function read_size(self, opts)
  return ask(self, "size", "size", {}, opts, function(_, found)
    return math.tointeger(found[1])
  end)
end

---The number of entries.
function RemoteMap:size(opts)
  return read(self, "size", opts, read_size)
end

---Whether the map is empty.
function RemoteMap:is_empty(opts)
  local size, err = self:size(opts)
  if not size then
    return nil, err
  end
  return size == 0
end

---Wait until all earlier operations, from any member, are done.
function RemoteMap:sync(timeout)
  timeout = arguments.timeout("remote_map:sync", timeout)
  return ask(self, "sync", "sync", {}, { timeout = timeout })
end

-- The next page: bytes of keys and values in turn, and the cursor for the next page; nil at the end.
local function read_page(self, method, cursor, has_values, opts)
  local function page(with)
    return ask(self, method, "page", { cursor, tostring(PAGE), with and "1" or "0" }, opts, function(_, found)
      return found
    end)
  end
  local found, err = page(has_values)
  if not found and err.code == "too_large" and has_values then -- then read the values one by one
    found = object.continued(page(false))
    local keys = {}
    for i = 2, #found, 2 do
      keys[#keys + 1] = found[i]
    end
    for i, value in ipairs(object.continued(fetch_all(self, method, keys, opts))) do
      found[2 * i + 1] = value
    end
  end
  return object.continued(found, err), found[1] ~= "0" and found[1] or nil
end

-- Loop over pages. A store may return a key twice if it grows meanwhile; this loop gives it once.
local function loop(self, method, has_values, opts)
  opts = read_options(method, opts)
  local seen, page, at, cursor = {}, {}, 2, "0"
  return function()
    while true do
      while at > #page do
        if not cursor then
          return nil
        end
        page, cursor = read_page(self, method, cursor, has_values, opts)
        at = 2
      end
      local key, value = page[at], page[at + 1]
      at = at + 2
      if not seen[key] and (value or not has_values) then
        seen[key] = true
        key = object.decoded(self.coded, key, true)
        if not has_values then
          return key
        end
        return key, object.decoded(self.coded, value)
      end
    end
  end
end

---Iterate over keys and values, a page at a time; for an entry that changes meanwhile it gives the old or the new value.
function RemoteMap:pairs(opts)
  return loop(self, "pairs", true, opts)
end

---Iterate over the keys.
function RemoteMap:keys(opts)
  return loop(self, "keys", false, opts)
end

---Iterate over the values.
function RemoteMap:values(opts)
  local next_entry = loop(self, "values", true, opts)
  return function()
    return (select(2, next_entry()))
  end
end

return RemoteMap
