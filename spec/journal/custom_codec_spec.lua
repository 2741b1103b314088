-- A journal records that it has a custom codec, and warns when it is opened without one.
local test = require("holt.test")

local SCRIPT = [[
  local holt = require("holt")
  local codecs = { custom = { encode = tostring, decode = tonumber }, json = "json" }
  local node = holt.node {}
  local log = assert(node:journal("doors", { codec = codecs[os.getenv("CODEC")] }))
  assert(node:journal("doors"))
  assert(log:emit("Opened", "7"))
  node:close()]]

-- Run the script once with each codec, and list the numbers of warnings.
local function warning_counts(codecs)
  local script = test.write("doors.lua", SCRIPT)
  local counts = {}
  for i, codec in ipairs(codecs) do
    local program = test.holt({ "run", script, "--name=a", "--data=" .. test.folder() .. "/data", env = { CODEC = codec } })
    assert.equal(0, program:wait(), program:output())
    counts[i] = select(2, program:output():gsub("journal 'doors' had a custom codec", ""))
  end
  return counts
end

describe("a journal with a custom codec", function()
  it("warns at each start without it", function()
    assert.same({ 0, 1, 1, 0 }, warning_counts({ "custom", "none", "none", "custom" }))
  end)

  it("gives no warning to a command, which cannot have that codec", function()
    warning_counts({ "custom" })
    for _, command in ipairs({ "verify", "export" }) do
      local program = test.holt("journal", command, "--name=doors", "--data=" .. test.folder() .. "/data")
      assert.equal(0, program:wait(), program:output())
      assert.not_matches("custom codec", program:output())
    end
    assert.same({ 1 }, warning_counts({ "none" }))
  end)

  it("is not offered another codec by an import", function()
    warning_counts({ "custom" })
    local lines = test.write("entries.ndjson", '{"name":"Open","payload":"hello"}\n')
    local program = test.holt("journal", "import", lines, "--name=doors", "--data=" .. test.folder() .. "/data")
    assert.equal(2, program:wait(), program:output())
    assert.matches("has a custom codec", program:output())
  end)

  it("warns once if a built-in codec replaces it", function()
    assert.same({ 0, 0, 1, 0 }, warning_counts({ "json", "custom", "json", "none" }))
  end)
end)
