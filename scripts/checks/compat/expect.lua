--- A helper for busted: it turns each failure that differences.lua expects into a skip, and reports the entries that are not needed.
local busted = require("busted")
local full_name = require("busted.outputHandlers.base")().getFullName

---@class compat.Difference
---@field spec string Words of the full name of a spec.
---@field failure string Words of its failure. Any other failure of that spec is a break.
---@field reason string

---@type compat.Difference[]
local differences = dofile("scripts/checks/compat/differences.lua")

local is_needed, has_passed = {}, {} -- by entry
local expected, is_broken = {}, {} -- by spec

local function holds(text, words)
  return text:find(words, 1, true) ~= nil
end

-- In the subscribers of busted, the second result says whether later subscribers hear of the event.
local function on_failure(spec, _, message)
  for _, entry in ipairs(differences) do
    if holds(full_name(spec), entry.spec) and holds(tostring(message), entry.failure) then
      is_needed[entry], expected[spec] = true, entry
      return nil, false
    end
  end
  is_broken[spec] = true
  return nil, true
end

local function on_spec_end(spec, parent, status)
  local difference = expected[spec]
  if difference and not is_broken[spec] then
    expected[spec] = nil
    busted.publish({ "pending", "it" }, spec, parent, "expected difference: " .. difference.reason, spec.trace)
    busted.publish({ "test", "end" }, spec, parent, "pending")
    return nil, false
  end
  for _, entry in ipairs(differences) do
    if status == "success" and holds(full_name(spec), entry.spec) then
      has_passed[entry] = true
    end
  end
  return nil, true
end

local function on_file_end(file)
  for _, entry in ipairs(differences) do
    if has_passed[entry] and not is_needed[entry] then
      local message = ("'%s' passes: remove its entry from scripts/checks/compat/differences.lua"):format(entry.spec)
      busted.publish({ "error", "file" }, file, nil, message, {})
    end
  end
  return nil, true
end

busted.subscribe({ "failure", "it" }, on_failure, { priority = 1 })
busted.subscribe({ "error", "it" }, on_failure, { priority = 1 })
busted.subscribe({ "test", "end" }, on_spec_end, { priority = 1 })
busted.subscribe({ "file", "end" }, on_file_end, { priority = 1 })
