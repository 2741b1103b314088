-- The garbage collector of the program: generational for a small heap, in steps for a large one.
local test = require("holt.test")

local PRELUDE = [[
  local holt = require "holt"
  local rows = {}
  local function grow()
    for i = 1, 40000 do rows[i] = { ("x"):rep(500) } end -- 24 MB
  end
  local function mode()
    holt.sleep(0.001)
    return collectgarbage("incremental") -- It returns the mode before the call.
  end
]]

local function printed_by(code)
  local program = test.program({ test.executable, "run", test.write("heap.lua", PRELUDE .. code) })
  assert.equal(0, program:wait(), program:output())
  return program:output("stdout"):match("[^\n]*")
end

describe("the garbage collector", function()
  it("is generational for a small heap", function()
    assert.equal("generational", printed_by("print(mode())"))
  end)

  it("frees a large heap in several steps, and is generational again afterwards", function()
    local freed_kb, mode = printed_by([[
      grow()
      holt.sleep(0.001)
      collectgarbage()
      rows = {} -- Lua sweeps up to the first live object in one step, so one must lie before the old rows.
      local freed_max = 0
      repeat -- It never waits, so that no slice of the periodic cleanup adds to a step.
        local before = collectgarbage("count")
        local _ = ("y"):rep(200) -- A step frees a number of objects, so larger garbage would outweigh the rows.
        freed_max = math.max(freed_max, before - collectgarbage("count"))
      until before < 3000
      print(freed_max, mode())
    ]]):match("(%S+)%s+(%S+)")
    assert(tonumber(freed_kb) < 8000, freed_kb .. " kB were freed in one step")
    assert.equal("generational", mode)
  end)

  it("changes its mode within a handler that never waits", function()
    assert.equal("incremental", printed_by([[
      grow()
      repeat until require("holt.core").is_collector_incremental()
      print(collectgarbage("incremental"))
    ]]))
  end)

  it("keeps the mode that a script has chosen #slow", function()
    assert.equal("generational", printed_by('collectgarbage("generational") grow() print(mode())'))
    assert.equal("incremental", printed_by('collectgarbage("incremental") grow() mode() rows = nil collectgarbage() print(mode())'))
  end)

  it("keeps the parameters that a script has set #slow", function()
    assert.equal("incremental\t120\t400", printed_by([[
      collectgarbage("setpause", 120)
      collectgarbage("setstepmul", 400)
      grow()
      print(mode(), collectgarbage("setpause", 200), collectgarbage("setstepmul", 100))
    ]]))
  end)

  it("stays stopped until the script restarts it #slow", function()
    assert.equal("false\tincremental", printed_by([[
      collectgarbage("stop")
      grow()
      holt.sleep(0.001)
      local is_running = collectgarbage("isrunning")
      collectgarbage("restart")
      print(is_running, mode())
    ]]))
  end)

  it("rests after a script's full collection, and then frees what an idle script has dropped since #slow", function()
    local code = [[
      grow()
      holt.sleep(2) -- The first cleanup is due five seconds after the start.
      local began = holt.now()
      collectgarbage()
      setmetatable({}, { __gc = function()
        print(holt.now() - began > 4.9 and "rested" or "collected again at once")
        os.exit(0)
      end })
      holt.sleep(600)
    ]]
    local program = test.program({ test.executable, "run", test.write("heap.lua", PRELUDE .. code) })
    assert.equal(0, program:wait({ timeout = 120 }), program:output())
    assert.equal("rested", program:output("stdout"))
  end)

  it("refuses a wrong option as Lua does", function()
    assert.matches("bad argument #1 to 'collectgarbage'", printed_by('print(pcall(collectgarbage, "everything"))'))
  end)

  it("finds a dropped reader of a journal in steps, when its cursor is needed", function()
    assert.equal("true\t0", printed_by(([[
      local node <close> = holt.node { data = %q }
      local log = assert(node:journal("orders"))
      grow()
      holt.sleep(0.001)
      assert(holt.go(function() log:read { cursor = "billing" } end):join())
      local collect, whole = collectgarbage, 0
      function collectgarbage(option)
        whole = whole + (option and 0 or 1)
        return collect(option)
      end
      print(log:read { cursor = "billing" } ~= nil, whole)
    ]]):format(test.folder() .. "/data")))
  end)
end)
