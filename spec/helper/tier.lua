--- A helper for busted that runs the quick or the slow part of a file. scripts/test gives it three words:
--
-- 1. "quick" or "slow", the part; or "only", the quick part of a file for which no slow part will run.
-- 2. The tags that make a spec slow, with spaces between them.
-- 3. N of the file's tag `sample=N`. Of the other specs one in N is quick, chosen by a hash of its full name.
local busted = require("busted")

local part, tags, sample = arg[1], arg[2], assert(math.tointeger(tonumber(arg[3])))
local path = {} -- The names of the describe blocks around the specs that are being defined.

local function has_tag(name)
  for tag in tags:gmatch("%S+") do
    if name:find("#" .. tag .. "%f[%W]") then
      return true
    end
  end
  return false
end

-- FNV-1a
local function hash(text)
  local value = 2166136261
  for i = 1, #text do
    value = (value ~ text:byte(i)) * 16777619 & 0xffffffff
  end
  return value >> 8
end

local function leave_to_slow_part(name)
  if part == "only" then
    error(("no tier would run '%s'; give this file the tag sample=1"):format(name), 0)
  end
  return nil, false
end

local function choose_spec(name)
  local full_name = table.concat(path, " ") .. " " .. name
  local is_quick = not has_tag(full_name) and hash(full_name) % sample == 0
  if part == "slow" then
    return nil, not is_quick
  elseif not is_quick then
    return leave_to_slow_part(name)
  end
  return nil, true
end

-- The `setup` of such a block may start a server.
local function choose_block(name)
  if part ~= "slow" and has_tag(name) then
    return leave_to_slow_part(name)
  end
  return nil, true
end

busted.subscribe({ "register", "it" }, choose_spec, { priority = 1 })
busted.subscribe({ "register", "pending" }, choose_spec, { priority = 1 })
busted.subscribe({ "register", "describe" }, choose_block, { priority = 1 })

busted.subscribe({ "describe", "start" }, function(block)
  table.insert(path, block.name)
  return nil, true
end)

busted.subscribe({ "describe", "end" }, function()
  table.remove(path)
  return nil, true
end)
