-- holt profile, and memory that goes back to the system.
local heap = require("holt.profile.heap")
local json = require("holt.json")
local stacks = require("holt.profile.stacks")
local test = require("holt.test")

local MIB = 1 << 20
local HEAD = 'local holt = require("holt"); node = holt.node {}; '
local BUSY = HEAD .. [[local function hot()
    for _ = 1, 100000 do end
  end
  local function in_c()
    return ("x"):rep(300):find(".-y")
  end
  holt.go(function() while true do hot(); in_c(); holt.sleep(0.001) end end)]]

local function holt(...)
  local program = test.holt(...)
  return program:wait(), program:output("stdout"), program:output("stderr")
end

local function decoded(code, out, err)
  assert.equal(0, code, err)
  return (json.decode(out))
end

local function profile(node, ...)
  return holt("profile", "--control", node.control, ...)
end

local function find(rows, field, pattern)
  for _, row in ipairs(rows) do
    if row[field]:find(pattern) then
      return row
    end
  end
  error(("no %s in %s"):format(pattern, json.encode(rows)))
end

describe("the stacks of a profile", function()
  it("count a recursive function once, and fold from the outside in with names as text", function()
    local functions, samples, folded = stacks.summarize({
      { text = "3;f\ta.lua:2;\ta.lua:2;\27[31m\n\ta.lua:9", samples = 5 },
      { text = "", samples = 1 },
    })
    assert.equal(6, samples)
    assert.same({ name = "f", place = "a.lua:2", line = 3, self = 5, total = 5 }, functions[1])
    assert.equal("(runtime) ([C]:0) 1\n\\27[31m\\10 (a.lua:9);f (a.lua:2);f (a.lua:2) 5\n", folded)
  end)
end)

describe("the walk over the heap #slow", function()
  local stash = require("holt.script.stash")
  after_each(function() stash.data = nil end)

  it("counts a table that loses the walk's key and is rebuilt in a pause", function()
    local function fill(prefix, count)
      for i = 1, count do
        stash.data[prefix .. i] = ("x"):rep(1000)
      end
    end
    stash.data = {}
    fill("old", 8000)
    local result = heap.measure(function()
      if stash.data.old1 then
        for key in pairs(stash.data) do
          stash.data[key] = nil
        end
        fill("new", 40000)
      end
    end)
    assert.near(45e6, find(result.paths, "path", "stash.data").bytes, 8e6)
  end)

  it("follows a long linked list, and runs no metamethod", function()
    local strict = { __index = error, __pairs = error, __len = error, __eq = error, __metatable = false }
    for _ = 1, 300000 do
      stash.data = setmetatable({ next = stash.data }, strict)
    end
    assert.near(300000 * 80, find(heap.measure(function() end).paths, "path", "stash.data").bytes, MIB)
  end)
end)

describe("holt profile #slow", function()
  after_each(test.stop_all)

  for name, hook in pairs({ ["without a hook"] = "", ["beside a line hook"] = ' debug.sethook(type, "l")' }) do
    it("finds short handlers and the caller of C, " .. name, function()
      local node, file = test.start({ name = "a", script = BUSY .. hook }), test.folder() .. "/out.folded"
      local result = decoded(profile(node, "--seconds=2", "--json", "--output", file))
      assert.equal(2, find(result.functions, "name", "^hot$").line)
      if hook == "" then
        assert.equal(5, find(result.functions, "name", "^in_c$").line)
      end
      local samples = 0
      for line in io.lines(file) do
        samples = samples + tonumber(line:match(" (%d+)$"))
      end
      assert.equal(result.samples, samples)
    end)
  end

  it("ends when the verb dies", function()
    local node = test.start({ name = "a", script = BUSY .. [[
      local core = require("holt.core")
      local sample = core.sample
      function core.sample(is_on) sampling = is_on; return sample(is_on) end]] })
    local verb = test.holt("profile", "--control", node.control, "--seconds=1000")
    test.wait_until(function() return node:eval("sampling") end)
    verb:kill()
    test.wait_until(function() return node:eval("sampling == false") end, 60)
  end)

  it("names upvalues, locals of parked tasks, globals and the stash, but no weak holder", function()
    local node = test.start({ name = "a", script = HEAD .. [[
      local function mib(count) return { ("x"):rep(count << 20) } end
      local seen = { users = mib(8) }
      holt.stash.weak = setmetatable({ seen }, { __mode = "v" })
      node:on("a", function() return seen end)
      holt.go(function() local rows = mib(6); holt.sleep(1000) end)
      _G["big\27[31m\n"], holt.stash.kept = mib(4), mib(2)]] })
    local paths = decoded(profile(node, "--memory", "--json")).paths
    for i, pattern in ipairs({ "%.lua: upvalue seen$", "%.lua: local rows$", "^global big", "^holt.stash.kept$" }) do
      assert.matches(pattern, paths[i].path)
      assert.near((10 - 2 * i) * MIB, paths[i].bytes, 1000)
    end
    assert.equal(".users[1]", paths[1].largest.field)
    assert.matches("global big\\27[31m\\10", (select(2, profile(node, "--memory"))), 1, true)
  end)

  it("refuses wrong flags before it waits", function()
    local node = test.start({ name = "a", script = HEAD })
    assert.equal(2, (profile(node, "--seconds=0")))
    assert.equal(2, (profile(node, "--memory", "--seconds=1")))
    assert.equal(1, (profile(node, "--seconds=1000", "--output", test.folder() .. "/no/file")))
  end)

  it("works with --connect, for an operator only", function()
    local folder = test.folder() .. "/keys"
    assert.equal(0, (holt("keys", "init", "--dir", folder)))
    for _, name in ipairs({ "shop", "ops", "guest" }) do
      assert.equal(0, (holt("keys", "issue", name, "--dir", folder)))
    end
    local node = test.start({ name = "shop", script = BUSY, flags = { "--keys", folder .. "/shop.keys", "--admin=ops" } })
    local function as(name, flag)
      return holt("profile", "shop", "--connect", node:address(), "--keys", ("%s/%s.keys"):format(folder, name), "--json", flag)
    end
    find(decoded(as("ops", "--seconds=1")).functions, "name", "^hot$")
    assert.is_true(decoded(as("ops", "--memory")).reached > 0)
    assert.equal(1, (as("guest", "--memory")))
  end)
end)

