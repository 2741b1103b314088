--- The certificate that a topology with `authority` asks for a node.
-- @module holt.link.grants
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

---@class holt.TopologyGrant
---@field name string Instances such as `worker#1` share the certificate of `worker`.
---@field rules string As a certificate has them; "" allows everything.
---@field folder string Of the authority.
---@field file string In that folder.
---@field row holt.TopologyNode

---The file of a node. Names may hold what names of files may not.
---@param name string
---@return string
function M.file_of(name)
  return name:gsub("[%%/]", { ["%"] = "%25", ["/"] = "%2F" }):gsub("^%.", "%%2E") .. ".keys"
end

---@param folder string|nil The `authority` of the topology.
---@param node holt.TopologyNode
---@param given table Its options.
---@return holt.TopologyGrant|nil grant Nil without an authority, or with a problem.
---@return string? problem
function M.of(folder, node, given)
  if not folder then
    return nil, (node.allow or node.deny) and "rules need keys; add authority = \"keys\" to the topology"
  elseif folder == "" then
    return nil, "`authority` is empty; name a folder, such as \"keys\""
  elseif given.keys then
    return nil, "`authority` gives it keys; leave out the option `keys`"
  elseif node.allow and not node.allow[1] then
    return nil, "`allow` is empty; list what the node may do, or leave it out to allow everything"
  end
  local name, rules = node.name:match("^(.+)#") or node.name, {}
  local listed = {
    allow = node.allow or {},
    deny = lists.without_holes(node.deny or {}), -- A rule that a nil hid would widen the node's permissions.
  }
  for _, word in ipairs({ "allow", "deny" }) do
    for _, rule in ipairs(listed[word]) do
      if type(rule) ~= "string" or rule:find("[;\n]") then
        return nil, ("each item of `%s` is one rule, such as \"read prices\""):format(word)
      end
      rules[#rules + 1] = word .. " " .. rule:gsub("{name}", function() return name end)
      local _, err = core.rules_read(rules[#rules])
      if err then
        return nil, err.message
      end
    end
  end
  return { name = name, rules = table.concat(rules, ";"), folder = folder, file = M.file_of(name), row = node }
end

---The grant of another node with the same row in the topology.
---@param grant holt.TopologyGrant
---@param name string
---@return holt.TopologyGrant
function M.like(grant, name)
  return (assert(M.of(grant.folder, { name = name, allow = grant.row.allow, deny = grant.row.deny }, {})))
end

return M
