--- Data folders as earlier versions wrote them: spec/formats/N.tar.xz, made by spec/formats/write.lua.
-- Tags: sample=7
local holt = require("holt")
local nodes = require("holt.test")

local function unpack_folder(format, name)
  local folder = nodes.folder() .. "/" .. name
  assert(os.execute(("mkdir %s && tar -xJf spec/formats/%d.tar.xz -C %s"):format(folder, format, folder)))
  return folder
end

local function open(folder)
  local node = holt.node({ name = "keeper", data = folder, cluster = { name = "shop", members = 1 } })
  assert(node:ready(20))
  return node
end

describe("a data folder of format", function()
  for _, format in ipairs({ 1, 2, 3, 4, 5, 6, 7, 8, 9 }) do
    describe(tostring(format), function()
      local original, node
      lazy_setup(function()
        original = unpack_folder(format, "format-" .. format)
      end)
      before_each(function()
        local copy = original .. "-copy"
        assert(os.execute(("rm -rf %s && cp -Rp %s %s"):format(copy, original, copy)))
        node = open(copy)
      end)
      after_each(function()
        node:close()
      end)

      it("opens with every object as it was", function()
        local stock = node:map("stock")
        assert.equal(format == 1 and 60 or 61, stock:size())
        assert.is_nil(stock:get("item7"))
        assert.is_true(stock:get("last"))
        for i = 1, 60 do
          if i ~= 7 then
            assert.same({ count = i, tags = { "a", "b" } }, stock:get("item" .. i))
          end
        end
        assert.equal("iron", node:queue("jobs"):pop())
        assert.equal("fold", node:queue("jobs"):pop())
        assert.same({ owner = "ada", balance = 9007199254740993 }, node:record("account"):get_all())
        assert.is_true(stock:set("new", 1))
      end)

      it("goes on with jobs, locks, counters and entries that end", function()
        if format == 1 then -- has none of them: new ones begin
          assert.is_true(node:queue("mail"):put("letter"))
          assert.equal(1, node:counter("hits"):add())
          assert(node:lock("door")):close()
          return
        end
        local mail = node:queue("mail", { attempts = 1 })
        assert.same({ false, 1 }, { mail:put("letter 2", { id = "m2" }) })
        local letter = assert(node:queue("mail.dead"):reserve())
        assert.same({ "letter 4", "mail", "no such street" }, { letter.body, letter.from, letter.error })
        for i = 1, 3 do
          local job = assert(mail:reserve())
          assert.same({ "letter " .. i, "ada" }, { job.body, job.key })
          assert.is_nil(mail:reserve()) -- the next one of its key waits, and one is late
          assert(job:ack())
        end
        assert.is_true(node:map("sessions"):ttl_of("ada") > 9e8)
        assert.equal(43, node:counter("hits"):add())
        local lock <close> = assert(node:lock("door"))
        assert.equal("fenced", select(2, node:map("stock"):set("fenced", 1, { fence = 1 })).code)
        assert.is_true(node:map("stock"):set("fenced", 1, { fence = lock.fence }))
      end)

      it("puts a job that failed behind the others, as its log says or from now on", function()
        local hooks = node:queue("hooks")
        if format < 5 then
          nodes.wait_until("the member has raised the version", function()
            assert(hooks:clear() ~= nil and hooks:put("down") and hooks:put("up") and hooks:reserve():nack({ delay = 0 }))
            return hooks:peek() == "up"
          end)
        end
        assert.same({ "up", "down" }, hooks:export().items)
      end)

      if format >= 5 then
        it("keeps stored options, pauses, results and tenants", function()
          assert.same({ rate = 2.5, attempts = 3 }, node:queue("texts"):options())
          assert.is_true(node:queue("texts"):counts().resumes_in > 9e8)
          assert.same({ true, 42 }, { node:queue("reports"):result("1") })
          assert.same({ false, "no data" }, { node:queue("reports"):result(1) })
          local renders, pages = node:queue("renders"), {}
          for job in function() return renders:reserve() end do
            pages[#pages + 1] = job.tenant .. " " .. job.body
          end
          assert.same({ "acme page 1", "globex page 3", "acme page 2" }, pages) -- initech is paused
        end)
      end

      if format >= 6 then
        it("keeps the limit of a snooze", function()
          assert.equal("nap", node:queue("naps"):reserve({ wait = 20 }).body)
        end)
      end

      it("keeps no idle lock, no destroyed object, and no removed initial key", function()
        for _, object in ipairs(node:objects()) do
          assert.is_nil(({ ["lock:door"] = true, scratch = true })[object.name], object.name)
        end
        local vouchers = node:map("vouchers", { initial = { welcome = 50, spring = 10, summer = 5 } })
        assert(vouchers:ready(20))
        local expected = { welcome = format < 4 and 50 or nil, spring = 10, summer = 5 }
        assert.same(expected, vouchers:get_all({ "welcome", "spring", "summer" }))
        local stock = node:map("stock", { initial = { item7 = "again", item99 = "new" } })
        assert(stock:ready(20))
        assert.equal("new", stock:get("item99"))
        if format == 1 then -- its log has the removal, behind the last snapshot
          assert.is_nil(stock:get("item7"))
        end
      end)

      if format >= 6 then
        it("opens with the proofs, earlier schemas, filters and counts of a journal", function()
          local log, numbers, gap = assert(node:journal("sales")), {}, nil
          for entry in log:read({ filter = { "Sale", "Refund" } }) do
            assert.is_true(entry.proven)
            numbers[#numbers + 1] = entry.payload.n
          end
          assert.same({ 16, 17, 18, 19, 20 }, numbers)
          assert.equal(5, log:stats().unshared)
          log.events:on("gap", function(told) gap = told.cursor end)
          local late <close> = log:read({ cursor = "late", filter = "Sale" })
          for n = 16, 19 do
            assert.equal(n, late().payload.n)
          end
          assert.equal("timeout", select(2, late:next({ timeout = 0.01 })).code)
          assert.equal("late", gap)
        end)
      end

      it("opens with its journal, every entry and cursor in place", function()
        local log = assert(node:journal("orders", { codec = "json" }))
        local numbers = {}
        for entry in log:read({}) do
          numbers[#numbers + 1] = entry.name == "Ordered" and entry.payload.number or nil
        end
        assert.equal(20, #numbers)
        assert.equal(20, numbers[20])
        local next_entry = log:read({ cursor = "bills" })
        assert.equal(5, next_entry().payload.number) -- the reader stopped in the middle of it
        assert.is_truthy(log:emit("Ordered", { number = 21 }))
      end)
    end)
  end
end)

for _, case in ipairs({ { 6, "snapshot" }, { 6, "log" }, { 7, "snapshot" }, { 7, "log" }, { 8, "snapshot" }, { 8, "log" },
  { 9, "snapshot" }, { 9, "log" } }) do
  local format, source = case[1], case[2]
  describe(("the %s of format %d%s"):format(source, format, format >= 7 and " #slow" or ""), function()
    local place = source .. "-"
    local node, notes
    lazy_setup(function()
      node = open(unpack_folder(format, source .. "-" .. format))
      notes = node:map(place .. "notes")
    end)
    lazy_teardown(function()
      node:close()
    end)

    it("keeps what a script has declared, so that only a changed option replaces an operator's", function()
      for _, name in ipairs({ "declared", "declared-copy" }) do
        local queue = node:queue(place .. name, { attempts = 5, rate = 8 })
        assert(queue:ready(20))
        assert.same({ attempts = 9, rate = 8 }, queue:options())
      end
    end)

    it("holds the key of a canceled job until its worker reports", function()
      local queue = node:queue(place .. "holds")
      assert.is_nil(queue:get("c"))
      assert.is_nil(queue:reserve())
      assert.is_falsy(assert(queue:attach(notes:get("lease"))):ack())
      assert.equal("next", queue:reserve().body)
    end)

    it("keeps the ids of a retried job, a dead letter and an imported job", function()
      local queue = node:queue(place .. "letters", { attempts = 1 })
      local job = assert(queue:reserve())
      assert.same({ "retried", notes:get("retried").id }, { job.body, job.id })
      assert.is_nil(queue:reserve())
      assert.equal(1, queue:retry({ id = notes:get("stays").number }))
      job = assert(queue:reserve())
      assert.same({ "stays", notes:get("stays").id }, { job.body, job.id })
      local imported = assert(node:queue(place .. "imported"):reserve_many(2))
      assert.same({ 1, "exported", notes:get("exported") }, { #imported, imported[1].body, imported[1].id })
    end)

    it("keeps batches of puts, leases and acknowledgements, and a snooze", function()
      local queue = node:queue(place .. "batches")
      for i = 1, 3 do
        assert.same({ true, 10 * i }, { queue:result("b" .. i) })
      end
      local listed = {}
      for job in queue:jobs({ tenant = "acme" }) do
        listed[#listed + 1] = job.body .. " " .. job.state
      end
      assert.same({ "4 leased", "5 ready", "6 ready" }, listed)
      assert.equal("nap", node:queue(place .. "naps"):reserve({ wait = 20 }).body)
    end)

    it("has only the transactions whose range was unchanged", function()
      assert.same({ 1, 21 }, node:queue(place .. "sums"):export().items)
    end)

    it("has open runs that go on with their input, records and signals", function()
      local flow <close> = node:workflow(place .. "runs", function(w, input)
        local first = w:step("first", function() return "repeated" end)
        w:wait("go", { at = 1e10 })
        local seen = { input, first }
        for i = 1, 3 do
          table.insert(seen, (select(2, w:wait("note " .. i, "note"))))
        end
        return seen
      end)
      for _, size in ipairs({ 1, 5000 }) do
        local id = "r" .. size
        assert(flow:signal(id, "note", "twice", { id = "once" }))
        assert(flow:signal(id, "note", "c"))
        assert(flow:signal(id, "go"))
        assert.same({ true, { ("x"):rep(size), "recorded", "a", "b", "c" } }, { flow:result(id, { wait = 20 }) })
      end
    end)

    it("has a misfit that keeps its key, and none that fitting code has taken", function()
      local order = {}
      assert.equal(1, node:queue("workflow." .. place .. "misfits.jobs"):counts().dead)
      assert.equal("key", node:workflow(place .. "misfits"):get("later").held_by.kind)
      local flow <close> = node:workflow(place .. "misfits", function(w)
        local charge = w:step("charge", function() return "new" end)
        w:wait("go")
        w:step("last", function() table.insert(order, w.id .. " " .. charge) end)
      end)
      assert(flow:result("later", { wait = 20 }))
      assert.same({ "parked recorded", "later new" }, order)
    end)

    it("keeps the attempts of a job that a run owns, and holds its dead letter", function()
      assert(node:queue(place .. "prints"):reserve():nack({ error = "no paper" }))
      assert.equal(2, node:queue(place .. "prints.dead"):counts().delayed)
    end)

    if format >= 7 then
      it("keeps the holder of a lock, and its leased waiter", function()
        assert.is_true(node:release_lock(place .. "gate", notes:get("gate")))
        assert.same({ "keeper" }, node:holders(place .. "gate")) -- The lock has passed to the waiter.
      end)
    end

    if format >= 8 then
      it("has the value of an update that took a turn, with the time to live that it kept", function()
        assert.equal(21, node:map(place .. "turns"):get("k"))
        assert.is_true(node:map(place .. "turns"):ttl_of("k") > 9e8)
      end)
    end

    if format >= 9 then
      it("has entries that end with their lock, and the bound of a queue", function()
        local guests = node:map(place .. "guests")
        assert.same({ 1, 2 }, { guests:get("ada"), (guests:get("bob")) })
        assert(node:release_lock(place .. "host", (guests:get("receipt"))))
        nodes.wait_until(function() return guests:size() == 1 end)
        assert.equal("full", select(2, node:queue(place .. "clips"):put(3)).code)
      end)
    end

    if format >= 8 and source == "log" then
      it("has the puts that shared an entry of the log", function()
        assert.same({ 0, 1, 2, 3, 4, 5 }, node:queue(place .. "together"):export().items)
      end)
    end

    it("gives one reply for each purged job", function()
      assert.equal(0, node:queue(place .. "purged"):size())
      assert.equal(1000, node:queue(place .. "replies"):size())
    end)
  end)
end
