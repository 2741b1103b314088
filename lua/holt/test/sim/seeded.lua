--- Within a simulated node: the parts of Lua's library that depend on the machine follow the seed instead.
-- @module holt.test.sim.seeded
-- luacheck: ignore 121 122
local core = require("holt.core")
local dice = require("holt.test.sim.dice")
local json_keys = require("holt.util.json_keys")
local tables = require("holt.util.tables")

local WEAK = { __mode = "k" }
local MEMORY = 1 << 20 -- bytes that a state seems to hold: the true size depends on hashes
local SORT_MAX = 100 -- in longer lists table.sort may choose its pivots by the clock
local OBJECTS = { table = true, ["function"] = true, thread = true, userdata = true }

local function metafield(value, name)
  local class = debug.getmetatable(value)
  return class and rawget(class, name)
end

-- The keys from 1 up to the first gap behind `length`.
local function sequence_of(t, length)
  while rawget(t, length + 1) ~= nil do
    length = length + 1
  end
  return length
end

-- A sequence comes first and in order, as the array part of a table does in Lua; the seed shuffles all other keys.
local function order_keys(host)
  local keys_of, first, own_pairs, order_hook = host.keys, host.first, pairs, core.order_hook
  local walks = setmetatable({}, WEAK) -- of `next`, by table
  local lengths = setmetatable({}, WEAK) -- the longest sequence that `next` has seen: removing keys must not change the order of the rest

  local function length_for_next(t)
    if type(t) ~= "table" then
      error(("bad argument #1 to 'next' (table expected, got %s)"):format(type(t)), 3)
    end
    local length = sequence_of(t, lengths[t] or 0)
    lengths[t] = length > 0 and length or nil
    return length
  end

  local function walk(t, length, after)
    local keys, i = keys_of(t, length, after), 0
    return function()
      repeat
        i = i + 1
      until keys[i] == nil or rawget(t, keys[i]) ~= nil
      return keys[i], rawget(t, keys[i])
    end
  end

  function pairs(t)
    if metafield(t, "__pairs") then
      return own_pairs(t)
    elseif type(t) ~= "table" then
      error(("bad argument #1 to 'for iterator' (table expected, got %s)"):format(type(t)), 2)
    end
    local sorted = order_hook("pairs")
    if sorted then
      return sorted(t)
    end
    return walk(t, sequence_of(t, 0)), t, nil
  end

  function next(t, key)
    local sorted = order_hook("next")
    if sorted and type(t) == "table" then
      return sorted(t, key)
    end
    local present = key ~= nil and walks[t]
    if key == nil then
      key = first(t, length_for_next(t))
    else
      present = present and rawequal(present.key, key) and present or { step = walk(t, length_for_next(t), key) }
      key = present.step()
      present.key = key
    end
    walks[t] = key ~= nil and present or nil
    if key == nil then
      return nil
    end
    return key, rawget(t, key)
  end
end

-- The fields that an encoder of JSON writes, in the order of the seed. Only a table without fields of its own can be a proxy.
local function encoded_pairs(t)
  if next(t) == nil then
    return pairs(t)
  end
  return next, t
end

local function in_order(cjson)
  local new = cjson.new
  cjson.encode = json_keys.ordered_encoder(cjson.encode, encoded_pairs)
  function cjson.new()
    return in_order(new())
  end
  return cjson
end

local function order_json()
  core.json_encode = json_keys.ordered_encoder(core.json_encode, encoded_pairs)
  local loadlib = package.loadlib
  function package.preload.cjson()
    return in_order(assert(loadlib(assert(package.searchpath("cjson", package.cpath)), "luaopen_cjson"))())
  end
end

