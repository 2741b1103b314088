-- scripts/setup with fakes of dnf, apk, pacman and luarocks. Nothing but the fakes and a few plain programs is on its PATH.
local file = require("holt.file")
local holt = require("holt")
local test = require("holt.test")

local function shell(script, ...)
  return assert(holt.process.run({ "bash", "-ec", "unset LD_PRELOAD; " .. script, "bash", ... }, { timeout = 60 }))
end

-- A fake manager has every package but those in $LACKS, reports those in $HAS as installed, and logs what would change the system.
local LIST = 'for name; do case " $LACKS " in *" $name "*) ;; *) echo "$name" ;; esac; done'
local HAS = 'for name; do :; done; case " $HAS " in *" $name "* | " all ") ;; *) exit 1 ;; esac'
local LOG = 'echo "${0##*/} $* " >>log'
local MANAGERS = {
  dnf = { rpm = HAS, dnf = ('case "$*" in *repoquery*) %s ;; *) %s ;; esac'):format(LIST, LOG) },
  apk = { apk = ("case $1 in info) %s ;; search) %s ;; *) %s ;; esac"):format(HAS, LIST, LOG) },
  pacman = {
    pacman = ("case $1 in -T) %s ;; -Slq) set -- $(cat scripts/systems/packages); %s ;; *) %s ;; esac"):format(HAS, LIST, LOG),
  },
}

-- This Lua has the modules of which a file lies in build/rocks.
local BARE_LUA = [[case $2 in
  *"'cjson'"*) [ -e build/rocks/lua-cjson ] ;;
  *busted.runner*) [ -e build/rocks/busted ] ;;
esac]]
local LUAROCKS = LOG .. '; for rock; do :; done; mkdir -p "$4" && : >"$4/$rock"'

---@param manager string
---@param options? { flag: string?, env: string?, fakes: table<string, string|false>? }
---@return table result
---@return string log
---@return string folder
local function setup(manager, options)
  options = options or {}
  local fakes = { id = "echo 0", ["lua5.4"] = "exit 0" }
  for _, more in ipairs({ MANAGERS[manager], options.fakes or {} }) do
    for name, script in pairs(more) do
      fakes[name] = script or nil
    end
  end
  for name, script in pairs(fakes) do
    test.write("system/bin/" .. name, "#!/bin/sh\n" .. script .. "\n")
  end
  local folder = test.folder() .. "/system"
  local result = shell([[
    mkdir -p "$1/scripts" && cp -r scripts/setup scripts/systems "$1/scripts" && cd "$1" && : >log
    find bin -type f -exec chmod +x {} +
    ln -sf $(command -v bash cat dirname grep ln mkdir mktemp rm) bin
    eval "$3 PATH=\$1/bin scripts/setup $2"]], folder, options.flag or "--demo", options.env or "")
  return result, assert(file.read(folder .. "/log")), folder
end

