-- Jobs and locks of a process whose Lua computes. The simulation has no watchdog, so these are real processes.
local test = require("holt.test")

local START = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", %s }, handler_warning = 0 }
  function compute_until(name) repeat until os.remove(%q .. "/" .. name) end
]]

local function start(name, cluster, connect)
  return test.start { name = name, script = START:format(cluster, test.folder()), connect = connect,
    listen = not cluster:find("client") and nil }
end

for _, role in ipairs { "member", "client" } do
  describe("a " .. role .. " that computes #slow", function()
    local busy, other

    before_each(function()
      other = start("other", role == "member" and "members = 2, election_timeout = 2" or "members = 1")
      busy = start("busy", role == "member" and "members = 2, election_timeout = 2, can_lead = false" or "client = true", { other })
      busy:eval("assert(node:ready(600))")
    end)

    it("keeps its job and its lock beyond their first lease, and sees so", function()
      busy:eval([[
        local queue = node:queue("q", { visibility = 3, attempts = 1 })
        queue:work(function(_, job)
          local lock <close> = assert(node:lock("door", { ttl = 3 }))
          local first = math.max(job.ends, lock.ends)
          repeat until holt.now() > first + 0.2
          print(("held %s %s"):format(job:is_held(), lock:is_held()))
        end)
        assert(queue:put(1))]])
      assert.equal("true true", busy:wait_output("held (%a+ %a+)"))
      other:wait_for("node:queue('q'):counts().leased == 0")
      assert.same({ 0, 0 }, { other:eval("node:queue('q'):counts().ready"), other:eval("node:queue('q.dead'):size()") })
    end)

    it("leaves the jobs that it cannot begin to another process, untried", function()
      other:eval("assert(node:queue('q'):push(1, 2, 3, 4))")
      busy:eval([[assert(node:barrier())
        node:queue("q", { visibility = 600, attempts = 1 }):work({ workers = 4 }, function(n) print("begun " .. n) compute_until("go") end)
      ]])
      local begun = busy:wait_output("begun (%d)")
      other:eval("seen = {} node:queue('q'):work(function(n, job) seen[#seen + 1] = n .. '/' .. job.attempts end)")
      other:wait_for("node:queue('q'):counts().leased == 1 and node:queue('q'):size() == 0")
      test.write("go", "")
      other:wait_for("node:queue('q'):counts().leased == 0")
      local expected = { "1/1", "2/1", "3/1", "4/1" }
      table.remove(expected, tonumber(begun))
      assert.same(expected, other:eval("table.sort(seen) return seen"))
      assert.equal(0, (busy:stop()))
      assert.equal(1, select(2, busy:output():gsub("begun", "")))
    end)

    it("runs none of the jobs that it has given back, if their reserves shared an entry of the log", function()
      other:eval("queue, taken = node:queue('q'), 0 queue:on('remove', function() taken = taken + 1 end)")
      -- At a member the first recall takes the jobs of the patient reserves along.
      busy:eval("patience = " .. (role == "member" and 5 or 0.2))
      busy:eval([[
        local queue, gate = node:queue("q", { visibility = 600 }), holt.channel(1)
        assert(queue:push(1, 2, 3, 4, 5, 6, 7, 8))
        begun, done = 0, {}
        queue:work({ workers = 4 }, function(n, job)
          begun = begun + 1
          if begun == 4 then
            holt.go(function()
              gate:close()
              holt.go(compute_until, "go")
            end)
          end
          gate:receive()
          done[#done + 1] = n .. "/" .. job.attempts
          queue.recall_after = n == 1 and 0.2 or patience
        end)]])
      other:wait_for("taken == 8 and queue:size() == 4")
      other:eval("for _, job in ipairs(queue:reserve_many(4)) do assert(job:ack()) end assert(queue:put(9))")
      test.write("go", "")
      busy:wait_for("#done > 4")
      assert.same({ "1/1", "2/1", "3/1", "4/1", "9/1" }, busy:eval("table.sort(done) return done"))
    end)

    it("keeps the job of a reserve that cannot be recalled, when it gives back another of the same turn", function()
      other:eval("queue, taken = node:queue('q'), 0 queue:on('remove', function() taken = taken + 1 end)")
      busy:eval([[
        local queue, gate = node:queue("q", { visibility = 600 }), holt.channel(1)
        assert(queue:push(1, 2, 3, 4))
        begun, done = 0, {}
        queue:work({ workers = 2 }, function(n)
          begun = begun + 1
          if begun == 2 then
            holt.go(function()
              gate:close()
              holt.go(compute_until, "go")
            end)
          end
          gate:receive()
          done[#done + 1] = n
          queue.recall_after = n ~= 2 and 0.2
        end)]])
      other:wait_for("taken == 4 and queue:size() > 0")
      local returned = other:eval([[
        local jobs = queue:reserve_many(2)
        for _, job in ipairs(jobs) do assert(job:ack()) end
        return #jobs]])
      test.write("go", "")
      busy:wait_for("#done > 2")
      assert.same({ 1, 3 }, { returned, busy:eval("#done") })
    end)

    it("gives back all jobs of a batch that it cannot begin, untried", function()
      other:eval("queue, taken = node:queue('q'), 0 queue:on('remove', function() taken = taken + 1 end)")
      busy:eval([[
        local queue = node:queue("q")
        assert(queue:push(1, 2, 3))
        holt.after(0.1, function()
          holt.go(function() queue:reserve_many(3, { wait = 600, visibility = 600 }) end)
          holt.go(compute_until, "go")
        end)]])
      other:wait_for("taken == 3 and queue:size() == 3")
      assert.same({ 1, 1, 1 }, other:eval("local j = queue:reserve_many(3) return { j[1].attempts, j[2].attempts, j[3].attempts }"))
      test.write("go", "")
    end)
  end)
end

describe("a job that makes several C calls, each a quarter of its lease, keeps that lease and its lock #slow", function()
  -- The cluster of the busy node, and that of a second node. All roles run at the same time.
  local ROLES = {
    follower = { "members = 2, election_timeout = 3, can_lead = false", "members = 2, election_timeout = 3" },
    leader = { "members = 2, election_timeout = 3", "members = 2, election_timeout = 3, can_lead = false" },
    client = { "client = true", "members = 1" },
    single = { "members = 1" },
  }

  it("at a follower, a leader, a client and a single member with a disk", function()
    local nodes, held = {}, {}
    for role, clusters in pairs(ROLES) do
      local other = clusters[2] and start(role .. "-other", clusters[2])
      local flags = role == "single" and { "--data=" .. test.folder() .. "/single" } or nil
      nodes[role] = test.start { name = role, script = START:format(clusters[1], test.folder()), connect = { other },
        listen = role ~= "client" and nil, flags = flags }
    end
    for _, node in pairs(nodes) do
      node:eval([[assert(node:ready(600))
        local queue = node:queue("q", { visibility = 4, attempts = 1 })
        queue:work(function(_, job)
          local lock <close> = assert(node:lock("door", { ttl = 4 }))
          for _ = 1, 7 do os.execute("sleep 1") end
          print(("held %s %s"):format(job:is_held(), lock:is_held()))
        end)
        assert(queue:put(1, { delay = 0.5 }))]], 60)
    end
    for role, node in pairs(nodes) do
      held[role] = node:wait_output("held (%a+ %a+)", 60)
    end
    assert.same({ follower = "true true", leader = "true true", client = "true true", single = "true true" }, held)
  end)
end)

describe("a process that computes", function()
  local node

  before_each(function()
    node = start("n", "members = 1")
    node:eval("assert(node:ready(600))")
  end)

  it("ends a job at its time-out, and goes on", function()
    test.expect_error("did not end within")
    node:eval([[
      queue = node:queue("q", { attempts = 1, timeout = 0.2 })
      queue:work(function() compute_until("never") end)
      assert(queue:put(1, { id = "endless" }))]])
    assert.matches("did not end within 0.2 s", node:wait_for("queue:get('endless').error"))
    assert.equal(0, (node:stop()))
  end)

  it("still gets a job while a task computes in long pieces", function()
    node:eval([[
      local queue = node:queue("q")
      assert(queue:put(1))
      queue:work(function(_, job) attempts = job.attempts end)
      holt.go(function()
        while not attempts do
          local ends = holt.now() + 0.3
          repeat until holt.now() > ends
          holt.sleep(0)
        end
        print("attempt " .. attempts)
      end)]])
    assert.equal("1", node:wait_output("attempt (%d+)"))
  end)

  -- The watchdog turns the loop after each call, and that turn takes all timers that are due.
  it("applies writes between the long calls of C that a task makes", function()
    node:eval([[
      local heard
      node:map("m"):on("expire", function(key) heard = key end)
      assert(node:map("m"):set("brief", 1, { ttl = 0.05 }))
      holt.go(function()
        for _ = 1, 10 do
          os.execute(heard and "true" or "sleep 0.3")
          holt.sleep(0)
        end
        print("heard " .. tostring(heard) .. ".")
      end)]])
    assert.equal("brief", node:wait_output("heard (%a+)%."))
  end)

  it("says how many failures its log has left out, also at holt.exit", function()
    node:eval([[
      local queue = node:queue("q", { backoff = 0 })
      queue:work(function(_, job) return job.attempts == 4 and holt.exit(0) or nil, "no" end)
      holt.after(0.1, function() queue:put(1) end)]])
    assert.equal(0, (node:wait()))
    assert.matches("queue 'q': 2 more failed attempts were left out", node:output())
  end)
end)
