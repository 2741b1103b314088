--- The messages that each cursor has asked for, so that a deploy or a rollback does not pass entries in silence.
-- @module holt.journal.filters
local core = require("holt.core")
local lists = require("holt.util.lists")
local notes = require("holt.journal.notes")
local tables = require("holt.util.tables")
local versioned = require("holt.script.versioned")

local M = {}

---Record the filter of a cursor. Returns it with the messages of its former filter that the schema lacks, since newer code wants those.
---@param log table
---@param cursor string
---@param wanted table<string, true>
---@return table<string, true>
function M.carry_over(log, cursor, wanted)
  local key = "filter." .. core.to_hex(core.digest("sha256", cursor)) -- The name of a cursor may be too long for a key.
  local former, names = notes.get(log[1], key), tables.merged(wanted)
  for name in pairs(former) do
    if not log.codecs:find(name) then
      names[name] = true
    end
  end
  versioned.when_active(function()
    local position = next(former) and core.journal_cursor(log[1], cursor)
    for _, name in ipairs(lists.keys(names)) do
      if position and not former[name] then
        core.log("warn", ("%s: journal '%s': cursor '%s' has passed any entries '%s' before position %d without delivering them, "
          .. "because its earlier filter did not include that message name; use a new cursor to read the skipped entries")
          :format(log.node.name, log.name, cursor, name, position))
      end
    end
    notes.set(log[1], key, names)
  end)
  return names
end

return M
