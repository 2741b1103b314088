-- Tags: sample=2
local flows = require("spec.helper.flows")

local DAY = 86400
local REVISION = "return select(3, node:map('m'):set('a', 1, { with_revision = true }))"

for where, scenario in pairs({ member = flows.at_member, client = flows.at_client }) do
  describe("a run that waits at a " .. where, function()
    it("takes early signals in their order, leaves others in the inbox, and drops one that is sent twice", function()
      scenario([[flow = node:workflow("flow", function(w)
        w:sleep("first", 5)
        local got = {}
        for i = 1, 3 do got[i] = { w:wait("take " .. i, { "a", "b" }) } end
        return got
      end)]], function(s, at)
        s:eval(at, [[flow:start("r")
          for _, signal in ipairs { { "b", 1 }, { "c", 2 }, { "a", 3, "x" }, { "a", 4, "x" } } do
            assert(flow:signal("r", signal[1], signal[2], { id = signal[3] }))
          end]])
        s:run(4)
        assert.is_nil(flows.await(s, at, "r", "waiting").steps[1].ended)
        s:run(3)
        assert.same({ "a", "b" }, flows.await(s, at, "r", "waiting").steps[4].signals)
        s:eval(at, "flow:signal('r', 'a')")
        local run = flows.await(s, at, "r", "done")
        assert.same({ { "b", 1 }, { "a", 3 }, { "a" } }, run.result)
        assert.same({ 1, "c", 2 }, { #run.inbox, run.inbox[1].name, run.inbox[1].value })
        assert.is_false(s:eval(at, "flow:signal('r', 'a')"))
        assert.equal("not_found", s:eval(at, "select(2, flow:signal('other', 'a')).code"))
      end)
    end)

    it("times out after two days, and writes nothing to the log meanwhile #slow", function()
      scenario([[flow = node:workflow("flow", function(w) return w:wait("review", { timeout = 2 * 86400 }) or "late" end)]], function(s, at)
        s:eval(at, "flow:start('r')")
        s:run(100)
        local index = s:eval("n1", REVISION)
        s:run(2 * DAY - 200)
        assert.near(index + 1, s:eval("n1", REVISION), 1) -- a write after a long silence may follow an entry with the time
        s:run(101)
        local run = flows.await(s, at, "r", "done")
        assert.equal("late", run.result)
        assert.near(2 * DAY, run.ended - run.started, 1)
      end)
    end)

    it("is canceled where it waits, even under pcall, and then undoes its steps", function()
      scenario([[flow = node:workflow("flow", function(w)
        w:undo("tidy", function() did("tidy") end)
        local _, err = pcall(w.wait, w, "go")
        w:undo("caught " .. err.code, function() did("caught " .. err.code) end)
        while true do pcall(w.step, w, "never", function() did("never") end) end
      end)]], function(s, at)
        s:eval(at, "flow:start('r')")
        flows.await(s, at, "r", "waiting")
        assert.is_true(s:eval(at, "flow:cancel('r', { reason = 'no money' })"))
        assert.same({ false, "no money" }, { s:eval(at, "flow:result('r', { wait = 10 })") })
        assert.same({ "caught canceled", "tidy" }, flows.done(s))
        assert.is_false(s:eval(at, "flow:cancel('r')"))
      end)
    end)

    it("lets the step under way end after a cancel, and begins no other", function()
      scenario([[flow = node:workflow("flow", function(w)
        w:step("slow", function() holt.sleep(2) did("slow") end)
        w:step("next", function() did("next") end)
      end)]], function(s, at)
        s:eval(at, "flow:start('r') holt.sleep(1) flow:cancel('r')")
        assert.equal("slow", flows.await(s, at, "r", "canceled").steps[1].name)
        assert.same({ "slow" }, flows.done(s))
      end)
    end)

    it("keeps its inbox through w:again, and refuses signals when that is full #slow", function()
      scenario([[flow = node:workflow("flow", function(w, sum)
        local name, n = w:wait("next", { "add", "stop" })
        if name == "stop" then return sum end
        w:again(sum + n)
      end)]], function(s, at)
        s:eval(at, "flow:start('r', 0, { delay = 5 }) for i = 1, 20 do flow:signal('r', 'add', i) end")
        assert.same({}, flows.await(s, at, "r", "waiting").steps)
        s:eval(at, "for i = 1, 4 do assert(flow:signal('r', 'big', ('x'):rep(60000))) end")
        assert.equal("limit", s:eval(at, "select(2, flow:signal('r', 'big', ('x'):rep(60000))).code"))
        s:eval(at, "flow:signal('r', 'stop')")
        assert.equal(210, flows.await(s, at, "r", "done").result)
      end)
    end)
  end)
end