describe("scripts/setup", function()
  for manager, command in pairs({
    dnf = "^dnf install %-y .* libuv%-devel lua%-devel ",
    apk = "^apk add .* linux%-headers .* libuv%-dev lua5%.4%-dev ",
    pacman = "^pacman %-S %-%-needed .* libuv lua54 ",
  }) do
    it("installs the core's packages with " .. manager .. ", but for those that are there", function()
      local result, log = setup(manager, { env = "HAS=cmake" })
      assert.is_true(result.ok, result.stderr)
      assert.matches(command, log)
      assert.not_matches("cmake", log)
      assert.not_matches("protobuf", log)
    end)

    it("only prints the command of " .. manager .. " for a user without sudo", function()
      local result, log = setup(manager, { fakes = { id = "echo 1000" } })
      assert.is_false(result.ok)
      assert.matches("Run as root: " .. manager, result.stderr, 1, true)
      assert.equal("", log)
    end)
  end

  it("installs nothing, and no rock either, if sudo refuses", function()
    local fakes = { id = "echo 1000", sudo = LOG .. "; exit 1", ["lua5.4"] = BARE_LUA, luarocks = LUAROCKS }
    local result, log = setup("dnf", { fakes = fakes })
    assert.is_false(result.ok)
    assert.matches("^sudo dnf install [^\n]*\n$", log)
  end)

  it("is quiet when all is there", function()
    local result, log = setup("dnf", { env = "HAS=all" })
    assert.same({ true, "", "" }, { result.ok, result.stderr, log })
  end)

  it("names the parts that will be missing and the repositories to enable, and knows a package by its other name #slow", function()
    local result, log = setup("dnf", { flag = "--program", env = "LACKS='hiredis-devel wslay-devel'" })
    assert.is_true(result.ok, result.stderr)
    assert.matches(" libwslay-devel ", log, 1, true)
    assert.not_matches("hiredis", log)
    assert.matches("no package hiredis%-devel, so the Redis client will be missing.*libnats%-dev.*CRB and EPEL", result.stderr)
  end)

  it("fails if the repositories lack a package of the core #slow", function()
    local result = setup("dnf", { env = "LACKS=lua-devel" })
    assert.is_false(result.ok)
    assert.matches("no package lua%-devel.*CRB", result.stderr)
  end)

  it("takes the rocks that Lua 5.4 lacks into build/rocks, once #slow", function()
    local options = { flag = "", env = "HAS=all HOLT_ROCKS=/rocks", fakes = { ["lua5.4"] = BARE_LUA, luarocks = LUAROCKS } }
    local result, log, folder = setup("pacman", options)
    assert.is_true(result.ok, result.stderr)
    local command = ("luarocks --lua-version 5.4 --tree %s/build/rocks --only-server /rocks install "):format(folder)
    assert.equal(command .. "lua-cjson \n" .. command .. "busted \n", log)
    assert.equal(file.read("scripts/systems/busted"), file.read(folder .. "/build/tools/busted"))
    assert.equal("", (select(2, setup("pacman", options))))
  end)

  it("installs luarocks for a rock, and says so if it is still missing #slow", function()
    local result, log = setup("apk", { fakes = { ["lua5.4"] = BARE_LUA } })
    assert.is_false(result.ok)
    assert.matches(" luarocks5.4 ", log, 1, true)
    assert.matches("no lua-cjson for Lua 5.4, and no luarocks", result.stderr, 1, true)
  end)

  it("shows why a rock cannot be installed #slow", function()
    local result = setup("dnf", { env = "HAS=all", fakes = { ["lua5.4"] = BARE_LUA, luarocks = "echo No results; exit 1" } })
    assert.is_false(result.ok)
    assert.matches("No results.*The rock lua%-cjson could not be installed", result.stderr)
  end)

  it("gives the tests a lua5.4 where the interpreter is called lua, and names the tools of the slow tests #slow", function()
    local result, _, folder = setup("dnf", { flag = "--test", fakes = { ["lua5.4"] = false, lua = "exit 0 # plain" } })
    assert.is_true(result.ok, result.stderr)
    assert.matches("# plain", assert(file.read(folder .. "/build/tools/lua5.4")))
    assert.not_matches("unbound", result.stderr) -- Each package has a row in scripts/systems/packages.
    assert.matches("yourself.*redis%-server.*Chromium", result.stderr)
  end)
end)

describe("a built program", function()
  it("finds lua-cjson in the rocks beside it #slow", function()
    local script = test.write("read.lua", 'print(require("holt").json.decode("[17]")[1])')
    local result = shell([[
      mkdir -p "$1/rocks/lib/lua/5.4" && cp "$2" "$1/holt" && cp "$3" "$1/rocks/lib/lua/5.4"
      LUA_CPATH_5_4=/none/?.so "$1/holt" run "$4"]], test.folder(), test.executable, package.searchpath("cjson", package.cpath), script)
    assert.equal("17\n", result.stdout, result.stderr)
  end)

  it("runs specs with the busted in the rocks beside it #slow", function()
    test.write("rocks/share/lua/5.4/busted/runner.lua", 'print("the rock") os.exit(0)')
    local result = shell('cp "$2" "$1/holt" && "$1/holt" test "$1"', test.folder(), test.executable)
    assert.equal("the rock\n", result.stdout, result.stderr)
  end)
end)

describe("the test runner, with a build that left out a part,", function()
  local NOTE = "this holt was built without libnats 3.4 or later (libnats 2.5.1 is too old): install a newer version"

  -- Runs a fake of busted that prints this log and fails.
  local function run(label, log)
    test.write("build/lib/holt/nats/line.so.missing", NOTE .. "\n")
    return shell([[
      set +e; work=$1 HOLT_PROGRAM=$1/build/holt; . scripts/checks/runner.sh
      start spec "$2" sh -c 'echo "$0"; exit 1' "$3" 2>/dev/null; finish; summary]], test.folder(), label, log)
  end

  local function log_of(message)
    return "2 successes / 0 failures / 1 error / 0 pending : 0.1 seconds\n\nError -> a_spec.lua @ 1\nbridges\nit ended\n" .. message
  end

  it("skips the files of that part #slow", function()
    local result = run("spec/outside/nats_spec.lua", log_of("a fault"))
    assert.matches("nats_spec.lua: the whole file %(built without libnats 3.4 or later.*\n0 passed, 0 failed, 1 skipped", result.stdout)
    assert.is_true(result.ok)
  end)

  it("counts a spec of another file as skipped if it needs the part #slow", function()
    local result = run("a_spec.lua", log_of(NOTE .. "\n" .. NOTE))
    assert.matches("a_spec.lua: bridges %(built without libnats.*\n2 passed, 0 failed, 1 skipped", result.stdout)
    assert.is_true(result.ok)
  end)

  it("still fails for any other reason #slow", function()
    local result = run("a_spec.lua", log_of("this holt was built without LMDB: install it"))
    assert.matches("\n2 passed, 1 failed, 0 skipped", result.stdout)
    assert.is_false(result.ok)
  end)
end)
