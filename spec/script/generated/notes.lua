--- Reads the output of the nodes of a generated program: the notes of tokens.lua, and the warnings of holt that count a loss.
local tokens = require("spec.script.generated.tokens")

local M = {}

-- Each pattern captures a number. The warning becomes a note of that name. A line at `info` becomes a note of "leftovers".
local WARNINGS = {
  { "warned_of_values", "a reload has dropped (%d+) values" },
  { "warned_of_values", "iterations that were cut off: (%d+)" },
  { "warned_of_values", "values that were left: (%d+)" },
  { "warned_of_values", "calls that were cut off: (%d+)" },
  { "overdue", "drain_timeout %((%d+) s%) is over" },
  { "warned_of_rounds", "the loops over a channel are canceled; iterations that were cut off: (%d+)" },
  { "warned_of_items", "(%d+) popped items? may be lost" },
  { "warned_of_jobs", "(%d+) jobs? may stay leased" },
  { "warned_of_events", "closed during its start, with a gap of (%d+)" },
  { "warned_of_events", "closed with (%d+) events? of other nodes" },
  { "warned_of_notify", "(%d+) events of emitter:notify have not been acknowledged" },
  { "warned_of_notify", "(%d+) events that %S+ has sent to an emitter are lost" },
  { "warned_of_lock", "lock 'p(%d+)' is released, because its handle was dropped" },
}

---@class spec.Note
---@field what string
---@field node string
---@field process integer The processes of a node count from 1.
---@field order integer Its position among the notes of its node.
---@field time number
---@field number integer
---@field detail string
---@field place? integer That of the token, if `number` is one.

local Notes = {}
Notes.__index = Notes

---The notes of one name that have all these fields.
---@param what string
---@param fields? table
---@return spec.Note[]
function Notes:all(what, fields)
  local found = {}
  for _, note in ipairs(self.by_name[what] or {}) do
    local matches = true
    for field, value in pairs(fields or {}) do
      matches = matches and note[field] == value
    end
    if matches then
      table.insert(found, note)
    end
  end
  return found
end

---The sum of the counts in such notes.
---@return integer
function Notes:sum(what, fields)
  local sum = 0
  for _, note in ipairs(self:all(what, fields)) do
    sum = sum + note.number
  end
  return sum
end

local function read_node(by_name, node, output)
  local process, order, latest = 0, 0, 0
  local function add(what, number, detail)
    order = order + 1
    by_name[what] = by_name[what] or {}
    table.insert(by_name[what], { what = what, node = node, process = process, order = order, time = latest, number = number,
      detail = detail, place = number // tokens.PER_PLACE })
  end
  for line in output:gmatch("[^\n]+") do
    local what, time, number, detail = line:match("^note|(.-)|(.-)|(.-)|(.*)$")
    if what then
      process, latest = process + (what == "boot" and 1 or 0), tonumber(time)
      add(what, tonumber(number), detail)
    else
      for _, warning in ipairs(WARNINGS) do
        for count in line:gmatch(warning[2]) do
          add(line:find("^info|") and "leftovers" or warning[1], tonumber(count), line)
        end
      end
    end
  end
end

---@param nodes string[]
---@param outputs table<string, string>
function M.read(nodes, outputs)
  local by_name = {}
  for _, node in ipairs(nodes) do
    read_node(by_name, node, outputs[node])
  end
  return setmetatable({ by_name = by_name }, Notes)
end

return M
