local holt = require("holt")
local lists = require("holt.util.lists")
local named_files = require("spec.helper.named_files")
local nodes = require("holt.test")
local pages = require("spec.helper.pages")
local program = require("holt.test.program")
local shell = require("holt.test.folder").shell

---@class spec.Words What a page says between its blocks.
---@field not_run? integer How many blocks say that they are not run.
---@field begin? fun(reader: spec.Reader)
---@field before? fun(reader: spec.Reader, block: spec.Block)
---@field finish? fun(reader: spec.Reader)

---@type table<string, spec.Words>
local WORDS = {}

-- A page that speaks of a running node n1.
local function start_node(reader)
  reader:save { file = "node.lua", text = 'node = require("holt").node { data = false, cluster = { members = 1 } }\n' }
  reader:type("holt run node.lua --name n1")
  assert.equal(0, (reader:try("holt eval 'assert(node:ready(10))'")))
end

WORDS["docs/use/journal-signals.md"] = { not_run = 2 }
WORDS["docs/use/offline-maps.md"] = { not_run = 1 }

-- "Below, `n1` is a running member."
WORDS["docs/run/backup.md"] = {
  begin = function(reader)
    start_node(reader)
    reader:save { file = "shop.lua", text = 'require("holt").node { cluster = { members = 1 } }\n' }
    reader:paste('node:map("stock"):set("apple", 10) node:record("conf"):set("rate", 1)\n')
  end,
  before = function(reader, block)
    if block.text:find("^holt re") then -- "no node may be running with this folder"; "stop the remaining members"
      reader:interrupt()
    end
  end,
}

-- What an export looks like can be imported.
WORDS["docs/reference/export-format.md"] = {
  begin = start_node,
  before = function(reader, block)
    reader:save { file = "example.ndjson", text = block.text }
    assert.equal(0, (reader:try("holt import example.ndjson --node n1")))
  end,
}

WORDS["docs/use/sockets.md"] = { not_run = 1, begin = start_node } -- it needs certificates and a mail server
WORDS["docs/use/libraries.md"] = { not_run = 2, begin = start_node } -- they need the network, or a mail server

WORDS["docs/run/security.md"] = {
  not_run = 1, -- a copy to another machine
  begin = function(reader)
    reader:save { file = "node.lua", text = 'require("holt").node {}\n' }
  end,
  before = function(reader, block)
    if block.text:find("^holt run ") then
      assert.equal(0, (reader:try("cp keys/n2.keys .")))
    elseif block.text:find("^cat cert.pem") then -- as other software makes them
      assert.equal(0, (reader:try([[
        openssl x509 -in n2.keys -out cert.pem
        openssl pkey -in n2.keys -out key.pem
        cp keys/authority.pem ca.pem]])))
    end
  end,
}

-- These pages start their own nodes. Where a page is not in WORDS, its blocks run at the node n1.
WORDS["docs/use/api.md"] = {}
WORDS["docs/use/tasks.md"] = {
  begin = start_node,
  before = function(reader, block)
    if block.text:find("^holt up") then -- the topology has its own n1
      reader:interrupt()
      reader.prompt = nil
    end
  end,
}
WORDS["docs/use/journal.md"] = {}
WORDS["docs/use/journal-storage.md"] = {
  begin = function(reader) -- the schema of the page before
    reader:save(pages.blocks("docs/use/journal.md")[1])
  end,
}

-- The reader looks at a result when it is there.
WORDS["docs/use/edge.md"] = {
  before = function(reader, block)
    local awaited = block.text:match("^holt [gs]et [^\n]*")
    if block.text:find("^holt eval") then
      awaited = [[holt eval 'assert(node:map("prices", { offline = true }):get("tea"))' --node shop7]]
    end
    if awaited then
      nodes.wait_until(awaited, function() return reader:try(awaited) == 0 end)
    end
  end,
}

-- Ctrl-C in the terminal of the nth program.
local function stop(reader, n)
  local stopped = table.remove(reader.programs, n)
  stopped.process:kill("INT")
  stopped:wait()
end