-- The seed shuffles the list, and so decides the order of equal items. In a long list they keep that order, whatever the pivots.
local function order_ties(seed)
  local sort, random = table.sort, dice(seed, 1)
  function table.sort(list, less)
    for i = type(list) == "table" and #list or 0, 2, -1 do
      local other = random(i)
      list[i], list[other] = list[other], list[i]
    end
    if type(list) ~= "table" or #list <= SORT_MAX then
      return sort(list, less)
    end
    less = less or function(a, b) return a < b end
    local items, places = table.move(list, 1, #list, 1, {}), {}
    for i = 1, #items do
      places[i] = i
    end
    sort(places, function(a, b) return less(items[a], items[b]) or a < b and not less(items[b], items[a]) end)
    for i, place in ipairs(places) do
      list[i] = items[place]
    end
  end
end

-- Objects show a number in place of their address.
local function hide_addresses()
  local own_tostring, numbers, count = tostring, setmetatable({}, WEAK), 0
  function tostring(value)
    if not OBJECTS[type(value)] then
      return own_tostring(value)
    end
    return (own_tostring(value):gsub("0x%x%x%x%x%x%x%x%x%x+(%)?)$", function(bracket)
      count = count + (numbers[value] and 0 or 1)
      numbers[value] = numbers[value] or count
      return ("0x%08x%s"):format(numbers[value], bracket)
    end))
  end
end

-- The zone is UTC.
local function simulate_clocks()
  local date, began = os.date, core.now()
  function os.time(t)
    if t == nil then
      return math.floor(core.wall())
    end
    local year, month = t.year + (t.month - 3) // 12, (t.month - 3) % 12 -- years begin in March, so leap days come last
    local days = year * 365 + year // 4 - year // 100 + year // 400 + (153 * month + 2) // 5 + t.day - 719469
    local time = math.floor(days * 86400 + (t.hour or 12) * 3600 + (t.min or 0) * 60 + (t.sec or 0))
    tables.assign(t, date("!*t", time))
    return time
  end
  function os.date(format, time)
    return date((format or "%c"):gsub("^!?", "!"), time or os.time())
  end
  function os.clock()
    return core.now() - began
  end
end

local function seed_chance(seed)
  local randomseed, collect = math.randomseed, collectgarbage
  randomseed(seed)
  function math.randomseed(given, more) -- scripts seed by the time, which is the same in every run
    return randomseed(given or math.random(0), given and given ~= os.time() and (more or 0) or seed)
  end
  function collectgarbage(what)
    if what == nil or what == "collect" then
      return collect()
    end
    return what == "count" and MEMORY / 1024 or what == "step" and collect() == 0 or what == "isrunning" or 0
  end
  function core.memory()
    return { bytes = MEMORY, peak_bytes = MEMORY, limit_bytes = 0 }
  end
  function core.pid()
    return 2 + seed % 32000
  end
end

-- A module may have one function under several names.
local function least_name(before, module_name, name)
  local module = package.loaded[module_name]
  local f = type(module) == "table" and rawget(module, name)
  for key, value in next, f and module or {} do
    if rawequal(value, f) and type(key) == "string" and key < name then
      name = key
    end
  end
  return before .. name
end

-- Lua names a function after the first module that has it, in the order of a hash table; and a failed job sends its traceback.
local function steady_tracebacks()
  local traceback = debug.traceback
  function debug.traceback(thread, message, level)
    if type(thread) ~= "thread" then
      thread, message, level = coroutine.running(), thread, message
    end
    if thread == coroutine.running() then
      level = (level or 1) + 1 -- this function
    end
    local text = traceback(thread, message, level)
    if type(text) ~= "string" then
      return text
    end
    return (text:gsub("(: in function ')([%w_.]*)%.([%w_]*)", least_name):gsub("(bad argument #%d+ to ')[%w_.]*%.", "%1"))
  end
end

---@param host holt.test.sim.Host
return function(host)
  order_keys(host)
  order_json()
  order_ties(host.seed)
  hide_addresses()
  steady_tracebacks()
  simulate_clocks()
  seed_chance(host.seed)
end
