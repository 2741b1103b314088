--- The rows of a topology, as shapes and plans both read them.
-- @module holt.topology.rows
local merged = require("holt.util.tables").merged

local M = {}

M.COUNT = { "integer", min = 1, max = 1000 }

---For each list `connect` that a shape has made: the entries that came from the row, not from the shape.
---@type table<any[], table<any, true>>
M.added = setmetatable({}, { __mode = "k" })

---The entries of an option that takes one value or a list.
---@param value any
---@return any[]
function M.listed(value)
  if type(value) == "table" then
    return value
  end
  return { value or nil }
end

---@param row table
---@return boolean
function M.is_client(row)
  local given = type(row.options) == "table" and row.options or {}
  if row.client or given.client then
    return true
  end
  return type(given.cluster) == "table" and given.cluster.client == true
end

---The nodes that one row stands for: copies, numbered where it has a `count`.
---@param row table
---@return table[]
function M.copies(row)
  local list = {}
  for i = 1, row.count or 1 do
    list[i] = merged(row, { name = row.count and row.name .. i })
    list[i].count = nil
  end
  return list
end

---Instances such as `worker#1` share the certificate of `worker`.
---@param name string Of a node.
---@return string
function M.certificate_name(name)
  return name:match("^(.+)#") or name
end

return M
