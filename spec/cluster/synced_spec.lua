local nodes = require("holt.test")
local trace = require("spec.helper.syscalls")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { connect = CONNECT,
    cluster = { name = "synced", members = 3, election_timeout = 1, heartbeat = 0.1 } }
  map = node:map("m")
]]
local WRITES = 20

local function start()
  local port, list = nodes.free_ports(3), {}
  for i = 1, 3 do
    local connect = i == 1 and "{}" or ("{ '127.0.0.1:%d' }"):format(port)
    list[i] = trace.start {
      name = "n" .. i,
      listen = "127.0.0.1:" .. port + i - 1,
      script = SCRIPT:gsub("CONNECT", connect),
      flags = { "--data=" .. nodes.folder() .. "/data" .. i },
    }
  end
  for _, node in ipairs(list) do
    node:eval("assert(node:ready(30))", 40)
  end
  return list
end

-- One sync of many, in the middle of the run, returns behind all else: what a member that does not wait would do.
local function with_late_sync(text)
  local lines, syncs = {}, {}
  for line in text:gmatch("[^\n]+") do
    lines[#lines + 1] = line
    if line:find("fdatasync", 1, true) and line:find("= 0", 1, true) then
      syncs[#syncs + 1] = #lines
    end
  end
  table.insert(lines, table.remove(lines, syncs[#syncs // 2]))
  return table.concat(lines, "\n")
end

describe("three durable members, traced by the calls they make of the system,", function()
  it("let no acknowledgement, vote, commit or answer leave before the covering sync has returned", function()
    local problem = trace.problem()
    if problem then
      return pending(problem)
    end
    local list = start()
    for i = 1, WRITES do
      local node = list[1 + i % 3]
      local text = node:eval(([[
        local ok, err = map:set("k%d", "mark-%d;", { timeout = 20 })
        return ok and "ACK-" .. %d or tostring(err)]]):format(i, i, i))
      assert.equal("ACK-" .. i, text)
    end
    for _, node in ipairs(list) do
      node:stop()
    end
    local noticed = 0
    local sums = { acks = 0, votes = 0, commits = 0, answers = 0 }
    for _, node in ipairs(list) do
      local text = trace.text(node)
      local found = trace.faults(trace.parse(text), 2)
      assert.same({}, found.faults, "of " .. node.name)
      for name in pairs(sums) do
        sums[name] = sums[name] + found[name]
      end
      -- the same trace with one sync later, with failed syncs, and without any: told each time
      if #trace.faults(trace.parse(with_late_sync(text)), 2).faults > 0 then
        noticed = noticed + 1
      end
      local failed = text:gsub("(fdatasync[^\n]*)= 0", "%1= -1 EIO")
      assert.is_true(#trace.faults(trace.parse(failed), 2).faults > 10)
      local without = text:gsub("[^\n]*\n", function(line)
        return line:find("fdatasync", 1, true) and ""
      end)
      assert.is_true(#trace.faults(trace.parse(without), 2).faults > 10)
    end
    assert.is_true(noticed >= 2, "one late sync, noticed of " .. noticed) -- a leader may be late: the others have it
    assert.equal(WRITES, sums.answers)
    assert.is_true(sums.acks >= 2 * WRITES, sums.acks .. " acknowledgements")
    assert.is_true(sums.commits >= WRITES, sums.commits .. " commits")
    assert.is_true(sums.votes >= 2, sums.votes .. " votes")
  end)
end)
