-- scripts/package in a repository of its own, where mocks take the place of the build; and the archive of the existing build.
-- Tags: tool
local quote = require("holt.util.shell").quote
local seeds = require("spec.helper.seeds")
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

-- The output of a shell command, and its exit code.
local function shell(command)
  local pipe = assert(io.popen("unset LD_PRELOAD; exec 2>&1; " .. command))
  local output = pipe:read("a"):gsub("\n$", "")
  return output, select(3, pipe:close())
end

local function must(command)
  local output, code = shell("set -e; " .. command)
  assert(code == 0, command .. "\n" .. output)
  return output
end

describe("the archive's check of glibc", function()
  -- Checks a library that needs `symbol` of GLIBC_`version`, on a system that has the glibc `system`.
  local function check(version, system)
    test.write("bin/getconf", "#!/bin/sh\necho glibc " .. system)
    test.write("versions", ("GLIBC_%s { symbol; };"):format(version))
    test.write("libc.c", "void symbol(void) {}")
    test.write("part.c", "void symbol(void); void part(void) { symbol(); }")
    must(([[cd %s; chmod +x bin/getconf; mkdir -p "top/a folder"; echo text >top/README
      cc -shared -fPIC -nostdlib -Wl,--version-script=versions -o fake.so libc.c
      cc -shared -fPIC -nostdlib -o "top/a folder/part" part.c ./fake.so]]):format(quote(test.folder())))
    local output, code = shell(('top=%s; PATH="$top/bin:$PATH" scripts/packaging/archive/glibc "$top/top"'):format(quote(test.folder())))
    return { output = output, code = code }
  end

  it("passes files that need glibc 2.34 or an older one", function()
    assert.same({ output = "", code = 0 }, check("2.34", "2.36"))
    assert.same({ output = "", code = 0 }, check("2.4", "2.41"))
  end)

  it("fails on Debian 12 for a file that needs more, and names the file and the symbol", function()
    local result = check("2.35", "2.36")
    assert.equal(1, result.code)
    assert.matches("\n  a folder/part needs glibc 2.35, for symbol$", result.output)
    assert.equal(1, check("ABI_DT_RELR", "2.36").code)
  end)

  it("states the true minimum on a newer system", function()
    local result = check("2.38", "2.41")
    assert.equal(0, result.code)
    assert.matches("^This archive needs glibc 2.38 or later.*\n2.38$", result.output)
  end)
end)

