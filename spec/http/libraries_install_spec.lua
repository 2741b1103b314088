-- Each library installs into an empty folder outside the checkout, without a network, and serves a small program there.
-- The programs are in spec/http/libraries/installed.
-- Tags: tool http
local languages = require("spec.helper.languages")
local tables = require("holt.util.tables")
local test = require("holt.test")

local TIMEOUT = 10 * require("holt.test.waiting").timeout

-- The working tree becomes a repository with its whole history: the checkout may be shallow, on which pip loops, or have no branch.
local MAKE_REPOSITORY = [[
  mkdir -p "$WORK/holt/examples"
  find . -maxdepth 1 -type f ! -name .git -exec cp {} "$WORK/holt" \;
  cp -r examples/languages "$WORK/holt/examples"
  cd "$WORK/holt"
  git init -q
  git add -A
  git -c user.name=spec -c user.email=spec@example.com commit -qm holt]]

-- The environments use the system's pip if there is one, or else share one, since most of the time would go into copies of it.
local MAKE_VENV = [[
  /usr/bin/python3 -m venv --system-site-packages --without-pip venv
  pip="venv/bin/python -m pip"
  if ! venv/bin/python -c 'import pip' 2>/dev/null; then
    [ -d "$WORK/pip" ] || /usr/bin/python3 -m venv "$WORK/pip"
    pip="$WORK/pip/bin/pip --python venv/bin/python"
  fi
]]

describe("in an empty folder,", function()
  local env

  local function shell(script)
    local program = test.program { "bash", "-euc", script, env = env }
    assert.equal(0, (program:wait(TIMEOUT)), program:output())
    return program:output("stdout")
  end

  local function has(command)
    return os.execute(command .. " >/dev/null 2>&1")
  end

  -- Run an installation in the new folder `name`, and then give the folder the programs.
  local function install(name, commands)
    shell(([[mkdir "$WORK/%s"; cd "$WORK/%s"; %s; cp "$TOP"/spec/http/libraries/installed/* .]]):format(name, name, commands))
  end

  local function run_in(name, command)
    return shell(('cd "$WORK/%s"; %s'):format(name, command))
  end

  lazy_setup(function()
    local work = test.folder()
    env = tables.merged(languages.ENV, {
      TOP = shell("printf %s \"$PWD\""), WORK = work, HOME = work, URL = "file://" .. work .. "/holt", HOLT_PROGRAM = test.executable,
      PYTHONPATH = false, MYPYPATH = false, NODE_PATH = false, PIP_NO_INDEX = "1", PIP_DISABLE_PIP_VERSION_CHECK = "1",
      npm_config_offline = "true", npm_config_audit = "false", npm_config_update_notifier = "false",
    })
    shell(MAKE_REPOSITORY)
  end)

  for name, way in pairs {
    npm_git = { "a git URL", 'npm install "git+$URL"' },
    npm_package = { "a package", 'npm pack "$WORK/holt/examples/languages/node"; npm install ./holt-*.tgz' },
  } do
    describe("the library for Node from " .. way[1], function()
      local is_installed = false

      local function with_tool(path, title, spec)
        it(title, function()
          if not is_installed or not has("command -v " .. path) then
            return pending("npm or " .. path .. " is missing: scripts/setup --test")
          end
          spec()
        end)
      end

      lazy_setup(function()
        if has("command -v npm") then
          install(name, "echo {} >package.json; " .. way[2])
          is_installed = true
        end
      end)

      with_tool("node", "has no sources and no other part of holt", function()
        local found = run_in(name, [[find node_modules/holt -type f ! -name LICENSE ! -name '*.md' -printf '%f\n' | LC_ALL=C sort]])
        assert.equal("holt.cjs\nholt.d.cts\nholt.d.mts\nholt.mjs\npackage.json", found)
      end)

      with_tool("node", "runs a job by `require` and one by `import`, in copies that share errors, Maps and signals", function()
        assert.equal("42 42", run_in(name, "node both.cjs"))
      end)

      with_tool("build/tools/linters/node_modules/.bin/tsc", "has types for CommonJS and for ES modules", function()
        run_in(name, [[cp typed.mts typed.cts
          "$TOP/build/tools/linters/node_modules/.bin/tsc" --noEmit --strict --skipDefaultLibCheck --target es2022 --module node16 \
            typed.cts typed.mts]])
      end)

      with_tool("build/tools/jest/node_modules/.bin/jest", "runs a job under Jest's defaults", function()
        assert.matches("1 passed", run_in(name, '"$TOP/build/tools/jest/node_modules/.bin/jest" --cacheDirectory "$WORK/jest" 2>&1'))
      end)
    end)
  end

  for name, way in pairs {
    pip_git = { "a git URL", '$pip install --no-build-isolation "git+$URL#subdirectory=examples/languages/python"' },
    pip_package = { "a wheel", '$pip wheel --no-build-isolation "$WORK/holt/examples/languages/python"; $pip install holt-*.whl' },
  } do
    it(("the library for Python from %s runs a job, and has types"):format(way[1]), function()
      if not has("/usr/bin/python3 -c 'import ensurepip, setuptools, wheel'") then
        return pending("python3-setuptools, python3-venv or python3-wheel is missing")
      end
      install(name, MAKE_VENV .. way[2])
      assert.equal("42", run_in(name, "venv/bin/python typed.py"))
      if not has("command -v mypy") then
        return pending("mypy is missing: scripts/setup --check")
      end
      run_in(name, 'mypy --strict --python-executable venv/bin/python --cache-dir "$WORK/mypy" typed.py')
    end)
  end
end)
