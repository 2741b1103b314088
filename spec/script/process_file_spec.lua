local holt = require("holt")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local file, process = holt.file, holt.process

local function code_of(_, err)
  return err.code
end

describe("holt.process", function()
  it("runs a program with its arguments as they are, and tells how it ended", function()
    assert.same({ ok = false, code = 3, stdout = "$(a); b|/|v", stderr = "in" },
      process.run({ "sh", "-c", 'printf %s "$0|$PWD|$V"; cat >&2; exit 3', "$(a); b" },
        { input = "in", directory = "/", env = { V = "v" } }))
    assert.same({ ok = false, signal = "SIGTERM", stdout = "", stderr = "" }, process.run({ "sh", "-c", "kill $$" }))
    assert.equal("not_found", code_of(process.run({ "no-such-program" })))
    assert.matches("process_file_spec.lua:%d+: .* as a list",
      select(2, pcall(function() process.run("ls -l") end)))
    assert.error_matches(function() process.run({ "ls", timeout = 1 }) end, "second table")
  end)

  it("ends a child with its parent where no handler of fork runs #slow", function()
    local library = nodes.folder() .. "/bare_fork.so"
    local source = nodes.write("bare_fork.c", "int _Fork(void); int fork(void) { return _Fork(); }")
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, source)))
    local env = { LD_PRELOAD = library, ASAN_OPTIONS = "verify_asan_link_order=0" }
    local parent = nodes.start({ name = "parent", script = "require('holt').node {}", env = env })
    local pid = parent:eval("child = require('holt.core').spawn { 'sleep', '100', die_with_parent = true }; return child:pid()")
    parent:kill()
    nodes.wait_until("the child has ended", function()
      local status = process.run({ "cat", ("/proc/%d/status"):format(pid) })
      return not status.stdout:find("State:%s+[RSD]")
    end)
  end)

  it("passes more than a pipe holds, also to a program that does not read", function()
    local input = ("x"):rep(10000000)
    assert.equal(#input, #process.run({ "cat" }, { input = input }).stdout)
    assert.is_true(process.run({ "true" }, { input = input }).ok)
  end)

  it("kills a program that takes too long, writes too much, or whose task is canceled", function()
    assert.equal("timeout", code_of(process.run({ "sleep", 60 }, { timeout = 0.05 })))
    assert.equal("too_large", code_of(process.run({ "yes" }, { max_bytes = 1000 })))
    local path = nodes.folder() .. "/pid"
    local task = holt.go(process.run, { "sh", "-c", 'echo $$ >"$0"; exec sleep 60', path })
    nodes.wait_until(function() return tonumber(file.read(path) or "") end)
    task:cancel()
    nodes.wait_until(function() return not file.stat("/proc/" .. tonumber((file.read(path)))) end)
  end)

  -- The shell notes the ids of its descendants in the file $0, then "ready".
  local function noted(path)
    local pids = {}
    nodes.wait_until(function() return (file.read(path) or ""):find("ready") end)
    for pid in file.read(path):gmatch("%d+") do
      pids[#pids + 1] = pid
    end
    return pids
  end

  local function is_running(pid)
    return (file.read(("/proc/%s/stat"):format(pid)) or ""):find("%) [^Z]") ~= nil
  end

  local function wait_for_ends(pids, count)
    assert.equal(count, #pids)
    for _, pid in ipairs(pids) do
      nodes.wait_until(("%s has ended"):format(pid), function() return not is_running(pid) end)
    end
  end

  local FAMILY = [[trap '' TERM; sh -c 'sleep 60 & echo $$ $! ready >>"$0"; wait' "$0" >/dev/null 2>&1 & trap - TERM; wait]]
  local ORPHAN = '(sleep 60 & echo $! >>"$0"); '

  it("kills the descendants of a program at its time-out, also one whose parent has ended", function()
    local path, timeout = nil, 0.1
    nodes.wait_until("the family starts within a time-out", function()
      timeout = 2 * timeout
      path = ("%s/pids%g"):format(nodes.folder(), timeout)
      assert.equal("timeout", code_of(process.run({ "sh", "-c", ORPHAN .. FAMILY, path }, { timeout = timeout })))
      return (file.read(path) or ""):find("ready")
    end)
    wait_for_ends(noted(path), 3)
  end)

  it("kills the descendants that hold the output of an ended program when its task is canceled", function()
    local path = nodes.folder() .. "/pids"
    local task = holt.go(process.run, { "sh", "-c", ORPHAN .. 'echo $$ ready >>"$0"', path })
    local pids = noted(path)
    nodes.wait_until(function() return not file.stat("/proc/" .. pids[2]) end)
    task:cancel()
    wait_for_ends(pids, 2)
  end)

  it("kills a descendant whose parent has ended when the task of a running program is canceled", function()
    local path = nodes.folder() .. "/pids"
    local task = holt.go(process.run, { "sh", "-c", ORPHAN .. FAMILY, path })
    local pids = noted(path)
    task:cancel()
    wait_for_ends(pids, 3)
  end)

  local DAEMON = [[sh -c 'echo $$ ready >"$0"; while [ -e "$0" ]; do sleep 0.01; done; echo >"$0.alive"' "$0"]]

  -- The daemon answers when its file is removed.
  local function assert_alive(path)
    assert(file.remove(path))
    nodes.wait_until("the daemon answers", function() return file.stat(path .. ".alive") end)
  end

  it("leaves a daemon alone that has a session of its own", function()
    local path = nodes.folder() .. "/pids"
    local child = assert(process.spawn({ "sh", "-c", "setsid " .. DAEMON .. " >/dev/null & wait", path }))
    noted(path)
    child:close()
    child:wait()
    assert_alive(path)
  end)

  it("leaves a daemon alone that a finished program has started", function()
    local path = nodes.folder() .. "/pids"
    assert.is_true(process.run({ "sh", "-c", DAEMON .. " >/dev/null 2>&1 &", path }, { timeout = PATIENCE }).ok)
    noted(path)
    assert_alive(path)
  end)

  it("ends the descendants of a program at a reload and at a stop, also those that ignore SIGTERM", function()
    local path = nodes.folder() .. "/pids"
    local script = 'node = require("holt").node {} require("holt").process.spawn { "sh", "-c", %q, %q }'
    local node = nodes.start { name = "a", script = script:format(FAMILY, path) }
    local first = noted(path)
    assert(file.remove(path))
    assert.equal(0, (node:holt("reload"):wait()))
    local second = noted(path)
    wait_for_ends(first, 2)
    assert.is_true(is_running(second[2]))
    assert.equal(0, (node:stop()))
    wait_for_ends(second, 2)
  end)

  describe("when its node ends without a shutdown", function()
    local ENDS = {
      ["SIGKILL"] = function(node) node:kill() end,
      ["holt.exit"] = function(node) node:eval("holt.after(0, holt.exit)") end,
      ["an error at the top level"] = function(node) node:eval("is_failing = true") end,
    }
    local SCRIPT = [[
      holt = require "holt"
      node = holt.node {}
      child = assert(holt.process.spawn({ "sh", "-c", %q, %q }, { stderr = "pipe" }))
      repeat holt.sleep(0.01) until is_failing
      error("planted")
    ]]

    -- The child starts a daemon, and waits for it.
    local function play(finish)
      local path = nodes.folder() .. "/pids"
      local node = nodes.start { name = "a", script = SCRIPT:format(DAEMON .. " >/dev/null 2>&1 & wait", path) }
      noted(path)
      local pid = node:wait_for("child and child.pid")
      finish(node)
      node:wait()
      return pid, path
    end

    for name, finish in pairs(ENDS) do
      it("ends a child, but no daemon: " .. name, function()
        local pid, path = play(finish)
        wait_for_ends({ pid }, 1)
        assert_alive(path)
      end)
    end
  end)

  it("keeps a program in the process group that a terminal sends Ctrl-C to", function()
    local group = "%) . %d+ (%d+)"
    assert.equal(file.read("/proc/self/stat"):match(group), process.run({ "cat", "/proc/self/stat" }).stdout:match(group))
  end)

  it("gives input that a program can open by name, and takes 200 kB of it before the program reads", function()
    assert.equal("apple\npear\n", process.run({ "sort", "/dev/stdin" }, { input = "pear\napple\n" }).stdout)
    local child <close> = assert(process.spawn({ "sleep", "60" }))
    assert(child.stdin:write(("x"):rep(200000), PATIENCE))
  end)

  it("gives a program all that was written before a close, however late it reads #slow", function()
    local child <close> = assert(process.spawn({ "sh", "-c", "sleep 6; wc -c" }))
    assert.equal("timeout", code_of(child.stdin:write(("x"):rep(2000000), 0.01)))
    child.stdin:close()
    assert.equal("2000000", child.stdout:read_line())
  end)

  it("talks to a program line by line", function()
    local child <close> = assert(process.spawn({ "cat" }))
    assert(child.stdin:write("a\nb"))
    assert.equal("a", child.stdout:read_line())
    assert.equal("timeout", code_of(child:wait(0.01)))
    child.stdin:close()
    local lines = child.stdout:lines()
    assert.same({ "b", nil, nil }, { lines(), lines(), (lines()) })
    assert.same({ ok = true, code = 0 }, child:wait())
  end)
end)

describe("holt.file", function()
  it("writes, reads, lists, renames and removes while other tasks run", function()
    local folder, has_run = nodes.folder() .. "/a/b", false
    holt.go(function() has_run = true end)
    assert(file.mkdir(folder))
    assert.is_true(has_run)
    assert(file.write(folder .. "/x", "1\0"))
    assert(file.append(folder .. "/x", "2"))
    assert(file.rename(folder .. "/x", folder .. "/y"))
    assert.same({ "1\0" .. "2", { "y" }, 3 }, { file.read(folder .. "/y"), file.list(folder), file.stat(folder .. "/y").size })
    assert.equal("too_large", code_of(file.read(folder .. "/y", { max_bytes = 2 })))
    assert.same({ "exists", "exists" }, { code_of(file.remove(folder)), code_of(file.mkdir(folder .. "/y")) })
    assert(file.remove(folder .. "/y"))
    assert.equal(("cannot open %s/y: no such file or directory"):format(folder), select(2, file.read(folder .. "/y")).message)
    assert.matches("it is a folder", select(2, file.write(folder, "")).message)
  end)

  for name, read in pairs({
    read_line = function(input) return input:read_line({ timeout = PATIENCE }) end,
    read = function(input) return input:read(2, { timeout = PATIENCE }) end,
  }) do
    it(("loses nothing if a %s with a timeout loses a race"):format(name), function()
      local input <close> = assert(file.open(nodes.write("digits", "1\n2\n3\n4\n5\n6\n7\n8\n9\n")))
      local numbers = { tonumber(input:read_line()) }
      for turns = 0, 3 do
        local winner, text = holt.race({ function() return read(input) end, function()
          for _ = 1, turns do coroutine.yield() end
        end })
        numbers[#numbers + 1] = tonumber(winner == 1 and text or input:read_line())
      end
      assert.same({ 1, 2, 3, 4, 5 }, numbers)
    end)
  end

  it("replaces a file as a whole, with its permissions and its links", function()
    local path = nodes.write("secret", "old")
    assert(process.run({ "sh", "-c", 'chmod 640 "$0"; ln -s "$0" "$0.link"', path }).ok)
    local before <close> = assert(file.open(path))
    assert(file.write(path .. ".link", "new"))
    assert.same({ "old", "new", "640\n" }, { before:read(), file.read(path), process.run({ "stat", "-c%a", path }).stdout })
  end)

  it("writes through a link whose target does not exist yet", function()
    local folder = nodes.folder()
    assert(process.run({ "sh", "-c", "ln -s target second; ln -s second first; ln -s loop loop" }, { directory = folder }).ok)
    assert(file.write(folder .. "/first", "new"))
    assert.equal("new", file.read(folder .. "/target"))
    assert.equal("invalid", code_of(file.write(folder .. "/loop", "new")))
  end)

  it("keeps the owner and the group of a file that it replaces #slow", function()
    local path = nodes.write("theirs", "old")
    local owner = "1234:4321"
    if not process.run({ "chown", owner, path }).ok then -- Without root, a file can go only to another group of its user.
      local group = process.run({ "id", "-G" }).stdout:match(" (%d+)")
      if not group then
        return pending("it needs root, or a user with two groups")
      end
      owner = process.run({ "id", "-u" }).stdout:match("%d+") .. ":" .. group
      assert.is_true(process.run({ "chown", owner, path }).ok)
    end
    assert(file.write(path, "new"))
    assert.equal(owner .. "\n", process.run({ "stat", "-c%u:%g", path }).stdout)
  end)

  it("keeps the extended attributes and the access list of a file that it replaces #slow", function()
    local path = nodes.write("labeled", "old")
    local ACL = "0200000001000600ffffffff02000400d204000004000400ffffffff10000400ffffffff20000000ffffffff" -- user 1234 may read
    local function python(code)
      return process.run({ "python3", "-c", "import os, sys; _, path, acl = sys.argv; " .. code, path, ACL },
        { env = { LD_PRELOAD = false } })
    end
    local set = python("os.setxattr(path, 'user.origin', b'shop'); os.setxattr(path, 'system.posix_acl_access', bytes.fromhex(acl))")
    if not (set and set.ok) then
      return pending("it needs Python, and a file system with extended attributes")
    end
    assert(file.write(path, "new"))
    local got = python("print(os.getxattr(path, 'user.origin').decode(), os.getxattr(path, 'system.posix_acl_access').hex())")
    assert.same({ "new", "shop " .. ACL .. "\n" }, { file.read(path), got.stdout })
  end)

  it("says that a mounted file cannot be replaced, and leaves it whole #slow", function()
    local outside, inside = nodes.write("outside", "old"), nodes.write("inside", "")
    local script = nodes.write("write.lua", 'print(require("holt").file.write(..., "new"))')
    local mounted = { "unshare", "-rm", "sh", "-c", 'mount --bind "$0" "$1" && echo bound && "$2" run "$3" -- "$1"' }
    local said = process.run(table.move({ outside, inside, require("holt.test.program").holt, script }, 1, 4, 6, mounted))
    if not (said and said.stdout:find("bound")) then
      return pending("it needs a mount namespace")
    end
    assert.matches("it is a mount point; mount its folder", said.stdout .. said.stderr)
    assert.equal("old", file.read(outside))
  end)

  it("writes to one path in the order of the calls, and closes a file behind its writes", function()
    local path, tasks, numbers = nodes.folder() .. "/numbers", {}, {}
    local out = assert(file.open(path .. "2", "w"))
    for i = 1, 300 do
      numbers[i] = i .. " "
      tasks[2 * i - 1], tasks[2 * i] = holt.go(i == 1 and file.write or file.append, path, numbers[i]), holt.go(out.write, out, numbers[i])
    end
    holt.go(out.close, out)
    for _, task in ipairs(tasks) do task:join() end
    assert.same({ table.concat(numbers), table.concat(numbers) }, { file.read(path), (file.read(path .. "2")) })
  end)

  it("keeps the order of writes of many tasks, some of them canceled, and reads lines of any length", function()
    local path, tasks, expected = nodes.folder() .. "/lines", {}, {}
    local out = assert(file.open(path, "w"))
    for i = 1, 40 do
      local line = ("x"):rep(i * 4000)
      tasks[i], expected[#expected + 1] = holt.go(out.write, out, line .. "\r\n"), i % 10 ~= 0 and #line or nil
    end
    holt.go(function()
      for i = 10, 40, 10 do tasks[i]:cancel() end
    end):join()
    assert(out:sync())
    out:close()
    assert.equal("closed", code_of(out:write("late")))
    local back <close>, found = assert(file.open(path)), {}
    for line in back:lines() do
      found[#found + 1] = #line
    end
    assert.same(expected, found)
  end)
end)
