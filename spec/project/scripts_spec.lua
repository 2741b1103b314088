-- The commands of docs/HACKING.md, with stand-ins for all that installs or compiles.
-- Tags: sample=5
local holt = require("holt")
local test = require("holt.test")

local function shell(script, ...)
  local result = assert(holt.process.run({ "bash", "-ec", "unset LD_PRELOAD; " .. script, "bash", ... }, { timeout = 200 }))
  return result.stdout, result
end

local function lines_of(...)
  local set = {}
  for line in shell(...):gmatch("[^\n]+") do
    set[line] = true
  end
  return set
end

-- Runs a command in a copy of scripts/. Returns what it printed, and what cmake and apt-get were asked.
local function try(command)
  local tree = test.folder() .. "/tree"
  local said, result = shell([[
    mkdir -p "$1"/{bin,spec,examples} && cp -r scripts "$1"
    mkdir -p "$1/build" && ln -sfn "$PWD/build/rocks" "$1/build" && cd "$1" && : >asked
    for name in cmake apt-get luarocks; do printf '#!/bin/sh\necho %s "$@" >>"%s/asked"\n' $name "$1" >bin/$name; done
    printf '#!/bin/sh\nexec "$@"\n' >bin/sudo # The real one has its own PATH, with the real apt-get.
    printf '#!/bin/sh\nexit 1\n' >bin/dpkg-query && chmod +x bin/*
    PATH=$1/bin:$PATH && eval "$2"]], tree, command)
  return said, shell('cat "$1/asked"', tree), result
end

describe("the command", function()
  for name in ("bench build check demo docs package reference setup test"):gmatch("%S+") do
    it(("scripts/%s answers --help, and neither installs nor builds"):format(name), function()
      local said, asked, result = try("scripts/" .. name .. " --help")
      assert.is_true(result.ok, result.stderr)
      assert.matches("scripts/" .. name, said, 1, true)
      assert.equal("", asked)
    end)
  end

  it("scripts/test installs no browser, clang, npm or server", function()
    local _, asked = try("touch spec/a_spec.lua; scripts/test")
    assert.matches(" lua-busted ", asked, 1, true)
    for _, word in ipairs({ "chromium", "clang", " npm", "redis-tools", "postgresql", "nats-server", "mkdocs", "download" }) do
      assert.is_nil(asked:find(word, 1, true), word)
    end
  end)

  it("scripts/test installs no browser, clang or npm for the conformance specs", function()
    local _, asked = try("echo '-- Tags: server' >spec/a_conformance_spec.lua; scripts/test _conformance_spec")
    assert.matches(" redis-tools ", asked, 1, true)
    for _, word in ipairs({ "chromium", "clang", " npm" }) do
      assert.is_nil(asked:find(word, 1, true), word)
    end
  end)

  it("scripts/test and scripts/bench configure the build as scripts/build does, so nothing is compiled again", function()
    local function configured(command)
      return assert(select(2, try(command)):match("cmake %-%-preset[^\n]*"))
    end
    local first = configured("scripts/build")
    assert.equal(first, configured("touch spec/a_spec.lua; scripts/test"))
    assert.equal(first, configured("scripts/bench bus"))
  end)

  it("scripts/test links quickly for a named file, and the preset of scripts/build takes that back", function()
    local _, asked = try("touch spec/a_spec.lua; scripts/test a_spec")
    assert.matches("cmake %-%-preset release [^\n]*%-DHOLT_QUICK_LINK=ON", asked)
    assert.matches('HOLT_QUICK_LINK="OFF"', shell("cmake --preset release -N --log-level=VERBOSE"), 1, true)
  end)
end)

describe("the tiers", function()
  it("have every test file between them #slow", function()
    local quick, slow = lines_of("scripts/test --list"), lines_of("scripts/test --slow --list")
    for path in pairs(lines_of("find spec examples -name '*_spec.lua' -o -name 'test_*.c' -o -name 'fuzz_*.c'")) do
      assert.is_true(quick[path] or slow[path], path)
      assert.is_true(quick[path] or not path:find("^spec/unit/"), path)
    end
  end)

  it("leave the further seeds of a simulation to --long #slow", function()
    local quick, long = lines_of("scripts/test --list"), lines_of("scripts/test --long --list")
    for _, path in ipairs({ "spec/unit/consensus/raft/test_raft_sim.c", "examples/shop/shop_sim_spec.lua" }) do
      assert.is_true(quick[path] and long[path], path)
    end
  end)
end)

describe("scripts/test", function()
  -- Each spec of these files notes its name and its seeds. One fails while the file `broken` exists.
  local NOTE = [[
    local function note(name)
      it(name, function()
        assert(io.open("ran", "a")):write(name:match("%w+"), ":", os.getenv("HOLT_SEEDS") or "own", " "):close()
        assert(name ~= "fragile" or not io.open("broken"))
      end)
    end
  ]]
  local FILES = {
    a = NOTE .. ("note('plain') note(\"long %sslow\")"):format("#"),
    b = "-- Tags: alone\n" .. NOTE .. "note('lonely')",
    c = NOTE .. "note('fragile') -- " .. ("padding "):rep(50),
  }

  -- Runs commands among those files, with nothing to install or build. `run` prints the specs that have run.
  local function among_specs(commands)
    for name, text in pairs(FILES) do
      test.write(("tree/spec/%s_spec.lua"):format(name), text)
    end
    return try([[
      for name in setup build check-includes checks/raft-bugs; do echo : >scripts/$name; done
      mkdir -p spec/helper && cp "$OLDPWD/spec/helper/tier.lua" spec/helper
      unset HOLT_SEEDS && export HOLT_TEST_JOBS=1 && rm -f broken build/test-*
      run() { : >ran; scripts/test "$@" >said 2>&1 || echo -n "failed "; cat ran; echo; }
    ]] .. commands)
  end

  it("runs each spec in one tier, with one seed, and the largest file first", function()
    assert.equal("fragile:1 plain:1 \nlong:1 lonely:1 \n", (among_specs("run; run --slow")))
  end)

  it("runs a fixed sample of a file in the quick tier, and the rest in the slow one", function()
    test.write("tree/spec/many_spec.lua", "-- Tags: sample=4\n" .. NOTE .. "for i = 1, 40 do note('n' .. i) end")
    local quick, again, slow = among_specs("for tier in quick quick slow; do run many_spec --$tier; done"):match("(.*)\n(.*)\n(.*)\n")
    local quick_count, count = select(2, quick:gsub(" ", "")), select(2, (quick .. slow):gsub(" ", ""))
    assert.same({ quick, 40 }, { again, count })
    assert.near(10, quick_count, 6)
    for number = 1, 40 do
      assert.matches("n" .. number .. ":", quick .. slow, 1, true)
    end
  end)

  it("fails for a spec that no tier would run", function()
    test.write("tree/spec/many_spec.lua", NOTE .. "note('first') note('hidden #' .. 'slow')")
    assert.matches("^failed .*no tier would run 'hidden", (among_specs("run many_spec --quick; cat said")))
  end)

  it("runs a named file whole, with the seeds of HOLT_SEEDS or with its own", function()
    local said = among_specs("run a_spec; HOLT_SEEDS=9 run a_spec; run --long a_spec")
    assert.equal("plain:1 long:1 \nplain:9 long:9 \nplain:own long:own \n", said)
  end)

  it("takes a subject as its folder, and any other name as a part of a path", function()
    local FILL = "mkdir -p spec/lock && touch spec/lock/fences_spec.lua spec/clock_spec.lua; "
    assert.equal("spec/lock/fences_spec.lua\n", (try(FILL .. "scripts/test --list lock")))
    assert.equal("spec/clock_spec.lua\nspec/lock/fences_spec.lua\n", (try(FILL .. "scripts/test --list loc")))
  end)

  it("repeats with --failed what has failed, until it passes", function()
    local said = among_specs("touch broken; run; run b_spec; run --failed; rm broken; run --failed; run --failed")
    assert.equal("failed fragile:1 plain:1 \nlonely:1 \nfailed fragile:1 \nfragile:1 \n\n", said)
  end)

  it("starts the file first that took longest, and shows its progress", function()
    local said = among_specs("printf 'quick spec/%s_spec.lua %s 0\\n' a 900 c 1 >build/test-durations; run; cat said")
    assert.matches("^plain:1 fragile:1 \n.* 3/3 spec/c_spec.lua", said)
  end)

  it("names a file that is over its budget, but only if it is given one", function()
    local said = among_specs("HOLT_TEST_BUDGET=0 run; cat said")
    assert.matches("over its budget of 0 s of processor time: spec/a_spec.lua", said, 1, true)
    local costly = "echo 'over_budget() { echo over its budget; }' >>scripts/checks/runner.sh"
    assert.not_matches("budget", (among_specs(costly .. "; unset HOLT_TEST_BUDGET; run; cat said")))
  end)

  it("refuses a tag that it does not know", function()
    local said = among_specs("sed -i 's/Tags: alone/Tags: lonely/' spec/b_spec.lua; run; cat said")
    assert.matches("^failed \nspec/b_spec.lua: there is no tag 'lonely'", said)
  end)
end)

describe("the type checker", function()
  it("covers the files that came after it, though a release has them #slow", function()
    if not select(2, shell('. scripts/checks/release.sh; has_commit "$untyped" x')).ok then
      return pending("this clone lacks the history")
    end
    local covered = lines_of("scripts/checks/new-lua")
    assert.is_true(covered["lua/holt/postgres/pool.lua"])
    assert.is_nil(covered["lua/holt/init.lua"])
  end)
end)
