local cron = require("holt.schedule.cron")
local seeds = require("spec.helper.seeds")

local function at(text)
  local year, month, day, hour, min = text:match("(%d+)-(%d+)-(%d+) (%d+):(%d+)")
  local days = (tonumber(year) - 2000) * 365 + (tonumber(year) - 1997) // 4 -- of this century
  for i, length in ipairs({ 31, tonumber(year) % 4 == 0 and 29 or 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31 }) do
    days = days + (i < tonumber(month) and length or 0)
  end
  return 946684800 + (days + tonumber(day) - 1) * 86400 + tonumber(hour) * 3600 + tonumber(min) * 60
end

local function text_of(time)
  return time and os.date("!%Y-%m-%d %H:%M", time)
end

local function next_of(text, after, offset_of)
  return text_of(cron.next(assert(cron.parse(text)), at(after), offset_of))
end

-- Central Europe in 2026: an hour ahead of UTC, two from 29 March, 01:00 UTC, to 25 October, 01:00 UTC.
local function berlin(time)
  return time >= at("2026-03-29 01:00") and time < at("2026-10-25 01:00") and 7200 or 3600
end

describe("a schedule of cron", function()
  it("is due at the next time that its five fields allow, and never at the same one again", function()
    assert.equal("2026-01-02 03:00", next_of("0 3 * * *", "2026-01-01 03:00"))
    assert.equal("2026-01-05 09:00", next_of("*/30 9-17 * * mon-fri", "2026-01-02 17:30"))
    assert.equal("2028-02-29 00:00", next_of("0 0 29 Feb *", "2026-01-01 00:00"))
    assert.equal("2026-02-01 00:00", next_of("@monthly", "2026-01-01 00:00"))
    assert.equal("2026-01-01 00:25", next_of("5-30/20,40 * * * *", "2026-01-01 00:05"))
    assert.equal("2026-01-04 00:00", next_of("0 0 * * 7", "2026-01-01 00:00"))
  end)

  it("takes either day where both are given, and both where one begins with a star", function()
    assert.equal("2026-01-02 00:00", next_of("0 0 13 * fri", "2026-01-01 00:00"))
    assert.equal("2026-01-13 00:00", next_of("0 0 13 * fri", "2026-01-09 00:00"))
    assert.equal("2026-01-09 00:00", next_of("0 0 */2 * fri", "2026-01-01 00:00"))
  end)

  it("never comes where no date fits", function()
    assert.is_nil(next_of("0 0 30 2 *", "2026-01-01 00:00"))
  end)

  it("moves a time that the clock jumps over, and takes one that comes twice once", function()
    assert.equal("2026-03-29 01:30", next_of("30 2 * * *", "2026-03-28 12:00", berlin)) -- 03:30 there
    assert.equal("2026-10-25 00:30", next_of("30 2 * * *", "2026-10-24 12:00", berlin))
    assert.equal("2026-10-26 01:30", next_of("30 2 * * *", "2026-10-25 00:30", berlin))
  end)

  it("goes by the time that passes where every hour counts", function()
    assert.equal("2026-10-25 01:30", next_of("30 * * * *", "2026-10-25 00:30", berlin))
    assert.equal("2026-03-29 01:30", next_of("30 * * * *", "2026-03-29 00:30", berlin))
  end)

  it("keeps the times of a clock change at midnight in order", function()
    local function nuuk(time) -- 23:00 on 28 March becomes 00:00
      return time >= at("2026-03-29 01:00") and -3600 or -7200
    end
    assert.equal("2026-03-29 01:30", next_of("30 23 * * *", "2026-03-29 01:10", nuuk))
    assert.equal("2026-03-29 01:15", next_of("15,30 0,23 28,29 * *", "2026-03-29 00:00", nuuk))
  end)

  it("has ranges that wrap", function()
    for wrapped, plain in pairs({
      ["58-1 22-4/2 30-2 nov-feb fri-mon"] = "58,59,0,1 22,0,2,4 30,31,1,2 11,12,1,2 5,6,0,1",
      ["0 0 * * sat-sun"] = "0 0 * * 6,0",
      ["0 0 * * MON-SUN"] = "0 0 * * *",
      ["0 0 * * sat-wed/2"] = "0 0 * * 6,1,3",
      ["0 0 * * 7-2"] = "0 0 * * 0,1,2",
    }) do
      assert.same(assert(cron.parse(plain)).sets, assert(cron.parse(wrapped)).sets, wrapped)
    end
  end)

  it("knows the last day and the last weekday of a month", function()
    assert.equal("2026-02-28 00:00", next_of("0 0 L * *", "2026-01-31 00:00"))
    assert.equal("2028-02-29 00:00", next_of("0 0 L 2 *", "2027-03-01 00:00"))
    assert.equal("2026-04-28 00:00", next_of("0 0 15,L-2 * *", "2026-04-15 00:00"))
    assert.equal("2026-03-01 00:00", next_of("0 0 L-30 * *", "2026-01-01 00:00"))
    assert.equal("2026-07-31 00:00", next_of("0 0 * * friL", "2026-07-01 00:00"))
    assert.equal("2026-01-25 00:00", next_of("0 0 * * 7L", "2026-01-01 00:00"))
  end)

  it("warns of a step that is longer than its range, which means the first value", function()
    for text, count in pairs({ ["*/90"] = 1, ["0-20/30"] = 1, ["*/99999999999999999999"] = 1, ["*/60"] = 0 }) do
      assert.equal(count, #cron.parse(text .. " * * * *").warnings, text)
      assert.equal("2026-01-01 01:00", next_of(text .. " * * * *", "2026-01-01 00:00"))
    end
  end)

  it("gives a due time or a message for any text", function()
    local seed = tonumber(os.getenv("HOLT_SEED")) or 7
    math.randomseed(seed)
    local pieces = { "*", "*", "-", "/", ",", "L", "l", "0", "1", "7", "31", "59", "sun", "@", " ", "%", "\0", "\255", ("9"):rep(20) }
    local texts, valid = seeds.sample_of(20000, 4000), 0
    for _ = 1, texts do
      local fields = { "0", "0", "*", "*", "*" }
      for _ = 1, math.random(2) do
        local field = math.random(5)
        fields[field] = ""
        for _ = 1, math.random(4) do
          fields[field] = fields[field] .. pieces[math.random(#pieces)]
        end
      end
      local text = table.concat(fields, " ")
      local ok, due, problem = pcall(cron.parse, text)
      assert(ok and (due or type(problem) == "string"), ("seed %d: %q: %s"):format(seed, text, due))
      if due then
        valid = valid + 1
        local time = cron.next(due, 1800000000, berlin)
        assert(not time or (time > 1800000000 and time % 60 == 0), text)
      end
    end
    assert.is_true(valid > texts // 40)
  end)

  it("says what is wrong with a text", function()
    for text, words in pairs({
      ["* * * *"] = "has 4 fields, not 5",
      ["60 * * * *"] = "the minute may be 0 to 59, not '60'",
      ["* * L-31 * *"] = "L-1 to L-30, not 'L-31'",
      ["* * * * L"] = "is 5L or friL, not 'L'",
      ["L * * * *"] = "the minute may be 0 to 59, not 'L'",
      ["*/0 * * * *"] = "a step is at least 1",
      ["1,,2 * * * *"] = "a comma too many",
      ["@reboot"] = "there is no '@reboot'",
    }) do
      local due, problem = cron.parse(text)
      assert.is_nil(due)
      assert.truthy(problem:find(words, 1, true), problem)
    end
  end)

  it("knows the newest times that have passed, however long ago it began", function()
    local due, now = assert(cron.parse("* * * * *")), at("2026-01-01 00:10")
    assert.same({ { now - 60, now }, true }, { cron.past(due, 0, now, 2) })
    assert.same({ { now - 60, now }, false }, { cron.past(due, now - 120, now, 2) })
    assert.same({ { 90, 100 }, true }, { cron.past({ interval = 10 }, 0, 105, 2) })
  end)

  -- Against the definition, minute by minute.
  it("agrees with a calendar that is read minute by minute, whatever the fields", function()
    local seed = tonumber(os.getenv("HOLT_SEED")) or 7
    math.randomseed(seed)
    local function field(min, max)
      local first = math.random(min, max)
      local forms = { "*", "*", tostring(first), ("%d-%d"):format(first, math.random(first, max)), "*/" .. math.random(1, 9),
        ("%d,%d"):format(first, math.random(min, max)) }
      return forms[math.random(#forms)]
    end
    for round = 1, seeds.sample_of(300, 50) do
      local text = table.concat({ field(0, 59), field(0, 23), field(1, 31), field(1, 12), field(0, 7) }, " ")
      local due = assert(cron.parse(text))
      local after = at("2026-01-01 00:00") + math.random(0, 365 * 1440) * 60 + math.random(0, 59)
      local found, time = cron.next(due, after), after - after % 60
      for _ = 1, 3000 do -- two days
        time = time + 60
        local date = os.date("!*t", time)
        local by_month, by_week = due.sets[3][date.day], due.sets[5][date.wday - 1]
        local is_day = by_month and by_week or not due.is_any_day and (by_month or by_week)
        if due.sets[1][date.min] and due.sets[2][date.hour] and due.sets[4][date.month] and is_day then
          break
        end
      end
      local is_near = found and found <= after + 3000 * 60
      assert.equal(is_near and found or time, time, ("seed %d, round %d: %s behind %s"):format(seed, round, text, text_of(after)))
      assert.is_true(is_near or time >= after + 2999 * 60, text)
    end
  end)
end)
