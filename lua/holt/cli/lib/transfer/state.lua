--- What `holt restore` and `holt recover` share: the description of a loaded state, and the epoch of the new cluster.
-- @module holt.cli.lib.transfer.state
local core = require("holt.core")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local M = {}

local SHOWN = 20
local EPOCH_MAX = core.constants.limit.epoch

M.ABOVE = { "above", value = "N", kind = "integer", help = "start revisions and fencing tokens above N; use this if a clock was wrong" }

---Stop unless `--above` leaves room for revisions.
---@param above integer|nil
function M.check_above(above)
  if above and above > EPOCH_MAX then
    transfer.fail("--above takes a revision or a fencing token, at most %d; nothing was changed", EPOCH_MAX)
  end
end

---Warn if the clock could not tell where the revisions of a settled state must begin.
---@param verb string
---@param about { epoch: integer, epoch_guessed: boolean }
function M.warn_of_epoch(verb, about)
  if about.epoch_guessed then
    term.say("%s: warning: the clock of this machine is wrong, or was wrong before. Revisions and fencing tokens start at %d; "
      .. "if the old cluster gave higher ones, repeat this with --above", verb, about.epoch)
  end
end

---Objects by kind, size and name, as holt keys prints them; a counter has its value in place of a size.
function M.tell_objects(about)
  for i, object in ipairs(about.objects) do
    if i > SHOWN then
      term.print(("  and %d more"):format(#about.objects - SHOWN))
      break
    end
    term.print(("  %-10s %8d  %s"):format(object.kind, object.number or object.size, object.name))
  end
  if #about.objects == 0 then
    term.print("  no objects")
  end
end

---"n1, n2 at 127.0.0.1:7002"
function M.members(about)
  local names = {}
  for i, member in ipairs(about.members) do
    local name = member.name ~= "" and member.name or "an unnamed member"
    names[i] = name .. (member.self and " (this node)" or member.address ~= "" and " at " .. member.address or "")
  end
  return #names > 0 and table.concat(names, ", ") or "none"
end

---@type holt.Flag
M.DATA = { "data", value = "FOLDER", help = "data directory of the member" }

---The data folder that the argument or --data names.
---@param values table
---@param argument? string
---@return string|nil
function M.folder(values, argument)
  if values.data and argument then
    term.stop(2, "give either FOLDER or --data, not both")
  end
  return values.data or argument
end

return M
