-- holt journal import, run again: every line is in the journal once.
local cli = require("spec.helper.journal_cli")
local json = require("holt.json")
local nodes = require("holt.test")

local function line(n)
  return ('{"name":"A","payload":{"n":%d}}'):format(n)
end

-- The lines for the numbers 1 to `count`; those in `bad` are broken.
local function numbered(count, bad)
  local list = {}
  for n = 1, count do
    list[n] = bad and bad[n] and '{"name":"A","payload":' or line(n)
  end
  return list
end

local function import(list, ...)
  local path = nodes.write("in.ndjson", type(list) == "string" and list or table.concat(list, "\n") .. "\n")
  local _, talk, code = cli.run("", "import", path, "--data", cli.db(), "--codec", "json", ...)
  return code, talk
end

local function piped(list, ...)
  local _, talk, code = cli.run(table.concat(list, "\n") .. "\n", "import", "-", "--data", cli.db(), "--codec", "json", ...)
  return code, talk
end

-- Each of the numbers 1 to `count` is in the journal so many times, and no other.
local function assert_each(count, times)
  local found, wanted = {}, {}
  for text in cli.run("", "export", "--data", cli.db()):gmatch("[^\n]+") do
    local n = json.decode(text).payload.n
    found[n] = (found[n] or 0) + 1
  end
  for n = 1, count do
    wanted[n] = times
  end
  assert.same(wanted, found)
end

describe("holt journal import, repeated,", function()
  it("writes only the lines that were refused and are mended, one after the other #slow", function()
    assert.equal(5, (import(numbered(2500, { [1] = true, [700] = true, [2400] = true }))))
    assert.equal(5, (import(numbered(2500, { [700] = true }))))
    local code, talk = import(numbered(2500))
    assert.equal(0, code)
    assert.matches("1 written, 0 refused", talk)
    assert_each(2500, 1)
  end)

  it("goes on at the line where --strict ended, from the lap before it #slow", function()
    assert.equal(5, (import(numbered(3500, { [3200] = true }), "--strict")))
    local code, talk = import(numbered(3500), "--strict")
    assert.equal(0, code)
    assert.matches("301 written, 0 refused, 199 skipped, after 3000 lines", talk)
    assert_each(3500, 1)
  end)

  it("completes an array that was cut off", function()
    assert.equal(1, (import("[" .. table.concat(numbered(3), ",\n") .. ",\n")))
    assert.equal(0, (import("[" .. table.concat(numbered(5), ",\n") .. "]")))
    assert_each(5, 1)
  end)

  it("keeps equal lines as often as the file has them", function()
    assert.equal(5, (import({ line(1), "{", line(1) })))
    assert.equal(0, (import({ line(1), line(1), line(1) })))
    assert_each(1, 3)
  end)

  it("does not take another file with some equal lines for the unfinished one", function()
    assert.equal(5, (import({ line(1), line(2), line(3), "{" })))
    assert.equal(0, (import({ line(3), line(2), line(1) })))
    assert_each(3, 2)
  end)

  it("writes the new lines of a file or a pipe that has grown, with --continue", function()
    assert.equal(0, (import(numbered(3))))
    assert.equal(0, (import(numbered(5), "--continue")))
    assert.equal(0, (piped(numbered(8), "--continue")))
    assert.equal(0, (import(numbered(8), "--continue")))
    assert_each(8, 1)
  end)

  it("warns that it writes a complete import once more; --again does so without a warning", function()
    assert.equal(0, (import(numbered(3))))
    assert.matches("imported before.*%-%-continue", (select(2, import(numbered(3)))))
    assert.same({ 0, "holt: 3 written, 0 refused, 0 skipped" }, { import(numbered(3), "--again") })
    assert_each(3, 3)
  end)
end)
