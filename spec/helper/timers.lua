--- The short timers of specs. With HOLT_SPEC_TIMERS=default, nodes keep the timers that users have.
--
-- Loading this module then takes the quick options out of the kit too. `busted --helper=spec.helper.timers` does that for any file.
local M = {}

local USES_DEFAULTS = os.getenv("HOLT_SPEC_TIMERS") == "default"

if USES_DEFAULTS then
  require("holt.test.start").quick_options = {}
end

---A timer that is short only to save time: these seconds, or nil for the default.
---@param seconds number
---@return number|nil
function M.quick(seconds)
  if USES_DEFAULTS then
    return nil
  end
  return seconds
end

---Fields of the option `cluster` for a quick election, as Lua for a script.
M.ELECTION = ("election_timeout = %s, heartbeat = %s"):format(M.quick(0.3), M.quick(0.03))

return M
