--- Turns the sampler's stacks (runtime/scripting/script/sampler.h) into the hottest functions and folded stacks. Pure.
-- @module holt.profile.stacks
local json = require("holt.json")
local lists = require("holt.util.lists")
local show = require("holt.util.show")

local M = {}

local ANONYMOUS = "(anonymous)"
local OUTSIDE = "0;(runtime)\t[C]:0" -- A task was running, but none of its Lua functions.

---A name as one line without control characters.
---@param name string
---@return string
function M.printable(name)
  return show.line((name:gsub("[\0-\31]", function(c) return ("\\%d"):format(c:byte()) end)))
end

-- Lua names a function after the variable through which it was called, so only its place identifies it.
local function count(by_place, stack)
  local text = stack.text == "" and OUTSIDE or stack.text
  local frames, seen = {}, {}
  for name, place in text:gmatch(";([^\t]*)\t([^;]*)") do
    local row = by_place[place] or { name = ANONYMOUS, place = place, self = 0, total = 0, lines = {} }
    by_place[place] = row
    if name ~= "" and name ~= "?" then
      row.name = name
    end
    if not seen[row] then
      seen[row], row.total = true, row.total + stack.samples
    end
    table.insert(frames, 1, row)
  end
  local leaf, line = frames[#frames], tonumber(text:match("^[^;]*")) or 0
  leaf.self = leaf.self + stack.samples
  leaf.lines[line] = (leaf.lines[line] or 0) + stack.samples
  return frames
end

local function hottest_line(lines)
  local best
  for line, samples in pairs(lines) do
    if line > 0 and samples > (lines[best] or 0) then
      best = line
    end
  end
  return best
end

local function is_hotter(a, b)
  if a.self ~= b.self then
    return a.self > b.self
  elseif a.total ~= b.total then
    return a.total > b.total
  end
  return a.place < b.place
end

local function fold(samples_by_frames)
  local counts, lines = {}, {}
  for frames, samples in pairs(samples_by_frames) do
    local names = {}
    for i, row in ipairs(frames) do
      names[i] = ("%s (%s)"):format(row.name, row.place)
    end
    local text = M.printable(table.concat(names, ";"))
    counts[text] = (counts[text] or 0) + samples
  end
  for i, text in ipairs(lists.keys(counts)) do
    lines[i] = ("%s %d\n"):format(text, counts[text])
  end
  return table.concat(lines)
end

---@param stacks { text: string, samples: integer }[]
---@return { name: string, place: string, self: integer, total: integer, line?: integer }[] functions The hottest is the first.
---@return integer samples
---@return string folded
function M.summarize(stacks)
  local by_place, samples_by_frames, functions, samples = {}, {}, json.array(), 0
  for _, stack in ipairs(stacks) do
    samples_by_frames[count(by_place, stack)] = stack.samples
    samples = samples + stack.samples
  end
  for _, row in pairs(by_place) do
    row.line, row.lines = hottest_line(row.lines), nil
    functions[#functions + 1] = row
  end
  table.sort(functions, is_hotter)
  return functions, samples, fold(samples_by_frames)
end

return M