WORDS["docs/use/reconnects.md"] = {
  before = function(reader, block)
    if block.text:find("n2 is away", 1, true) then
      stop(reader, 1)
      reader:paste("while node:peers()[1]:status().up do holt.sleep(0.01) end\n")
    elseif block.text:find("^holt run board") and #reader.programs == 3 then -- "Stop the board with Ctrl-C."
      stop(reader, 3)
    end
  end,
}

WORDS["docs/use/events.md"] = {
  before = function(reader, block)
    if block.text:find("^node:call") then -- a reader is slower than the link of n3
      reader:paste('while not node:call("price", "apple") do holt.sleep(0.01) end\n')
    end
  end,
}

WORDS["docs/run/members.md"] = {
  before = function(reader, block)
    if block.text:find("^holt member remove") then
      assert.same({ 0, "4" }, { reader:try("holt eval '#node:members()' --node n4") })
      stop(reader, 4)
    end
  end,
  finish = function(reader)
    assert.same({ 0, "3" }, { reader:try("holt eval '#node:members()' --node n2") })
  end,
}

-- "The code runs at the prompt of a member of a cluster": that of the first two blocks of its page.
local function start_cluster(reader)
  reader:follow({ table.unpack(pages.blocks("docs/use/objects.md"), 1, 2) })
  reader:paste("assert(node:ready(30))\n")
end

local function has_answers(count)
  return function(reader)
    assert.is_true(reader.answers >= count)
  end
end

local CHEAT_SHEET = "docs/start/cheat-sheet.md"

-- Run each command by itself. The text behind "#>" is a whole line of its output, in which "…" stands for anything.
local function check_commands(reader, commands)
  for line in commands:gmatch("[^\n]+") do
    reader:type(line)
    local shown = line:match("#> (.+)")
    if shown then
      local pattern = shown:gsub("%p", "%%%0"):gsub("…", "[^\n]*")
      assert.matches("\n" .. pattern .. "\n", "\n" .. reader.output .. "\n")
    end
  end
end

WORDS[CHEAT_SHEET] = {
  begin = function(reader)
    reader.is_exact = true
  end,
  before = function(reader, block)
    if block.text:find("#>", 1, true) then
      check_commands(reader, block.text)
      block.text = ""
    end
  end,
  finish = function(reader)
    local _, arrows = assert(holt.file.read(CHEAT_SHEET)):gsub(" %-%-> ", "")
    assert.equal(arrows, reader.answers)
  end,
}

WORDS["docs/use/emitters.md"] = { begin = start_cluster, finish = has_answers(10) }
WORDS["docs/use/maps.md"] = { begin = start_cluster, finish = has_answers(25) }
WORDS["docs/use/http.md"] = {
  begin = start_node,
  finish = function(reader) -- "One watch for many sockets"
    reader:paste([[
local connect = require("holt").http.websocket
local feeds = { assert(connect("ws://127.0.0.1:8080/feed")), assert(connect("ws://127.0.0.1:8080/feed")) }
orders:set("8", 5)
for _, feed in ipairs(feeds) do assert(require("holt.json").decode((feed:receive { timeout = 10 })).key == "8") end
]])
  end,
}
WORDS["docs/use/jobs.md"] = { begin = start_cluster, finish = has_answers(15) }
WORDS["docs/use/queue-options.md"] = { begin = start_cluster, finish = has_answers(6) }
WORDS["docs/use/workflows.md"] = { begin = start_cluster, finish = has_answers(8) }
WORDS["docs/run/workflows.md"] = { begin = start_cluster, finish = has_answers(3) }
WORDS["docs/use/locks.md"] = { begin = start_cluster }
WORDS["docs/use/owners.md"] = { begin = start_cluster }
WORDS["docs/use/transactions.md"] = { begin = start_cluster }
WORDS["docs/use/objects.md"] = {
  finish = function(reader)
    assert.same({ 0, "12" }, { reader:try("holt get stock apple --node n3") })
  end,
}

