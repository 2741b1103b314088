--- The annotations that are made of the list in lua/holt/objects/write_options.lua.
local lists = require("holt.util.lists")
local write_options = require("holt.objects.write_options")

local M = { PATH = "lua/holt/types/map_options.lua" }

local HEAD = "---@meta holt.map_options\n-- Made by scripts/reference from lua/holt/objects/write_options.lua."
local TYPES = { seconds = "number" }

---@class holt.MapOptionsClass
---@field name string
---@field rows holt.MapWriteOption[] With those that it inherits.

---Every shared object has these options, so lua/holt/types/cluster.lua describes them.
---@type holt.MapOptionsClass
local COMMON = {
  name = "WriteOptions",
  rows = lists.filter(write_options.OPTIONS, function(row) return row.name == "timeout" or row.name == "fence" end),
}

---@type holt.MapOptionsClass[]
local CLASSES = {
  { name = "MapWriteOptions", rows = write_options.of("t:insert", "remove_if") },
  { name = "MapUpdateOptions", rows = write_options.of("update", "update_if") },
  { name = "MapInsertOptions", rows = write_options.of("insert") },
  { name = "MapSetOptions", rows = write_options.of("set") },
  { name = "MapRemoveOptions", rows = write_options.of("remove") },
}

---@param rows holt.MapWriteOption[]
---@param others holt.MapWriteOption[]
---@return holt.MapWriteOption[]
local function without(rows, others)
  return lists.filter(rows, function(row) return not lists.find(others, row) end)
end

---The largest of the earlier classes that has only options of the class at this index.
---@param index integer
---@return holt.MapOptionsClass
local function parent_of(index)
  local parent = COMMON
  for i = 1, index - 1 do
    local class = CLASSES[i]
    if #class.rows > #parent.rows and #without(class.rows, CLASSES[index].rows) == 0 then
      parent = class
    end
  end
  return parent
end

---@return string
function M.text()
  local lines = { HEAD }
  for i, class in ipairs(CLASSES) do
    local parent = parent_of(i)
    lines[#lines + 1] = ("\n---@class holt.%s: holt.%s"):format(class.name, parent.name)
    for _, row in ipairs(without(class.rows, parent.rows)) do
      local line = ("---@field %s? %s %s"):format(row.name, row.annotation or TYPES[row[1]] or row[1], row.help or "")
      lines[#lines + 1] = (line:gsub(" $", ""))
    end
  end
  return table.concat(lines, "\n") .. "\n"
end

return M
