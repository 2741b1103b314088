-- Measures of scripts/bench, at their smallest sizes. The specs check which figures they print, and no times.
-- Tags: alone server redis
local program = require("holt.test.program")

local function measure(...)
  local folder = require("holt.test").folder()
  local started = program.start { "env", "HOLT=" .. program.holt, "BENCH_SECONDS=0.1", "BENCH_WORK=" .. folder, "LC_ALL=C", ... }
  assert.equal(0, started:wait(), started:output())
  return dofile("scripts/measures/lib/figures.lua").read(started:output():gmatch("[^\n]+"), function() end)
end

-- The workloads of the manual end in their size, which is 1 here.
local function assert_fills_table(name, figures)
  local file <close> = assert(io.open("scripts/measures/manual/tables.md"))
  local rows = assert(file:read("a"):match("\n## " .. name:gsub("%-", "%%-") .. "\n\n(.-)\n\n"))
  for workload, metric in rows:gmatch("{(%S+) (%S+)}") do
    local key = workload:gsub("_%d+$", "_1"):gsub("%d+MB", "1MB") .. " " .. metric
    assert.is_table(figures[key], key)
  end
end

describe("the measure", function()
  it("contention fills its table, and finds no conflict of a task that is alone", function()
    local figures = measure("scripts/measures/contention", "1", "1", "1")
    assert_fills_table("contention", figures)
    assert.equal(1, figures["payments_1 runs"].median)
    assert.equal(0, figures["purchases_1 failed"].median)
  end)

  it("waiting-puts compares a burst with and without the option", function()
    assert.is_table(measure("scripts/measures/waiting-puts", "3")["waiting_puts_3 ratio"])
  end)

  it("client-maps fills its table", function()
    assert_fills_table("maps", measure("scripts/measures/client-maps"))
  end)

  it("transfer exports what it has imported", function()
    assert.is_table(measure("scripts/measures/transfer", "10")["export command_cpu"])
  end)

  it("member-jobs fills its table", function()
    assert_fills_table("member-jobs", measure("scripts/measures/member-jobs"))
  end)

  it("confirmations fills its table", function()
    assert_fills_table("confirmations", measure("scripts/measures/confirmations", "1"))
  end)

  it("mass-expiry fills its table", function()
    assert_fills_table("expiry", measure("scripts/measures/mass-expiry", "1"))
  end)

  it("state-memory fills its table, with a state of the given size", function()
    local figures = measure("scripts/measures/state-memory", "1", "1")
    assert_fills_table("state", figures)
    assert.near(1e6, figures["state_1MB_1 state"].median, 1e5)
  end)

  it("deliveries fills its table, and counts one uploaded payload for one subscriber", function()
    local figures = measure("scripts/measures/deliveries", "1", "1")
    assert_fills_table("deliveries", figures)
    assert.near(50000, figures["notify_upload_1 uploaded"].median, 2000)
    assert.near(50000, figures["emit_upload_1 uploaded"].median, 2000)
    assert.near(50000, figures["nats_upload_1 uploaded"].median, 2000)
  end)
end)
