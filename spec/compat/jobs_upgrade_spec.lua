-- Jobs in every state, while the members of the last release are replaced one by one. There is a client of each release.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { request_timeout = 30, cluster = CLUSTER }
  local FRESH = { linearizable = true }

  local function open(name)
    return node:queue(name, { attempts = 1, keep = 3600, visibility = 3600 }), node:queue(name .. ".replies")
  end

  local function told(replies)
    local list = {}
    for _, reply in replies:pairs(FRESH) do
      table.insert(list, reply.id .. " " .. reply.state)
    end
    table.sort(list)
    return list
  end

  -- Leaves a job in each state, and returns the lease.
  function begin(name)
    local queue, replies = open(name)
    assert(node:txn(function(t)
      t:put(queue, "leased", { id = "leased", key = "k", tenant = "t", reply = replies })
      t:put(queue, "dead", { id = "dead", tenant = "t", reply = replies })
      t:put(queue, "nameless", { tenant = "t", reply = replies })
    end))
    local jobs = assert(queue:reserve_many(3))
    assert(jobs[2]:nack { error = "no" })
    assert(jobs[3]:fail("never"))
    assert(queue:put("waiting", { id = "waiting", key = "k", tenant = "t", reply = replies }))
    assert(queue:put("delayed", { id = "delayed", delay = 3600, reply = replies }))
    return jobs[1]:detach()
  end

  function finish(name, lease)
    local queue, replies = open(name)
    local seen, ledger = { states = {}, bodies = {} }, node:map("ledger")
    for i, id in ipairs { "leased", "dead", "waiting", "delayed" } do
      seen.states[i] = assert(queue:get(id, FRESH)).state
    end
    assert(assert(queue:attach(lease)):ack { result = "first" })
    assert(queue:cancel("delayed"))
    seen.retried = assert(node:queue(name .. ".dead"):retry())
    local jobs = assert(queue:reserve_many(9))
    assert(node:txn(function(t)
      assert(t:pairs(ledger, { prefix = name .. "/" })() == nil)
      for i, job in ipairs(jobs) do
        seen.bodies[i] = job.body
        t:set(ledger, name .. "/" .. job.id, true)
        t:ack(job, { result = "later" })
      end
    end))
    seen.results = { select(2, queue:result("leased")), select(2, queue:result("dead")), (queue:result("delayed")) }
    seen.replies, seen.left = told(replies), #(queue:export().jobs or {})
    return seen
  end

  function purge(name)
    local queue, replies = open(name)
    assert(queue:clear())
    return told(replies)
  end

  -- Returns what a reserve gets after the cancel of the running job, and what it gets after that job's worker has let go.
  function cancel(name, lease)
    local queue = open(name)
    local job = assert(queue:attach(lease))
    assert(queue:cancel("leased"))
    local early = queue:reserve()
    assert(not job:ack())
    return { early = early and early.id, late = (queue:reserve() or {}).id }
  end

  function retry(name)
    local queue, ids = open(name), {}
    assert(node:queue(name .. ".dead"):retry())
    for _, job in ipairs(assert(queue:reserve_many(9))) do
      ids[job.body] = { job.id, job.number }
    end
    return ids
  end
]]

local FINISHED = {
  states = { "leased", "dead", "waiting", "delayed" },
  retried = 2,
  bodies = { "waiting", "dead", "nameless" },
  results = { "first", "later", false },
  replies = { "2 failed", "dead failed", "delayed failed", "leased done", "waiting done" },
  left = 0,
}
local PURGED = { "2 failed", "dead failed", "delayed failed", "leased failed", "waiting failed" }

local function begin(node, name)
  return { name = name, lease = node:eval(("return begin(%q)"):format(name), 60) }
end

local function call(node, action, queue)
  return (node:eval(("return %s(%q, %q)"):format(action, queue.name, queue.lease), 60))
end

local function await_one_state(members)
  test.wait_until("the members have one state", function()
    local hashes = {}
    for i, member in ipairs(members) do
      hashes[i] = member:eval("assert(node:barrier(30)) return node:status().state_hash", 60)
    end
    return hashes[1] == hashes[2] and hashes[2] == hashes[3]
  end)
end

describe("open jobs", function()
  releases.one("HOLT_OLD", "outlast a rolling upgrade, and then end by the rules of this release for each client", function(OLD, NEW)
    local members, clients, left_open = {}, {}, {}
    local member_script = test.write("member.lua", (SCRIPT:gsub("CLUSTER", "{ members = 3, election_timeout = 0.5 }")))
    local client_script = test.write("client.lua", (SCRIPT:gsub("CLUSTER", "{ client = true }")))
    test.executable = OLD
    for i = 1, 3 do
      members[i] = test.run(member_script,
        { name = "m" .. i, connect = { members[1], members[2] }, options = { data = test.folder() .. "/m" .. i } })
    end
    for i, program in ipairs { OLD, NEW } do
      test.executable = program
      clients[i] = test.run(client_script, { name = "c" .. i, client = true, connect = members[1] })
      clients[i]:wait_for("node:ready(1)")
    end
    local callers = { clients[1], clients[2], members[1], members[3] }

    -- The clients can reach only the member `via`.
    local function round(label, via, leader)
      test.group(members):wait_for("node:barrier(1)")
      leader:wait_for("node:transfer(node.name)")
      for _, client in ipairs(clients) do
        client:heal()
        for _, member in ipairs(members) do
          if member ~= via then
            client:cut(member)
          end
        end
      end
      test.group(clients):wait_for(("node:barrier(1) and node:status().cluster.via == %q"):format(via.name), 60)
      for i, caller in ipairs(callers) do
        local prefix, other = ("%s-%s-"):format(label, caller.name), callers[i % #callers + 1]
        assert.same(FINISHED, call(other, "finish", begin(caller, prefix .. "now")), prefix)
        for _, action in ipairs { "purge", "cancel", "retry" } do -- Members of both releases must apply these alike.
          call(other, action, begin(caller, prefix .. action))
        end
        table.insert(left_open, { caller = other, finish = begin(caller, prefix .. "1"), purge = begin(caller, prefix .. "2"),
          cancel = begin(caller, prefix .. "3") })
      end
      await_one_state(members)
    end

    local function upgrade(member)
      assert.equal(0, member:stop())
      member:restart()
    end

    round("old", members[1], members[1])
    upgrade(members[1])
    round("one-new", members[1], members[3])
    upgrade(members[2])
    round("one-old", members[3], members[2])
    upgrade(members[3])
    local probes = 0
    test.wait_until("the members have agreed on the new rules", function()
      probes = probes + 1
      return #call(members[1], "purge", begin(members[1], "probe-" .. probes)) == #PURGED
    end)
    round("new", members[3], members[1])

    for _, open in ipairs(left_open) do
      assert.same(FINISHED, call(open.caller, "finish", open.finish), open.finish.name)
      assert.same(PURGED, call(open.caller, "purge", open.purge), open.purge.name)
      assert.same({ late = "waiting" }, call(open.caller, "cancel", open.cancel), open.cancel.name)
    end
    for _, caller in ipairs(callers) do
      assert.same({ dead = { "dead", 1 }, nameless = { "2", 2 } }, call(caller, "retry", begin(caller, "last-" .. caller.name)))
    end

    members[2]:kill() -- It replays entries of both versions.
    members[2]:restart()
    await_one_state(members)
  end)
end)
