-- CTest as a front end of scripts/test. Most specs use a small project that has the scripts of holt and nothing to compile.
local holt = require("holt")
local test = require("holt.test")

local TIMEOUT = 200

---@return string output
---@return boolean is_ok
local function shell(script, ...)
  local command = { "bash", "-ec", "exec 2>&1; unset LD_PRELOAD HOLT_PROGRAM; " .. script, "bash", ... }
  local result = assert(holt.process.run(command, { timeout = TIMEOUT }))
  return result.stdout, result.ok
end

describe("ctest in the build of holt", function()
  it("lists the files of the quick tier", function()
    -- It runs in another directory, because it would overwrite the log of a ctest that runs this spec.
    local listed = shell([[echo "include(\"$PWD/build/release/CTestTestfile.cmake\")" >"$1/CTestTestfile.cmake"
      ctest --test-dir "$1" -N | sed -n 's/^ *Test *#[0-9]*: //p']], test.folder())
    assert.equal(shell("scripts/test --list"), listed)
  end)
end)

describe("ctest", function()
  local FILES = {
    ["CMakeLists.txt"] = "cmake_minimum_required(VERSION 3.22)\nproject(small NONE)\ninclude(scripts/cmake/ctest.cmake)",
    ["spec/map/good_spec.lua"] = ('it("passes", function() end) pending("waits") it("is long %sslow", error)'):format("#"),
    ["spec/map/lonely_spec.lua"] = "-- Tags: alone\nit('is of the slow tier', error)",
    ["spec/lock/bad_spec.lua"] = "it('fails', function() error('the reason') end)",
    ["spec/lock/pending_spec.lua"] = "pending('waits')",
    ["spec/outside/nats_spec.lua"] = "-- Tags: nats\nit('needs a part', error)",
    ["build/release/lib/holt/nats/line.so.missing"] = "built without libnats",
  }
  local tree

  before_each(function()
    tree = test.folder() .. "/a tree"
    for path, text in pairs(FILES) do
      test.write("a tree/" .. path, text .. "\n")
    end
    local output, is_ok = shell([[mkdir -p "$1"/{scripts,spec/helper}
      cp -r scripts/{test,checks,cmake} "$1/scripts"
      cp spec/helper/tier.lua "$1/spec/helper"
      ln -sfn "$PWD/build/rocks" "$1/build"
      cd "$1"
      echo '#!/bin/sh' | tee scripts/check-includes >build/release/holt
      chmod +x scripts/check-includes build/release/holt
      cmake -G Ninja -B build/release]], tree)
    assert.is_true(is_ok, output)
  end)

  local function in_tree(script)
    return shell('cd "$1"; ' .. script, tree)
  end

  local function verdicts_in(output)
    local verdicts = {}
    for path, verdict in output:gmatch("Test +#%d+: (%S+) [. *]+(%a+)") do
      verdicts[path] = verdict
    end
    return verdicts
  end

  -- The project has neither scripts/setup nor scripts/build, so an entry that called one would fail.
  it("gives each file its verdict, shows why one fails, and leaves the records of the runner alone", function()
    local output, is_ok = in_tree("ctest --test-dir build/release -j 4 --output-on-failure")
    assert.same({
      ["scripts/check-includes"] = "Passed",
      ["spec/map/good_spec.lua"] = "Passed",
      ["spec/lock/bad_spec.lua"] = "Failed",
      ["spec/lock/pending_spec.lua"] = "Skipped",
      ["spec/outside/nats_spec.lua"] = "Skipped",
    }, verdicts_in(output))
    assert.is_false(is_ok)
    assert.matches("the reason", output, 1, true)
    assert.equal("", (in_tree("find build -name 'test-*'")))
  end)

  it("runs a subject by its label, with a file that is newer than the configuration", function()
    test.write("a tree/spec/map/new_spec.lua", "it('passes', function() end)")
    local output, is_ok = in_tree("ctest --test-dir build/release -L map")
    assert.same({ ["spec/map/good_spec.lua"] = "Passed", ["spec/map/new_spec.lua"] = "Passed" }, verdicts_in(output))
    assert.is_true(is_ok)
  end)

  it("asks for a build if there is no program", function()
    local output, is_ok = in_tree("rm build/release/holt; ctest --test-dir build/release -R good --output-on-failure")
    assert.is_false(is_ok)
    assert.matches("run scripts/build first", output, 1, true)
  end)

  it("refuses another build directory, and says why", function()
    local output, is_ok = in_tree("cmake -G Ninja -B build/debug; ctest --test-dir build/debug")
    assert.is_false(is_ok)
    assert.matches("The specs load holt from build/release", output, 1, true)
  end)
end)
