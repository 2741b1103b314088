--- The stack of a task, and the call of holt in which it waits. Both are read from its coroutines, so a wait records nothing.
-- No code of the script runs here, and no payload or key is shown.
-- @module holt.script.stacks
local core = require("holt.core")
local options = require("holt.util.options")
local show = require("holt.util.show")

local M = {}

local OWN = debug.getinfo(1, "S").source:match("^(.*)script/stacks%.lua$")
local LEVELS_MAX = 64
local TEXT_MAX = 160
local NAMING = { subject = true, name = true } -- These parameters say what a call is about.

---@class holt.Frame: debuginfo
---@field coroutine thread
---@field level integer
---@field is_script boolean

---A text of bounded length that JSON can hold.
---@param text string
---@return string
function M.clip(text)
  return show.utf8(#text > TEXT_MAX and text:sub(1, TEXT_MAX) .. "…" or text)
end

---@param info debuginfo
---@return boolean
local function is_own(info)
  return info.source:sub(1, #OWN) == OWN
end

---@param coroutines thread[] The outermost first.
---@return holt.Frame[] frames The innermost first.
---@return boolean is_cut
function M.frames(coroutines)
  local frames = {}
  for i = #coroutines, 1, -1 do
    for level = 0, LEVELS_MAX do
      local frame = debug.getinfo(coroutines[i], level, "Slnfut") --[[@as holt.Frame?]]
      if not frame then
        break
      elseif #frames == LEVELS_MAX then
        return frames, true
      end
      frame.coroutine, frame.level = coroutines[i], level
      frame.is_script = frame.what ~= "C" and not is_own(frame)
      frames[#frames + 1] = frame
    end
  end
  return frames, false
end

---@param value any
---@return string|nil text Only of an object of holt.
local function object_text(value)
  local class = debug.getmetatable(value)
  local describe = class and rawget(class, "__tostring")
  if type(describe) ~= "function" then
    return nil
  elseif rawget(class, "__name") == "holt.task" or is_own(debug.getinfo(describe, "S")) then
    local ok, text = pcall(describe, value)
    local is_place = ok and M.is_script_place(text)
    return is_place and text or nil
  end
end

---The object and the subject of a call, from the parameters of its frames.
---@param frames holt.Frame[]
---@param entry integer The outermost frame of the call.
---@return any object
---@return string|nil subject
local function target_of(frames, entry)
  for i = entry, 1, -1 do
    local frame, object, subject = frames[i], nil, nil
    for index = 1, frame.what == "C" and 2 or frame.nparams do
      local name, value = debug.getlocal(frame.coroutine, frame.level, index)
      local is_naming = NAMING[name] or frame.name == "emit" or frame.name == "call"
      if name == "self" and type(value) == "table" and not object_text(value) then
        value = rawget(value, "map") -- A watch is named by its map.
      end
      if not object and object_text(value) then
        object = value
      elseif is_naming and type(value) == "string" then
        subject = subject or value
      end
    end
    if object then
      return object, subject
    end
  end
end

---@param frame holt.Frame
---@param sources table<string, string[]>
---@return string
local function line_of(frame, sources)
  if not sources[frame.source] then
    local lines, path = {}, frame.source:match("^@(.*%.lua)$")
    pcall(function()
      for line in io.lines((assert(path))) do
        lines[#lines + 1] = line:sub(1, 2 * TEXT_MAX)
      end
    end)
    sources[frame.source] = lines
  end
  return sources[frame.source][frame.currentline] or ""
end

---@param holder any
---@param f function
---@return string|nil
local function key_of(holder, f)
  for key, value in next, type(holder) == "table" and holder or {} do
    if rawequal(value, f) and type(key) == "string" then
      return key
    end
  end
end

---@param object any
---@return table
local function methods_of(object)
  local methods = rawget(debug.getmetatable(object) or {}, "__index")
  if type(methods) == "table" then
    return methods
  end
  return debug.getmetatable(object) or {}
end

---The method that is `f`, or the only one that refers to it.
---@param object any
---@param f function
---@return string|nil
local function method_for(object, f)
  local names = {}
  for name, method in next, methods_of(object) do
    for i = 1, type(method) == "function" and debug.getinfo(method, "u").nups or 0 do
      if rawequal(select(2, debug.getupvalue(method, i)), f) then
        names[#names + 1] = name
      end
    end
  end
  local only_name = #names == 1 and names[1] or nil
  return key_of(methods_of(object), f) or only_name
end

---After a tail call Lua has lost the name of a call. The caller's line has it, as a method of the object or a function of holt.
---@param line string
---@param object any
---@return string|nil
local function name_in(line, object)
  local found
  for path, name in line:gmatch("([%w_.]*)[:.]([%a_][%w_]*)%s*[({,\"']") do
    if rawget(methods_of(object), name) then
      found = name
    elseif path:find("^holt%.") then
      found = path .. "." .. name
    end
  end
  return found
end

---What a task waits for, such as `pop on holt.queue (mail)`.
---@param frames holt.Frame[]
---@param sources table<string, string[]> A cache of the lines of files.
---@return string|nil
function M.wait(frames, sources)
  local entry = 0
  while frames[entry + 1] and not frames[entry + 1].is_script do
    entry = entry + 1
  end
  local caller = frames[entry + 1]
  while entry > 1 and frames[entry].what == "C" do -- Such a frame only passes the call on, as pcall does.
    entry = entry - 1
  end
  local frame = frames[entry]
  if not frame then
    return nil
  elseif not caller and frames[1].func == core.sleep then
    frame = frames[1]
  end
  if frame.func == core.sleep then
    return ("holt.sleep(%g)"):format(tonumber((select(2, debug.getlocal(frame.coroutine, frame.level, 1)))) or 0)
  end
  local public = key_of(options.api, frame.func)
  if public then
    return "holt." .. public
  end
  local object, subject = target_of(frames, entry)
  local text = caller and frame.name ---@type string?
  if text == "for iterator" then
    text = "the next item of a loop"
  end
  text = text or method_for(object, frame.func)
  if caller and not text then
    text = name_in(line_of(caller, sources), object)
  end
  if not text then
    local area = caller and frame.source:match("^%w+", #OWN + 1)
    text = area and "a call of holt." .. area or "a call"
  end
  if subject then
    text = ("%s '%s'"):format(text, subject)
  end
  return M.clip(object and ("%s on %s"):format(text, object_text(object)) or text)
end

---@param where string "timer at FILE:LINE"
---@return boolean
function M.is_script_place(where)
  return not where:find(" at " .. OWN:sub(2), 1, true) and not where:find(" at [C]", 1, true)
end

return M
