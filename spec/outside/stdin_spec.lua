local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local function script(text)
  return test.write("reader.lua", 'local holt = require "holt" io.stdout:setvbuf("line")\n' .. text)
end

local function start(text)
  return assert(holt.process.spawn({ test.executable, "run", script(text) }, { env = { HOLT_CONTROL = "none" }, stderr = "pipe" }))
end

local function next_line(child)
  return assert(child.stdout:read_line(PATIENCE))
end

describe("holt.stdin", function()
  local TEXT = "one\n\nt\0wo\r\n" .. ("x"):rep(300000) .. "\nlast"

  for kind, command in pairs { pipe = 'cat "$2" | "$0" run "$1"', file = '"$0" run "$1" < "$2"' } do
    it("gives the bytes and lines of a " .. kind .. ", then nil", function()
      local reader = script([[
        print(holt.stdin:read(2))
        for line in holt.stdin:lines() do print(#line) end
        print(holt.stdin:read())]])
      local exit = assert(holt.process.run({ "sh", "-c", command, test.executable, reader, test.write("input", TEXT) },
        { timeout = PATIENCE }))
      assert.same({ true, "on\n1\n0\n5\n300000\n4\nnil\tnil\n" }, { exit.ok, exit.stdout })
    end)
  end

  it("refuses a line beyond its limit, and returns no part of that line #slow", function()
    local reader = script([[
      print(holt.stdin:read_line())
      local line, err = holt.stdin:read_line()
      print(line and #line, err and err.code)]])
    local command = '{ echo first; head -c 257M /dev/zero; } | "$0" run "$1"'
    local exit = assert(holt.process.run({ "sh", "-c", command, test.executable, reader }, { timeout = 4 * PATIENCE }))
    assert.equal("first\nnil\tbuffer_full\n", exit.stdout)
  end)

  it("reads a terminal", function()
    local command = ("%s run %s"):format(core.real_path(test.executable), script('print("got " .. holt.stdin:read_line())'))
    local child <close> = assert(holt.process.spawn({ "script", "-qec", command, "/dev/null" }))
    assert(child.stdin:write("typed\n"))
    repeat until next_line(child):find("got typed")
    assert.is_true(assert(child:wait(PATIENCE)).ok)
  end)

  it("lets other tasks run, keeps half a line through a time-out, and keeps no process alive", function()
    local child <close> = start([[
      print(holt.stdin:read(1))
      print(select(2, holt.stdin:read_line(0.01)).code)
      holt.after(0.01, print, "timer")
      print(holt.stdin:read_line())
      holt.race { function() holt.stdin:read() end, function() holt.sleep(0.01) end }]])
    assert(child.stdin:write(">ha"))
    assert.same({ ">", "timeout", "timer" }, { next_line(child), next_line(child), next_line(child) })
    assert(child.stdin:write("lf\n"))
    assert.equal("half", next_line(child))
    assert.is_true(assert(child:wait(PATIENCE)).ok)
  end)

  it("gives the next run what the former has not read, and does not delay a stop", function()
    local child <close> = start([[
      holt.node { drain_timeout = 3600 }
      local run = (holt.stash.run or 0) + 1
      holt.stash.run = run
      holt.on_stop(print)
      holt.go(function()
        for line in holt.stdin:lines() do print(run .. " " .. line) end
      end)]])
    assert(child.stdin:write("first\nsec"))
    assert.equal("1 first", next_line(child))
    assert(child:kill("HUP"))
    assert.equal("reload", next_line(child))
    assert(child.stdin:write("ond\n"))
    assert.equal("2 second", next_line(child))
    assert(child:kill("TERM"))
    assert.is_true(assert(child:wait(PATIENCE)).ok)
  end)

  it("says how to call it", function()
    assert.error_matches(function() holt.stdin.lines() end, "with a colon")
    assert.error_matches(function() holt.stdin:read("l") end, "use holt.stdin:read_line")
  end)
end)
