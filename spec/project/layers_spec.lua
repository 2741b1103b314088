local seeds = require("spec.helper.seeds")
local test = require("holt.test")

-- scripts/check-includes on a copy of the tree, into which each spec plants one fault.

describe("the check of the layers", function()
  local tree

  before_each(function()
    tree = test.folder()
    local parts = "README.md docs examples lua runtime scripts/check-includes scripts/checks spec/outside/conformance"
    assert(os.execute(("cp -r --parents %s %s"):format(parts, tree)))
  end)

  local function plant(path, line)
    local file <close> = assert(io.open(tree .. "/" .. path, "a"))
    file:write(line, "\n")
  end

  -- A short run checks planted files among empty ones, if the fault does not involve the real sources.
  local function empty_sources(folders)
    if seeds.is_short_run then
      local sources = [[\( -name '*.lua' -o -name '*.[ch]' \) ! -name err.h]]
      assert(os.execute(("cd %s && find %s -type f %s -exec truncate -s 0 {} +"):format(tree, folders, sources)))
    end
  end

  local function check(part)
    local pipe = assert(io.popen(("cd %s && scripts/check-includes %s 2>&1"):format(tree, part)))
    local output = pipe:read("a")
    return select(3, pipe:close()), output
  end

  local function fails_with(part, ...)
    local code, output = check(part)
    assert.same(1, code)
    for _, words in ipairs({ ... }) do
      assert.matches(words, output, 1, true)
    end
  end

  it("passes on the tree as it is, whatever comments and code for other processes require #slow", function()
    plant("lua/holt/util/planted.lua", [=[
      -- require("holt.node")
      --[[ require("holt.cli") ]]
      return { "a \" -- b", "holt", 'require("holt.node").all()', [[require "holt"]] }]=])
    assert.same({ 0, "" }, { check("lua") })
  end)

  it("fails on a require that points up, however it is written", function()
    empty_sources("lua")
    local ways = {
      plain = 'require("holt.node")',
      bare = "require 'holt'",
      late = 'return function() return require("holt.http.web") end',
      protected = 'pcall(require, "holt.journal")',
      wrapped = 'lazy("holt.redis", "new")',
      listed = 'local names = { map = "holt.objects.map" }',
      computed = 'require("holt.objects." .. kind)',
      peeked = 'return package.loaded["holt.cluster"]',
      dotted = "return package.loaded.holt",
    }
    local expected = {}
    for name, line in pairs(ways) do
      plant("lua/holt/script/" .. name .. ".lua", line)
      expected[#expected + 1] = ("holt.script.%s may not require holt"):format(name)
    end
    fails_with("lua", "lua/holt/script/plain.lua:1: holt.script.plain may not require holt.node,", table.unpack(expected))
  end)

  it("fails on a cycle within one folder, and names its modules #slow", function()
    empty_sources("lua")
    plant("lua/holt/util/a.lua", 'require("holt.util.b")')
    plant("lua/holt/util/b.lua", 'require("holt.util.c")')
    plant("lua/holt/util/c.lua", 'return function()\n  return require("holt.util.a")\nend')
    fails_with("lua", "lua/holt/util/c.lua:2: a cycle: holt.util.a -> holt.util.b -> holt.util.c -> holt.util.a")
  end)

  it("fails on a cycle between two folders, although their modules have none #slow", function()
    empty_sources("lua")
    plant("lua/holt/schedule/planted.lua", 'require("holt.remote_map.messages")') -- These two folders share a row.
    plant("lua/holt/remote_map/planted.lua", 'require("holt.schedule.cron")')
    assert(os.execute(("cd %s/lua/holt/util && mkdir left right"):format(tree)))
    plant("lua/holt/util/left/a.lua", 'require("holt.util.right.b")')
    plant("lua/holt/util/right/b.lua", "")
    plant("lua/holt/util/right/c.lua", 'require("holt.util.between")')
    plant("lua/holt/util/between.lua", 'require("holt.util.left.d")')
    plant("lua/holt/util/left/d.lua", "")
    fails_with("lua", "a cycle of folders: lua/holt/remote_map/ and lua/holt/schedule/",
      "lua/holt/schedule/planted.lua:1 uses lua/holt/remote_map/",
      "a cycle of folders: lua/holt/util/left/ and lua/holt/util/right/",
      "lua/holt/util/between.lua:1 uses lua/holt/util/left/")
  end)

  it("fails on a module without a layer, and on a require of a module that does not exist #slow", function()
    empty_sources("lua")
    plant("lua/holt/stray.lua", [[return require("holt.scope"), 'require("holt.drain")']])
    fails_with("lua", "stray.lua has no layer", "there is no module holt.scope", "there is no module holt.drain")
  end)

  it("fails on C that includes or calls what its row does not name, and on a row that names too much #slow", function()
    plant("runtime/net/wire/planted.c", '#include <uv.h>\n#include "consensus/raft/raft.h"\nvoid f(void) { holt_raft_step(0, 0, 0); }')
    assert(os.execute(("rm %s/runtime/cli/edit.c"):format(tree)))
    fails_with("c", "planted.c:1: wire/ may not use libuv", "planted.c:2: wire/ may not use raft",
      "planted.c:3: wire/ may not use raft", "the row of cli/ names libedit, which it does not use")
  end)

  it("fails on a use against the direction of the picture, even if the table allows it #slow", function()
    assert(os.execute(("mkdir %s/runtime/net/gossip"):format(tree)))
    plant("runtime/net/gossip/gossip.c", '#include "bus/graph/graph.h"')
    local add_row = [[sed -i '/^| .bus.graph/a | `net/gossip/` | planted | graph |' %s/docs/internals/folders.md]]
    assert(os.execute(add_row:format(tree)))
    fails_with("c", "`net/gossip/` comes after a folder of bus/")
  end)

  it("fails on a cycle among the files of a folder that must have none, be it by a call or by a callback #slow", function()
    assert(os.execute(("mkdir -p %s/runtime/bus/calls"):format(tree)))
    plant("runtime/bus/calls/planted.h", "\nvoid holt__one(void);\nvoid holt__two(void);\nvoid holt__three(void);")
    plant("runtime/bus/calls/one.c", "\nvoid holt__one(void) {\n  holt__two();\n}")
    plant("runtime/bus/calls/two.c", "\nvoid holt__two(void) {\n  holt__three(); /* holt__one() */\n}")
    plant("runtime/bus/calls/three.c", "\nvoid holt__three(void) {\n}")
    assert.is_nil(select(2, check("c")):match("a cycle[^\n]*"))
    plant("runtime/bus/calls/three.c", "static void start(void) {\n  later(holt__one);\n}")
    fails_with("c", "runtime/bus/calls/: a cycle of files: one uses holt__two, two uses holt__three, three uses holt__one")
  end)

  it("fails on each rule of the boundaries, with the place and what to do #slow", function()
    empty_sources("lua runtime")
    plant("lua/holt/jobs/role.lua", 'return function(node)\n  return node:role() == "client"\nend')
    plant("lua/holt/jobs/proxy.lua", "return function(node) return node.backend.readers ~= nil end")
    plant("lua/holt/jobs/number.lua", "local KEY_MAX = 65535 -- HOLT_KEY_MAX")
    plant("lua/holt/jobs/code.lua", 'return require("holt.errors").new, errors.fail("unheard_of", "text")')
    plant("lua/holt/net/kafka.lua", 'require("holt.connector.dialer")')
    plant("runtime/scripting/binding/planted.c", 'static void load(void) { lua_getglobal(L, "require"); }')
    plant("examples/planted.lua", 'require("holt.core")')
    plant("lua/holt/jobs/timer.lua", "local quiet_until = 0")
    plant("lua/holt/jobs/late.lua", "core.sleep(due - core.now())")
    fails_with("boundaries", "role.lua:2: asks whether its node is a client", "timer.lua:1: limits a warning with a timer of its own",
      "proxy.lua:1: uses a field that only the backend of a client has", "late.lua:1: waits for a time that is negative",
      "number.lua:1: copies a number of C", "code.lua: the code 'unheard_of' is not in runtime/base/err.h",
      "kafka.lua: a connector needs spec/outside/conformance/net_conformance_spec.lua", "planted.c:1: loads a Lua module",
      "examples/planted.lua:1: uses holt.core")
  end)

  it("fails on a cycle between two subfolders, although their files have none #slow", function()
    plant("runtime/consensus/cluster/storage/planted.c", "static void start(void) {\n  holt__session_ask(0);\n}")
    fails_with("c", "runtime/consensus/cluster/: a cycle of modules: ", "storage uses holt__session_ask")
  end)

  it("fails on a reach into the private header of another module #slow", function()
    plant("runtime/bus/events/tree/planted.c", '#include "bus/events/send/send_impl.h"')
    plant("runtime/consensus/server/sessions/planted.c", '#include "consensus/server/broker/broker_impl.h"')
    fails_with("c", "tree/planted.c:1: runtime/bus/events/send/send_impl.h is private", "broker/broker_impl.h is private")
  end)

  it("fails on a module of the event bus that uses what its row does not name #slow", function()
    plant("runtime/bus/events/send/planted.c", '#include "bus/events/events_impl.h"\nvoid f(void) { holt_events_end_start(0); }')
    fails_with("c", "planted.c:1: send may not use the files at the top", "planted.c:2: send may not use startup: holt_events_end_start")
  end)

  it("runs all its parts if none is named #slow", function()
    empty_sources("lua runtime")
    plant("runtime/net/wire/planted.c", "#include <uv.h>")
    plant("lua/holt/stray.lua", "")
    plant("examples/planted.lua", 'require("holt.core")')
    fails_with("", "wire/ may not use libuv", "stray.lua has no layer", "uses holt.core")
  end)
end)
