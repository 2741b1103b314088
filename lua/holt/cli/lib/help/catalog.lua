--- What the values of the flags and arguments of verbs can be: for the manual page and for completion.
-- @module holt.cli.lib.help.catalog
local LOSSES = require("holt.cli.lib.help.losses")
local args = require("holt.cli.lib.args")
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

---@class holt.CatalogEntry
---@field words string "run", "journal tail"
---@field verb holt.Verb
---@field verbs string[] The verbs that may follow it.

---The flags that people may use, --help included.
---@param verb holt.Verb
---@return holt.Flag[]
function M.flags(verb)
  return lists.joined(args.shown_flags(verb), { { "help", "h", help = "show this help" } })
end

---The first sentence of a verb's summary, without its full stop.
---@param verb holt.Verb
---@return string
function M.sentence(verb)
  return (args.sentence(verb):gsub("%.$", ""))
end

local FILES = { FILE = true, PATH = true, SCRIPT = true, SCHEMA = true, ["NEW.proto"] = true }
local FOLDERS = { FOLDER = true, DIR = true }

---@alias holt.Offer "files"|"folders"|"nodes"|string[]|nil What completion offers; nil: nothing.

---What the value of a flag can be.
---@param flag holt.Flag
---@return holt.Offer
function M.flag_offer(flag)
  if flag.values then
    return flag.values
  elseif flag[1] == "node" then
    return "nodes"
  end
  return FILES[flag.value] and "files" or FOLDERS[flag.value] and "folders" or nil
end

---What the arguments of a verb can be.
---@param verb holt.Verb
---@return holt.Offer
function M.argument_offer(verb)
  local arguments = verb.arguments
  if not arguments or arguments.max == 0 then
    return nil
  elseif arguments.values then
    return arguments.values
  end
  for word in arguments.names:gmatch("[%w.]+") do
    if word == "CODE" then
      return lists.joined(lists.pluck(core.error_list(), 1), lists.pluck(LOSSES, "name"))
    elseif FILES[word] or FOLDERS[word] then
      return FILES[word] and "files" or "folders"
    end
  end
  return nil
end

return M
