-- Members that come back at other addresses, with their data directories.
local test = require("holt.test")

local MEMBER = "node = require('holt').node { cluster = { members = 3 } }"
local JOURNAL = " assert(node:journal('audit', { codec = 'json' }))"

-- Start the next member on a new port. It dials those that were started before it.
local function add(members, script)
  local name = "n" .. #members + 1
  local options = { data = test.folder() .. "/" .. name }
  members[#members + 1] = test.start { name = name, script = script, connect = { table.unpack(members) }, options = options }
end

-- Form a cluster, and kill it. Returns the addresses that its members had.
local function former_addresses(script)
  local members, addresses = {}, {}
  for _ = 1, 3 do
    add(members, script)
  end
  for _, member in ipairs(members) do
    member:wait_for("node:barrier(1) and #node:members() == 3")
  end
  for i, member in ipairs(members) do
    addresses[i] = member:address()
    member:kill()
  end
  return addresses
end

local function dials(member, address)
  return member:eval(([[
    for _, peer in ipairs(node:peers()) do
      if peer.address == %q then return true end
    end
    return false]]):format(address))
end

describe("members that have moved", function()
  for what, script in pairs { ["the cluster"] = MEMBER, ["a journal"] = MEMBER .. JOURNAL } do
    it(("stop dialling the former addresses that %s has stored #slow"):format(what), function()
      local former, members = former_addresses(script), {}
      add(members, script)
      test.wait_until("n1 looks for n3 where it was", function() return dials(members[1], former[3]) end)
      add(members, script)
      add(members, script)
      for _, member in ipairs(members) do
        for _, address in ipairs(former) do
          test.wait_until(member.name .. " has given up " .. address, function() return not dials(member, address) end, 10)
        end
      end
    end)
  end

  it("are not dialled at their former address after a restart of a member that has seen them move", function()
    local script = MEMBER:gsub("members = 3", "%0, snapshot_threshold = 4") .. JOURNAL
    local members = {}
    for _ = 1, 3 do
      add(members, script)
    end
    for _, member in ipairs(members) do
      member:wait_for("node:barrier(1) and #node:members() == 3")
    end
    local n1, n2, n3 = table.unpack(members)
    local former = n1:address()
    local function start_again(member)
      member:stop()
      local options = { data = test.folder() .. "/" .. member.name }
      return test.start { name = member.name, script = script, connect = { n2 }, options = options }
    end
    local moved = start_again(n1):address()
    n3:wait_for(("node:barrier(1) and require('holt.util.lists').find_by(node:members(), 'address', %q)"):format(moved))
    n3:eval("node.events:once('snapshot', function() has_snapshot = true end)") -- Then its next start knows only the new address.
    n3:wait_for("node:map('m'):set('k', 1) and has_snapshot")
    n3 = start_again(n3)
    n3:wait_for("node:barrier(1)")
    test.wait_until("n3 has given up " .. former, function() return not dials(n3, former) end, 10)
  end)
end)
