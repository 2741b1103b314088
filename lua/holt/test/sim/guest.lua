--- The first code of a simulated node. Returns the function that gets the parcels of the spec.
-- @module holt.test.sim.guest
-- luacheck: ignore 122
local core = require("holt.core")

---@class holt.test.sim.Host
---@field seed integer
---@field send fun(parcel: string)
---@field keys fun(t: table, length: integer, after?: any): any[]
---@field first fun(t: table, length: integer): any

-- The keys of a topology with `authority` are in no file, and never change.
local function use_keys(text)
  local tls = require("holt.link.tls")
  tls.interval = 365 * 24 * 60 * 60
  function tls.read()
    return text
  end
  require("holt.util.tls_secret").exposed_key = function() end
end

-- Other keys are files of the real machine, so the links go without them.
local function simulate_links()
  local config = require("holt.node.config")
  local resolve = config.resolve
  local had_keys = setmetatable({}, { __mode = "k" })
  require("holt.link.urls").has_keys = function(settings)
    return had_keys[settings]
  end
  function config.resolve(given)
    local settings, origins = resolve(given)
    had_keys[settings] = settings.keys ~= nil
    settings.keys, settings.accept_plain, settings.insecure = nil, nil, true
    settings.http_keys = nil
    if settings.transport == "tls" or settings.transport == "unix" then
      settings.transport = nil
    end
    return settings, origins
  end
end

local LEVELS = { trace = 1, debug = 2, info = 3, warn = 4, error = 5, silent = 6 }

-- The level and the format of the runtime are those of the whole process. Lua of a node gets its own.
local function separate_log(level)
  local log, log_format = core.log, core.log_format
  function core.log_format()
    return log_format()
  end
  function core.log_level(word)
    local before = level
    level = LEVELS[word] and word or word and error("not a log level; expected one of: trace, debug, info, warn, error, silent", 2) or level
    return before
  end
  function core.log_enabled(word)
    return LEVELS[word] >= LEVELS[level]
  end
  function core.log(word, text, _, ...)
    if word == "audit" then -- As for the kit's real nodes, a spec asks for these lines.
      local is_wanted = os.getenv("HOLT_AUDIT") == "on" and level ~= "silent"
      return is_wanted and log("audit", text, false, ...)
    end
    return core.log_enabled(word) and log("error", text)
  end
end

local function prepare(plan)
  separate_log(plan.options.log_level or LEVELS[plan.env.HOLT_LOG_LEVEL] and plan.env.HOLT_LOG_LEVEL or "warn")
  function os.getenv(name)
    return plan.env[name] and tostring(plan.env[name]) or nil
  end
  function os.exit(code)
    local status = math.tointeger(code) or code == false and 1 or 0
    return core.exit(require("holt.util.at_exit").prepare(status), true)
  end
  if plan.keys then
    use_keys(plan.keys)
  else
    simulate_links()
  end
  core.is_simulated = true -- sockets are not encrypted
  require("holt.test.sim.sandbox")(plan.allowed)
end

---@param host holt.test.sim.Host
---@return fun(parcel: string): string?
return function(host)
  require("holt.test.sim.parcel")
  require("holt.test.sim.seeded")(host)
  require("holt.script.loader").install()
  require("holt.otlp").stop() -- A simulation never dials a real collector.
  return require("holt.test.sim.agent").new(host.send, prepare)
end
