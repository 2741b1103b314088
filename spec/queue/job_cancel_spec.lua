-- A job is taken from its worker, on the virtual clock. Leases last an hour, so neither a renewal nor an expiry helps.
-- Tags: sample=4
local virtual = require("spec.helper.virtual")

local OPEN = "queue, seen = node:queue('q', { visibility = 3600 }), {} function note(text) seen[#seen + 1] = text end "
local PUT_TWO = "assert(queue:put('first', { key = 'k', id = 'first' }) and queue:put('next', { key = 'k' })) "
local CANCEL = "assert(node:queue('q'):cancel('first'))"

describe("the function of a running job", function()
  for way, code in pairs({
    cancel = CANCEL,
    clear = "assert(node:queue('q'):clear())",
    destroy = "assert(node:queue('q'):destroy())",
    import = "assert(node:queue('q'):import({ kind = 'queue', items = {} }))",
  }) do
    it("is canceled at once by " .. way .. " at another node, and the log says so", function()
      virtual(2, function(s, a, b)
        s:eval(a, OPEN .. [[assert(queue:put(1, { id = "first" }))
          queue:work(function() note(select(2, pcall(holt.sleep, 600)).code) end)]])
        s:run(2)
        s:eval(b, code)
        s:run(0.3)
        assert.same({ "canceled" }, s:eval(a, "seen"))
        assert.matches("job first was canceled", s:output(a))
        assert.not_matches("not renewed", s:output(a))
        assert.equal(way == "destroy" and 0 or 1, s:eval(b, "#node:queues()"))
      end)
    end)
  end

  it("is canceled at once each time, also after its worker was idle", function()
    virtual(1, function(s, a)
      s:eval(a, OPEN .. "queue:work(function() note(select(2, pcall(holt.sleep, 600)).code) end)")
      for round = 1, 3 do
        s:eval(a, "assert(queue:put(1, { id = 'first' }))")
        s:run(2)
        s:eval(a, CANCEL)
        s:run(0.3)
        assert.equal(round, s:eval(a, "#seen"))
        s:run(5)
      end
    end)
  end)

  it("leaves no task behind once its workers are closed, and is canceled at once under the next ones", function()
    virtual(1, function(s, a)
      local TASKS = "require('holt.core').handles().tasks"
      s:eval(a, OPEN .. "assert(queue:put(1))")
      s:run(1)
      local before = s:eval(a, TASKS)
      s:eval(a, "workers = queue:work(function() holt.sleep(1) end)")
      s:run(2)
      s:eval(a, "workers:close()")
      s:run(1)
      assert.equal(before, s:eval(a, TASKS))
      s:eval(a, "assert(queue:put(2, { id = 'first' })) queue:work(function() note(select(2, pcall(holt.sleep, 600)).code) end)")
      s:run(2)
      s:eval(a, CANCEL)
      s:run(0.3)
      assert.same({ "canceled" }, s:eval(a, "seen"))
    end)
  end)

  it("is canceled just after it has begun beside an older one, which goes on after its own acknowledgement", function()
    virtual(1, function(s, a)
      s:eval(a, OPEN .. [[assert(queue:put("older"))
        queue:work({ workers = 2 }, function(body, job)
          if body == "older" then holt.sleep(2) assert(job:ack()) else assert(queue:cancel(job.id)) end
          note(body .. " " .. tostring((pcall(holt.sleep, 20))))
        end)]])
      s:run(1)
      s:eval(a, "assert(queue:put('newer'))")
      s:run(0.6)
      assert.same({ "newer false" }, s:eval(a, "seen"))
      s:run(25)
      assert.same({ "newer false", "older true" }, s:eval(a, "seen"))
    end)
  end)

  for way, code in pairs({
    ["a cancellation"] = "pcall(holt.sleep, 600) job:ack()",
    ["its transaction"] = "assert(not node:txn(function(t) t:ack(job) end))",
    ["an extend"] = "assert(not job:extend())",
  }) do
    it("that learns of the cancel by " .. way .. " keeps the key until it has ended, and no longer", function()
      virtual(1, function(s, a)
        s:eval(a, OPEN .. PUT_TWO .. ([[queue:work({ workers = 2 }, function(body, job)
          if body == "first" then %s %s holt.sleep(3) end
          note(body)
        end)]]):format(CANCEL, code))
        s:run(4)
        assert.same({ "first", "next" }, s:eval(a, "seen"))
      end)
    end)
  end

  for way, code in pairs({
    ["is destroyed and begins anew"] = "assert(queue:destroy() and queue:put('next', { key = 'k' }))",
    ["handle is closed before a cancel"] = "queue:close() " .. CANCEL,
  }) do
    it("whose queue " .. way .. " is canceled at once, and keeps the key until it has ended", function()
      virtual(1, function(s, a)
        s:eval(a, OPEN .. PUT_TWO .. [[queue:work(function(body)
          if body == "first" then pcall(holt.sleep, 600) holt.sleep(3) end
          note(body)
        end)]])
        s:run(1)
        s:eval(a, code .. " node:queue('q'):work(note)")
        s:run(4)
        assert.same({ "first", "next" }, s:eval(a, "seen"))
      end)
    end)
  end

  for way, code in pairs({ ["without a cancel"] = "", ["before it has heard of a cancel"] = CANCEL }) do
    it("lets go of the key by an explicit ack " .. way, function()
      virtual(1, function(s, a)
        s:eval(a, OPEN .. PUT_TWO .. ([[queue:work({ workers = 2 }, function(body, job)
          if body == "first" then %s job:ack() holt.sleep(3) end
          note(body)
        end)]]):format(code))
        s:run(4)
        assert.same({ "next", "first" }, s:eval(a, "seen"))
      end)
    end)
  end

  for _, code in ipairs({
    "queue:attach(job:detach()):ack()",
    "job:ack({ timeout = 0 })",
    "job:fail('no', { timeout = 0 })",
  }) do
    it("is not canceled by its own " .. code, function()
      virtual(2, function(s, a)
        s:eval(a, OPEN .. ("assert(queue:put(1)) queue:work(function(_, job) %s holt.sleep(2) note('ended') end)"):format(code))
        s:run(3)
        assert.same({ "ended" }, s:eval(a, "seen"))
      end)
    end)
  end

  it("of a workflow's step is canceled at once by force, and the next run of its key begins", function()
    virtual(1, function(s, a)
      s:eval(a, OPEN .. [[
        flow = node:workflow("f", { visibility = 3600, workers = 2 }, function(w, input)
          w:step("wait", function()
            local _ <close> = setmetatable({}, { __close = function() note(input) end })
            holt.sleep(input)
          end)
        end)
        assert(flow:start("slow", 600, { key = "k" }) and flow:start("quick", 0, { key = "k" }))]])
      s:run(2)
      s:eval(a, "assert(flow:cancel('slow', { force = true }))")
      s:run(0.6)
      assert.same({ 600, 0 }, s:eval(a, "seen"))
    end)
  end)
end)

describe("a canceled job that was reserved by hand", function()
  it("is not held though its handle is closed", function()
    virtual(1, function(s, a)
      s:eval(a, OPEN .. PUT_TWO .. "job = queue:reserve() queue:close()")
      s:run(1)
      assert.is_true(s:eval(a, "job:is_held()"))
      s:eval(a, CANCEL)
      s:run(0.3)
      assert.is_false(s:eval(a, "job:is_held()"))
    end)
  end)

  for _, code in ipairs({ "job:ack()", "job:fail()", "job:extend() or job:nack()", "node:txn(function(t) t:ack(job) end)" }) do
    it("is not held, and frees its key at " .. code, function()
      virtual(1, function(s, a)
        s:eval(a, OPEN .. PUT_TWO .. "job = queue:reserve()")
        s:run(1)
        assert.is_true(s:eval(a, "job:is_held()"))
        s:eval("n1", "assert(node:object('q'):cancel('first'))")
        s:run(0.3)
        assert.same({ false, true }, { s:eval(a, "job:is_held(), queue:reserve() == nil") })
        assert.is_true(s:eval(a, "not (" .. code .. ")"))
        assert.equal("next", s:eval(a, "queue:reserve().body"))
      end)
    end)
  end
end)
