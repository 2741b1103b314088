-- `scripts/check released` notices breaks. They are planted in a copy of the checkout, which shares its build and its history.
-- Tags: release
local holt = require("holt")
local test = require("holt.test")

local COPY = [[
  mkdir -p "$1"/{examples,spec} && cp -r CHANGELOG.md lua scripts "$1" && ln -s "$PWD/build" "$1/build"
  export GIT_DIR=$(git rev-parse --absolute-git-dir) HOLT_PROGRAM=$(realpath "$2")
  unset LD_PRELOAD
  cd "$1" && eval "$3" && exec scripts/check released --no-build "$4"]]

-- A program in which `holt call` fails. The README of the release uses that command.
local BREAK_CALL = [[
  printf '#!/bin/sh\n[ "$1" != call ] && exec "%s" "$@"\n' "$HOLT_PROGRAM" >holt
  chmod +x holt && HOLT_PROGRAM=$PWD/holt
]]
local STEP = "1. Read the answer elsewhere. <!-- breaks: README.md works as it stands -->"

local function check(commands)
  local folder = ("%s/%s"):format(test.folder(), holt.uuid.v4())
  local command = { "bash", "-ec", COPY, "bash", folder, test.executable, commands, "project/readme_spec" }
  local result = assert(holt.process.run(command, { timeout = 200 }))
  return result.ok, result.stdout .. result.stderr
end

local function with_changelog(text)
  return ("cp %s CHANGELOG.md"):format(test.write("CHANGELOG.md", text))
end

describe("scripts/check released", function()
  if not os.execute("git cat-file -e $(cat scripts/checks/released) 2>/dev/null") then
    return pending("needs the commit of the previous release")
  end

  it("fails for a break that only an earlier release of the changelog announces", function()
    local ok, output = check(BREAK_CALL .. with_changelog("## 2.0.0\n## 1.0.0\n" .. STEP))
    assert.is_false(ok, output)
    assert.matches("spec/project/readme_spec.lua @ %d+%s+README.md works as it stands", output)
  end)

  it("accepts a break that has a step in the changelog, and names the step", function()
    local ok, output = check(BREAK_CALL .. with_changelog("## 2.0.0\n" .. STEP))
    assert.is_true(ok, output)
    assert.matches("README.md works as it stands: see the step in line 2 of CHANGELOG.md", output, 1, true)
  end)

  it("says that it is skipped in a clone without the release", function()
    local ok, output = check("GIT_DIR=$PWD/.git && git init -q")
    assert.is_true(ok, output)
    assert.matches("^skipped: .*git fetch %-%-unshallow", output)
  end)
end)
