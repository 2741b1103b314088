local holt = require("holt")
local test = require("holt.test")

describe("holt.time.add", function()
  for _, case in ipairs {
    { "2030-01-31T12:00:00Z", { months = 1 }, "2030-02-28T12:00:00Z" },
    { "2032-01-31T12:00:00.25Z", { months = 1 }, "2032-02-29T12:00:00.25Z" },
    { "2032-02-29T00:00:00Z", { years = 1 }, "2033-02-28T00:00:00Z" },
    { "2030-03-31T00:00:00Z", { months = -13, days = 1 }, "2029-03-01T00:00:00Z" },
    { "1969-12-31T23:59:59Z", { days = -365 }, "1968-12-31T23:59:59Z" },
    { "2014-10-01T00:00:00+01:00", { months = 1, zone = "Europe/London" }, "2014-11-01T00:00:00Z" },
    { "2024-03-30T12:00:00+01:00", { days = 1, zone = "Europe/Berlin" }, "2024-03-31T12:00:00+02:00" },
    { "2024-03-30T02:30:00+01:00", { days = 1, zone = "Europe/Berlin" }, "2024-03-31T03:30:00+02:00" },
    { "2024-10-28T02:30:00+01:00", { days = -1, zone = "Europe/Berlin" }, "2024-10-27T02:30:00+02:00" },
    { "2024-10-27T02:30:00+01:00", { days = 0, zone = "Europe/Berlin" }, "2024-10-27T02:30:00+01:00" },
    { "2018-10-04T00:00:00-03:00", { months = 1, zone = "America/Sao_Paulo" }, "2018-11-04T01:00:00-02:00" },
    { "2011-12-29T09:00:00-10:00", { days = 1, zone = "Pacific/Apia" }, "2011-12-31T09:00:00+14:00" },
  } do
    it(("leads from %s to %s"):format(case[1], case[3]), function()
      assert.equal(holt.time.parse(case[3]), holt.time.add(holt.time.parse(case[1]), case[2]))
    end)
  end
end)

describe("holt.time.format with a zone", function()
  it("gives what date gives", function()
    local times = {}
    for i = 1, 200 do
      times[i] = 900000000 + i * 7777777
    end
    local path = test.write("times", "@" .. table.concat(times, "\n@"))
    for _, zone in ipairs { "Europe/Berlin", "America/St_Johns", "Australia/Lord_Howe" } do
      local pattern = "%a %d.%m.%Y %H:%M %z %%z"
      local pipe <close> = assert(io.popen(("unset LD_PRELOAD; LC_ALL=C TZ=%s date -f %s '+%%FT%%T%%:z%%n%s'"):format(zone, path, pattern)))
      for _, time in ipairs(times) do
        assert.equal(pipe:read(), holt.time.format(time, { zone = zone, digits = 0 }))
        assert.equal(pipe:read(), holt.time.format(time, { zone = zone, pattern = pattern }))
      end
    end
  end)

  it("says what is wrong with its options", function()
    for text, options in pairs {
      ['did you mean "Europe/Berlin"'] = { zone = "berlin" },
      ["'zone' or 'offset'"] = { zone = "utc", offset = 0 },
      ["conversions of os.date"] = { pattern = "%Q" },
    } do
      assert.error_matches(function() holt.time.format(0, options) end, text, 1, true)
    end
  end)
end)