describe("the archive, unpacked,", function()
  local _, lacks = shell([[command -v patchelf && command -v dpkg-architecture && dpkg-query -L lua5.4 lua-busted &&
    test -f build/release/lib/holt/holt_schema.so]])
  if lacks ~= 0 or (os.getenv("HOLT_BUILD") or "release") ~= "release" then
    return pending("it needs the release build with schemas, and Debian's packages of scripts/setup --build")
  end

  -- Makes a package of the existing build, as cpack would lay it out, and unpacks its archive. The folder `bin` gets a link to the
  -- program, and the few other programs that holt starts.
  local UNPACK = [[usr=$work/deb/usr; multiarch=$(dpkg-architecture -qDEB_HOST_MULTIARCH)
    cmake --install build/release --strip --prefix "$usr"
    mkdir "$work/deb/DEBIAN" "$usr/lib/$multiarch" "$work/a folder" "$work/bin"
    mv "$usr/lib/holt" "$usr/lib/lua" "$usr/lib/$multiarch"
    gzip <CHANGELOG.md >"$usr/share/doc/holt/changelog.gz"
    printf 'Package: holt\nVersion: 1-1\nArchitecture: all\nMaintainer: otter\nDescription: holt\n' >"$work/deb/DEBIAN/control"
    chmod 755 "$work/deb/DEBIAN"
    dpkg-deb -Znone --build "$work/deb" "$work/holt.deb"
    PATH=$work/mocks:$PATH XZ_OPT=-0 scripts/packaging/archive/make "$work/holt.deb" "$work"
    tar -xf "$work"/holt-1-*.tar.xz -C "$work/a folder"
    ln -s "$work/a folder"/*/bin/holt "$work/bin"
    for name in sh mkdir mktemp rm true; do ln -s "/bin/$name" "$work/bin"; done]]

  -- A short run leaves the archive uncompressed, and tar notices that.
  local MOCK_XZ = [[mkdir "$work/mocks"; printf '#!/bin/sh\nexec cat\n' >"$work/mocks/xz"; chmod +x "$work/mocks/xz"]]

  local work, top
  lazy_setup(function()
    work = must("realpath $(mktemp -d /tmp/holt-archive-XXXXXX)")
    must(("work=%s; %s; %s"):format(work, seeds.sample_of(":", MOCK_XZ), UNPACK))
    top = must(("echo '%s/a folder'/*"):format(work))
  end)
  lazy_teardown(function()
    must("rm -rf " .. work)
  end)

  -- Runs a command in the spec's folder. Neither PATH nor Lua's paths have the system's Lua or busted, unless the command adds them.
  local function bare(command)
    local settings = ("PATH=%s/bin LUA_PATH='./?.lua' LUA_CPATH='./?.so' HOLT_TEST_TIMEOUT=30"):format(work)
    return must(("cd %s; env -i %s sh -ec %s"):format(quote(test.folder()), settings, quote(command)))
  end

  local WHO_RUNS = [[it("tells what runs it", function()
    print("lua: " .. require("holt.core").executable())
    print("busted: " .. package.searchpath("busted.runner", package.path))
    print("lfs: " .. package.searchpath("lfs", package.cpath))
    require("holt.test").lua("print(6 * 7)"):wait_output("42")
  end)]]

  -- For Lua, busted and its C module lfs: whether `holt test` takes it from the archive.
  local function from_archive(settings)
    local output = bare(settings .. " holt test " .. quote(test.write("who_spec.lua", WHO_RUNS)))
    local found = {}
    for name, path in output:gmatch("(%l+): (/[^\n]+)") do
      found[name] = path:sub(1, #top) == top
    end
    return found
  end

  it("has no file that needs a newer glibc than 2.34, or than its name says", function()
    local promised, newest = tonumber(top:match("%-glibc2%.(%d+)$") or 34), 0
    local headers = shell(("cd %s; find bin lib -type f ! -name '*.lua' -exec objdump -p {} +"):format(quote(top)))
    for minor in headers:gmatch(" GLIBC_2%.(%d+)") do
      newest = math.max(newest, tonumber(minor))
    end
    assert.equal(promised, newest)
    assert.is_nil(headers:match("NEEDED +libstdc"))
    assert.is_nil(headers:match("NEEDED +libgcc_s"))
    if must("getconf GNU_LIBC_VERSION") == "glibc 2.36" then
      assert.equal(34, promised)
    end
  end)

  it("makes a project and runs its specs without Lua, through a link and from a path with a space", function()
    assert.matches("1 success / 0 failures / 0 errors", bare("holt new 'my shop'; cd 'my shop'; holt test"), 1, true)
    assert.same({ lua = true, busted = true, lfs = true }, from_archive(""))
  end)

  it("has the templates of the tutorials", function()
    assert.matches("1 success / 0 failures / 0 errors", bare("holt new shop --template events; cd shop; holt test"), 1, true)
  end)

  it("prefers the user's own Lua and busted", function()
    assert.same({ lua = false, busted = true, lfs = true }, from_archive("PATH=$PATH:/usr/bin"))
    assert.same({ lua = false, busted = false, lfs = false }, from_archive("unset LUA_PATH LUA_CPATH; PATH=$PATH:/usr/bin"))
  end)

  it("says that Lua cannot load busted from a path with a question mark", function()
    local said = bare(("mkdir spec; /bin/cp -r %s 'why?'; 'why?/bin/holt' test || echo $?"):format(quote(top)))
    assert.matches("move holt to a path without ; and %?\n2$", said)
  end)

  it("has a C++ runtime that catches exceptions, also beside the system's libstdc++", function()
    test.write("part.cc", [[
      #include <stdexcept>
      #include <string>
      extern "C" int catches(void *) {
        try { std::string text(100, 'x'); (void)text.at(200); } catch (const std::out_of_range &) { return 0; }
        __builtin_trap();
      }]])
    test.write("both.lua", [[
      local function call_all()
        for _, name in ipairs(arg) do assert(package.loadlib("./" .. name .. ".so", "catches"))() end
      end
      call_all()
      local order = assert(require("holt").schema('syntax = "proto3"; message Order { string sku = 1; }')).messages.Order
      call_all()
      print(order.decode(order.encode { sku = "apple" }).sku)]])
    must(([[cxx=$PWD/scripts/packaging/archive/cxx; cd %s; c++ -shared -fPIC -Wl,-rpath,'$ORIGIN' -o system.so part.cc
      cp system.so own.so; "$cxx" libown.so own.so]]):format(quote(test.folder())))
    assert.equal("apple", bare("holt run both.lua -- own system"))
    assert.equal("apple", bare("LD_PRELOAD=libstdc++.so.6 holt run both.lua -- own system"))
  end)

  it("has the licences of Lua, busted and the C++ runtime", function()
    local licenses = quote(top .. "/share/doc/holt/licenses")
    assert.equal("lua5.4\nlua-busted\nlua-say", must(("cd %s; grep -l 'Permission is hereby' lua5.4 lua-busted lua-say"):format(licenses)))
    assert.matches("^libstdc", must(("cd %s; grep -l 'GCC RUNTIME LIBRARY EXCEPTION' libstdc++-*-dev"):format(licenses)))
  end)
end)
