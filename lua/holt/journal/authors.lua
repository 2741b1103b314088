--- The option `authors` of a journal: ids of data folders, and names of nodes.
-- @module holt.journal.authors
local core = require("holt.core")

local M = {}

local WRONG = "option 'authors' lists ids of replicas (log.id, 64 hexadecimal digits), not %q; %s"

---@param author string
---@return boolean
local function is_id(author)
  return #author == 64 and not author:find("%X")
end

---@param author string
---@return boolean
local function is_name(author)
  return #author <= 64 and author:find("^[^%c%s*>]+$") ~= nil
end

---What is wrong with the option, or nil.
---@param node holt.Node
---@param authors string[]|nil
---@return string|nil
function M.problem(node, authors)
  for _, author in ipairs(authors or {}) do
    if not is_name(author) then
      return WRONG:format(author, "it also takes whole names of nodes, and no patterns")
    elseif not is_id(author) and not core.node_certificate(node) then
      return WRONG:format(author, "only a node with keys (--keys FILE) can check names")
    end
  end
end

---The option as the runtime takes it.
---@param authors string[]|nil
---@return string[] ids
---@return string names A zero byte ends each.
function M.split(authors)
  local ids, names = {}, {}
  for _, author in ipairs(authors or {}) do
    if is_id(author) then
      ids[#ids + 1] = author
    else
      names[#names + 1] = author .. "\0"
    end
  end
  return ids, table.concat(names)
end

return M
