-- The outbox's tables are stored data: each relay works on the schema of the other release.
-- Tags: release server postgres
local postgres = require("spec.helper.postgres")
local releases = require("spec.helper.releases")
local slow_commit = require("spec.helper.slow_commit")
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  outbox, mail, tab = node:outbox(holt.postgres(os.getenv("URL")), { poll = 0.05, ttl = 1 }), node:queue("mail"), node:workflow("tab")
  function relayed()
    local times, values = {}, {}
    for job in mail:jobs { state = "delayed" } do
      times[job.body] = job.at
    end
    for i, signal in ipairs(tab:get("t").inbox) do
      values[i] = signal.value
    end
    return times, values
  end
]]
local ROWS = "select holt.put('mail', '%d', delay => '6 months'), holt.start('tab', 't'), holt.signal('tab', 't', 'paid', '%d')"
local DUE = "select date_part('epoch', dated at time zone 'UTC' + '%s') from holt.outbox where kind = 'put' and body::text = '%d'"

describe("the outbox across releases", function()
  local server

  local function install(program)
    test.executable = program
    local printer = test.holt("outbox", "sql")
    assert.equal(0, printer:wait())
    server:psql(printer:output("stdout"))
  end

  local function start(program)
    test.executable = program
    return test.run(test.write("node.lua", SCRIPT), { name = "n1", env = { URL = server.url } })
  end

  ---Wait for the rows of all rounds. `spans` has the delay of the job of each round.
  local function check(node, spans)
    node:wait_for(("outbox:status().relayed == %d"):format(3 * #spans))
    local times, values = node:eval("relayed()")
    assert.equal(#spans, #values)
    for round, span in ipairs(spans) do
      assert.equal(round, values[round])
      assert.near(tonumber(server:psql(DUE:format(span, round))), times[round], 0.01)
    end
  end

  local function commit(round)
    server:psql(ROWS:format(round, round))
  end

  before_each(function() server = postgres.start() end)
  after_each(function()
    test.stop_all()
    postgres.stop_all()
  end)

  releases.one("HOLT_0_5", "repeats the rows of that release with their times, before and after the new SQL", function(old, new)
    install(old)
    commit(1)
    local node = start(old)
    check(node, { "180 days" })
    node:stop()
    commit(2)
    node = start(new)
    check(node, { "180 days", "180 days" })
    install(new)
    commit(3)
    check(node, { "180 days", "180 days", "6 months" })
    node:stop()
    check(start(new), { "180 days", "180 days", "6 months" })
  end)

  releases.one("HOLT_0_5", "lets that release relay from the new schema, and run its own SQL again", function(old, new)
    install(new)
    local node = start(old)
    commit(1)
    check(node, { "6 months" })
    assert.is_true(node:eval("outbox:install()"))
    commit(2)
    check(node, { "6 months", "180 days" })
  end)

  releases.one("HOLT_0_5", "wakes the relay of that release for each commit on the new schema", function(old, new)
    server:write("data/situation.conf", slow_commit.SETTINGS)
    server:kill()
    server:restart()
    install(new)
    test.executable = old
    local node = test.run(test.write("node.lua", (SCRIPT:gsub("poll = 0.05", "poll = 3600"))), { name = "n1", env = { URL = server.url } })
    slow_commit.check_wakeups(server, function(count) node:wait_for("outbox:status().relayed == " .. count) end)
  end)

  describe("with a wait that times out", function()
    local TRIAL = [[
      trial = node:workflow("trial", function(w, at) return w:wait("notice", "quit", { at = at }) or "charged" end)]]
    local RELAY = "outbox = node:outbox(holt.postgres(%q), { feeds = { 'trial' }, ttl = 1 })"
    local member

    local function keys(word, ...)
      local program = test.holt("keys", word, "--dir", test.folder() .. "/keys", ...)
      assert.equal(0, program:wait())
      return "--keys=" .. program:output("stdout"):gsub("\n$", "")
    end

    local function client(program, name, code, ...)
      test.executable = program
      local script = "holt = require 'holt' node = holt.node { cluster = { client = true } } " .. code
      local flags = { "--connect", member:address(), keys("issue", name, ...) }
      return test.start { name = name, script = script, listen = false, flags = flags }
    end

    local function relay(program, name)
      local node = client(program, name, RELAY:format(server.url))
      node:wait_for("outbox:status().lag == 0")
      return node
    end

    local function start_member(program)
      test.executable = program
      keys("init")
      member = test.start { name = "n1", flags = { keys("issue", "n1") },
        script = "node = require('holt').node { cluster = { members = 1 } } trial = node:workflow('trial')" }
    end

    local function result(id)
      return member:wait_for(("(trial:get(%q) or {}).result"):format(id))
    end

    releases.one("HOLT_0_5", "asks a new relay on the old schema, and not an old one, without further permissions", function(old, new)
      install(old)
      start_member(new)
      relay(new, "first"):stop()
      client(new, "worker", TRIAL, "--allow=use default", "--allow=write workflow.trial.>")
      server:psql("select holt.signal('trial', 'quits', 'quit')")
      member:eval("assert(trial:start('quits', node:time() + 0.1))")
      member:wait_for("(trial:get('quits').held_by or {}).kind == 'outbox'")
      local second = relay(new, "second")
      assert.equal("quit", result("quits"))
      second:stop()
      relay(old, "third")
      member:eval("assert(trial:start('stays', node:time()))")
      assert.equal("charged", result("stays"))
    end)

    releases.one("HOLT_0_6", "gives a late run its signal beside a relay of that release, and serves its worker", function(old, new)
      install(new)
      start_member(new)
      local first = relay(old, "first")
      local worker = client(new, "worker", TRIAL)
      server:psql("select holt.signal('trial', 'late', 'quit')")
      first:wait_for("outbox:status().waiting == 1")
      local deadline = member:eval("node:time()")
      member:eval("assert(trial:start('other', node:time()))")
      assert.equal("charged", result("other"))
      member:eval("assert(trial:start('late', ...))", deadline)
      assert.equal("quit", result("late"))
      first:stop()
      worker:stop()
      relay(new, "second")
      client(old, "former", TRIAL)
      server:psql("select holt.start('trial', 'quits'), holt.signal('trial', 'quits', 'quit'), holt.start('trial', 'stays', '1')")
      assert.same({ "quit", "charged" }, { result("quits"), result("stays") })
    end)

    releases.one("HOLT_0_5", "goes back to that release while a wait has asked, and forward again", function(old, new)
      local function boot(program)
        local flags = { "--data", test.folder() .. "/data", program == new and "--hold-version" or nil }
        local script = "holt = require 'holt' node = holt.node { cluster = { members = 1 } } " .. TRIAL .. " " .. RELAY:format(server.url)
        member = test.start { name = "n1", program = program, flags = flags, script = script }
        member:wait_for("outbox and outbox:status().lag == 0")
      end
      install(new)
      boot(old)
      member:stop()
      boot(new)
      member:eval("outbox:close() assert(trial:start('asked', node:time()))")
      member:wait_for("(trial:get('asked').held_by or {}).kind == 'outbox'")
      member:stop()
      boot(old)
      assert.equal("charged", result("asked"))
      member:stop()
      server:psql("select holt.start('trial', 'quits'), holt.signal('trial', 'quits', 'quit'), holt.start('trial', 'stays', '1')")
      boot(new)
      assert.same({ "quit", "charged" }, { result("quits"), result("stays") })
    end)

    releases.one("HOLT_0_5", "lets a worker of that release take signals and time out beside a new relay", function(old, new)
      install(new)
      start_member(old)
      relay(new, "relay")
      client(old, "worker", TRIAL)
      server:psql("select holt.start('trial', 'quits'), holt.signal('trial', 'quits', 'quit'), holt.start('trial', 'stays', '1')")
      assert.same({ "quit", "charged" }, { result("quits"), result("stays") })
    end)
  end)
end)
