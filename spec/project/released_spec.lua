-- `scripts/check released` notices breaks. They are planted in a copy of the checkout, which shares its build and its history.
-- Tags: release
local holt = require("holt")
local test = require("holt.test")

local COPY = [[
  mkdir -p "$1/examples" && cp -r lua scripts "$1" && cp -r examples/languages "$1/examples" && ln -s "$PWD/build" "$1/build"
  export GIT_DIR=$(git rev-parse --absolute-git-dir) HOLT_PROGRAM=$(realpath "$2")
  unset LD_PRELOAD
  cd "$1" && eval "$3" && exec scripts/check released --no-build "$4" "--filter=$5"]]

-- Each row names a file and a spec of the release, and the commands that break what this spec shows. The continuous
-- build runs the same specs without a break.
local BREAKS = {
  Lua = { "script/json_spec", "reads null as", [[
    mv lua/holt/json.lua lua/holt/right_json.lua
    echo 'local json = require("holt.right_json") json.decode = function() return {} end return json' >lua/holt/json.lua]] },
  ["the JSON of a verb"] = { "cli/queue_cli_spec", "shows and changes the stored options", [[
    cat >holt <<END
#!/bin/bash
set -o pipefail
[ "\$1" = queue ] || exec "$HOLT_PROGRAM" "\$@"
"$HOLT_PROGRAM" "\$@" | sed 's/"attempts":/"tries":/'
END
    chmod +x holt && HOLT_PROGRAM=$PWD/holt]] },
  ["the library for Python"] = { "http/libraries_spec", "Python tells a job that has not ended", [[
    echo 'Queue.result = lambda *args, **options: None' >>examples/languages/python/holt/__init__.py]] },
  ["the library for Node"] = { "http/libraries_spec", "Node tells a job that has not ended", [[
    echo 'Queue.prototype.result = async () => null;' >>examples/languages/node/holt.mjs]] },
}
local FILE, SPEC, PLANT = table.unpack(BREAKS.Lua)

local function check(file, spec, commands)
  local folder = ("%s/%s"):format(test.folder(), holt.uuid.v4())
  local result = assert(holt.process.run({ "bash", "-ec", COPY, "bash", folder, test.executable, commands, file, spec }, { timeout = 200 }))
  return result.ok, result.stdout .. result.stderr
end

local function expecting(failure)
  test.write("differences.lua", ("return { { spec = %q, failure = %q, reason = 'a private name' } }"):format(SPEC, failure))
  return ("\ncp %s/differences.lua scripts/checks/compat"):format(test.folder())
end

describe("scripts/check released", function()
  if not os.execute("git cat-file -e $(head -n 1 scripts/checks/released) 2>/dev/null") then
    return pending("needs the commit of the last release")
  end

  for place, row in pairs(BREAKS) do
    it("fails for a break in " .. place, function()
      local file, spec, plant = table.unpack(row)
      local ok, output = check(file, spec, plant)
      assert.is_false(ok, output)
      assert.matches("Failure %-> spec/" .. file, output)
    end)
  end

  it("accepts a listed difference, and gives its reason", function()
    local ok, output = check(FILE, SPEC, PLANT .. expecting(FILE))
    assert.is_true(ok, output)
    assert.matches("expected difference: a private name", output, 1, true)
  end)

  it("accepts no other failure of a listed spec", function()
    local ok, output = check(FILE, SPEC, PLANT .. expecting("other words"))
    assert.is_false(ok, output)
    assert.matches("Failure %-> spec/" .. FILE, output)
  end)

  it("reports an entry that is not needed", function()
    local ok, output = check(FILE, SPEC, expecting(FILE))
    assert.is_false(ok, output)
    assert.matches("remove its entry", output, 1, true)
  end)

  it("says that it is skipped in a clone without the release", function()
    local ok, output = check(FILE, SPEC, "GIT_DIR=$PWD/.git && git init -q")
    assert.is_true(ok, output)
    assert.matches("^skipped: .*git fetch %-%-unshallow", output)
  end)
end)
