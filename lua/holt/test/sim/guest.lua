--- The first code of a simulated node. Returns the function that gets the parcels of the spec.
-- @module holt.test.sim.guest
-- luacheck: ignore 122
local core = require("holt.core")

---@class holt.test.sim.Host
---@field seed integer
---@field send fun(parcel: string)
---@field keys fun(t: table, after?: any): any[]
---@field first fun(t: table): any

-- Simulated links are not encrypted, since OpenSSL draws its own random numbers.
local function simulate_links()
  local config = require("holt.config")
  local resolve = config.resolve
  function config.resolve(given)
    local settings, origins = resolve(given)
    settings.keys, settings.accept_plain, settings.insecure = nil, nil, true
    if settings.transport == "tls" or settings.transport == "unix" then
      settings.transport = nil
    end
    return settings, origins
  end
end

local function prepare(plan)
  local log_level, log_format = core.log_level, core.log_format -- those are of the whole process
  function core.log_level() return log_level() end
  function core.log_format() return log_format() end
  function os.getenv(name)
    return plan.env[name] and tostring(plan.env[name]) or nil
  end
  function os.exit(code)
    return core.exit(math.tointeger(code) or code == false and 1 or 0)
  end
  simulate_links()
  require("holt.test.sim.sandbox")(plan.allowed)
end

---@param host holt.test.sim.Host
---@return fun(parcel: string): string?
return function(host)
  require("holt.test.sim.parcel")
  require("holt.test.sim.seeded")(host)
  require("holt.loader").install()
  return require("holt.test.sim.agent").new(host.send, prepare)
end
