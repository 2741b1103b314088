-- The program as process 1 of a container.
local test = require("holt.test")

local UNSHARE = "unshare -r -p -f --kill-child --mount-proc"

local function start(code, is_on_terminal)
  local script = test.write("one.lua", 'local holt = require "holt"\n' .. code)
  return test.program({ "sh", "-c", ('exec %s "$@"'):format(UNSHARE), "sh", test.executable, "run", script, terminal = is_on_terminal })
end

-- A container engine signals process 1 from outside its namespace.
local function signal(program, name)
  local pid = program.process:pid()
  local children <close> = assert(io.open(("/proc/%d/task/%d/children"):format(pid, pid)))
  assert(os.execute(("kill -%s %d"):format(name, children:read("n"))))
end

describe("holt as process 1", function()
  if not os.execute(UNSHARE .. " true 2> /dev/null") then
    return pending("no namespace of processes can be made here: " .. UNSHARE)
  end

  it("reaps orphans, also while Lua holds the loop", function()
    local program = start([[
      local orphans = holt.process.run({ "sh", "-c", "for i in 1 2 3 4 5; do sleep 0.1 & echo $!; done" }).stdout
      for pid in orphans:gmatch("%d+") do
        repeat until not os.execute("test -e /proc/" .. pid)
      end
    ]])
    assert.equal(0, program:wait())
  end)

  it("leaves the exit status of each child to the call that has started it", function()
    local program = start([[
      local pipe = io.popen("true & exit 3")
      pipe:read("a")
      local ran = holt.process.run({ "sh", "-c", "true & exit 4" })
      local _, _, executed = os.execute("true & exit 5")
      print(select(3, pipe:close()), ran.code, executed)
    ]])
    assert.equal(0, program:wait())
    assert.equal("3\t4\t5", program:output("stdout"))
  end)

  it("exits with the code of the script, although an orphan still runs", function()
    assert.equal(7, start('os.execute("sleep 1000 &") holt.exit(7)'):wait())
  end)

  it("exits with 128 plus the signal that has killed the script", function()
    assert.equal(128 + 9, start('os.execute("kill -KILL $PPID")'):wait())
  end)

  local SERVICE = 'holt.on_stop(function() print("stopped") end) holt.every(1, function() end) print("started")'

  for _, name in ipairs({ "TERM", "INT" }) do
    it("stops cleanly at SIG" .. name, function()
      local program = start(SERVICE)
      program:wait_output("started")
      signal(program, name)
      assert.equal(0, program:wait())
      assert.equal("started\nstopped", program:output("stdout"))
    end)
  end

  it("reloads at SIGHUP", function()
    local program = start(SERVICE)
    program:wait_output("started")
    signal(program, "HUP")
    program:wait_output("started.*started")
    program:kill()
  end)

  it("reads its terminal, and stops at Ctrl-C", function()
    local program = start('print(io.read("n") + 1) ' .. SERVICE, true)
    program:write("41\n")
    program:wait_output("42.*started")
    program:write("\3")
    program:wait_output("stopped")
  end)
end)
