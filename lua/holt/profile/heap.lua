--- Which variables hold Lua's heap. The walk goes depth first and pauses often, while the script goes on changing its tables.
-- An object counts once, for the last variable on the way by which the walk first reaches it. No metamethod runs.
-- @module holt.profile.heap
local core = require("holt.core")
local show = require("holt.util.show")
local stash = require("holt.script.stash")

local M = {}

local SLICE = 10000 -- values between two pauses
local DEPTH_MAX = 100 -- Deeper objects are put off, so a linked list needs no deep stack.
local PUT_OFF_MAX = 100000
local PASSES_MAX = 8 -- over a table that keeps changing
local FRAMES_MAX = 5000
local PATHS_MAX = 10000
local NAME_MAX = 80
local FIELD_MIN = 16 * 1024 -- A field with fewer bytes is not named.
local ARRAY_SLOT, HASH_SLOT, FRAME_BYTES = 16, 24, 64

---@class holt.HeapPath
---@field path string
---@field bytes integer
---@field largest? { field: string, bytes: integer } The field within it that holds more than half.

---@class holt.HeapWalk
---@field mark fun(value: any): integer
---@field pause fun()
---@field steps integer
---@field steps_max integer Ends the walk of a heap that grows faster than it is walked.
---@field paths holt.HeapPath[]
---@field index table<string, table<string, table<string, holt.HeapPath>>> The paths by file, kind and name.
---@field other holt.HeapPath
---@field stacks holt.HeapPath
---@field scratch holt.HeapPath Stands for a field until its size shows whether it gets a path.
---@field internal function[] Functions of holt that are still to be walked.
---@field put_off any[] Pairs of an object and its path.
---@field is_partial boolean
local Walk = {}
Walk.__index = Walk

local function is_internal(file)
  return file == "[C]" or file:find("^lua/holt/") ~= nil
end

local function capacity(count)
  local slots = math.min(count, 1)
  while slots < count do
    slots = slots * 2
  end
  return slots
end

local function field_name(key)
  if type(key) == "string" then
    return "." .. show.cut(key, NAME_MAX)
  end
  return ("[%s]"):format(type(key) == "number" and key or type(key))
end

local function weakness(metatable)
  local mode = metatable and rawget(metatable, "__mode")
  if type(mode) ~= "string" then
    return false, false
  end
  return mode:find("k") ~= nil, mode:find("v") ~= nil
end

---@param path holt.HeapPath
local function charge(path, bytes, field, field_bytes)
  path.bytes = path.bytes + bytes
  local known = path.largest and path.largest.bytes or 0
  if field and field_bytes > known then
    path.largest = { field = field, bytes = field_bytes }
  end
end

