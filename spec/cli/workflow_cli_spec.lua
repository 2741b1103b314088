local json = require("holt.json")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { name = "shop", members = 1 } }
  order = node:workflow("order", { attempts = 1 }, function(w, input)
    w:step("check", function() return assert(input ~= "bug" or is_mended, "a bug") and "fine" end)
    if input == "parent" then
      return w:join(w:start("box", node:workflow("pack")))
    end
    local signal, value = w:wait("review", { "approved", "refused" }, { timeout = 86400 })
    if signal == "refused" then
      return nil, "no stock"
    end
    return { input, value }
  end)
  assert(node:ready(600))
  is_up = true
]]

local function keys(verb, ...)
  return test.holt("keys", verb, "--dir", test.folder() .. "/keys", ...)
end

describe("holt workflow", function()
  local node, at

  local function workflow(...)
    local words = { "workflow", ... }
    local program = test.holt(table.move(at, 1, #at, #words + 1, words))
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  local function prints(pattern, ...)
    local exit, output, talk = workflow(...)
    assert.equal(0, exit, talk)
    assert.matches(pattern, output)
  end

  local function says(wanted, words, ...)
    local exit, output, talk = workflow(...)
    assert.same({ wanted, "" }, { exit, output }, talk)
    assert.matches(words, talk, 1, true)
  end

  local function reach(id, state)
    node:wait_for(("order:get(%q).state == %q"):format(id, state))
  end

  describe("at a member", function()
    before_each(function()
      node = test.start { name = "n1", script = SCRIPT }
      at = { "--control=" .. node.control }
      node:wait_for("is_up")
    end)

    it("searches a prefix among more open runs than one page passes over #slow", function()
      prints("^$", "pause", "order")
      node:eval([[for batch = 1, 4 do
        assert(node:txn(function(t) for i = 1, 260 do t:start(order, batch .. "-" .. i) end end))
      end]])
      prints("run[^\n]*\n[^\n]* 4%-260 *$", "runs", "order", "--prefix", "4-260")
      says(1, "has no such run", "runs", "order", "--prefix", "5")
    end)

    it("gives commands that remove a mistyped workflow", function()
      local advice = select(3, workflow("start", "odrer", "r1"))
      prints("odrer", "list")
      for object in advice:gmatch("holt destroy ([%w.]+)") do
        assert.equal(0, (test.holt("destroy", object, at[1]):wait()))
      end
      assert.not_matches("odrer", (select(2, workflow("list"))))
    end)

    it("is named as the remedy by a purge of the workflow's own queue", function()
      prints("^$", "start", "order", "r1")
      local purge = test.holt("queue", "purge", "workflow.order.jobs", at[1])
      assert.equal(0, (purge:wait()))
      assert.matches("holt workflow retry order", purge:output("stderr"), 1, true)
    end)

    it("pauses, configures, lists and cancels by tenant #slow", function()
      prints("^$", "pause", "order", "--tenant", "acme")
      node:eval([[return node:txn(function(t) for i = 1, 300 do t:start(order, "r" .. i, nil, { tenant = "acme" }) end end)]])
      prints("\ntenant +acme\n.*: holt workflow resume order %-%-tenant acme$", "get", "order", "r1")
      prints("\nrate +7", "options", "order", "--rate", "7")
      local cursor = select(3, workflow("runs", "order", "--tenant", "acme", "--limit", "299")):match("%-%-after (%S+)")
      prints("tenant\n[^\n]* r300 +acme$", "runs", "order", "--tenant", "acme", "--after", cursor)
      prints("tenant\n[^\n]* r300 +acme$", "runs", "order", "--prefix", "r300")
      says(2, "give a RUN", "cancel", "order")
      says(2, "give either", "cancel", "order", "r1", "--tenant", "acme")
      says(0, "stay paused", "resume", "order")
      prints("^0$", "retry", "order", "--tenant", "acme")
      prints("^300$", "cancel", "order", "--tenant", "acme", "--force")
    end)

    it("searches, reruns and deletes ended runs #slow", function()
      node:eval([[for _, id in ipairs { "a1", "b1" } do assert(order:start(id) and order:cancel(id, { force = true })) end]])
      prints("run\n[^\n]* b1 [^\n]*$", "runs", "order", "--state", "ended", "--prefix", "b", "--since", "2020-01-01T00:00:00Z")
      says(1, "has no such run", "runs", "order", "--state", "canceled", "--before", "1577836800")
      says(2, "--since takes a time such as", "runs", "order", "--state", "ended", "--since", "3600")
      prints("^$", "rerun", "order", "a1")
      says(1, "is open", "rerun", "order", "a1")
      says(1, "cannot be deleted", "delete", "order", "a1")
      prints("^$", "delete", "order", "b1")
      says(1, "there is no run 'b1'", "delete", "order", "b1")
    end)

    it("starts a run, shows what it waits for, signals it, and prints its result", function()
      assert.same({ 0, "", "" }, { workflow("start", "order", "it's/1", '{"seats": []}', "--priority", "-5") })
      says(0, "exists, so nothing was started", "start", "order", "it's/1")
      reach("it's/1", "waiting")
      prints("\ncheck +step +%d+%-%d+%-%d+T[%d:]+Z +%d+ m?s +\"fine\"\nreview +wait [^\n]* waits for the signal 'approved' or 'refused' "
        .. "until .*: holt workflow signal order 'it'\\''s/1' approved$", "get", "order", "it's/1")
      prints("^ running  waiting    stuck  workflow\n +0 +1 +0  order$", "list")
      says(4, "has not ended", "result", "order", "it's/1")
      assert.same({ 0, "", "" }, { workflow("signal", "order", "it's/1", "approved", "7", "--text") })
      assert.same({ 0, '[{"seats":[]},"7"]', "" }, { workflow("result", "order", "it's/1", "--wait", "600") })
      says(1, "has already ended", "signal", "order", "it's/1", "approved")
      says(1, "has no open run", "runs", "order")
      assert.equal("it's/1", json.decode((select(2, workflow("runs", "order", "--state", "done", "--json")))).id)
    end)

    it("names the reply that holds a run whose job has ended", function()
      node:eval([[
        local pages, replies = node:queue "pages", node:queue "workflow.book.replies"
        book = node:workflow("book", function(w) return w:job("print", pages, 1) end)
        assert(book:start("b"))
        function finish_job() assert(book:close() and assert(pages:reserve()):ack()) end
        function lease_reply() reply = assert(replies:configure { visibility = 9000 } and replies:reserve()) end]])
      node:wait_for("book:get('b').state == 'waiting'")
      prints("it waits for the job 'book/b/print' in queue 'pages'", "get", "book", "b")
      node:eval("finish_job()")
      prints("has ended, and its reply in queue 'workflow.book.replies' waits for a worker", "get", "book", "b")
      node:eval("lease_reply()")
      prints("is leased to a worker; [^\n]* in %d%d%d%d s %(the option visibility", "get", "book", "b")
      local hold = json.decode((select(2, workflow("get", "book", "b", "--json")))).held_by
      assert.same({ "job", "print", "pages", "book/b/print" }, { hold.kind, hold.step, hold.target, hold.id })
    end)

    it("says why a run is stuck, retries it, and cancels it", function()
      test.expect_error("a bug")
      workflow("start", "order", "a", "bug")
      says(1, "a bug; fix the cause, then: holt workflow retry order a", "result", "order", "a", "--wait", "600")
      prints("\nerror [^\n]*a bug.*holt workflow cancel order a$", "get", "order", "a")
      prints("Z  stuck  1 +a  .*a bug", "runs", "order", "--state", "stuck")
      node:eval("is_mended = true")
      prints("^1$", "retry", "order", "a")
      prints("^0$", "retry", "order")
      assert.same({ 0, "", "" }, { workflow("cancel", "order", "a", "--reason", "too late") })
      says(1, "was canceled: too late", "result", "order", "a", "--wait", "600")
    end)

    it("leads from a parent to its child, and takes any bytes #slow", function()
      workflow("start", "order", "p", "parent")
      reach("p", "waiting")
      prints("see: holt workflow get pack order/p/box$", "get", "order", "p")
      prints("\nparent +order p\n", "get", "pack", "order/p/box")
      workflow("start", "pack", "\255\27", "\254")
      assert.is_true(node:eval([[node:workflow("pack"):get("\255\27").input == "\254"]]))
      prints("^id +\\xff\\x1b\n", "get", "pack", "\255\27")
      says(0, "looks like JSON but is not UTF", "start", "pack", "latin", '{"name": "Zo\235"}')
    end)

    it("says what is wrong with its arguments, and starts nothing #slow", function()
      says(1, "there is no workflow 'ordre'; did you mean 'order'?", "get", "ordre", "a")
      says(1, "workflow 'order' has no run 'a'", "result", "order", "a")
      says(2, "the input is not valid JSON", "start", "order", "a", "{seat: 1}")
      says(2, "the input is not valid JSON", "start", "order", "a", '// a comment\n{"seat": 1}')
      says(2, "the input is empty", "start", "order", "a", "")
      says(2, "the id of the run is empty", "start", "order", "")
      says(2, "--priority must be at most 100", "start", "order", "a", "--priority", "101")
      at = {}
      says(2, "did you mean: holt workflow signal", "singal")
      local others = "local runs = node:map('workflow.order.runs') return runs:size() - (runs:get('releases:') and 1 or 0)"
      assert.equal(0, node:eval(others))
    end)
  end)

  it("works from another machine, within the rights of its certificate #slow", function()
    test.expect_error("a bug")
    local function issue(name, rule)
      local program = rule and keys("issue", name, "--allow", "use shop", "--allow", rule) or keys("issue", name)
      assert.equal(0, program:wait(), program:output())
      return "--keys=" .. program:output("stdout")
    end
    assert.equal(0, (keys("init"):wait()))
    node = test.start { name = "n1", script = SCRIPT, flags = { issue("n1") } }
    node:wait_for("is_up")
    node:eval("node:workflow('pack'):start('x')")
    at = { "--connect", node:address(), "--timeout", "600", issue("shop", "write workflow.order.>") }
    assert.same({ 0, "", "" }, { workflow("start", "order", "a", "bug") })
    says(1, "is stuck", "result", "order", "a", "--wait", "600")
    node:eval("is_mended = true")
    prints("^1$", "retry", "order")
    assert.same({ 0, "", "" }, { workflow("signal", "order", "a", "refused") })
    at[#at] = issue("support", "read workflow.order.>")
    says(1, "has failed: no stock", "result", "order", "a", "--wait", "600")
    prints("\nreview +wait .*got 'refused'", "get", "order", "a")
    prints("workflow\n[^\n]*order$", "list")
    says(1, "may not write 'workflow.order.", "start", "order", "b")
    says(1, "may not read 'workflow.pack.", "list", "pack")
  end)
end)

describe("holt queue retry", function()
  it("says why the dead letter of an open run stays #slow", function()
    local node = test.start { name = "n1", script = SCRIPT }
    node:wait_for("is_up")
    node:eval([[prints = node:queue("prints")
      prints:work(function() return nil, "no paper" end)
      node:workflow("print", function(w) w:job("page", prints, 1, { attempts = 1 }) w:wait("go") end):start("p")]])
    node:wait_for("prints:counts().dead == 1")
    for _, name in ipairs { "prints", "prints.dead" } do
      local program = test.holt("queue", "retry", name, "--control=" .. node.control)
      assert.same({ 0, "0" }, { program:wait(), program:output("stdout") })
      assert.matches("while its run is open", program:output("stderr"))
    end
  end)
end)
