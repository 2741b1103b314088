-- When a member takes a snapshot: counted in entries of 1 MiB, which pass 64 MiB quickly.
local test = require("holt.test")

local SCRIPT = [[
  local holt = require("holt")
  node = holt.node { cluster = { members = 1, max_state_bytes = 1 << 30, SETTINGS }, request_timeout = 20 }
  local value, taken = ("x"):rep(1 << 20), 0
  node.events:on("snapshot", function() taken = taken + 1 end)

  -- Set `count` keys, or with `key` that one so often. Returns the number of snapshots that were finished meanwhile.
  function write(count, key)
    local before = taken
    assert(node:ready(20))
    for i = 1, count do assert(node:map("m"):set(key or i, value)) end
    return taken - before
  end

  -- Set one key until a snapshot is finished. Returns the number of entries between the one before and this one.
  function next_snapshot()
    local before = node:status().cluster.snapshot
    repeat write(1, "hot") until node:status().cluster.snapshot ~= before
    return node:status().cluster.snapshot - before
  end]]

local function start(settings, prefix)
  local script = SCRIPT:gsub("SETTINGS", settings)
  return test.start({ name = "n1", script = script, flags = { "--data=" .. test.folder() .. "/data" }, prefix = prefix })
end

describe("a member with a data folder", function()
  it("takes a snapshot when its log is as large as its state, and sooner once the state is small #slow", function()
    local node = start("")
    node:eval("write(100) while node:status().cluster.snapshot < 100 do next_snapshot() end", 120)
    assert.near(101, node:eval("return next_snapshot()", 120), 2)
    node:eval("node:map('m'):clear() next_snapshot()", 120) -- the log has grown while the large snapshot was written
    assert.near(64, node:eval("return next_snapshot()", 120), 2)
  end)

  it("takes one when its log fills an eighth of its memory", function()
    if (os.getenv("HOLT_BUILD") or "release") ~= "release" then
      return pending("a sanitizer needs more address space than the limit")
    end
    local node = start("", { "prlimit", "--data=" .. (256 << 20) })
    assert.near(20, node:eval("next_snapshot() return next_snapshot()", 120), 1) -- of 256 - 96 MiB
  end)

  it("takes one after snapshot_threshold entries, however large the state is", function()
    local node = start("snapshot_threshold = 20")
    assert.equal(20, node:eval([[
      write(10)
      local function pass()
        local before = node:status().cluster.snapshot
        while node:status().cluster.applied < before + 20 do assert(node:map("m"):set("small", 1)) end
        while node:status().cluster.snapshot == before do require("holt").sleep(0.01) end
        return node:status().cluster.snapshot - before
      end
      pass()
      return pass()]], 60))
  end)
end)