---@param text string
---@return holt.HeapPath
function Walk:add_path(text)
  if #self.paths >= PATHS_MAX then
    return self.other
  end
  local path = { path = show.utf8(text), bytes = 0 }
  self.paths[#self.paths + 1] = path
  return path
end

---@return holt.HeapPath
function Walk:variable(file, kind, name)
  local kinds = self.index[file] or { upvalue = {}, ["local"] = {} }
  local path = kinds[kind][name] or self:add_path(("%s: %s %s"):format(file, kind, name))
  if path ~= self.other then
    self.index[file], kinds[kind][name] = kinds, path
  end
  return path
end

---Count a field of the globals, the stash or a module. A large one gets a path of its own. Returns the bytes that are left to count.
function Walk:named_field(prefix, key, value)
  local path, waiting = self.scratch, #self.put_off
  local bytes, field, field_bytes = self:visit(value, path, 1)
  self:resume(waiting)
  bytes, path.bytes = bytes + path.bytes, 0
  if bytes < FIELD_MIN then
    return bytes
  end
  charge(self:add_path(prefix .. show.cut(key, NAME_MAX)), bytes, field, field_bytes)
  return 0
end

---A table that is rebuilt during a pause changes its order, or loses the key at which the walk stands. So after a pause the walk passes
---over it again, until that finds little that is new.
function Walk:table(object, path, depth, prefix)
  local metatable = debug.getmetatable(object)
  local has_weak_keys, has_weak_values = weakness(metatable)
  local bytes, count = 0, 0
  local best_bytes, best_key, inner, inner_bytes = FIELD_MIN, nil, nil, nil
  for pass = 1, PASSES_MAX do
    local slice, before, entries = self.steps // SLICE, bytes, 0
    local ok, key, value = true, next(object)
    while ok and key ~= nil do
      entries = entries + 1
      bytes = bytes + self:visit(not has_weak_keys and key, path, depth)
      if prefix and type(key) == "string" then
        bytes = bytes + self:named_field(prefix, key, value)
      elseif not has_weak_values or type(value) == "string" then
        local held, field, field_bytes = self:visit(value, path, depth)
        bytes = bytes + held
        if held > best_bytes then
          best_bytes, best_key, inner, inner_bytes = held, key, field, field_bytes
        end
      end
      ok, key, value = pcall(next, object, key)
      ok = ok and self.steps < self.steps_max
    end
    count = math.max(count, entries)
    local is_settled = pass > 1 and bytes - before <= bytes // 20
    if ok and (is_settled or slice == self.steps // SLICE) then
      break
    elseif pass == PASSES_MAX or self.steps >= self.steps_max then
      self.is_partial = true
      break
    end
  end
  local length = math.min(rawlen(object), count)
  bytes = bytes + ARRAY_SLOT * capacity(length) + HASH_SLOT * capacity(count - length)
  if metatable then
    bytes = bytes + self:visit(metatable, path, depth)
  end
  if best_key == nil or best_bytes <= bytes // 2 then
    return bytes
  elseif inner and #inner < NAME_MAX then
    return bytes, field_name(best_key) .. inner, inner_bytes
  end
  return bytes, field_name(best_key), best_bytes
end

function Walk:upvalues(f, holder, depth)
  local file = core.function_file(f)
  for i = 1, math.maxinteger do
    local name, value = debug.getupvalue(f, i)
    if not name then
      break
    end
    local path = file == "[C]" and holder or self:variable(file, "upvalue", name)
    charge(path, self:visit(value, path, depth))
  end
  return 0
end

---The task may leave the frame during a pause. `step` is 1 for its locals, and -1 for its varargs.
function Walk:locals(thread, level, step, depth)
  local f = core.frame_function(thread, level)
  local file, i = f and core.function_file(f), step
  while f and core.frame_function(thread, level) == f do
    local name, value = debug.getlocal(thread, level, i)
    if not name then
      break
    end
    local path = self:variable(file, "local", name)
    charge(path, self:visit(value, path, depth))
    i = i + step
  end
end

function Walk:frames(thread, path, depth, wants_internal)
  local bytes = 0
  for level = 0, FRAMES_MAX do
    local f = core.frame_function(thread, level)
    if not f then
      return bytes
    elseif is_internal(core.function_file(f)) == wants_internal then
      bytes = bytes + FRAME_BYTES + self:visit(f, path, depth)
      self:locals(thread, level, 1, depth)
      self:locals(thread, level, -1, depth)
    end
  end
  self.is_partial = true
  return bytes
end

function Walk:thread(thread, path, depth)
  return self:frames(thread, path, depth, false) + self:frames(thread, path, depth, true)
end

function Walk:userdata(object, path, depth)
  local bytes = self:visit(debug.getmetatable(object), path, depth)
  for i = 1, math.maxinteger do
    local value, exists = debug.getuservalue(object, i)
    if not exists then
      break
    end
    bytes = bytes + self:visit(value, path, depth)
  end
  return bytes
end

local CONTENTS = { table = Walk.table, ["function"] = Walk.upvalues, thread = Walk.thread, userdata = Walk.userdata }

---@param value any
---@param path holt.HeapPath
---@param depth integer
---@return integer bytes What the value holds that was not counted yet.
---@return string? field That holds most of it.
---@return integer? field_bytes
function Walk:visit(value, path, depth)
  self.steps = self.steps + 1
  if self.steps % SLICE == 0 then
    self.pause()
  end
  local own = self.mark(value)
  local contents = own > 0 and CONTENTS[type(value)]
  if not contents then
    return own
  elseif contents == Walk.thread then
    charge(self.stacks, own)
    own, path = 0, self.stacks
  end
  if depth >= DEPTH_MAX then
    self:defer(value, path)
    return own
  elseif contents == Walk.upvalues and self:defer_internal(value) then
    return own
  elseif contents == Walk.thread then
    charge(path, contents(self, value, path, depth + 1))
    return 0
  end
  local bytes, field, field_bytes = contents(self, value, path, depth + 1)
  return own + bytes, field, field_bytes
end

function Walk:defer(value, path)
  if #self.put_off >= 2 * PUT_OFF_MAX or self.steps >= self.steps_max then
    self.is_partial = true
    return
  end
  table.insert(self.put_off, value)
  table.insert(self.put_off, path)
end

---holt's own functions come last, so that what they share with the script gets the script's name. Returns whether `f` was put off.
function Walk:defer_internal(f)
  if #self.internal >= PUT_OFF_MAX or not is_internal(core.function_file(f)) then
    return false
  end
  table.insert(self.internal, f)
  return true
end

---Walk the objects that were too deep, until `length` entries of the list are left.
function Walk:resume(length)
  while #self.put_off > length do
    local path = table.remove(self.put_off)
    local value = table.remove(self.put_off)
    charge(path, (CONTENTS[type(value)](self, value, path, 1)))
  end
end

---The tables whose fields are variables, in the order of the walk. They get their marks here, so that no other path claims them.
function Walk:roots()
  local roots = {}
  local function add(object, name, prefix)
    if type(object) == "table" and self.mark(object) > 0 then
      roots[#roots + 1] = { object = object, name = name, prefix = prefix }
    end
  end
  add(stash, "holt.stash", "holt.stash.")
  add(_G, "other globals", "global ")
  for name, module in next, package.loaded do
    if type(name) == "string" then
      add(module, "module " .. name, ("module %s: field "):format(name))
    end
  end
  add(debug.getregistry(), "Lua's registry")
  return roots
end

---@param pause fun() Lets the other tasks run. It may raise, to end the walk.
---@return { heap: integer, reached: integer, is_partial: boolean, paths: holt.HeapPath[] } profile The largest path is the first.
function M.measure(pause)
  local heap = core.memory().bytes
  local walk = setmetatable({
    mark = core.heap_marker(), pause = pause, steps = 0, steps_max = math.max(heap, 1000 * SLICE), is_partial = false,
    paths = {}, index = {}, put_off = {}, internal = {}, scratch = { path = "", bytes = 0 },
  }, Walk)
  walk.other, walk.stacks = walk:add_path("other variables"), walk:add_path("stacks of tasks and coroutines")
  walk.mark(walk)
  walk.mark((coroutine.running()))
  for _, root in ipairs(walk:roots()) do
    local path = walk:add_path(root.name)
    charge(path, walk:table(root.object, path, 1, root.prefix))
    walk:resume(0)
  end
  while walk.internal[1] do
    walk:upvalues(table.remove(walk.internal), walk.other, 1)
    walk:resume(0)
  end
  local paths, reached = {}, 0
  for _, path in ipairs(walk.paths) do
    reached = reached + path.bytes
    if path.largest and path.largest.bytes > path.bytes // 2 then
      path.largest.field = show.utf8(path.largest.field)
    else
      path.largest = nil
    end
    if path.bytes > 0 then
      paths[#paths + 1] = path
    end
  end
  table.sort(paths, function(a, b) return a.bytes > b.bytes end)
  return { heap = heap, reached = reached, is_partial = walk.is_partial, paths = paths }
end

return M
