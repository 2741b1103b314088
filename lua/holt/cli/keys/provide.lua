--- The keys of a topology with `authority`: makes the authority, and the files that are missing or have other rules.
-- A failure stops the verb.
-- @module holt.cli.keys.provide
local core = require("holt.core")
local folder = require("holt.cli.keys.folder")
local grant = require("holt.cli.keys.grant")
local index = require("holt.cli.keys.index")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")

---The rules in the node's file; nil without a usable file.
---@param path string
---@param wanted holt.TopologyGrant
---@return string|nil
local function present_rules(path, wanted)
  local keys = core.keys_read(paths.read(path .. "/" .. wanted.file) or "")
  local own = keys and lists.find_by(keys.certificates, "name", wanted.name)
  if own then
    return own.rules or ""
  end
end

---@param path string The folder of the authority.
---@param grants holt.TopologyGrant[]
---@return string[] notes What it has done, or has refused to do.
return function(path, grants)
  local notes = {}
  local has_keys = lists.filter(grants, function(wanted) return present_rules(path, wanted) end)[1]
  if not has_keys and not paths.read(path .. "/authority.pem") then -- Keys that were copied here would not trust a new authority.
    folder.create({ dir = path })
    notes[1] = ("made a certificate authority in %s; keep its authority.key secret"):format(path)
  end
  for _, wanted in ipairs(grants) do
    if present_rules(path, wanted) ~= wanted.rules then
      local authority <close> = folder.open({ dir = path })
      local before = index.newest(authority.issued, wanted.name)
      if before and before.revoked then
        local command = folder.command(path, "issue " .. folder.quote(wanted.name))
        notes[#notes + 1] = ("the keys of %s were revoked; %s issues new ones"):format(wanted.name, command)
      else
        notes[#notes + 1] = ("issued %s with the rules of the topology"):format((authority:issue(wanted.name, wanted.rules, grant.DAYS)))
        if before and (before.rules or "") ~= wanted.rules then
          notes[#notes + 1] = grant.still_valid(before)
        end
      end
    end
  end
  return notes
end
