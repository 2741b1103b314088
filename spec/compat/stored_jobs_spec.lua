--- Open jobs and detached leases of each release: spec/formats/jobs.
-- Tags: sample=3
local formats = require("spec.helper.formats")

local function replies_of(node, name)
  local list = {}
  for _, reply in node:queue(name .. ".replies"):pairs() do
    list[#list + 1] = reply.id .. " " .. reply.state
  end
  table.sort(list)
  return list
end

formats.each("jobs", "the open jobs of release %s", function(stored)
  it("have their states, and end with their results and replies", function()
    local node <close> = stored:member("keeper")
    local queue = node:queue("finished")
    for _, state in ipairs({ "leased", "dead", "waiting", "delayed" }) do
      assert.equal(state, queue:get(state).state)
    end
    assert(assert(queue:attach((node:map("notes"):get("finished")))):ack({ result = "first" }))
    assert(queue:cancel("delayed"))
    assert.equal(2, (node:queue("finished.dead"):retry()))
    local bodies = {}
    for i, job in ipairs(assert(queue:reserve_many(9))) do
      bodies[i] = job.body
      assert(job:ack({ result = "later" }))
    end
    assert.same({ "waiting", "dead", "nameless" }, bodies)
    assert.same({ true, "first" }, { queue:result("leased") })
    assert.same({ true, "later" }, { queue:result("dead") })
    assert.same({ "2 failed", "dead failed", "delayed failed", "leased done", "waiting done" }, replies_of(node, "finished"))
  end)

  it("reply at a purge, and hold their key after a cancel until the worker reports", function()
    local node <close> = stored:member("keeper")
    assert(node:queue("purged"):clear())
    assert.same({ "2 failed", "dead failed", "delayed failed", "leased failed", "waiting failed" }, replies_of(node, "purged"))

    local queue = node:queue("canceled")
    local job = assert(queue:attach((node:map("notes"):get("canceled"))))
    assert(queue:cancel("leased"))
    assert.is_nil((queue:reserve()))
    assert.is_falsy((job:ack()))
    assert.equal("waiting", queue:reserve().id)
  end)

  if stored:since("0.4") then
    it("keep their id and key, and a detached lock is released by its text", function()
      local node <close> = stored:member("keeper")
      local notes = node:map("notes")
      local job = assert(node:queue("codes"):reserve())
      assert.equal(notes:get("job").id, job.id)
      if stored:since("0.5") then
        assert.equal(notes:get("job").unique_key, job.unique_key)
      end
      assert.same({ "keeper" }, (node:holders("door")))
      assert.is_true((node:release_lock("door", (notes:get("door")))))
      assert(node:lock("door")):close()
    end)
  end
end)
