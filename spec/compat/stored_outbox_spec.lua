--- The outbox of each release, as a dump of its database and the directory of its relay: spec/formats/outbox.
-- Tags: server postgres
local formats = require("spec.helper.formats")
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local states = require("holt.outbox.state")
local test = require("holt.test")

local ROUND_3 = "select holt.put('mail', '3', delay => '600 months'), holt.signal('tab', 't', 'paid', '3'), holt.start('tab', 'late')"
local DUE = "select date_part('epoch', dated at time zone 'UTC' + '%s') from holt.outbox where kind = 'put' and body::text = '%d'"
local OPTIONS = { poll = 0.05, ttl = 1, keep = 1e9 }

local function signals(node, id)
  local values = {}
  for i, signal in ipairs((node:workflow("tab"):get(id) or { inbox = {} }).inbox) do
    values[i] = signal.value
  end
  return values
end

formats.each("outbox", "the outbox of release %s", function(stored)
  local stored_span = stored:since("0.6") and "600 months" or "18262.5 days" -- The schema of 0.5 stores a delay as seconds.
  local server

  -- Wait for the signal of each round. `spans` has the delay of the job of each round.
  local function check(node, spans)
    test.wait_until("the rows are relayed", function() return #signals(node, "t") >= #spans end)
    assert.same({ table.unpack({ 1, 2, 3 }, 1, #spans) }, signals(node, "t"))
    local count = 0
    for job in node:queue("mail"):jobs({ state = "delayed" }) do
      assert.near(tonumber(server:psql(DUE:format(spans[job.body], job.body))), job.at, 0.01)
      count = count + 1
    end
    assert.equal(#spans, count)
  end

  before_each(function()
    server = postgres.start()
    server:psql(stored:read("database.sql"))
  end)

  after_each(postgres.stop_all)

  it("goes on from its position, on its own schema and after the SQL of this release", function()
    local db <close> = holt.postgres(server.url)
    local node <close> = stored:member("keeper")
    check(node, { stored_span })
    local outbox <close> = node:outbox(db, OPTIONS)
    check(node, { stored_span, stored_span })

    assert(outbox:install())
    server:psql(ROUND_3)
    check(node, { stored_span, stored_span, "600 months" })
    test.wait_until("the waiting signal is relayed", function() return signals(node, "late")[1] end)
    assert.same({ 0 }, signals(node, "late"))
  end)

  it("gives a new cluster all rows, with their times, when an operator asks for that", function()
    local db <close> = holt.postgres(server.url)
    local node <close> = stored:member("keeper", { data = test.folder() .. "/empty" })
    local _ <close> = node:outbox(db, OPTIONS)
    test.wait_until("the relay has stopped", function() return states.read(node, "main").is_stopped end)
    states.resume(node, "main", true)
    check(node, { stored_span, stored_span })
  end)

  it("answers the timeout of a wait on its own schema, after a signal that was committed in time", function()
    local db <close> = holt.postgres(server.url)
    local node <close> = stored:member("keeper")
    local _ <close> = node:outbox(db, { poll = 0.05, ttl = 1, keep = 1e9, feeds = { "trial" } })
    local trial <close> = node:workflow("trial", function(w) return w:wait("notice", "quit", { timeout = 0 }) or "charged" end)
    server:psql("select holt.start('trial', 'quits'), holt.signal('trial', 'quits', 'quit'), holt.start('trial', 'stays')")
    for id, result in pairs({ quits = "quit", stays = "charged" }) do
      assert.equal(result, test.wait_until("the run has ended", function() return (trial:get(id) or {}).result end))
    end
  end)
end)