describe("a node that is idle after a burst #slow", function()
  after_each(test.stop_all)

  it("gives its memory back to the system", function()
    local node = test.start({ name = "a", script = HEAD })
    local pid = node:eval('require("holt.core").pid()')
    local function read(name)
      local file <close> = assert(io.open(("/proc/%d/%s"):format(pid, name)))
      return file:read("a")
    end
    local function resident()
      return 1024 * tonumber(read("status"):match("VmRSS:%s*(%d+)"))
    end
    local before = resident()
    local is_sanitized = tonumber(read("status"):match("VmSize:%s*(%d+)")) > 1 << 30 -- A sanitizer keeps freed memory.
    node:eval("local rows = {}; for i = 1, 100000 do rows[i] = { ('x'):rep(1000) } end")
    test.wait_until(function() return is_sanitized or resident() < before + 30 * MIB end, 60)
    test.wait_until(function() return node:status().memory < 10 * MIB end, 60)
  end)

  it("gives back the memory of its worker threads, when they next work", function()
    local node = test.start({ name = "a", script = HEAD .. [[
      function status(field)
        local file <close> = assert(io.open("/proc/self/status"))
        return 1024 * tonumber(file:read("a"):match(field .. ":%s*(%d+)"))
      end
      function read_at_once(path)
        local function read() assert(holt.file.read(path)) end
        holt.all { read, read, read, read, read, read, read, read }
        collectgarbage()
        return status("RssAnon")
      end]] })
    local small, large = test.write("small", "x"), test.write("large", ("x"):rep(3 * MIB))
    local function read_at_once(path) return node:eval(("read_at_once(%q)"):format(path)) end
    local before = read_at_once(small)
    local is_sanitized = node:eval("status('VmSize')") > 1 << 40 -- A sanitizer keeps freed memory.
    read_at_once(large)
    read_at_once(large)
    test.wait_until(function() return is_sanitized or read_at_once(small) < before + 4 * MIB end, 40)
  end)

  it("gives back the memory of an emptied map, also between blocks that stay", function()
    local node = test.start({ name = "a", script = [[
      node = require("holt").node { cluster = { members = 1, max_state_bytes = 1 << 30 }, handler_warning = 0 }
      cache, kept = node:map("cache"), {}
      function status(field)
        local file <close> = assert(io.open("/proc/self/status"))
        return 1024 * tonumber(file:read("a"):match(field .. ":%s*(%d+)"))
      end]] })
    node:eval("assert(node:ready(10))")
    local before = node:eval("status('VmRSS')")
    local is_sanitized = node:eval("status('VmSize')") > 1 << 40 -- A sanitizer keeps freed memory.
    for first = 1, 2000, 100 do
      node:eval(("for i = %d, %d do assert(cache:set(i, ('x'):rep(100000))) end"):format(first, first + 99))
      node:eval("table.insert(kept, ('y'):rep(200000))") -- It keeps its part of the heap in use.
    end
    node:eval("for i = 1, 2000 do cache:remove(i, { with_old = false }) end")
    -- The log and the other buffers stay, and so does free memory that is too little for the cleanup: up to 110 MiB together.
    -- If the free pages between the kept blocks stay too, it is more than 140 MiB.
    test.wait_until(function() return is_sanitized or node:eval("status('VmRSS')") < before + 128 * MIB end, 40)
  end)
end)
