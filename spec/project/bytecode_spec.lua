-- holt carries its modules as source and as bytecode. These specs run copies of the program and of the module in which one of the two is
-- damaged, so a start that succeeds has used only the other.
local holt = require("holt")
local test = require("holt.test")

local MODULE = assert(package.searchpath("holt.core", package.cpath))
local PRECOMPILE = MODULE:gsub("lib/holt/core%.so$", "holt_precompile")
local SIGNATURE = "\27Lua\x54\0" -- Bytecode of Lua 5.4 in the official format.

local function shell(script, ...)
  return assert(holt.process.run({ "bash", "-ec", "unset LD_PRELOAD; " .. script, "bash", ... }, { timeout = 200 }))
end

local function output_of(script, ...)
  local result = shell(script, ...)
  assert(result.ok, result.stderr)
  return result.stdout
end

-- Write `new` over the bytes at each place where `old` begins. A plain search is many times faster than `gsub`.
local function overwrite(bytes, old, new)
  local pieces, from = {}, 1
  for at in function() return bytes:find(old, from, true) end do
    pieces[#pieces + 1] = bytes:sub(from, at - 1)
    from = at + #new
  end
  assert(#pieces > 0, "there is nothing to damage")
  pieces[#pieces + 1] = bytes:sub(from)
  return table.concat(pieces, new)
end

-- Each source ends with a newline and a zero byte, and its bytecode follows.
local function broken_sources(bytes)
  return overwrite(bytes, "\n\0" .. SIGNATURE, "?\0" .. SIGNATURE)
end

local function refused_bytecode(bytes)
  return overwrite(bytes, SIGNATURE, "\27Lua\x54\1")
end

-- The module holds no Lua, so the only release that it names is that of its bytecode.
local function other_release(bytes)
  return overwrite(bytes, "$LuaVersion: Lua 5.4.", "$LuaVersion: Lua 5.4.x")
end

local function damaged_copy(original, name, ...)
  local bytes, path = assert(holt.file.read(original)), test.folder() .. "/" .. name
  for _, damage in ipairs({ ... }) do
    bytes = damage(bytes)
  end
  assert(holt.file.write(path, bytes))
  output_of('chmod +x "$1"', path)
  return path
end

local function run(command)
  local program = test.program(command)
  return program:wait(), program:output()
end

local function assert_prints(expected, code, output)
  assert.same(0, code, output)
  assert.matches(expected, output, 1, true)
end

local function assert_compiles(code, output)
  assert.are_not.same(0, code, output)
  assert.matches("lua/holt/[%w_/]+%.lua:%d+: [^\n]*near '%?'", output)
end

local MEMBER = [[
  local node <close> = require("holt").node { cluster = { members = 1 } }
  assert(node:map("stock"):set("pears", 7))
  print("pears: " .. node:map("stock"):get("pears"))
]]

-- Plain Lua with this module, and with the search path `path`.
local function run_lua(module, path, code)
  local start = ("package.path, package.preload['holt.core'] = %q, assert(package.loadlib(%q, 'luaopen_holt_core'))"):format(path, module)
  return run({ "lua5.4", "-e", start, "-e", "require('holt.core')", "-e", code, env = { LD_PRELOAD = os.getenv("LD_PRELOAD") } })
end

local function simulation()
  return ([[
    local report = require("holt.test").sim.run({ script = %q, seeds = 1, nodes = { { name = "a" } } }, function(s)
      s:run(1)
      print("in the simulation: " .. s:eval("a", "answer"))
    end)
    assert(not report.failure, report.failure and report.failure.text)
  ]]):format(test.write("guest.lua", "node, answer = require('holt').node {}, 6 * 7"))
end

describe("the program", function()
  local function run_member(program)
    return run({ program, "run", test.write("member.lua", MEMBER), "--name", "a", "--data", test.folder() .. "/data" })
  end

  it("compiles no module to start a member or a command", function()
    local program = damaged_copy(test.executable, "broken", broken_sources)
    assert_prints("pears: 7", run_member(program))
    assert_prints("holt " .. holt.version, run({ program, "--version" }))
    local asked = test.start({ name = "asked", script = "node = require('holt').node {}" })
    asked:wait_for("node")
    assert_prints("asked", run({ program, "status", "--control", asked.control }))
  end)

  it("uses the sources if Lua refuses the bytecode #slow", function()
    assert_prints("pears: 7", run_member(damaged_copy(test.executable, "refusing", refused_bytecode)))
    assert_compiles(run_member(damaged_copy(test.executable, "both", broken_sources, refused_bytecode)))
  end)

  it("keeps the file, the lines and the names of a module", function()
    local line = output_of("grep -n '^function M.after(seconds' lua/holt/script/tasks.lua"):match("^%d+")
    local script = test.write("where.lua", [[
      local after = require("holt").after
      local info = debug.getinfo(after, "SL")
      print(info.short_src, info.linedefined, info.activelines[info.linedefined + 1], debug.getlocal(after, 1))
    ]])
    assert_prints(("lua/holt/script/tasks.lua\t%s\ttrue\tseconds"):format(line), run({ test.executable, "run", script }))
  end)
end)

describe("the module for plain Lua", function()
  it("compiles no module, not even in a simulation #slow", function()
    local module = damaged_copy(MODULE, "core.so", broken_sources)
    assert_prints("pears: 7", run_lua(module, "", MEMBER))
    assert_prints("in the simulation: 42", run_lua(module, "", simulation()))
  end)

  for reason, damage in pairs({ ["Lua refuses the bytecode"] = refused_bytecode, ["Lua is another patch release"] = other_release }) do
    it("uses the sources if " .. reason .. " #slow", function()
      local module = damaged_copy(MODULE, "core.so", damage)
      assert_prints("pears: 7", run_lua(module, "", MEMBER))
      assert_prints("in the simulation: 42", run_lua(module, "", simulation()))
      assert_compiles(run_lua(damaged_copy(MODULE, "both.so", broken_sources, damage), "", MEMBER))
    end)
  end

  -- Installs holt.hex with this text, and prints where its function is from.
  local function load_installed(module, folder, text)
    output_of('mkdir -p "$1/holt"', folder)
    assert(holt.file.write(folder .. "/holt/hex.lua", text))
    return run_lua(module, folder .. "/?.lua", [[
      local hex, path = require("holt.hex")
      local upvalues = {} -- The public function checks its arguments, and then calls the module's own, `f`.
      for index = 1, debug.getinfo(hex.encode, "u").nups do
        local name, value = debug.getupvalue(hex.encode, index)
        upvalues[name] = value
      end
      print(hex.encode("a"), path, debug.getinfo(upvalues.f, "S").source)
    ]])
  end

  it("does not compile an installed file that equals its own, and names that file #slow", function()
    local module = damaged_copy(MODULE, "core.so", broken_sources)
    local text = assert(holt.file.read("lua/holt/hex.lua")):sub(1, -2) .. "?"
    for _, name in ipairs({ "short", ("long"):rep(50) }) do -- The length of a long path takes two bytes in bytecode.
      local folder = test.folder() .. "/" .. name
      assert_prints(("61\t%s/holt/hex.lua\t@%s/holt/hex.lua"):format(folder, folder), load_installed(module, folder, text))
    end
  end)

  it("runs an installed file that differs from its own", function()
    local text = assert(holt.file.read("lua/holt/hex.lua"))
    local same_size = "print('edited') " .. text:gsub("^[^\n]*", function(line) return line:sub(1, -17) end)
    assert.same(#text, #same_size)
    assert_prints("edited", load_installed(MODULE, test.folder(), same_size))
    assert.matches("near '%?'", select(2, load_installed(MODULE, test.folder(), text .. "?")))
    assert.matches("attempt to index a boolean", select(2, load_installed(MODULE, test.folder(), "")))
  end)
end)

describe("the build", function()
  local function embed(root, text)
    return shell([[
      mkdir -p "$1/holt" && printf %s "$2" >"$1/holt/fruit.lua"
      cmake -DOUTPUT="$1/out.c" -DROOT="$1" -DSOURCES="$1/holt/fruit.lua" -DPRECOMPILE="$3" -P scripts/cmake/embed.cmake
      cat "$1/out.c.modules/holt.fruit.luac"]], root, text, PRECOMPILE)
  end

  it("fails at a syntax error, with the file and line", function()
    local result = embed(test.folder(), "local M = {}\n\nreturn M +* 1\n")
    assert.is_false(result.ok)
    assert.matches("lua/holt/fruit.lua:3: ", result.stderr, 1, true)
  end)

  it("makes the same bytecode in every directory", function()
    local text = assert(holt.file.read("lua/holt/init.lua"))
    local first, second = embed(test.folder() .. "/one", text), embed(test.folder() .. "/another", text)
    assert.same(SIGNATURE, first.stdout:sub(1, #SIGNATURE))
    assert.is_true(first.stdout == second.stdout)
  end)

  it("carries only the sources in a cross build #slow", function() -- The trials of other processors run such a build.
    local generated = output_of([[
      cmake -G Ninja -S . -B "$1" -DHOLT_DEVELOP=OFF -DHOLT_SCHEMAS=OFF -DCMAKE_SYSTEM_NAME=Linux >&2
      ninja -C "$1" lua_sources.c >&2
      cat "$1/lua_sources.c"]], test.folder() .. "/cross")
    assert.matches("/lua/holt/json.lua", generated, 1, true)
    assert.is_nil(generated:find(".luac", 1, true))
  end)
end)
