-- Each kind of object in each state and codec (spec/helper/kept.lua), against each way to carry it somewhere else.
-- Tags: sample=2
local carry = require("spec.helper.carry")
local core = require("holt.core")
local files = require("holt.file")
local nodes = require("holt.test")
local rows = require("spec.helper.kept")

local holt, must, on = carry.holt, carry.must, carry.on

local function path(name)
  return nodes.folder() .. "/" .. name
end

local function run(node, code)
  local load = ("kept = kept or dofile(%q) kept.folder = %q "):format(core.real_path("spec/helper/kept.lua"), nodes.folder())
  assert.same({}, node:eval(load .. code))
end

local function filled(folder, settings)
  local node = carry.start("a", folder and path(folder), settings)
  run(node, "return kept.fill(node)")
  return node
end

local function check(node, way)
  run(node, ("assert(node:ready(600)) return kept.check(node, { %s })"):format(way))
end

describe("objects of each kind, state and codec", function()
  it("have rows for every kind", function()
    local missing = core.object_kinds()
    for _, row in ipairs(rows) do
      missing[row.kind] = nil
    end
    assert.same({}, missing)
  end)

  it("are kept by holt export and holt import, which say what stays behind", function()
    local a, b = filled(), carry.start("b")
    local text, said = must(on(a, "export"))
    for _, row in ipairs(rows) do
      assert.truthy(not row.stays or said:find(row.stays .. "[^\n]*' is left out: "), row.kind)
    end
    assert.matches("has 1 leased jobs", said)
    assert.not_matches("destroyed", text)
    assert.truthy(utf8.len(text))
    must(on(b, "import", "--strict", nodes.write("all.ndjson", text)))
    check(b, "is_export = true")
  end)

  it("are kept by object:export() and object:import()", function()
    run(filled(), [[
      local other <close> = holt.node { name = "b", listen = {}, cluster = { name = "other", members = 1 } }
      assert(other:ready(600))
      local failures = kept.move(node, other)
      return #failures > 0 and failures or kept.check(other, { is_export = true })]])
  end)

  it("are kept by backup and restore", function()
    local a = filled()
    must(on(a, "backup", path("all.backup")))
    a:kill()
    must(holt("restore", path("all.backup"), path("b")))
    check(carry.start("b", path("b")), "is_new_cluster = true")
  end)

  it("include a queue that has never had a job, and so takes `initial` after a recovery", function()
    local a = carry.start("a", path("a"))
    a:eval("assert(node:ready(600)) assert(node:queue('unused'):configure { attempts = 3 })")
    a:kill()
    must(holt("recover", path("a"), "--yes"))
    local code = "local queue = node:queue('unused', { initial = { 'x', 'y' } }) assert(queue:ready(600)) return queue:size()"
    assert.equal(2, (carry.start("a", path("a")):eval(code)))
  end)

  it("give no job the id of a job that the backup lacks, also in a queue that was unused or absent", function()
    local a = carry.start("a")
    a:eval("assert(node:queue('unused'):configure { attempts = 3 })")
    must(on(a, "backup", path("early.backup")))
    must(holt("restore", path("early.backup"), path("b")))
    local b = carry.start("b", path("b"))
    for _, name in ipairs({ "unused", "absent" }) do
      local code = ("local queue = node:queue(%q) assert(queue:put('x')) return queue:reserve().id"):format(name)
      assert.equal("0", (a:eval(code)))
      assert.not_equal("0", (b:eval(code)))
    end
  end)

  it("are kept by a recovery", function()
    filled("a"):kill()
    must(holt("recover", path("a"), "--yes"))
    check(carry.start("a", path("a")), "is_new_cluster = true")
  end)

  for how, threshold in pairs({ ["its log"] = 100000, ["a snapshot"] = 20 }) do
    it("are kept by a node that is killed, and starts from " .. how, function()
      local a = filled("a", "snapshot_threshold = " .. threshold)
      local last = a:eval("return node:map('filler'):watch().revision")
      if threshold < last then -- write on until a snapshot holds all rows
        a:wait_for(("node:map('filler'):set('a', 1) and node:status().cluster.snapshot >= %d"):format(last))
      end
      a:kill()
      assert.equal(threshold < last, table.concat(files.list(path("a")), " "):find("snapshot-", 1, true) ~= nil)
      a:restart()
      check(a, "")
    end)
  end
end)
