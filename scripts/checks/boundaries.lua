--- For scripts/check-includes: rules about what a part of holt may know of another, beyond its includes and requires.

---@alias holt.check.Source { path: string, text: string }

---@class holt.check.Boundary
---@field within string[] The rule holds for the paths that match one of these patterns.
---@field except? string[] It does not hold for the paths that match one of these.
---@field refuses string[] Patterns that must not occur. None may match a line break.
---@field says string What to do instead.

local NUMBER_AND_COMMENT = "= %-?%d[^\n]* %-%- [^\n]*"

---@type holt.check.Boundary[]
local BOUNDARIES = {
  {
    within = { "^lua/holt/" },
    except = {
      "^lua/holt/cluster/settings%.lua", "^lua/holt/node/layers%.lua", -- They read the option, and choose the backend.
      "^lua/holt/link/peers%.lua", -- It reports the one link of a client.
      "^lua/holt/monitor/", "^lua/holt/cli/", "^lua/holt/test/", "^lua/holt/topology/", -- They show or launch nodes.
    },
    refuses = { "settings%.is_client", "cluster%.client%f[^%w_]", 'role[()]* [=~]= "client"' },
    says = "asks whether its node is a client; give both backends a field for what differs",
  },
  {
    within = { "^lua/holt/" },
    except = { "^lua/holt/node/init%.lua" }, -- It hands the readers to C.
    refuses = { "backend%.readers" },
    says = "uses a field that only the backend of a client has; give both backends a field for what differs",
  },
  {
    within = { "^lua/holt/" },
    refuses = { NUMBER_AND_COMMENT .. "HOLT_[%u_]+_MAX", NUMBER_AND_COMMENT .. "HOLT_[%u_]+_MIN", NUMBER_AND_COMMENT .. "enum holt_" },
    says = "copies a number of C; take it from core.constants",
  },
  {
    within = { "^lua/holt/", "^runtime/" },
    except = { "^runtime/consensus/raft/" }, -- It has no log, and is quiet in elections.
    refuses = { "quiet_until", "warned_at", "warned_ms", "warning_ms", "next_warning", "told_at", "TOLD_EVERY =", "WARN_EVERY" },
    says = "limits a warning with a timer of its own; use base/log_limit.h or holt.script.log_limit",
  },
  {
    within = { "^lua/holt/emitter/" },
    except = { "^lua/holt/emitter/send_queue/" },
    refuses = {
      "queue%.bytes", "queue%.pool", "queue%.waiters", "queue%.replies", "queue%.events_", "queue%.[%l_]+_at%f[^%w_]", "queue%.silent_",
      "queue%.batch%f[^%w_]", "queue%.marks",
      "queue%.[%l_]+ = ", "pool%.[%l_]+ = ",
    },
    says = "uses the private state of a send queue; call a method of holt.emitter.send_queue",
  },
  {
    within = { "^lua/holt/" },
    except = { "^lua/holt/types/", "^lua/holt/http/client%.lua", "^lua/holt/test/sim/scenario%.lua" }, -- They have `response:json`.
    refuses = { "[^.%w_]json%.decode%f[^%w_]" },
    says = "reads JSON with the decoder of scripts, which refuses wide numbers; use holt.util.json_reader",
  },
  {
    within = { "^lua/holt/" },
    refuses = { "sleep%([%w_.]+ %- [%l.]*now%(%)%)", ":wait%([%w_.]+ %- [%l.]*now%(%)%)" },
    says = "waits for a time that is negative once the deadline has passed; use math.max(0, …)",
  },
  {
    within = { "^runtime/scripting/binding/" },
    refuses = { '"require"' },
    says = "loads a Lua module; let Lua hand its functions to C",
  },
  {
    within = { "^examples/", "^docs/start/", "^docs/use/", "^README" },
    refuses = { "holt%.core" },
    says = "uses holt.core, which is private",
  },
}

---@param text string
---@param patterns? string[]
---@return boolean
local function matches_any(text, patterns)
  for _, pattern in ipairs(patterns or {}) do
    if text:find(pattern) then
      return true
    end
  end
  return false
end

---@param source holt.check.Source
---@param boundary holt.check.Boundary
---@param complain fun(format: string, ...)
local function check_boundary(source, boundary, complain)
  if not matches_any(source.path, boundary.within) or matches_any(source.path, boundary.except) then
    return
  elseif not matches_any(source.text, boundary.refuses) then -- This is much faster than a search of each line.
    return
  end
  local number = 0
  for line in source.text:gmatch("([^\n]*)\n?") do
    number = number + 1
    if matches_any(line, boundary.refuses) then
      complain("%s:%d: %s", source.path, number, boundary.says)
    end
  end
end

---Lua gives only error codes of the one list, which `holt explain` shows.
---@param source holt.check.Source
---@param error_list string The text of runtime/base/err.h.
---@param complain fun(format: string, ...)
local function check_codes(source, error_list, complain)
  for call, code in source.text:gmatch('errors%.(%l+)%(%s*"([%l_]+)"') do
    local makes_error = call == "new" or call == "fail"
    if makes_error and not error_list:find('%d, "' .. code .. '",') then
      complain("%s: the code '%s' is not in runtime/base/err.h", source.path, code)
    end
  end
end

---A folder that dials an outside service is a connector, and has a column in the conformance spec.
---@param source holt.check.Source
---@param texts table<string, string> By path.
---@param complain fun(format: string, ...)
local function check_connector(source, texts, complain)
  local folder = source.path:match("^lua/holt/([%w_]+)/")
  if folder == "connector" or not source.text:find('"holt.connector.dialer"', 1, true) then
    return
  end
  local column = ("spec/outside/conformance/%s_conformance_spec.lua"):format(folder)
  if not texts[column] then
    complain("%s: a connector needs %s", source.path, column)
  end
end

---@param sources holt.check.Source[]
---@param complain fun(format: string, ...)
return function(sources, complain)
  local texts = {}
  for _, source in ipairs(sources) do
    texts[source.path] = source.text
  end
  for _, source in ipairs(sources) do
    for _, boundary in ipairs(BOUNDARIES) do
      check_boundary(source, boundary, complain)
    end
    if source.path:find("^lua/holt/") then
      check_codes(source, texts["runtime/base/err.h"], complain)
      check_connector(source, texts, complain)
    end
  end
end
