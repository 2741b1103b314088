--- The habits of "Programming in Lua" and of Penlight: each works, or gets a message with its line.
-- Tags: sample=6
local test = require("holt.test")

local HEAD = 'local holt = require "holt" local node = holt.node { cluster = { members = 1 }, frame_max = 65536 } '
  .. "local function nothing() end "

-- What a script prints and logs. Its code begins in line 1.
local function output_of(code, ...)
  local program = test.holt("run", test.write("habit.lua", HEAD .. code .. "\nholt.exit()"), "--control", "none", "--", ...)
  program:wait()
  return program:output()
end

local function count(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

--- Handles -------------------------------------------------------------------------------------------------------------

local WARNS = {} -- The habit gets one warning with its line.

-- `length`, `ipairs` and `pairs`: what the habit gives. `is_open`: Lua that is true until `<close>` has closed the handle `it`.
local HANDLES = {
  queue = { "node:queue 'q'", "it:push('a', 'b', 'c')", length = "3", ipairs = "1=a 2=b 3=c", pairs = "1=a 2=b 3=c",
    is_open = "it:size { try = true }" },
  map = { "node:map 'm'", "it:set('a', 1) it:set('b', 2)", length = "2", ipairs = WARNS, pairs = "a=1 b=2",
    is_open = "it:size { try = true }" },
  record = { "node:record 'r'", "it:set('a', 1) it:set('b', 2)", length = "2", ipairs = WARNS, pairs = "a=1 b=2",
    is_open = "it:size { try = true }" },
  remote_map = { "node:remote_map('r', { store = { get = nothing, set = nothing, remove = nothing, clear = nothing, keys = nothing, "
    .. "size = function() return 7 end } })", length = "7", ipairs = WARNS, is_open = "it:size { try = true }" },
  counter = { "node:counter 'c'", length = WARNS, ipairs = WARNS, is_open = "it:get { try = true }" },
  emitter = { "node:emitter 'e'", length = "0", ipairs = WARNS, is_open = "it:size { try = true }" },
  subscriptions = { "node:emitter('e').subscriptions", length = WARNS, ipairs = WARNS, pairs = WARNS },
  node = { "node", length = WARNS, ipairs = WARNS },
  journal = { "node:journal 'j'", length = WARNS, ipairs = WARNS, pairs = WARNS, is_open = "it:emit('A', 'a')" },
  reader = { "node:journal('j'):read {}", length = WARNS, ipairs = WARNS, pairs = WARNS, is_open = "not it.is_closed" },
  watch = { "node:map('m'):watch()", length = WARNS, ipairs = WARNS, pairs = WARNS, is_open = "not it.is_over" },
  task = { "holt.go(holt.sleep, 100)", is_open = "it:status() ~= 'canceled'" },
  timer = { "holt.after(100, nothing)", is_open = "it:is_active()" },
  lock = { "node:lock 'l'", is_open = "it:is_held()" },
  service = { "node:serve('s', function() return true end)", is_open = "node:call('s')" },
  workers = { "node:queue('q'):work(nothing)" },
  on_leader = { "node:on_leader(nothing)" },
  schedule = { "node:every({ id = 's', interval = 100 }, nothing)" },
  events = { "node.events" },
  file = { "holt.file.open(arg[0])", is_open = "it:read(1)" },
  child = { "holt.process.spawn { 'cat' }" },
  pipe = { "holt.process.spawn({ 'cat' }).stdin", is_open = "it:write('a')" },
  hash = { "holt.crypto.hash 'sha256'" },
}

local TRY = [[it = assert(%s) %s
  local function items(...)
    local list = {}
    for key, value in ... do list[#list + 1] = tostring(key) .. "=" .. tostring(value) end
    table.sort(list) return table.concat(list, " ")
  end
  for _ = 1, 2 do
    print("length <" .. (%s and #it or "") .. ">")
    print("ipairs <" .. (%s and items(ipairs(it)) or "") .. ">")
    print("pairs <" .. (%s and items(pairs(it)) or "") .. ">")
  end
  print("tostring <" .. tostring(it) .. ">")
  local function is_open() return %s end
  if is_open() then
    do local _ <close> = it end
    holt.sleep(0)
    print("closed <" .. tostring(not is_open()) .. ">")
  end]]
local LINES = { length = 8, ipairs = 9, pairs = 10 }

describe("#, ipairs, pairs, tostring and <close>", function()
  for kind, row in pairs(HANDLES) do
    it("of a handle: " .. kind, function()
      local output = output_of(TRY:format(row[1], row[2] or "", row.length ~= nil, row.ipairs ~= nil, row.pairs ~= nil, row.is_open))
      for habit, line in pairs(LINES) do
        assert.equal(row[habit] == WARNS and 1 or 0, count(output, ("warning: %%S*habit.lua:%d: "):format(line)), output)
        if type(row[habit]) == "string" then
          assert.equal(row[habit], output:match("%f[%a]" .. habit .. " <(.-)>"), output)
        end
      end
      assert.matches("tostring <holt." .. kind, output, 1, true)
      assert.equal(row.is_open and "true", output:match("closed <(.-)>"), output)
    end)
  end
end)

it("<close> closes a WebSocket", function()
  local output = output_of([[
    local web = node:http { listen = "127.0.0.1:0" }:websocket("/", function(socket)
      do local _ <close> = socket end
      print("send", (select(2, socket:send "late") or {}).code)
    end)
    assert(holt.http.websocket("ws://" .. web.address, { proxy = "" })):receive()]])
  assert.matches("send\tclosed", output)
end)

--- Values that can never be sent ---------------------------------------------------------------------------------------

local SENDS = { "node:emit('a', value)", "node:emitter('e'):notify('a', value)", "node:emitter('e'):publish('a', value)",
  "node:journal('j', { codec = 'json' }):emit('A', value)", "node:map('m'):set('k', value)", "node:record('r'):set('f', value)",
  "node:queue('q'):push(value)", "node:queue('q'):put(value)" }

describe("a value that can never be sent is logged once for each line, and the call returns its error:", function()
  for what, row in pairs({
    ["a function"] = { "print", "codec" },
    ["a cycle"] = { "{} value.self = value", "codec" },
    ["a handle"] = { "node", "codec" },
    ["too many bytes"] = { "('x'):rep(9 << 20)", "too_large" },
  }) do
    it(what, function()
      local lines = { "local value = " .. row[1] }
      for i, send in ipairs(SENDS) do
        lines[i + 1] = ("for _ = 1, 3 do local ok, err = %s print('result', ok, err.code) end"):format(send)
      end
      local output = output_of(table.concat(lines, "\n"))
      assert.equal(3 * #SENDS, count(output, "result\tnil\t" .. row[2]), output)
      for i, send in ipairs(SENDS) do
        assert.equal(1, count(output, ("habit.lua:%d: the value was not sent"):format(i + 1)), send)
      end
    end)
  end
end)

--- The rest of the language and its library ----------------------------------------------------------------------------

local SIGNALS = "grep SigIgn /proc/self/status"
local NOT_IGNORED = "SigIgn:%s*%x*[02468ace]%x%x[02468ace]%x%x%x%f[%X]" -- neither SIGXFSZ (25) nor SIGPIPE (13)

-- The code, a pattern that its output has, and one that it has not.
local HABITS = {
  ["warn is off at first"] = { "warn 'hidden' print 'done'", "done", "hidden" },
  ["warn joins its pieces"] = { "warn '@on' warn('one ', 'two') warn '@off' warn 'hidden'", "warning: one two", "hidden" },
  ["the error of a finaliser is a warning"] = { "warn '@on' setmetatable({}, { __gc = function() error 'planted' end }) collectgarbage()",
    "warning: error in __gc.*habit.lua:1: planted" },
  ["arg has the script and its arguments"] = { "print(arg[0]:match('[^/]*$'), #arg, arg[1], ...)", "habit.lua\t1\tfast\tfast" },
  ["arg has the interpreter at its negative indices"] = { "print(holt.process.run({ arg[-2], '--version' }).stdout, arg[-1])",
    "holt %d.*run" },
  ["a traceback goes through require"] = { "require 'broken'", "broken.lua:2: in main chunk%s+%S*habit.lua:1:" },
  ["xpcall sees the lines of a module"] = { "print(xpcall(require, debug.traceback, 'broken'))", "broken.lua:2: in main chunk" },
  ["a module that failed in a coroutine can be required again"] = {
    "coroutine.resume(coroutine.create(require), 'broken') print(pcall(require, 'broken'))", "false\t%S*broken.lua:1: planted" },
  ["error(text, 2) in a module names no line of holt"] = {
    "function package.preload.m() error('planted', 2) end print(pcall(require, 'm'))", "false\tplanted" },
  ["holt needs no search path"] = { "package.path, package.cpath = '', '' print(node:http { listen = '127.0.0.1:0' }, holt.uuid.v4())",
    "holt.web" },
  ["a shell of os.execute ends by SIGPIPE"] = { "os.execute 'yes | head -1'", "^y", "Broken pipe" },
  ["os.execute passes on no ignored signal"] = { ("os.execute %q"):format(SIGNALS), NOT_IGNORED },
  ["nor after a library has ignored SIGPIPE"] = { ("require 'socket.core' os.execute %q"):format(SIGNALS), NOT_IGNORED },
  ["io.popen passes on no ignored signal"] = { ("print(io.popen(%q):read 'a')"):format(SIGNALS), NOT_IGNORED },
  ["holt.process passes on no ignored signal"] = { ("print(holt.process.run({ 'sh', '-c', %q }).stdout)"):format(SIGNALS), NOT_IGNORED },
  ["a write to a closed pipe fails"] = { "print(io.popen('true', 'w'):write(('x'):rep(1 << 20)))", "nil\tBroken pipe" },
  ["an object of pl.class is sent as its fields"] = {
    "local P = require('pl.class')() function P:_init() self.x = 1 end node:map('m'):set('k', { P(), require 'pl.List' { 2 } }) "
      .. "print(holt.json.encode((node:map('m'):get 'k')))", '%[{"x":1},%[2%]%]' },
  ["pl.pretty prints a table with handles"] = { "print(require('pl.pretty').write { node:map 'm', done = true })", "done = true" },
}

describe("a habit:", function()
  for name, row in pairs(HABITS) do
    it(name, function()
      test.write("broken.lua", "local function fail() error 'planted' end\nfail()")
      local output = output_of(row[1], "fast")
      assert.matches(row[2], output)
      assert.not_matches(row[3] or "^$", output)
    end)
  end
end)

describe("a script under pl.strict that changes package.path and arg", function()
  local SCRIPT = [[
    require "pl.strict"
    package.path = "lib/?.lua;" .. package.path
    mode = table.remove(arg, 1)
    local node = require("holt").node { cluster = { members = 1 } }
    node:serve("state", function() return mode, select(2, package.path:gsub("lib/%?%.lua", "")) end)]]

  it("reloads with the same arguments and search path", function()
    local a = test.start({ name = "a", script = SCRIPT, args = { "fast" } })
    assert.equal(0, (a:holt("reload"):wait()))
    assert.same({ "fast", 1 }, { a:eval("node:call('state')") })
  end)

  it("lets holt eval and the REPL read and set globals", function()
    local a = test.start({ name = "a", script = SCRIPT, args = { "fast" } })
    assert.equal(0, (a:holt("eval", "speed = mode .. 'er'"):wait()))
    assert.equal("faster", a:eval("speed"))
  end)
end)
