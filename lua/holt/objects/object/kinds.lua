--- The kinds of shared objects, with their numbers and operations.
-- @module holt.objects.object.kinds
local core = require("holt.core")

local M = {}

-- Each kind with its number and its operations, as the C side has them.
local KINDS = core.object_kinds()
M.KINDS = KINDS
M.IF = core.constants.condition

---The numbers of a kind's operations, by name.
---@param kind string
---@return table<string, integer>
function M.ops(kind)
  return KINDS[kind].ops
end

---The kinds whose objects hold entries under keys, or items in order, by name.
---@param ... "entries"|"items"
---@return string[]
function M.kinds_of(...)
  local list, place = {}, {}
  for i, form in ipairs({ ... }) do
    for name, kind in pairs(KINDS) do
      if kind.form == form then
        list[#list + 1], place[name] = name, i * 256 + kind.number
      end
    end
  end
  table.sort(list, function(a, b)
    return place[a] < place[b]
  end)
  return list
end

---The number of a kind.
---@param kind string
---@return integer
function M.number(kind)
  return KINDS[kind].number
end

---A kind with its article.
---@param kind string
---@return string
function M.a(kind)
  return (kind:find("^[aeiou]") and "an " or "a ") .. kind
end

return M
