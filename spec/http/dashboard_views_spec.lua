-- The dashboard's views, its choices for stuck runs and its selections, used by keyboard in Chromium.
-- Tags: browser http
local browser = require("spec.helper.browser")
local test = require("holt.test")
local webs = require("spec.helper.web")

local MARKUP = "<img src=x>&'?"
local OPS, MAILER = "ops-0123456789abcdef", "mailer-0123456789abcdef"
local TOKENS = ("ops %s\nmailer %s allow read mail; allow read mail.dead; allow write mail; allow write mail.dead\n"):format(OPS, MAILER)

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { name = "shop", members = 1 } }
  assert(node:ready(600))
  bank = node:map("bank")
  invoice = node:workflow("invoice", { attempts = 1 }, function(w, card)
    w:step("render", function() return "invoice.pdf" end)
    if old_step then w:step(old_step, function() end) end
    if not card then return w:wait("review", { "declined" }, { timeout = 3600 }) or "timed out" end
    return w:step("charge", function()
      if bank:get(card) then return "paid" end
      return nil, "card declined"
    end)
  end)
  mail = node:queue("mail", { attempts = 1, keep = 600 })
  function fail_job(queue, id)
    assert(queue:put("hello", { id = id }) and queue:reserve():fail("550 no such mailbox"))
  end
  is_ready = true]]

local function start(name, script, options)
  local address = "127.0.0.1:" .. test.free_port()
  options = options or {}
  options.name = name
  options.env = { HOLT_AUDIT = false }
  options.options = { http = address, api_tokens = test.write("tokens", TOKENS), dashboard_actions = true }
  options.options.data = options.client and test.folder() .. "/data" -- The fleet lists other clients only after a minute.
  local node = test.run(test.write(name .. ".lua", script), options)
  node.http_address = address
  node:wait_for("is_ready")
  return node
end

