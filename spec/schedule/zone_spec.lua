local holt = require("holt")
local nodes = require("holt.test")
local zone = require("holt.time.zone")

local function output_of(command)
  local pipe <close> = assert(io.popen("unset LD_PRELOAD; " .. command))
  return pipe:read("a")
end

-- Both sides of each transition, as zdump and date see them: { time, offset } each.
local function transitions(name)
  local lines, offsets, list = {}, {}, {}
  for date, offset in output_of("zdump -V -c 1990,2050 " .. name):gmatch("  (%a[^\n]-) UT = [^\n]- gmtoff=(%-?%d+)") do
    lines[#lines + 1], offsets[#offsets + 1] = date, tonumber(offset)
  end
  for time in output_of("date -u +%s -f " .. nodes.write("dates", table.concat(lines, "\n"))):gmatch("%d+") do
    list[#list + 1] = { tonumber(time), offsets[#list + 1] }
  end
  return list
end

describe("a named time zone", function()
  it("has the offsets that zdump gives, also beyond the last transition of its file #slow", function()
    for name in ("Europe/Berlin Europe/Dublin America/Nuuk America/Santiago America/St_Johns Asia/Jerusalem Asia/Tehran "
      .. "Australia/Lord_Howe Pacific/Apia Pacific/Chatham Africa/Casablanca Antarctica/Troll"):gmatch("%S+") do
      local offset_of, list = assert(zone.load(name)), transitions(name)
      assert.is_true(#list > 10, name)
      for _, sample in ipairs(list) do
        assert(offset_of(sample[1]) == sample[2], ("%s at %d"):format(name, sample[1]))
      end
    end
    assert.equal(5 * 3600 + 45 * 60, assert(zone.load("Asia/Kathmandu"))(4000000000))
  end)

  it("follows each form of rule as date does", function()
    local block = (">c4c16I4I4I4I4I4I4i4BBz"):pack("TZif", "2", 0, 0, 0, 0, 1, 4, 0, 0, 0, "UTC")
    local times = {}
    for day = 0, 730 do
      times[#times + 1] = 1798804800 + day * 86400 -- noon, through 2027 and the leap year 2028
    end
    local dates = nodes.write("dates", "@" .. table.concat(times, "\n@"))
    local rules = { "AAA3BBB,J59,J300/1:30", "AAA-2BBB-4,J60,J61", "<+0130>-1:30<+03>-3,59,300/26", "AAA4BBB,M10.5.0/-3,M2.5.2" }
    for _, rule in ipairs(rules) do
      local offset_of, i = assert(zone.parse(block .. block .. "\n" .. rule .. "\n")), 0
      for sign, hours, minutes in output_of(("TZ='%s' date +%%z -f %s"):format(rule, dates)):gmatch("([+-])(%d%d)(%d%d)") do
        i = i + 1
        assert(offset_of(times[i]) == tonumber(sign .. "1") * (hours * 3600 + minutes * 60), ("%s at %d"):format(rule, times[i]))
      end
      assert.equal(#times, i)
    end
  end)

  it("sets the due times of a schedule, with several zones in one process", function()
    local node <close> = holt.node({ transport = "memory" })
    for _, name in ipairs({ "Europe/Berlin", "America/Los_Angeles", "Asia/Kolkata" }) do
      local due = node:every("15 12 L * *", { zone = name }, print):next()
      assert.equal("01\n", output_of(("TZ=%s date -d @%d +%%d"):format(name, due + 86400)), name)
      assert.equal("12:15\n", output_of(("TZ=%s date -d @%d +%%R"):format(name, due)), name)
    end
  end)

  it("says what to do about an unknown name or a missing database", function()
    local node <close> = holt.node({ transport = "memory" })
    for name, words in pairs({
      ["Europe/Berlim"] = 'did you mean "Europe/Berlin"?',
      ["berlin"] = 'did you mean "Europe/Berlin"?',
      ["Europe"] = "there is no time zone 'Europe'",
      ["../zoneinfo/UTC"] = "there is no time zone",
      [""] = "there is no time zone",
      ["leapseconds"] = "not a time zone file",
    }) do
      local _, err = pcall(function() node:every("@daily", { zone = name }, print) end)
      assert.truthy(err:find(words, 1, true), err)
      assert.matches("^spec/schedule/zone_spec.lua:", err)
    end
    local script = nodes.write("zone.lua", "require('holt').node {}:every('@daily', { zone = 'Europe/Berlin' }, print)")
    local program = nodes.holt({ env = { TZDIR = nodes.folder() .. "/none" }, "run", script })
    assert.equal(1, program:wait())
    assert.matches("install the package tzdata", program:output())
  end)

  it("gives offsets or a message for any damaged file", function()
    local seed = tonumber(os.getenv("HOLT_SEED")) or 7
    math.randomseed(seed)
    local file <close> = assert(io.open("/usr/share/zoneinfo/America/Nuuk", "rb"))
    local whole = file:read("a")
    for round = 1, 3000 do
      local at = ({ math.random(44), math.random(#whole), #whole - math.random(0, 40) })[round % 3 + 1]
      local byte = round % 2 == 0 and string.char(math.random(0, 255)) or ("0159MJ,./:<>-+"):sub(math.random(14)):sub(1, 1)
      local bytes = whole:sub(1, at - 1) .. (round % 7 == 0 and "" or byte .. whole:sub(at + math.random(0, 2)))
      local offset_of, problem = zone.parse(bytes)
      local is_fine = offset_of and math.abs(offset_of(math.random(0, 1 << 33))) <= 27 * 3600 or type(problem) == "string"
      assert(is_fine, ("seed %d, round %d"):format(seed, round))
    end
  end)
end)
