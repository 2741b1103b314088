-- Every example under all faults, stops and reloads included: no script fails, and no Lua error comes from inside holt.
-- HOLT_SEEDS=1000 is the long run.
-- Tags: sample=5
local lfs = require("lfs")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SEEDS = seeds.count(3)
local SECONDS = 15

-- The options and the scenario of the last simulation in the example's own spec: its scripts, and what stands in for the world outside.
local function simulation_of(name)
  local found, scenario
  local kit = { sim = function(_, given, f) found, scenario = given, f end }
  local globals = setmetatable({ require = function() return kit end, it = function() end, assert = assert }, { __index = _G })
  assert(loadfile(("examples/%s/%s_sim_spec.lua"):format(name, name), "t", globals))()
  return found, scenario
end

-- Twice a second one node runs this code.
local function calls(code)
  return function(s)
    for i = 1, 2 * SECONDS do
      s:go(s:random(#s.nodes), code, i)
      s:run(0.5)
    end
  end
end

-- A program that ends after a moment runs several times.
local BRIEF = { every = 0.01, use = function(s)
  for _ = 1, 3 do
    s:run(0.04)
    s:restart(1)
  end
  s:run(0.04)
end }

local function visitor(request)
  return ([[
    local socket = require("holt.core").connect("127.0.0.1:8080")
    if socket then
      socket:write(%q)
      socket:read(nil, 2)
      socket:close()
    end]]):format(request:gsub("\n", "\r\n"))
end

local HOOK = "POST /hooks/paid HTTP/1.1\nHost: 127.0.0.1:8080\nAuthorization: Bearer sesame\nContent-Type: application/json\n"
  .. "Content-Length: 2\n\n{}"

-- How an example is used, if it does nothing on its own. `is_own`: as in its own spec, which has its stand-ins.
local EXAMPLES = {
  audit = BRIEF,
  booking = { is_own = true },
  cache = { use = calls("if forget then page('page ' .. ... % 3) forget('page ' .. ... % 4) end") },
  codec = BRIEF,
  gateway = { use = function(s)
    s:stand_in("mqtt")
    s:run(SECONDS)
  end },
  limiter = { use = calls("if node then node:call('hello', 'ada') end") },
  live = { use = calls(visitor("GET /readings HTTP/1.1\nHost: 127.0.0.1:8080\n\n")) },
  offline = { use = function(s)
    s:add { name = "boat", script = "examples/offline/writer.lua", connect = {}, args = { s:address("harbour"), "3", "600" } }
    for _ = 1, 3 do
      s:run(SECONDS / 3)
      s:restart("boat")
    end
  end },
  orders = { is_own = true },
  parcels = { use = function(s)
    s:stand_in("http://127.0.0.1:8090", function() return 204 end)
    for i = 1, 2 * SECONDS do
      local path = ("/scans/P%d/%s"):format(i // 2, i % 2 == 0 and "accepted" or "delivered")
      s:request(i % 3 == 0 and "north" or "south", path, { method = "POST", timeout = 1 })
      s:run(0.5)
    end
  end },
  readmodel = BRIEF,
  shop = { use = calls("if order then order('customer ' .. ..., 'pear') end") },
  transport = BRIEF,
  webhook = { use = calls(visitor(HOOK)) },
  workers = { use = function(s)
    s:add { name = "asker", script = "examples/workers/ask.lua", args = { "13", "14", "1", "100000007" } }
    for _ = 1, 3 do
      s:run(SECONDS / 3)
      s:restart("asker")
    end
  end },
}

-- Holt's own tasks keep their errors for a `join`, which may never come. Here they print them.
local function show_quiet_errors(setup)
  return function()
    local core = require("holt.core")
    local go_quiet = core.go_quiet
    local function shown(ok, ...)
      if ok then
        return ...
      elseif type((...)) == "string" then
        print((...))
      end
      error((...), 0)
    end
    function core.go_quiet(f, ...)
      return go_quiet(function(...) return shown(pcall(f, ...)) end, ...)
    end
    if setup then
      (type(setup) == "string" and load(setup) or setup)()
    end
  end
end

local function assert_no_error_of_holt(s)
  for _, node in ipairs(s.nodes) do
    for place, text in s:output(node):gmatch("(lua/holt/%S+:%d+): ([^\n]*)") do
      assert(text:find("^in "), ("%s: %s: %s"):format(node, place, text)) -- "in …" is a line of a traceback
    end
  end
end

for name in lfs.dir("examples") do
  if name:find("^[%w_-]+$") and name ~= "bugs" then
    it(("examples/%s passes %d seeds of all faults"):format(name, SEEDS), function()
      local example, given, own = EXAMPLES[name] or {}, simulation_of(name)
      given.faults, given.seeds, given.errors = { "all", every = example.every or 1 }, SEEDS, "fail"
      given.setup = show_quiet_errors(given.setup)
      test.sim(name, given, function(s)
        (example.is_own and own or example.use or function() s:run(SECONDS) end)(s)
        assert_no_error_of_holt(s)
      end)
    end)
  end
end
