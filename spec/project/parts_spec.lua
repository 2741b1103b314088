-- The optional parts of the build, and scripts/setup on systems that this machine is not.
local holt = require("holt")
local keys = require("spec.helper.keys")
local nodes = require("holt.test")

local function shell(script, ...)
  return assert(holt.process.run({ "bash", "-ec", "unset LD_PRELOAD; " .. script, "bash", ... }, { timeout = 200 }))
end

describe("a build without the optional libraries #slow", function()
  -- Configures into a new folder, while CMake and pkg-config do not see the optional libraries.
  local function configure(...)
    local folder = nodes.folder() .. "/build"
    return folder, shell([[
      mkdir -p "$1/pc"
      for place in $(pkg-config --variable pc_path pkg-config | tr : ' '); do cp "$place"/*.pc "$1/pc" 2>/dev/null || true; done
      rm -f "$1"/pc/{protobuf,hiredis,libpq,libcurl}.pc
      PKG_CONFIG_PATH= PKG_CONFIG_LIBDIR=$1/pc cmake -G Ninja -S . -B "$1" -DHOLT_DEVELOP=OFF -DCMAKE_DISABLE_FIND_PACKAGE_protobuf=ON \
        -DLMDB_LIBRARY= -DWSLAY_LIBRARY= "${@:2}"]], folder, ...)
  end

  it("builds the rest, without errors for warnings; the first use of each part names what to install", function()
    local folder, result = configure()
    assert.is_true(result.ok, result.stderr)
    local commands = shell('ninja -C "$1" -t commands all', folder).stdout
    assert.matches("runtime/cli/main.c", commands, 1, true)
    for _, absent in ipairs({ "-Werror", "parse.cc", "modules/http/", "modules/curl/", "modules/redis/", "runtime/journal/legacy/" }) do
      assert.is_nil(commands:find(absent, 1, true), absent)
    end

    -- The program is the same with and without its parts.
    assert.is_true(shell('cp "$2" "$1/holt" && mkdir "$1/old" && tar -xJf spec/formats/1.tar.xz -C "$1/old"', folder, nodes.executable).ok)
    for use, package in pairs({
      ["assert(holt.schema('message A {}'))"] = "libprotobuf-dev",
      ["holt.node {}:http { listen = '127.0.0.1:0' }"] = "libwslay-dev",
      ["assert(holt.http.websocket('ws://127.0.0.1:1/'))"] = "libwslay-dev",
      [("holt.node { keys = %q, connect = 'wss://127.0.0.1:1/holt' }"):format(keys.authority():issue("shop"))] = "libwslay-dev",
      [("assert(holt.http.request('http://127.0.0.1:%d/'))"):format(nodes.free_port())] = "libcurl4-openssl-dev",
      [("holt.redis { port = %d }"):format(nodes.free_port())] = "libhiredis-dev",
      ["holt.postgres()"] = "libpq-dev",
      [("assert(assert(holt.node { name = 'keeper', data = %q }):journal('orders'))"):format(folder .. "/old")] = "liblmdb-dev",
    }) do
      result = shell('timeout 20 "$1/holt" run "$2"', folder, nodes.write("use.lua", "local holt = require 'holt' " .. use))
      assert.is_false(result.ok)
      assert.matches("built without [^\n]*scripts/build[^\n]*" .. package:gsub("%-", "%%-") .. "[^\n]*=ON", result.stderr)
    end
    result = shell('timeout 20 "$1/holt" run "$2" --http :0', folder, nodes.write("use.lua", "require('holt').node {}"))
    assert.matches("option 'http' (--http): ", result.stderr, 1, true)
    assert.is_true(shell('tar -xJOf spec/formats/1.tar.xz ./journal/data.mdb | cmp - "$1/old/journal/data.mdb"', folder).ok)
  end)

  it("takes Lua's library from the installation that has the headers", function()
    local lua = nodes.folder() .. "/lua"
    assert.is_true(shell([[
      mkdir -p "$1"/{include,lib/pkgconfig} && ln -s "$(cc -print-file-name=liblua5.4.so)" "$1/lib/liblua.so"
      printf '%s\n' "Name: Lua" "Description: Lua" "Version: 5.4.8" "Libs: -L$1/lib -llua" "Cflags: -I$1/include" \
        >"$1/lib/pkgconfig/lua5.4.pc"]], lua).ok)
    local folder, result = configure("-DHOLT_SCHEMAS=OFF", "-DCMAKE_PREFIX_PATH=" .. lua)
    assert.is_true(result.ok, result.stderr)
    local commands = shell('ninja -C "$1" -t commands holt', folder).stdout
    assert.is_truthy(commands:find(lua .. "/include", 1, true))
    assert.is_truthy(commands:find(lua .. "/lib/liblua.so", 1, true))
    assert.is_nil(commands:find("liblua5.4", 1, true))
  end)

  it("leaves out a part whose library is too old, and names both versions", function()
    local old = nodes.write("old/lib/pkgconfig/libcurl.pc", "Name: curl\nDescription: curl\nVersion: 7.81.0\n"):match("^(.*)/lib/")
    nodes.write("old/include/llhttp.h", "#define LLHTTP_VERSION_MAJOR 6\n")
    local folder, result = configure("-DHOLT_SCHEMAS=OFF", "-DCMAKE_PREFIX_PATH=" .. old, "-DLLHTTP_LIBRARY=libllhttp.so")
    assert.is_true(result.ok, result.stderr)
    local needs = "libcurl 7.87 or later (libcurl 7.81.0 is too old)"
    assert.matches("Left out: http/curl.so, which needs " .. needs, result.stdout, 1, true)
    assert.matches("llhttp 8 or later (llhttp 6 is too old)", result.stdout, 1, true)
    result = shell('cp "$2" "$1/holt" && timeout 20 "$1/holt" run "$3"', folder, nodes.executable,
      nodes.write("use.lua", ("require('holt').http.request('http://127.0.0.1:%d/')"):format(nodes.free_port())))
    assert.matches("built without " .. needs .. ": install a newer version", result.stderr, 1, true)
  end)

  it("can have build itself as its folder", function()
    local result = shell([[
      mkdir "$1" && ln -s "$PWD"/* "$1" && cd "$1" && rm -f build
      cmake -G Ninja -B build -DHOLT_DEVELOP=OFF -DHOLT_SCHEMAS=OFF
      test ! -L build/rocks]], nodes.folder() .. "/tree")
    assert.is_true(result.ok, result.stderr)
  end)

  it("stops if a part is asked for", function()
    local _, result = configure("-DHOLT_SCHEMAS=OFF", "-DHOLT_OLD_JOURNALS=ON")
    assert.is_false(result.ok)
    assert.matches("HOLT_OLD_JOURNALS needs LMDB; on Debian, install liblmdb-dev", result.stderr, 1, true)
  end)
end)

describe("an installed program", function()
  for _, lib in ipairs({ "lib64", "lib/x86_64-linux-gnu", "lib/aarch64-linux-gnu", "lib/arm-linux-gnueabihf" }) do
    it("finds its modules in " .. lib, function()
      local result = shell([[
        mkdir -p "$1/bin" "$1/$2/lua/5.4/holt" && cp "$3" "$1/bin" && cp -r "${3%/*}/lib/holt/http" "$1/$2/lua/5.4/holt"
        LUA_CPATH=/none/?.so "$1/bin/holt" run "$4"]], nodes.folder() .. "/prefix", lib, nodes.executable,
        nodes.write("load.lua", "print(type(require('holt.util.native')('holt.http.wire', 'spec', 1).parser))"))
      assert.equal("function\n", result.stdout, result.stderr)
    end)
  end
end)

describe("scripts/setup", function()
  -- Runs a copy of it, with only the given stand-ins and a few plain programs in PATH.
  local function setup(flag, stand_ins)
    local folder = nodes.folder() .. "/system"
    shell([[mkdir -p "$1"/{bin,scripts} && cp -r scripts/setup scripts/systems "$1/scripts"
      for name in bash sh cat dirname grep ln mkdir mktemp rm tee; do ln -s "$(command -v $name)" "$1/bin"; done]], folder)
    stand_ins["lua5.4"] = "exit 0" -- It has every module.
    for name, script in pairs(stand_ins) do
      shell([[printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"]], folder .. "/bin/" .. name, script)
    end
    local result = shell('cd "$1"; PATH=$1/bin scripts/setup "$2"', folder, flag)
    return result, shell('cat "$1/asked"', folder).stdout
  end
  local BARE_DEBIAN = { id = "echo 0", ["dpkg-query"] = "exit 1", ["apt-get"] = 'echo "$* " >>asked; echo pmstatus:gcc:50.0:x >&3' }

  it("names the libraries and succeeds on a system without a package manager that it knows", function()
    local result = setup("--demo", {})
    assert.is_true(result.ok, result.stderr)
    assert.matches("libuv.*msgpack%-c.*protobuf.*hiredis", result.stderr)
  end)

  it("installs no optional library and no tool of the tests for the demo, and shows progress #slow", function()
    local result, asked = setup("--demo", BARE_DEBIAN)
    assert.is_true(result.ok, result.stderr)
    assert.matches("installed 50 %", result.stderr, 1, true)
    assert.matches(" libuv1-dev ", asked, 1, true)
    for _, word in ipairs({ "g++", "protobuf", "curl", "llhttp", "redis", "lmdb", "clang", "busted" }) do
      assert.is_nil(asked:find(word, 1, true), word)
    end
  end)

  it("installs the program of Redis without its service #slow", function()
    local _, asked = setup("--test", BARE_DEBIAN)
    assert.matches(" redis-tools ", asked, 1, true)
    assert.is_nil(asked:find("redis-server", 1, true))
  end)

  -- As apt does, it installs nothing if one name is unknown.
  local function lacking(names)
    return { id = "echo 0", ["dpkg-query"] = "exit 1", ["apt-get"] = ([[
      for word; do case " %s " in *" $word "*) echo "E: Unable to locate package $word"; failed=100 ;; esac; done
      case "$failed $*" in " "*" -y "*) echo "$* " >>asked ;; esac
      exit ${failed:-0}]]):format(names) }
  end

  it("installs the packages that exist, and names the part that will be missing #slow", function()
    local result, installed = setup("--program", lacking("libllhttp-dev libnats-dev"))
    assert.is_true(result.ok, result.stderr)
    assert.matches(" libpq%-dev .* node%-llhttp ", installed)
    assert.matches("no package libnats-dev, so the NATS client will be missing", result.stderr, 1, true)
    assert.not_matches("HTTP", result.stderr)
  end)

  it("fails if the core lacks a package", function()
    local result, installed = setup("--demo", lacking("libmsgpack-dev"))
    assert.is_false(result.ok)
    assert.matches(" libuv1-dev ", installed, 1, true)
  end)
end)