WORDS["docs/run/debugging.md"] = {
  before = function(reader, block)
    if block.text:find("ended by SIGTERM", 1, true) then
      reader.programs[#reader.programs].process:kill("TERM")
    end
  end,
}

-- The page's server is one of the spec's own.
WORDS["docs/use/nats.md"] = {
  begin = function(reader)
    reader.nats = require("spec.helper.nats").start("jetstream { store_dir: FOLDER }")
    reader:save { file = "node.lua", text = 'node = require("holt").node {}\n' }
    reader:type("holt run node.lua --name n1 --data data")
  end,
  before = function(reader, block)
    block.text = block.text:gsub("nats://127%.0%.0%.1:4222", reader.nats.url)
  end,
}

WORDS["docs/run/tracing.md"] = { not_run = 1 } -- it needs a collector
WORDS["docs/internals/benchmarks.md"] = { not_run = 2 }
WORDS["docs/internals/raft.md"] = { not_run = 2 }
WORDS["docs/internals/checks.md"] = { not_run = 1 }
WORDS["docs/internals/recipes.md"] = {}
WORDS["docs/internals/releases.md"] = { not_run = 1 }
WORDS["docs/internals/testing.md"] = { not_run = 5 }

WORDS["docs/HACKING.md"] = {
  not_run = 3,
  finish = function(reader) -- specs of holt itself run in its checkout
    local busted = program.start { "busted", "--lua=lua5.4", reader.folder .. "/spec/away_spec.lua" }
    assert.equal(0, (busted:wait()), busted:output())
  end,
}

-- Pages without blocks that run here, and what looks after them. scripts/packaging/try installs holt in the ways of
-- docs/start/install.md, with commands of its own; below, those of the page are looked up.
local ELSEWHERE = {
  ["docs/start/guide.md"] = "spec/project/guide_spec.lua",
  ["docs/start/background-work.md"] = "spec/project/postgres_tutorial_spec.lua",
  ["docs/start/devices.md"] = "spec/project/devices_tutorial_spec.lua",
  ["docs/start/three-machines.md"] = "spec/project/three_machines_spec.lua",
  ["docs/start/coming-from-bullmq.md"] = "spec/http/coming_from_recipes_spec.lua",
  ["docs/start/coming-from-celery.md"] = "spec/http/coming_from_recipes_spec.lua",
  ["docs/start/install.md"] = "below",
  ["docs/use/redis.md"] = "spec/outside/redis_spec.lua",
  ["docs/use/remote-map.md"] = "spec/map/remote_map_spec.lua",
  ["docs/use/languages.md"] = "spec/http/libraries_spec.lua",
  ["docs/use/outbox.md"] = "spec/outside/postgres_outbox_spec.lua",
  ["docs/use/postgres.md"] = "spec/outside/postgres_spec.lua",
  ["docs/use/mqtt.md"] = "spec/outside/mqtt_spec.lua",
  ["docs/use/bridges.md"] = "spec/outside/mqtt_spec.lua",
  ["docs/run/containers.md"] = "spec/project/containers_spec.lua and kubernetes_spec.lua",
  ["docs/run/shell.md"] = "below",
  ["docs/use/simulation.md"] = "spec/kit/sim_spec.lua",
  ["docs/use/stand-ins.md"] = "spec/kit/sim_outside_spec.lua",
  ["docs/use/testing.md"] = "spec/kit/kit_spec.lua",
  ["docs/run/topology.md"] = "below",
}

-- The pages that are not simply slow.
local TAGS = { ["docs/use/maps.md"] = "", ["docs/use/nats.md"] = " #server" }

-- One page shows the warning "held the loop"; these words make the runner leave it on.
describe("the documentation", function()
  local paths = {}
  for _, path in ipairs(pages.all()) do
    paths[#paths + 1] = not ELSEWHERE[path] and not pages.is_generated(path) and #pages.blocks(path) > 0 and path or nil
  end

  for _, path in ipairs(paths) do
    it("works as it stands in " .. path .. (TAGS[path] or " #slow"), function()
      local blocks, reader, words = pages.blocks(path), pages.reader(nodes.folder()), WORDS[path] or { begin = start_node }
      assert.equal(words.not_run or 0, pages.count_not_run(blocks))
      if words.begin then
        words.begin(reader)
      end
      reader:follow(blocks, words.before and function(block)
        words.before(reader, block)
      end)
      if words.finish then
        words.finish(reader)
      end
    end)
  end

  it("has all its commands in blocks", function()
    for _, path in ipairs(pages.all()) do
      if not ELSEWHERE[path] and not pages.is_generated(path) then
        assert.is_nil(pages.indented_command(path), path .. ": put commands into a block of the language sh")
      end
    end
  end)

  it("names programs that are there, where it runs none", function()
    for _, path in ipairs(paths) do
      for _, block in ipairs(pages.blocks(path)) do
        for name in (block.reason and block.text or ""):gmatch("%f[%w][%l/]+/[%w_.-]+") do
          local is_ours = name:find("^scripts/") or name:find("^build/release/") or name:find("^spec/")
          assert.is_true(not is_ours or pages.exists(name), ("%s:%d: %s"):format(path, block.line, name))
        end
      end
    end
  end)

  it("names only files that the repository has", function()
    local missing = {}
    for _, path in ipairs(named_files.pages()) do
      for _, name in ipairs(named_files.missing(path, named_files.is_for_contributors(path))) do
        table.insert(missing, path .. ": " .. name)
      end
    end
    assert.same({}, missing)
  end)

  it("would fail for a page that names a missing file", function()
    local page = nodes.write("page.md", table.concat({
      "Wrong are scripts/absent, `lua/holt/absent/`, `spec/*/missing_*.lua` and lua/init.lua.",
      "So are `absent.c`, `util/absent`, `absent_spec` and `til/lists.lua`.",
      "Right are scripts/test, `spec/*/docs_*.lua`, `kind.h`, `util/lists`, `env/` and `docs_spec`.",
      "No files of the repository are `spec/AREA/x.lua`, `build/release/holt`, `/etc/x.lua`, https://example.com/docs/x and and/or.",
      "The reader saves spec/own_spec.lua.",
    }, "\n"))
    local from_the_root = { "scripts/absent", "lua/holt/absent", "spec/*/missing_*.lua", "lua/init.lua" }
    assert.same(from_the_root, named_files.missing(page, false))
    local in_short = { "absent.c", "util/absent", "absent_spec", "til/lists.lua" }
    assert.same(lists.joined(from_the_root, in_short), named_files.missing(page, true))
  end)

  it("has only links that lead somewhere", function()
    local broken = {}
    for _, path in ipairs({ "README.md", "CHANGELOG.md", "examples/README.md", table.unpack(pages.all()) }) do
      for _, link in ipairs(pages.links(path)) do
        broken[#broken + 1] = not pages.leads(link) and path .. ": " .. link or nil
      end
    end
    assert.same({}, broken)
  end)

  it("links only to what every installation has", function()
    for _, path in ipairs({ "README.md", "examples/README.md", table.unpack(pages.all()) }) do
      for _, link in ipairs(pages.links(path)) do
        local is_installed = link:find("^docs/") or link:find("^README%.md") or link:find("^examples/") and not link:find("_spec%.lua$")
        assert.is_truthy(is_installed, path .. ": " .. link)
      end
    end
  end)

  it("names a release of holt only in the upgrade, in the pages of formats, and as the build that was measured", function()
    local may_name = {
      ["docs/run/upgrade.md"] = true,
      ["docs/internals/log-format.md"] = true,
      ["docs/internals/protocol.md"] = true,
      ["docs/internals/storage.md"] = true,
    }
    local has_figures = { ["docs/run/performance.md"] = true, ["docs/internals/benchmarks.md"] = true }
    local found = {}
    for _, path in ipairs({ "README.md", table.unpack(pages.all()) }) do
      local text = may_name[path] and "" or assert(holt.file.read(path))
      if has_figures[path] then
        text = text:gsub("holt 0%.%d+%.%d+", "")
      end
      for release in text:gmatch("%f[%d.](0%.[1-9]%d*%.%d+)") do
        found[#found + 1] = path .. ": " .. release
      end
      for word, release in text:gmatch("(%a+)%s(0%.[1-9]%d*)%f[%D]") do
        if word == "holt" or word == "release" or word == "since" or word == "in" and release:find("^0%.1%d$") then
          found[#found + 1] = path .. ": " .. release
        end
      end
    end
    assert.same({}, found)
  end)

  it("has every page in its index", function()
    local listed = { ["docs/README.md"] = true }
    for _, link in ipairs(pages.links("docs/README.md")) do
      listed[link:match("^[^#]+")] = true
    end
    for _, path in ipairs(pages.all()) do
      assert.is_true(listed[path], path .. " is not in docs/README.md")
    end
  end)

  it("has every example in examples/README.md", function()
    local links = table.concat(pages.links("examples/README.md"), "\n")
    for folder in shell("ls -d examples/*/"):gmatch("[^\n]+") do
      assert.matches(folder, links, 1, true)
    end
  end)

  it("says in the commands of examples/README.md where each member and journal keeps its state", function()
    local count = 0
    for script, flags in assert(holt.file.read("examples/README.md")):gmatch("holt run ([^%s`]+)([^`]*)`") do
      local source = assert(holt.file.read(script))
      if source:find("members = ", 1, true) or source:find(":journal(", 1, true) then
        assert.is_truthy(flags:find("--data ", 1, true) or flags:find("--client", 1, true), script .. flags)
        count = count + 1
      end
    end
    assert.is_true(count > 20)
  end)

  it("has the pages that sources and messages name", function()
    local sources = "lua runtime scripts examples docs Containerfile"
    local found = shell("grep -rIoE '(^|[^/a-z])docs/[A-Za-z/_-]+[.]md(#[a-z0-9_-]+)?' " .. sources)
    local count, missing = 0, {}
    for source, link in found:gmatch("([^\n:]+):[^\n]-(docs/[^\n]+)") do
      count, missing[#missing + 1] = count + 1, not pages.leads(link) and source .. ": " .. link or nil
    end
    assert.same({}, missing)
    assert.is_true(count > 20)
  end)
end)

describe(CHEAT_SHEET, function()
  it("has fewer than 2,800 words", function()
    local _, words = assert(holt.file.read(CHEAT_SHEET)):gsub("%S+", "")
    assert.is_true(words < 2800, words .. " words")
  end)

  it("would fail for a wrong result #slow", function()
    for _, line in ipairs {
      "1 --> nil",
      "nil --> name",
      "nil, 'refused' --> nil",
      "{ 1, 2 } --> { 1 }",
      'node:call("absent") --> nil, err "timeout"',
    } do
      local reader = pages.reader(nodes.folder())
      reader.is_exact = true
      start_node(reader)
      assert.error_matches(function() reader:paste(line .. "\n") end, "the page says")
      reader:interrupt()
    end
  end)
end)

describe("docs/internals", function()
  local function read(path)
    local file <close> = assert(io.open(path))
    return file:read("a")
  end

  it("has each message of the wire, of Raft and of the cluster under its number", function()
    local page, count = read("docs/internals/protocol.md"), 0
    local function check(section, enum, prefix)
      local text, number = assert(page:match(section)), 0
      for name, value in enum:gmatch("\n  " .. prefix .. "([%u_]+) ?=? ?(%d*)") do
        number, count = tonumber(value) or number + 1, count + 1
        local is_there = text:find(("| %d | %s |"):format(number, name), 1, true) or text:find("[Tt]ype,? " .. number .. ",")
        assert.is_truthy(is_there or name == "MESSAGE_TYPES", ("%s is %d"):format(name, number))
      end
    end
    check(".+", read("runtime/net/wire/wire.h"):match("enum holt_wire_type (%b{})"), "HOLT_WIRE_")
    check("\n## Raft messages(.-)\n## ", read("runtime/consensus/raft/raft.h"):match("enum holt_raft_message_type (%b{})"), "HOLT_RAFT_")
    check("\n## Cluster messages(.-)\n## ", read("runtime/consensus/cluster/peers/peers.h"):match("{\n  HOLT__HELLO = 1.-}"), "HOLT__")
    assert.is_true(count > 40)
  end)

  it("says which seeded bugs of consensus lie in the simulator itself", function()
    local page = read("docs/internals/raft.md")
    local shipped = shell("grep -rhoE 'HOLT_BUG[(][0-9]+[)]' runtime/consensus/raft runtime/consensus/wal")
    local count, others = 0, {}
    for number in page:match("<!%-%- bugs %-%->(.-)<!%-%- end"):gmatch(" (%d+) %(") do
      count, others[#others + 1] = count + 1, not shipped:find("(" .. number .. ")", 1, true) and tonumber(number) or nil
    end
    table.sort(others)
    assert.matches(("\n%d of the bugs break code that ships"):format(count - #others), page, 1, true)
    assert.matches(("The other %d break"):format(#others), page, 1, true)
    assert.matches("(" .. table.concat(others, ", ") .. ")", page, 1, true)
  end)
end)

describe("docs/run/shell.md #slow", function()
  it("has commands that work, and a session at the prompt as it is shown", function()
    local reader = pages.reader(nodes.folder())
    start_node(reader)
    reader:paste('node:map("stock"):set("apples", 10) node:serve("price", function() return 1 end)\n')
    reader:paste('assert(node:emitter("alerts"):subscribe("fire", function() end))\n')
    local commands, lines = 0, 0
    for line in io.lines("docs/run/shell.md") do
      local verb = line:match("^    (holt .-)%s%s")
      local typed = line:match("^    n1> (.*)") or line:match("^     >> (.*)")
      local shown = not verb and not typed and line:match("^    (.+)")
      if verb then
        commands = commands + 1
        local code, output = reader:try(("timeout %d %s </dev/null"):format(verb:find("watch") and 1 or 20, verb))
        assert.is_true(code == 0 or code == 124 and verb:find("watch") ~= nil or output:find("no peer") ~= nil, verb .. ": " .. output)
      elseif typed then
        lines = lines + 1
        reader:type_at_prompt(typed)
      elseif shown then
        reader:expect_at_prompt(shown)
      end
    end
    assert.is_true(commands >= 5 and lines >= 6)
  end)
end)

describe("docs/run/topology.md", function()
  it("has files that are right", function()
    local topology = require("holt.topology")
    local blocks = pages.blocks("docs/run/topology.md")
    for _, block in ipairs(blocks) do
      assert(topology.load(nodes.write("block.lua", block.text)))
    end
    assert.equal(4, #blocks)
  end)
end)

describe("docs/start/install.md", function()
  local function read(path)
    local source <close> = assert(io.open(path), "docs/start/install.md names " .. path .. ", which does not exist")
    return source:read("a")
  end

  local text = read("docs/start/install.md") .. read("docs/reference/versions.md") .. read("docs/run/containers.md")

  -- The flags of a command end where the next one begins.
  local function flags_of(words)
    return words:match("^[^`|;&\n]*"):gmatch("%-%-([%l-]+)")
  end

  it("names scripts and files that exist, with flags that they take", function()
    local count = 0
    for path, words in text:gmatch("%f[%w](scripts/[%l-]+)([^\n]*)") do
      local source = read(path)
      for flag in flags_of(words) do
        assert.is_truthy(source:find("--" .. flag, 1, true), ("%s has no flag --%s"):format(path, flag))
      end
      count = count + 1
    end
    assert.is_true(count >= 4)
    for path in text:gmatch("%f[%w]holt%-[%w-]+%.rockspec") do
      read(path)
    end
    read("scripts/packaging/" .. text:match("holt@%.service"))
    read("Containerfile")
  end)

  it("names verbs of holt that exist, with flags that they take", function()
    local count = 0
    for name, words in text:gmatch("[%s`]holt (%l+)( [^\n]*%-%-[^\n]*)") do
      local known = {}
      for _, flag in ipairs(require("holt.cli." .. name).flags) do
        known[flag[1]] = true
      end
      for flag in flags_of(words) do
        assert.is_true(known[flag], ("holt %s has no flag --%s"):format(name, flag))
        count = count + 1
      end
    end
    assert.is_true(count >= 3)
  end)

  it("names variables that holt reads, and options that its build has", function()
    local settings, build = read("docs/reference/settings.md"), read("CMakeLists.txt")
    for name in text:gmatch("HOLT_%u[%u_]*") do
      assert.is_truthy(settings:find("`" .. name .. "`", 1, true) or build:find("\nset(" .. name .. " AUTO CACHE", 1, true), name)
    end
  end)
end)
