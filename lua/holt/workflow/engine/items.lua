--- The items of `w:each`: a list, or the pages that a function returns. A page is stored until its items have begun, so each item
-- begins once, whatever a later call of the function would return.
-- @module holt.workflow.engine.items
local core = require("holt.core")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

---@class holt.workflow.Page
---@field list any[]
---@field offset integer Number of the items before this page.
---@field cursor any For the next page. Nil: this is the last one.

---The name of the stored page, and the prefix of the names of the items' records. No step can have such a name.
---@param name string Of the call.
---@return string
function M.prefix(name)
  return name .. "\0"
end

---@param list any
---@return string|nil problem
function M.list_problem(list)
  if type(list) ~= "table" then
    return "expected a list of items, got " .. type(list)
  end
  for i = 1, tables.count(list) do
    if list[i] == nil then
      return "the items must be a list, without holes or named keys"
    end
  end
end

---Nil before the first page of a function.
---@param run holt.workflow.Run
---@param call holt.workflow.Call
---@return holt.workflow.Page|nil
function M.page(run, call)
  if type(call.input) == "table" then
    return { list = call.input, offset = 0 }
  end
  local stored = run.items and run.items[M.prefix(call.name)]
  return stored and store.unpack(stored.value)
end

---Call the function for the page after this one. Raises its error.
---@param call holt.workflow.Call
---@param former holt.workflow.Page|nil
---@return "fetched"|"failed"|"invalid"
---@return string text The packed page, or else the reason.
function M.fetch(call, former)
  local given = former and store.pack(former.cursor) -- The function may change a cursor that is a table.
  local list, cursor = call.input(former and former.cursor)
  if list == nil and cursor ~= nil then
    return "failed", store.text_of(cursor)
  end
  local problem = M.list_problem(list)
  if problem then
    return "invalid", "its function: " .. problem
  end
  -- Given one of these cursors, most sources would begin again with their first page.
  if cursor == false or cursor == core.null then
    cursor = nil
  elseif cursor == "" then
    return "invalid", "its function returned an empty text as the cursor; return nil after the last page"
  end
  local has_stayed = former and store.pack(cursor) == given
  if has_stayed and #list > 0 then
    return "invalid", "its function returned the cursor that it was given; return that of the next page, or nil after the last page"
  elseif has_stayed then
    cursor = nil
  end
  local bytes, err = store.pack({ list = list, cursor = cursor, offset = former and former.offset + #former.list or 0 })
  if not bytes then
    return "invalid", "a page of its items: " .. assert(err).message
  end
  return "fetched", bytes
end

return M
