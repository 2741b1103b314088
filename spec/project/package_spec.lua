-- scripts/package in a repository of its own. Stand-ins take the place of the build, so nothing is installed or compiled.
local test = require("holt.test")

local STAND_INS = {
  ["scripts/setup"] = "touch ../was-set-up",
  ["scripts/packaging/archive/make"] = 'echo archive >"$2/holt-x.tar.xz"; echo "$2/holt-x.tar.xz"',
  ["../bin/dpkg-buildflags"] = "",
  ["../bin/cmake"] = "mkdir -p build/package",
  ["../bin/cpack"] = [[for word; do case $word in CPACK_*) export "$word" ;; esac; done
    echo package >"holt_$CPACK_PACKAGE_VERSION-${CPACK_DEBIAN_PACKAGE_RELEASE:-1}_all.deb"]],
}

describe("scripts/package", function()
  if not os.execute("command -v dpkg >/dev/null") then
    return pending("dpkg is missing, which compares versions")
  end

  -- The output of a command that must succeed. It starts in the repository.
  local function run(command)
    local pipe = assert(io.popen(([[unset LD_PRELOAD; exec 2>&1; top='%s'; cd "$top/tree" || exit
      export PATH="$top/bin:$PATH" GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=otter GIT_COMMITTER_NAME=otter EMAIL=otter@localhost
      %s]]):format(test.folder(), command)))
    local output = pipe:read("a")
    assert(pipe:close(), command .. "\n" .. output)
    return (output:gsub("\n$", ""))
  end

  -- The version of the package that `folder` gives.
  local function version(folder)
    return (assert(run((folder or ".") .. "/scripts/package --deb"):match("/holt_([^/]+)_all%.deb$")))
  end

  local function commit(date)
    run(("git add . && GIT_COMMITTER_DATE=%s git commit -q --allow-empty -m next"):format(date))
    return version()
  end

  local function set_number(number)
    run(("echo 'project(holt VERSION %s LANGUAGES C)' >CMakeLists.txt"):format(number))
  end

  local function assert_rising(versions)
    for i = 2, #versions do
      run(("dpkg --compare-versions %s lt %s"):format(versions[i - 1], versions[i]))
    end
  end

  before_each(function()
    assert(os.execute(([[mkdir -p '@/bin' '@/tree/scripts/packaging/archive' &&
      cp --parents scripts/package scripts/packaging/commit .gitattributes .gitignore '@/tree']]):gsub("@", test.folder())))
    for path, text in pairs(STAND_INS) do
      run(("cat >%s <<'END'\n#!/bin/sh\n%s\nEND\nchmod +x %s"):format(path, text, path))
    end
    set_number("0.2.0")
    run("git init -q")
  end)

  it("gives each later commit a higher version, whatever its date says", function()
    local versions = { "0.2.0+git20261226.ffffffff-1" } -- the form of the release 0.2.0
    for _, time in ipairs({ "09:00:00Z", "10:00:00Z", "10:00:00Z", "10:00:00Z", "08:00:00Z", "07:00:00Z", "06:00:00-08:00" }) do
      versions[#versions + 1] = commit("2026-12-26T" .. time)
    end
    assert_rising(versions)
  end)

  it("gives a merge a higher version than both its parents", function()
    commit("2027-01-01T00:00:00Z")
    run("git checkout -q -b side")
    local side = commit("2027-03-01T00:00:00Z")
    run("git checkout -q -")
    local main = commit("2027-02-01T00:00:00Z")
    run("git merge -q --no-commit side")
    assert_rising({ main, side, commit("2027-02-02T00:00:00Z") })
  end)

  it("gives a shallow clone and an archive of the sources the version of the whole clone", function()
    commit("2027-01-01T00:00:00Z")
    local whole = commit("2027-01-02T03:04:05+01:00")
    assert.equal("0.2.0+git20270102020405." .. run("git rev-parse --short HEAD"), whole:match("^[^-]+"))
    run([[git clone -q --depth=1 "file://$PWD" ../shallow && git archive --prefix=exported/ HEAD | tar -x -C ..]])
    assert.same({ whole, whole }, { version("../shallow"), version("../exported") })
  end)

  it("gives a tag the bare number only where that is an upgrade", function()
    local versions = { commit("2027-01-01T00:00:00Z") }
    commit("2027-01-02T00:00:00Z")
    run("git tag -m release v0.2.0")
    versions[2] = version()
    set_number("0.3.0")
    commit("2027-01-03T00:00:00Z")
    run("git tag -m release v0.3.0")
    versions[3] = version()
    versions[4] = commit("2027-01-04T00:00:00Z")
    assert.matches("^0%.3%.0%-1", versions[3])
    assert_rising(versions)
  end)

  it("names the release of the system in the package", function()
    local id, number = run('. /etc/os-release; echo "$ID ${VERSION_ID:-$VERSION_CODENAME}"'):match("(%S+) (%S+)")
    assert.equal("1+" .. (id == "debian" and "deb" or id) .. number, version():match("[^-]+$"))
  end)

  it("writes the checksums of what this run made", function()
    local package = run("scripts/package"):match("/(holt_[^/\n]+)\n")
    assert.equal(package .. ": OK\nholt-x.tar.xz: OK", run("cd build && LC_ALL=C sha256sum -c SHA256SUMS"))
    version()
    assert.equal(package .. ": OK", run("cd build && LC_ALL=C sha256sum -c SHA256SUMS"))
  end)

  it("answers --help without installing or building", function()
    assert.matches("^Makes the Debian package.*name the maintainer%.$", run("scripts/package --help"))
    run("test ! -e ../was-set-up && test ! -e build")
  end)
end)
