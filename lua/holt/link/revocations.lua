--- The revocation lists in a node's keys.
-- A list stays in force if it vanishes from the files, or if an older one replaces it. So a bad copy lets no revoked node in.
-- Pure: texts of PEM come in, and go out.
-- @module holt.link.revocations
local core = require("holt.core")

local M = {}

local LIST = "%-%-%-%-%-BEGIN X509 CRL%-%-%-%-%-.-%-%-%-%-%-END X509 CRL%-%-%-%-%-"

---@class holt.RevocationList
---@field pem string
---@field issuer string
---@field number integer 0: it has none.
---@field is_vouched boolean The authority that signed it is in the same text.

---@param text string
---@return boolean
function M.has_list(text)
  return text:find(LIST) ~= nil
end

---@param keys string
---@return holt.RevocationList[] lists None if the text is damaged.
local function lists_of(keys)
  local certificates = keys:gsub(LIST, "")
  local lists = {}
  for pem in keys:gmatch(LIST) do
    local found = core.keys_read(certificates .. "\n" .. pem)
    local list = found and found.lists[1]
    if list then
      lists[#lists + 1] = { pem = pem, issuer = list.issuer, number = list.number, is_vouched = list.is_vouched }
    end
  end
  return lists
end

---@param former holt.RevocationList
---@param lists holt.RevocationList[] Those in the files.
---@param in_force string
---@return boolean
local function has_successor(former, lists, in_force)
  for _, list in ipairs(lists) do
    local is_same = list.pem == former.pem
    local is_new = not in_force:find(list.pem, 1, true)
    local is_later = list.number > former.number
    local is_earlier = list.number > 0 and list.number < former.number
    local is_rival = list.issuer == former.issuer and not is_earlier
    if is_rival and (is_same or is_new or is_later) then
      return true
    end
  end
  return false
end

---@param former holt.RevocationList
---@param found string
---@return boolean
local function is_authority_removed(former, found)
  local alone = lists_of(found:gsub(LIST, "") .. "\n" .. former.pem)[1]
  return former.is_vouched and not (alone and alone.is_vouched)
end

---Add the lists that are in force to the keys that were found, unless these replace them.
---@param in_force string The keys that the node uses.
---@param found string The keys in its files.
---@return string keys
---@return string|nil issuer The authority of a list that had to be added.
function M.retain(in_force, found)
  local lists = lists_of(found)
  local keys, issuer = found, nil
  for _, former in ipairs(lists_of(in_force)) do
    if not has_successor(former, lists, in_force) and not is_authority_removed(former, found) then
      keys = keys .. "\n" .. former.pem .. "\n"
      issuer = former.issuer
    end
  end
  return keys, issuer
end

---The certificates and lists of a node's keys, without the private key.
---@param keys string
---@return string
function M.public_part(keys)
  local parts = {}
  for pem, kind in keys:gmatch("(%-%-%-%-%-BEGIN ([%w ]+)%-%-%-%-%-.-%-%-%-%-%-END %2%-%-%-%-%-)") do
    if kind == "CERTIFICATE" or kind == "X509 CRL" then
      parts[#parts + 1] = pem .. "\n"
    end
  end
  return table.concat(parts)
end

---Give the keys in force the new lists of their own authorities.
---@param in_force string
---@param text string The file of revocations.
---@return string|nil keys Nil if it has no such list.
function M.update(in_force, text)
  local certificates = in_force:gsub(LIST, "")
  local news = ""
  for _, list in ipairs(lists_of(certificates .. "\n" .. text)) do
    if list.is_vouched and not in_force:find(list.pem, 1, true) then
      news = news .. "\n" .. list.pem
    end
  end
  if news ~= "" then
    return (M.retain(in_force, certificates .. news))
  end
end

return M
