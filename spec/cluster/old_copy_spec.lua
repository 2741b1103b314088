local nodes = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { connect = CONNECT,
    cluster = { name = "copies", members = 3, election_timeout = 2, heartbeat = 0.03 } }
  map = node:map("orders")
  told = {}
  for _, name in ipairs { "disk_error", "error" } do
    node.events:on(name, function(err) told[#told + 1] = err.code end)
  end
]]

local function shell(command, ...)
  assert(os.execute(("unset LD_PRELOAD; " .. command):format(...)))
end

describe("an older copy of a member's folder", function()
  local list, folders

  before_each(function()
    local port = nodes.free_ports(3)
    list, folders = {}, {}
    for i = 1, 3 do
      local connect = {}
      for j = 1, 3 do
        connect[#connect + 1] = j ~= i and ("%q"):format("127.0.0.1:" .. port + j - 1) or nil
      end
      folders[i] = nodes.folder() .. "/data" .. i
      shell("rm -rf %s %s.old", folders[i], folders[i])
      list[i] = nodes.start {
        name = "n" .. i,
        listen = "127.0.0.1:" .. port + i - 1,
        script = SCRIPT:gsub("CONNECT", "{ " .. table.concat(connect, ", ") .. " }"),
        flags = { "--data=" .. folders[i] },
      }
    end
    for _, node in ipairs(list) do
      node:eval("assert(node:ready(30))", 40)
    end
  end)

  local function copy_of(i)
    list[i]:stop()
    shell("cp -r %s %s.old", folders[i], folders[i])
    list[i]:restart()
    list[i]:eval("assert(node:ready(30))", 40)
  end

  local function go_back(i)
    list[i]:kill()
    shell("rm -r %s && mv %s.old %s", folders[i], folders[i], folders[i])
  end

  it("that lets the others drop an acknowledged write is told by the member that has it, which keeps it #slow", function()
    local n1, n2, n3 = list[1], list[2], list[3]
    copy_of(1)
    n3:stop()
    assert.is_true(n1:eval("return (map:set('ada', 3, { timeout = 20 }))", 30))
    -- A follower learns of the commit after the caller, and shows only what it knows to be committed.
    n2:wait_for("map:get('ada', { stale = true }) == 3")
    n2:stop()
    go_back(1)
    n1:restart()
    n3:restart()
    assert.is_true(n1:eval("return (node:ready(30) and map:set('bob', 4, { timeout = 20 }))", 60))
    n2:restart()
    for _ = 1, 2 do -- it says the same at every start
      n2:wait_for("told[1] == 'rolled_back'")
      local cluster = n2:eval("return node:status().cluster")
      assert.equal("failed", cluster.state)
      assert.matches("docs/run/backup.md", cluster.problem, 1, true)
      n2:wait_for("map:get('ada', { stale = true }) == 3") -- to be written again
      assert.matches("error: n2: .-%[rolled_back%]", n2:output())
      n2:kill()
      n2:restart()
    end
    n2:kill()
    shell("mv %s %s.old", folders[2], folders[2])
    n2:restart()
    assert.equal(4, n2:eval("assert(node:ready(30) and node:barrier(20)) return map:get('bob')", 60))
  end)

  it("is noticed by the leader that it had acknowledged more to: it comes back as a new member", function()
    local leader = list[1]:eval("return node:status().cluster.leader")
    local victim = leader == "n1" and 2 or 1
    local node = list[victim]
    copy_of(victim)
    assert.is_true(node:eval("return (map:set('ada', 3, { timeout = 20 }))", 30))
    local id = node:eval("return node:status().cluster.member")
    go_back(victim)
    node:restart()
    node:wait_for("told[1] == 'rolled_back'")
    node:wait_for(("node:status().cluster.member ~= %q and #node:members() == 3"):format(id))
    assert.equal(3, node:eval("assert(node:ready(30) and node:barrier(20)) return map:get('ada')", 60))
    assert.equal(1, node:eval("return #told"))
  end)
end)