describe("the dashboard", function()
  local page -- The specs share one browser, because it takes seconds to start.

  lazy_setup(function()
    page = browser("about:blank")
  end)
  lazy_teardown(webs.close_all)

  local function open(node, address, token)
    page:send("/url", { url = "about:blank" })
    page:screen(400, 900, "light")
    page:send("/url", { url = ("http://any:%s@%s/dashboard%s"):format(token or OPS, node.http_address, address) })
    page:wait_text("#summary", "holt")
  end

  local function use(name, keys)
    page:tab_to(name)
    page:press(keys or "{Enter}")
  end

  local function check_layout(name)
    assert.same({ 0, 400 }, page:eval("[document.images.length, document.documentElement.scrollWidth]"), name)
    page:shot(name .. "-400")
    if os.getenv("HOLT_SPEC_SHOTS") then
      page:screen(1280, 900, "light")
      page:shot(name .. "-1280")
      page:screen(400, 900, "light")
    end
  end

  local function selected()
    return page:eval("[...document.querySelectorAll('td :checked')].map(box => box.ariaLabel)")
  end

  it("has a view with an address for each kind of thing that the node has and the visitor may read", function()
    local node = start("m", SCRIPT)
    local client = start("c", "node = require('holt').node {} is_ready = node:ready(600)", { client = true, connect = node })
    node:eval(("fail_job(node:queue(%q), 'odd') assert(invoice:start('i-1', 'visa') and bank:set('amex', true))"):format(MARKUP))
    node:eval("assert(mail:put('hello', { delay = 3600 }))")
    open(node, "")
    page:wait_text("#tabs", "^Overview%s+Objects%s+Queues1.*Workflows1.*Handlers%s+Fleet$")
    for _, view in ipairs({ { "objects", "bank\tmap" }, { "queues", "mail\t0" }, { "workflows", "invoice\t0" },
      { "handlers", "workflow invoice.*Links" }, { "fleet", "c\tok" }, { "overview", "stuck run.*Emitted.*Topology.*m\tleader" } }) do
      use("tab-" .. view[1])
      page:wait_text("main", "Find.*" .. view[2])
      assert.equal("#" .. view[1], page:eval("location.hash"))
      assert.equal(1, page:eval("document.querySelectorAll('.view:not([hidden])').length"))
      check_layout("view-" .. view[1])
    end
    use("Show jobs")
    page:wait_text("main", "Jobs of <img src=x>&'%?.*odd%s+dead")
    page:send("/back", {})
    use("Show runs")
    page:send("/refresh", {})
    page:wait_text("main", "Runs of invoice.*i%-1%s+stuck")
    use("i-1", "{Enter}{Escape}")
    assert.same({ "#workflows?name=invoice&state=stuck", "i-1" }, { page:eval("location.hash"), page:focused() })

    open(node, "#objects")
    page:wait_text("main", "bank\tmap")
    assert.not_matches("workflow.invoice", page:eval("document.body.innerText"))
    use("holt's own objects")
    page:wait_text("main", "holt.clients.*workflow.invoice.runs")
    use("tab-overview")
    test.expect_error("out of stock")
    node:eval("holt.go(error, ('out of stock '):rep(80))")
    page:wait_text("#alerts", "out of stock")
    page:screen(1280, 720, "dark")
    page:shot("overview-crowded")
    assert.equal(720, page:eval("document.documentElement.scrollHeight"))

    open(client, "?id=i-#name=invoice&id=i-1")
    page:wait_text("main", "1 found.*Run i%-1 of invoice.*card declined")
    page:wait_text("#tabs", "^Overview%s+Workflows1.*Handlers$")
    open(node, "#workflows", MAILER)
    page:wait_text("main", "This node has no workflows")
    use("tab-queues")
    page:wait_text("#tabs", "^Overview%s+Objects%s+Queues%s*%a*$")
    open(start("plain", "node = require('holt').node {} is_ready = true"), "#nonsense")
    page:wait_text("#tabs", "^Overview$")
    page:wait_text("main", "^Emitted.*Topology%s+plain%s*$")
    check_layout("plain")
  end)

  it("says that a retry leaves a mismatched run stuck, and skips the step that the code lacks", function()
    local node = start("m", SCRIPT)
    node:eval(("old_step = %q assert(invoice:start('i-1'))"):format(MARKUP))
    node:wait_for("invoice:counts().waiting == 1")
    node:eval("old_step = nil assert(invoice:signal('i-1', 'declined'))")
    open(node, "#name=invoice&id=i-1")
    page:wait_text("#choices", "Retry.*stuck again unless.*Skip a step.*not undone")
    page:wait_text("#run-actions", "^Retry%s*Skip a step%s*Signal%s*Cancel run$")
    use("Retry", "{Enter}" .. OPS .. "{Enter}")
    page:wait_text("#outcome", "was retried, but is stuck now")
    check_layout("mismatch")
    use("Cancel run")
    page:wait_text("#effect", "only a forced cancel")
    page:press("{Escape}")
    use("Skip a step")
    assert.equal(MARKUP, page:eval("document.activeElement.value"))
    check_layout("skip")
    use("confirmed")
    page:wait_text("#outcome", "now: done")
    node:wait_output('workflow_retry done.*workflow_retry done[^\n]*actor="token ops"')
  end)

  it("offers both choices for a signal that may have been late before a restore", function()
    local node = start("m", SCRIPT)
    -- An outbox repeats a signal that was written two hours after the backup, for a wait of one hour.
    node:eval([[
      local signalling = require("holt.workflow.signalling")
      assert(invoice:pause())
      for _, id in ipairs { "timely", "late" } do
        local message = signalling.message("workflow:signal", id, "declined")
        message.written = os.time() - 3600
        message.restore = { backup_at = message.written - 7200 }
        assert(invoice:start(id) and signalling.send_message(invoice, id, message))
      end
      assert(invoice:resume())]])
    for _, case in ipairs({ { "timely", "Retry with the signal", "declined" }, { "late", "Skip the wait", "timed out" } }) do
      open(node, "#name=invoice&id=" .. case[1])
      page:wait_text("#choices", "takes the signal.*times out")
      check_layout("restore")
      use(case[2], "{Enter}" .. OPS .. "{Enter}")
      page:wait_text("#run", ('^state\tdone.*result\t"%s"'):format(case[3]))
    end
  end)

  it("retries and cancels only the selected runs, and shows what became of each", function()
    local node = start("m", SCRIPT)
    node:eval("for _, card in ipairs { 'a', 'b', 'c' } do assert(invoice:start(card, card)) end assert(invoice:start('d'))")
    node:wait_for("invoice:counts().stuck == 3 and invoice:counts().waiting == 1")
    node:eval("assert(bank:set('a', true) and bank:set('c', true))")
    open(node, "#workflows?name=invoice")
    page:wait_text("#run-list-note", "^4 found")
    use("all-runs", " ")
    use("Select c", " ")
    use("retry-runs")
    page:wait_text("#confirm", "^Retry 2 runs%?.*Left out: its state is waiting")
    check_layout("selected")
    page:press(MAILER .. "{Enter}")
    page:wait_text("#refusal", "Nothing was changed")
    page:press(OPS .. "{Enter}")
    page:wait_text("#report", "a%s+retried%s+done")
    page:wait_text("#report", "b%s+retried%s+stuck%s+step 'charge': card declined")
    page:wait_text("#run-list-note", "^3 found")
    check_layout("report")
    assert.same({ "Select d" }, selected())
    use("cancel-runs")
    page:wait_text("#question", "^Cancel 1 run%?")
    page:press("duplicate{Enter}")
    page:wait_text("#report", "d%s+canceled%s+canceled%s+duplicate")
    use("close-report")
    assert.same({ "workflow", "stuck" }, { page:focused(), node:eval("return invoice:get('c').state") })
    node:wait_output('workflow_cancel done[^\n]*actor="token ops"[^\n]*item=d')
  end)

  it("keeps a selection and the focus while rows move, and reports each job that is refused", function()
    local node = start("m", SCRIPT)
    node:eval("for i = 1, 3 do fail_job(mail, 'm' .. i) end fail_job(node:queue('bills'), 'b1')")
    open(node, "#queues?name=mail&state=dead")
    page:wait_text("#job-list-note", "^3 found")
    use("Select m1", " ")
    use("Select m2", " ")
    node:eval("assert(node:queue('mail.dead'):pop())")
    page:eval("dispatchEvent(new Event('changed'))")
    page:wait_text("#job-list-note", "^2 found")
    assert.same({ { "Select m2" }, "Select m2" }, { selected(), page:focused() })
    use("cancel-jobs")
    page:wait_text("#question", "^Cancel 1 job%?")
    page:press(MAILER .. "{Enter}")
    page:wait_text("#job-list-note", "^1 found")
    page:press("/{Enter}")
    page:wait_text("#result-list-note", "^2 found")
    use("all-results", " ")
    use("retry-results")
    page:wait_text("#question", "^Retry 2 jobs%?")
    use("confirmed")
    page:wait_text("#report", "b1.*allow write bills.*dead.*m3%s+retried%s+ready")
    assert.same({ "Select b1" }, selected())
    check_layout("jobs-report")
    use("tab-overview")
    assert.same({}, selected())
  end)

  it("follows a retried job without an id until it is dead again, done, or has ended in a queue that keeps no outcome", function()
    local node = start("m", SCRIPT)
    node:eval([[
      bills = node:queue("bills")
      assert(mail:put("first") and mail:reserve():ack()) -- The job and its dead letter get different numbers.
      fail_job(mail)
      for _ = 1, 3 do fail_job(bills) end]])
    open(node, "#queues?name=mail&state=dead")
    page:wait_text("#job-list-note", "^1 found")
    page:eval("document.querySelector('#job-list button').click()")
    page:wait_text("#job", "^state\tdead")
    use("Retry", "{Enter}" .. OPS .. "{Enter}")
    page:wait_text("#job", "^state\tready")
    node:eval(("assert(mail:reserve():fail(%q))"):format(MARKUP))
    page:wait_text("#outcome", "was retried, but is dead now")
    page:wait_text("#job", "^state\tdead\nerror\t<img src=x>")
    check_layout("dead-again")
    use("Retry")
    use("confirmed")
    page:wait_text("#job", "^state\tready")
    node:eval("assert(mail:reserve():ack { result = 'sent' })")
    page:wait_text("#job", '^state\tdone\nresult\t"sent"')

    node:eval("bills:work(function() end)")
    page:eval("navigate('queues?name=bills.dead')")
    page:wait_text("#job-list-note", "^3 found")
    assert.same({ "dead", "dead", "dead" }, page:eval("[...document.querySelectorAll('#job-list .state')].map(mark => mark.innerText)"))
    assert.equal("all", page:eval("document.querySelector('#job-state').selectedOptions[0].label"))
    check_layout("letters")
    page:eval("document.querySelector('#job-list button').click()")
    page:wait_text("#job", "^state\tdead")
    use("Retry")
    use("confirmed")
    page:wait_text("#job", "^state\tended")
    page:wait_text("#job-note", "It is done, unless")
    check_layout("ended")
    page:wait_text("#job-list-note", "^2 found")
    page:eval("document.querySelector('#all-jobs').click()")
    page:eval("document.querySelector('#retry-jobs').click()")
    page:wait_text("#question", "^Retry 2 jobs%?")
    use("confirmed")
    page:wait_text("#report", "retried%s+ended.*retried%s+ended")
  end)

  it("lists what a count has counted, whatever was searched before, and follows what another operator does", function()
    local node = start("m", SCRIPT)
    node:eval("bills = node:queue('bills') assert(mail:put(1, { id = 'm1', tenant = 'acme' })) fail_job(bills, 'b1') fail_job(bills, 'b2')")
    open(node, "#queues?name=mail&tenant=acme&prefix=m")
    page:wait_text("#job-list", "m1")
    page:wait_text("#queues", "bills")
    page:eval("void (document.querySelector('#job-id').value = 'm1')")
    page:eval("document.querySelector('[data-queue=bills][data-state=dead]').click()")
    assert.same({ "#queues?name=bills&state=dead", "" }, page:eval("[location.hash, document.querySelector('#job-id').value]"))
    page:wait_text("#job-list-note", "^2 found")
    use("Select b2", " ")
    node:eval(("assert(bills:pause() and bills:pause { tenant = %q } and bills:retry { id = 'b1' })"):format(MARKUP))
    page:wait_text("#of-queue", "Resume queue.*Paused%. Paused tenants: <img src=x>.*1 found")
    assert.same({ { "Select b2" }, "Select b2" }, { selected(), page:focused() })
    check_layout("paused-by-another")

    page:eval("void (window.send = fetch, window.fetch = () => Promise.reject(new Error('down')))")
    page:wait_text("#job-list-note", "does not answer")
    node:eval("assert(bills:resume())")
    page:eval("void (window.fetch = send)")
    page:wait_text("#job-list-paused", "^Paused tenants")
    assert.same({ "Select b2" }, selected())
  end)

  it("does not show a refresh that a retry has overtaken", function()
    local node = start("m", SCRIPT)
    node:eval("fail_job(mail, 'm1')")
    open(node, "#name=mail.dead&job=m1")
    page:wait_text("#job", "^state\tdead")
    use("Retry")
    -- The refresh begins before the retry and is served after it, while the answer of the retry is still on its way.
    page:eval([[(() => {
      const send = window.fetch, retried = Promise.withResolvers();
      window.fetch = async (url, options) => {
        if (url.includes("/job?")) await retried.promise;
        const response = await send(url, { ...options, signal: null });
        if (options.method !== "POST") return response;
        retried.resolve();
        await refresh;
        await refreshDetails();
        window.shownMeanwhile = document.querySelector("#job-note").innerText;
        return response;
      };
      const refresh = Promise.all(detailsViews.map(view => view.refresh()));
    })()]])
    page:press(OPS .. "{Enter}")
    page:wait_text("#job", "^state\tready")
    assert.equal("", page:eval("shownMeanwhile"))
  end)
end)
