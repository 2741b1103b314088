-- What a gateway needs: objects of unknown kind, batches of jobs, and leases that another process finishes.
local cluster = require("spec.helper.cluster")

for _, place in ipairs { "member", "client" } do
  describe("a script at a " .. place, function()
    local member, node
    cluster.guard(before_each, after_each)
    before_each(function()
      local members = cluster.start(3)
      member, node = members[1], place == "client" and cluster.client("c") or members[2]
    end)

    it("opens an object with its stored codecs, or gets its own handle", function()
      assert(member:map("m", { codec = "json", key_codec = "raw" }):set("k", { 1 }))
      local handle <close>, is_new = node:object("m")
      assert.same({ "map", true, { 1 } }, { handle.kind, is_new, (handle:get("k", { linearizable = true })) })
      assert.same({ true, false }, { rawequal(member:map("m"), (member:object("m"))), (select(2, member:object("m"))) })
      assert.equal("wrong_kind", select(2, node:object("m", { kinds = { "queue" } })).code)
      assert.equal("not_found", select(2, node:object("none")).code)
      assert.is_true(node:destroy("m"))
      assert.same({}, node:objects())
    end)

    it("steers a queue whose codec it lacks, and writes no value to it", function()
      assert(member:queue("q", { codec = { id = 200, encode = tostring, decode = tonumber } }):put(7, { id = "a", key = "k" }))
      assert.equal("unsupported", select(2, node:object("q")).code)
      local queue <close> = assert(node:object("q", { any_codec = true }))
      local job = queue:get("a", { or_bytes = true })
      assert.same({ "7", job.number, "codec" }, { job.body, queue:first_of("k"), select(2, queue:put(8)).code })
      assert.same({ "q", 1 }, { node:queues()[1].name, node:queues()[1].ready })
      assert.is_true(queue:cancel("a"))
    end)

    it("reserves a batch, whose jobs another node finishes in one transaction", function()
      assert(member:queue("q"):push(1, 2, 3, 4))
      local leases, queue, jobs = {}, member:queue("q"), {}
      for i, job in ipairs(node:queue("q"):reserve_many(3, { visibility = 600 })) do
        assert.equal(i, job.body)
        leases[i] = job:detach()
      end
      node:close()
      for i, lease in ipairs(leases) do
        jobs[i] = assert(queue:attach(lease))
      end
      assert(member:txn(function(t)
        t:ack(jobs[1])
        t:nack(jobs[2], { delay = 600, error = "later" })
        t:extend(jobs[3], 900)
      end))
      local counts = queue:counts()
      assert.same({ 1, 1, 1, "later" }, { counts.ready, counts.leased, counts.delayed, counts.last_error })
      assert.is_true(queue:get(jobs[3].id).lease > 600)
      assert.same({ false, true }, { queue:attach(leases[1]):confirm(), (jobs[3]:confirm()) })
      assert.is_true(select(2, queue:attach(leases[1]):ack()).is_lost)
      assert.equal("invalid", select(2, member:queue("other"):attach(leases[3])).code)
      assert(jobs[3]:give_back())
      assert.equal(0, queue:get(jobs[3].id).attempts)
    end)

    it("leaves a lock to another node", function()
      local lease = assert(node:lock("door", { ttl = 600 })):detach()
      node:close()
      assert.equal("locked", select(2, member:lock("door", { try = true })).code)
      assert.is_true(member:extend_lock("door", lease, 600))
      assert.is_true(member:release_lock("door", lease))
      assert.is_false(member:release_lock("door", lease))
      assert.equal("invalid", select(2, member:release_lock("gate", lease)).code)
    end)
  end)
end
