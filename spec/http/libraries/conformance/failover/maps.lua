local assert = require("luassert")
local holt = require("holt")

local specs = {}

local function seats(run, call)
  return run.member:eval(("node:map('%s.seats'):%s"):format(run.prefix, call))
end

specs["reads a map that does not exist as empty"] = function(run)
  assert.same({ holt.null, holt.null, {} }, run.report.absent)
end

specs["inserts and removes a map's key, and tells whether it was there"] = function(run)
  assert.same({ true, false, false }, run.report.insert)
  assert.same({ true, true, false }, run.report.remove)
end

specs["writes a map's entry only at the revision that it has read"] = function(run)
  assert.same({ key = "1A", value = "ada", revision = run.report.first }, run.report.entry)
  assert.same({ "contended", "contended", "eve" }, run.report.outdated)
end

specs["gives a map's entries a lifetime, and lists them by pages"] = function(run)
  assert.same({ { { 1, 2 }, true }, { { { row = 2 } }, false } }, run.report.pages)
  assert.near(3600, seats(run, "ttl_of('2A')"), 600)
  assert.near(3600, seats(run, "ttl_of('2B')"), 600)
end

specs["takes any text or bytes as a map's key"] = function(run)
  assert.same({ true, true, true, true, true, true, true }, run.report.odd)
  assert.equal("1 + 1 %41", run.member:eval(("node:map('%s.odd'):get('1 + 1 %%41')"):format(run.prefix)))
end

specs["sends the conditions of a request as headers, in either spelling"] = function(run)
  assert.same({ "done", "exists", "contended", "done" }, run.report["If-Match"])
  assert.same({ "done", "exists", "contended", "done" }, run.report.if_match)
end

specs["refuses a map's write that would lose its condition or change its key"] = function(run)
  assert.same({ "invalid", "invalid", "invalid", "invalid", "invalid", "invalid", "invalid" }, run.report.refused)
  assert.is_nil(seats(run, "get('3A')"))
  assert.same({ row = 2 }, seats(run, "get('2C')"))
end

specs["does not take a map's refusal for an absent or present key"] = function(run)
  assert.same({ "denied", "denied" }, run.report.denied)
end

return {
  tokens = { writer = "allow write *.seats; allow write *.odd", reader = "allow read *.seats; allow read *.odd" },
  specs = specs,
}
