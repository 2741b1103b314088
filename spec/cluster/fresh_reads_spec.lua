-- A write is acknowledged, and news of it travels through members, clients and relays. The node that hears the news reads that write,
-- or its read fails. HOLT_SEEDS=500 is the long run.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local WAYS = { "event", "call", "reply", "notify", "publish", "job", "journal", "http" }
local MEMBERS = { "n1", "n2", "n3" }

-- The relay r1 links two members, and r2 lies behind it.
local function options(given)
  given.script = "spec/helper/rumours.lua"
  given.nodes = {
    { name = "n1", connect = { "n2", "n3" } },
    { name = "n2", connect = { "n3" } },
    { name = "n3" },
    { name = "r1", connect = { "n1", "n2" } },
    { name = "r2", connect = { "r1" } },
    { name = "c1", client = true, connect = { "n2", "n3", "n1" } },
    { name = "c2", client = true, connect = { "n3", "n1", "n2" } },
  }
  for _, node in ipairs(given.nodes) do
    node.env = { NAME = node.name }
  end
  return given
end

-- One link between members is slow at a time, so that news overtakes the log.
local function spread_news(seconds)
  return function(s)
    for _ = 1, seconds // 2 do
      local first = s:random(3)
      local a, b = MEMBERS[first], MEMBERS[first % 3 + 1]
      s:delay(s:random(5, 120) / 1000, a, b)
      s:run(2)
      s:delay(0, a, b)
    end
  end
end

local function marks_of_each_way()
  local marks = {}
  for _, way in ipairs(WAYS) do
    marks[#marks + 1] = way .. " at a member"
    marks[#marks + 1] = way .. " at a client"
  end
  return marks
end

describe("a read after news of a write", function()
  test.sim("sees the write, whichever way the news has taken", options {
    args = { table.concat(WAYS, ",") },
    seeds = seeds.count(20),
    marks = marks_of_each_way(),
  }, spread_news(12))

  test.sim("sees the write or fails, under faults #slow", options {
    args = { table.concat(WAYS, ",") },
    seeds = seeds.count(500),
    faults = { "all", every = 1 },
  }, spread_news(8))

  it("is found wrong by this check when a member does not wait, as for news from a socket", function()
    local report = test.sim.run(options { args = { "socket" }, seeds = 5 }, spread_news(12))
    assert.matches("n%d misses '.-', of which it has heard by a write of %w+, socket to n%d", report.failure.message)
  end)

  it("is found wrong by this check when a client reads without a barrier", function()
    local report = test.sim.run(options { args = { "event", "stale" }, seeds = 5 }, spread_news(12))
    assert.matches("c%d misses '.-', of which it has heard by", report.failure.message)
  end)
end)
