-- The ids and keys of jobs and runs whose transaction acknowledges a job, or belongs to a run.
-- Other systems remember these keys. The fixed values come from a separate implementation in Python, and must never change.
local flows = require("spec.helper.flows")

local SCRIPT = [[
  input, out, more = node:queue("in"), node:queue("out"), node:queue("more")
  OWN_ID = "00000000-401f-8000-8000-000000000000"
  function take(id)
    assert(input:put("parent", { id = id, remember = 0 }))
    return assert(input:reserve())
  end
  -- Acknowledge the job after `f`, which returns a table of receipts. Returns their ids.
  function ids_after(job, f)
    local _, receipts = assert(node:txn(function(t)
      local receipts = f(t)
      t:ack(job)
      return receipts
    end))
    local ids = {}
    for name, receipt in pairs(receipts) do
      ids[name] = receipt.id
    end
    return ids
  end
  function id_after(job, body)
    return ids_after(job, function(t) return { t:put(out, body or "child") } end)[1]
  end]]
local AFTER_OWN_ID = "6a287da7-401f-849c-82da-6aec53936aab"

for place, simulate in pairs { member = flows.at_member, ["client #slow"] = flows.at_client } do
  local function check(code, f)
    simulate(SCRIPT .. "\n" .. code, function(s, at)
      f(function(text) return s:eval(at, text) end, s, at)
    end)
  end

  describe("a follow-up job at a " .. place, function()
    it("derives its id from the acknowledged job and the queue, whatever its body and options", function()
      check("", function(eval)
        assert.equal(AFTER_OWN_ID, eval("id_after(take(OWN_ID))"))
        assert.same({ AFTER_OWN_ID, true }, { eval("local job = assert(out:reserve()) return job.id, job:ack()") })
        assert.same({ id = AFTER_OWN_ID, number = 2, is_duplicate = false }, eval([[
          local job = take(OWN_ID)
          return select(2, assert(node:txn(function(t)
            t:ack(job)
            t:put(out, "named", { id = "x" })
            return t:put(out, { at = node:time() }, { tenant = "ada", priority = 3, expires = 60 })
          end)))]]))
      end)
    end)

    it("is told from others of its queue by its body, and from equal ones by a count, in any order", function()
      check([[
        function fan(...)
          local names = { ... }
          return ids_after(take(OWN_ID), function(t)
            local receipts = { only = t:put(out, "a") }
            for _, name in ipairs(names) do
              receipts[name] = t:put(more, name:sub(1, 1), { key = name })
            end
            return receipts
          end)
        end]], function(eval)
        local expected = { only = AFTER_OWN_ID, a1 = "fdf2887b-401f-83a1-8906-c2f19c4b64b0", a2 = "6a670c78-401f-86a7-8c1a-e0a80fa25747",
          b = "8cb8fa31-401f-8fd5-8311-2a20f4549bf8" }
        assert.same(expected, eval("fan('a1', 'a2', 'b')"))
        assert.equal(3, eval("more:size()"))
        assert.same(expected, eval("fan('b', 'a2', 'a1')"))
      end)
    end)

    it("gets an id of its own in a fan-out of equal bodies", function()
      check("", function(eval)
        eval("ids_after(take(), function(t) for _ = 1, 100 do t:put(out, 'same') end return {} end)")
        assert.equal(100, eval("out:size()"))
      end)
    end)

    it("keeps its id with a codec that writes equal bodies differently", function()
      check([[
        local padding = ""
        local function encode(value)
          padding = padding .. " "
          return holt.json.encode(value) .. padding
        end
        padded = node:queue("padded", { codec = { encode = encode, decode = holt.json.decode } })
        function fan()
          return ids_after(take(OWN_ID), function(t) return { t:put(padded, { to = { "ada" } }), t:put(padded, { to = { "bob" } }) } end)
        end]], function(eval)
        local ids = eval("fan()")
        assert.matches("^%x+%-401f%-8", ids[1])
        assert.are_not.equal(ids[1], ids[2])
        assert.same(ids, eval("fan()"))
      end)
    end)

    it("gets a new id when a script uses the id of its parent again", function()
      check("", function(eval)
        assert.are_not.equal("bd93f8de-401f-89bc-87d0-9053e6e89c5b", eval("id_after(take('ada'))"))
        assert.equal("bd93f8de-401f-89bc-87d0-9053e6e89c5b", eval("id_after(take('ada'))"))
        assert.equal(2, eval("out:size()"))
      end)
    end)

    it("keeps its id when its parent is imported, also after a retry from the dead letters", function()
      check("", function(eval)
        eval("assert(input:put('a')) saved = assert(input:export())")
        local id = eval("id_after(assert(input:reserve()))")
        assert.matches("^%x+%-401f%-8", id)
        eval("assert(input:import(saved)) assert(assert(input:reserve()):fail('no')) assert(node:queue('in.dead'):retry())")
        assert.equal(id, eval("id_after(assert(input:reserve()))"))
      end)
    end)

    it("derives its id from several acknowledged jobs, in any order", function()
      check([[
        function merge(first, second)
          local other = take(first)
          return ids_after(take(second), function(t) t:ack(other) return { t:put(out, "merged") } end)[1]
        end
        OTHER_ID = OWN_ID:gsub("0$", "1")]], function(eval)
        local id = eval("merge(OWN_ID, OTHER_ID)")
        assert.are_not.equal(AFTER_OWN_ID, id)
        assert.equal(id, eval("merge(OTHER_ID, OWN_ID)"))
      end)
    end)

    it("has a number as its id if the job is not acknowledged, and may come again", function()
      check("", function(eval)
        assert.same({ "0", "1", "2", "3" }, eval([[
          local ids = {}
          for i, method in ipairs { "extend", "nack", "snooze", "fail" } do
            local job = take()
            local _, receipt = assert(node:txn(function(t)
              t[method](t, job, ({ snooze = 60, fail = "no" })[method])
              return t:put(out, method)
            end))
            ids[i] = receipt.id
          end
          return ids]]))
      end)
    end)

    it("is found by the id and the number of its receipt", function()
      check("kept = node:queue('kept', { keep = 60 })", function(eval)
        assert.same({ "a", "a", "done", "done" }, eval([[
          local job = take()
          local _, receipt = assert(node:txn(function(t) t:ack(job) return t:put(kept, "a") end))
          local found = { kept:get(receipt.id).body, kept:get(receipt.number).body }
          assert(assert(kept:reserve()):ack { result = "done" })
          found[3] = select(2, kept:result(receipt.id))
          found[4] = select(2, kept:result(receipt.number))
          return found]]))
      end)
    end)

    it("derives its id from the step in w:txn, and from the item in collect", function()
      check([[
        local child = node:workflow("child", function() end)
        local function collect(t, outcome) t:put(out, outcome.item) end
        flow = node:workflow("flow", function(w)
          w:txn("book", function(t) t:put(out, "booked") end)
          w:each("all", child, { "first", "second" }, { collect = collect })
          w:each("named", child, { "y", "x" }, { collect = collect, id = function(item) return item end })
        end)]], function(eval, s, at)
        eval("assert(flow:start('r', nil, { key_seed = 'k' }))")
        flows.await(s, at, "r", "done")
        assert.same({
          booked = "b4b18239-401f-8042-855f-b8eed84a028c",
          first = "e8d0c81c-401f-85e1-8577-6059da327cd8",
          second = "4cecda0b-401f-8c29-8a48-bc44ea97b050",
          x = "20da8f24-401f-833c-8c20-4d31fbae0dad",
          y = "9c1f556a-401f-80bd-8130-f54635c2f1f8",
        }, eval("local ids = {} for job in out:jobs() do ids[job.body] = job.id end return ids"))
      end)
    end)

    it("is enqueued for each item of a collect, also if a later item gets the id of a child that has expired", function()
      check([[
        local child = node:workflow("child", { keep = 1 }, function(w, item) w:sleep("rest", item == "slow" and 5 or 0) end)
        local function collect(t, outcome) t:put(out, outcome.error or outcome.item) end
        flow = node:workflow("flow", function(w)
          w:each("all", child, { "ada", "slow", "ada" }, { collect = collect, limit = 1, id = function(item) return item end })
        end)]], function(eval, s, at)
        eval("assert(flow:start('r'))")
        flows.await(s, at, "r", "done")
        assert.same({ "ada", "slow", "ada" }, eval("local list = {} for job in out:jobs() do list[#list + 1] = job.body end return list"))
      end)
    end)
  end)

  describe("a follow-up run at a " .. place, function()
    it("derives its keys from the acknowledged job, and gets the signal of its transaction", function()
      check([[
        flow = node:workflow("flow", function(w, text)
          return { w:step("s", function(step) return step.key end), #text, (select(2, w:wait("go"))) }
        end)]], function(eval, s, at)
        eval("ids_after(take(OWN_ID), function(t) t:start(flow, 'r', ('x'):rep(2000)) t:signal(flow, 'r', 'go', 7) return {} end)")
        assert.same({ "7147fc5c842024eb4f4664c026f21252", 2000, 7 }, flows.await(s, at, "r", "done").result)
      end)
    end)
  end)
end
