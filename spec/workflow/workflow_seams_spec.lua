-- Features of workflows in combination.
-- Tags: sample=2
local flows = require("spec.helper.flows")

local CHILD = [[child = node:workflow("child", function(w, seconds) w:sleep("rest", seconds) end) ]]
local OPEN = "#flow.store.runs:page({ prefix = 'open:' }).entries"

describe("a fan-out", function()
  for _, name in ipairs({ "pages", "collect" }) do
    it(("keeps its back-off after a failure of %s, while items end"):format(name), function()
      flows.at_member(CHILD .. ([[
        local function try(name) if name == %q and not is_mended then did(name) return nil, "away" end return {} end
        local function pages(cursor)
          if cursor then return try("pages") end
          return { 1, 2, 3, 4, 5, 15 }, 1
        end
        flow = node:workflow("flow", { attempts = 3, backoff = 10 }, function(w)
          return w:each("all", child, pages, { collect = function() return try("collect") end })
        end)]]):format(name), function(s, at)
        s:eval(at, "flow:start('r')")
        s:run(1.5)
        local tries = flows.counts(s)[name]
        s:run(4.5)
        assert.same({ [name] = assert(tries) }, flows.counts(s))
        for _, each in ipairs(s.nodes) do
          s:eval(each, "is_mended = true")
        end
        assert.equal(6, flows.await(s, at, "r", "done").result.done)
        assert.equal(0, s:eval(at, OPEN))
      end)
    end)
  end

  it("goes on while signals come faster than its turns", function()
    flows.at_client([[
      queue = node:queue("q")
      local function pages()
        did("page")
        holt.sleep(1)
        return { ("x"):rep(40):byte(1, -1) }
      end
      flow = node:workflow("flow", function(w) return w:each("all", queue, pages) end)]], function(s, at)
      s:eval(at, "flow:start('r') for _ = 1, 25 do assert(flow:signal('r', 'news')) holt.sleep(0.2) end")
      assert.equal(40, s:eval(at, "queue:counts().ready"))
      assert.same({ "page" }, flows.done(s))
    end)
  end)

  for state, ending in pairs({ done = "queue:clear()", canceled = "queue:clear() flow:cancel('r')" }) do
    it(("is %s although collect writes more for its items than one transaction takes #slow"):format(state), function()
      flows.at_member([[
        queue, reports, count = node:queue("q"), node:map("reports"), node:counter("count")
        local function collect(t, outcome)
          t:set(reports, outcome.index, ("x"):rep(600000))
          t:add(count, 1)
        end
        flow = node:workflow("flow", function(w)
          return w:each("all", queue, { 1, 2, 3, 4, 5, 6, 7, 8 }, { failures = 8, collect = collect })
        end)]], function(s, at)
        s:eval(at, ("flow:start('r') holt.sleep(1) flow:pause() %s holt.sleep(1) flow:resume()"):format(ending))
        flows.await(s, at, "r", state)
        assert.equal(8, s:eval(at, "count:get()"))
      end)
    end)
  end
end)

describe("a run that fails", function()
  it("keeps the order of its loops when a retry repeats its first record", function()
    flows.at_client([[flow = node:workflow("flow", function(w)
      w:undo("refund", function()
        local is_paid, why = w:txn("pay", function(t) return is_mended or t:abort("away") end)
        w:step("note", function() end)
        return is_paid, why
      end)
      local order = {}
      for key in pairs({ a = 1, note = 1 }) do order[#order + 1] = key end
      return nil, table.concat(order, " ")
    end)]], function(s, at)
      s:eval(at, "flow:start('r')")
      flows.await(s, at, "r", "stuck")
      s:eval(at, "is_mended = true flow:retry('r')")
      assert.equal("a note", flows.await(s, at, "r", "failed").error)
    end)
  end)

  for kind, call in pairs({ child = "w:join(w:start('part', child, 500))", ["fan-out"] = "w:each('part', child, { 500 })" }) do
    it(("cancels a %s that was skipped"):format(kind), function()
      flows.at_client(CHILD .. ([[flow = node:workflow("flow", function(w)
        if not is_changed then %s end
        return nil, "sold out"
      end)]]):format(call), function(s, at)
        s:eval(at, "flow:start('r') holt.sleep(1) is_changed = true flow.store.jobs:promote('r')")
        flows.await(s, at, "r", "stuck")
        s:eval(at, "assert(flow:retry('r', { skip = 'part' }))")
        flows.await(s, at, "r", "failed")
        assert.same({ 0, 0 }, { s:eval(at, "holt.sleep(1) return child:counts().waiting, " .. OPEN) })
      end)
    end)
  end

  it("waits for a child whose name a fan-out has tried to use", function()
    flows.at_client([[
      child = node:workflow("child", function(w) w:undo("slow", function() holt.sleep(2) did("child") end) w:wait("never") end)
      flow = node:workflow("flow", function(w)
        w:undo("tidy", function() did("parent") end)
        w:start("part", child)
        return nil, select(2, pcall(w.each, w, "part", child, { 1 }))
      end)]], function(s, at)
      s:eval(at, "flow:start('r')")
      flows.await(s, at, "r", "failed")
      assert.same({ "child", "parent" }, flows.done(s))
    end)
  end)
end)

describe("a step's function with an optional parameter", function()
  it("gets a warning with the line that reads another field than key and attempt", function()
    flows.at_client([[local function mail(opts)
        return (opts or { to = "all" }).to
      end
      flow = node:workflow("flow", function(w)
        w:step("mail", mail)
        return w:step("whole", function(step) holt.json.encode(step) return step end).attempt
      end)]], function(s, at)
      s:eval(at, "flow:start('r')")
      assert.equal(1, flows.await(s, at, "r", "done").result)
      assert.matches("flow.lua:2: a step's function reads the field 'to'", s:output(at), 1, true)
      assert.equal(1, select(2, s:output(at):gsub("reads the field", "")))
    end)
  end)

  it("gets no warning if it passes the argument on whole", function()
    flows.at_member([[flow = node:workflow("flow", function(w)
        return w:step("charge", function(step) return holt.json.encode(step) end)
      end)]], function(s, at)
      s:eval(at, "flow:start('r')")
      assert.matches('"attempt":1', flows.await(s, at, "r", "done").result, 1, true)
      for _, name in ipairs(s.nodes) do
        assert.not_matches("flow.lua", s:output(name), 1, true)
      end
    end)
  end)
end)
