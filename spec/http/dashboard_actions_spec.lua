-- The dashboard's search and actions in Chromium, as an engineer on call uses them.
-- Tags: browser http
local browser = require("spec.helper.browser")
local certificates = require("spec.helper.certificates")
local nginx = require("spec.helper.nginx")
local test = require("holt.test")
local webs = require("spec.helper.web")

local MARKUP = '<img src=x onerror="document.title=1">'
local OPS, READER = "ops-0123456789abcdef", "reader-0123456789abcdef"
local TOKENS = ("ops %s\nreader %s allow read >\n"):format(OPS, READER)

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { name = "shop", members = 1 } }
  bank = node:map("bank")
  invoice = node:workflow("invoice", { attempts = 2, backoff = 0.01 }, function(w, order)
    w:step("render", function() return "invoice.pdf" end)
    if order.needs_approval then return select(2, w:wait("approval", { "approved" })) end
    return w:step("charge", function()
      if order.error and not bank:get("is_up") then return nil, order.error end
      return "ch_81"
    end)
  end)
  mail = node:queue("mail/out", { attempts = 1, keep = 600 })]]

local function start(name, options, port_token)
  local address = "127.0.0.1:" .. test.free_port()
  options.name, options.env = name, { HOLT_AUDIT = "on", HOLT_HTTP_TOKEN = port_token }
  options.options = { http = address, api_tokens = test.write("tokens", TOKENS), dashboard_actions = true }
  local node = test.run(test.write(name .. ".lua", SCRIPT), options)
  node.url, node.page_url = "http://" .. address, ("http://any:%s@%s/dashboard"):format(READER, address)
  node:wait_for("mail and node:ready(600)")
  return node
end

local function act(page, label, question)
  page:tab_to(label)
  page:press("{Enter}")
  page:wait_text("#question", question)
end

local function confirm(page, outcome)
  page:tab_to("confirmed")
  page:press("{Enter}")
  page:wait_text("#outcome", outcome)
end

-- Wait until the page has polled the node again.
local function await_refresh(page, node, name)
  node:eval(("assert(node:queue(%q):put(1))"):format(name))
  page:wait_text("#queues", name)
end

describe("the dashboard's actions", function()
  local page -- The specs share one browser, because it takes seconds to start.

  lazy_setup(function()
    page = browser("about:blank")
  end)
  lazy_teardown(webs.close_all)
  lazy_teardown(certificates.remove)

  local function open(node)
    page:send("/url", { url = "about:blank" })
    page:send("/se/log", { type = "browser" }) -- This drops what the former page has logged.
    page:send("/url", { url = node.page_url })
  end

  it("retry a failed invoice that is found by its tenant, on a phone, by keyboard and at a client; a reader is refused", function()
    local member = start("m", {})
    local client = start("c", { client = true, connect = member })
    member:eval(([[
      assert(invoice:start("inv-16", {}, { tenant = "acme" }))
      assert(invoice:start("inv-17", { error = "card declined " .. %q }, { tenant = "acme" }))
      assert(invoice:start("inv-18", { error = "other" }, { tenant = "globex" }))
      assert(mail:put("reminder", { id = "mail-17", tenant = "acme" }) and mail:reserve():nack { error = "550 no such mailbox" })]])
      :format(MARKUP))
    member:wait_for("invoice:counts().stuck == 2 and invoice:get('inv-16').ended")
    open(client)
    page:screen(360, 740, "dark")
    page:press("/{Tab}acme{Enter}")
    page:wait_text("#result-list", "^inv%-17%s+stuck.*card declined <img.*mail%-17%s+dead.*inv%-16%s+done")
    assert.not_matches("inv%-18", page:eval("document.querySelector('#result-list').innerText"))
    page:shot("phone-found")
    page:tab_to("inv-17")
    page:press("{Enter}")
    page:wait_text("#run", "state\tstuck\nerror\t[^\n]*card declined <img src=x.*attempts\t2")
    page:shot("phone-run")

    member:eval("assert(bank:set('is_up', true))")
    act(page, "Retry", "^Retry run 'inv%-17' of workflow 'invoice'%?$")
    page:press(READER .. "{Enter}")
    page:wait_text("#refusal", "allow write workflow.invoice.>.*Nothing was changed")
    assert.equal("stuck", member:eval("return invoice:get('inv-17').state"))
    page:shot("phone-refused")
    page:press(OPS .. "{Enter}")
    page:wait_text("#outcome", "Run 'inv%-17' of workflow 'invoice' continues")
    page:wait_text("#run", '^state\tdone.*result\t"ch_81"')
    page:wait_text("#result-list", "inv%-17%s+done")
    assert.same({ 0, 360 }, page:eval("[document.images.length, document.documentElement.scrollWidth]"))
    page:shot("phone-done")
    page:press("{Escape}")
    assert.is_true(page:eval("document.querySelector('#of-run').hidden && document.activeElement.closest('#of-search') !== null"))

    page:tab_to("mail-17")
    page:press("{Enter}")
    page:wait_text("#job", "state\tdead\nerror\t550 no such mailbox")
    act(page, "Retry", "^Retry dead letter 'mail%-17' of queue 'mail/out'%?$")
    assert.equal("back", page:focused())
    confirm(page, "is back in its queue")
    member:eval("assert(mail:reserve({ wait = 600 }):ack { result = 'sent' })")
    page:wait_text("#job", '^state\tdone\nresult\t"sent"')

    local addresses = page:eval("[location.href, ...performance.getEntries().map(entry => entry.name)].join(' ')")
    local stored = page:eval("JSON.stringify([localStorage, sessionStorage, document.cookie, document.querySelector('#token').value])")
    assert.matches("/v1/workflows/invoice/retry", addresses)
    assert.not_matches(OPS, addresses .. stored .. client:output() .. member:output(), 1, true)
    client:wait_output('workflow_retry refused[^\n]*actor="token reader".*workflow_retry done[^\n]*actor="token ops"')
    page:press("/inv-1{Enter}")
    page:send("/refresh", {})
    page:wait_text("#of-results", "^%s*inv%-16.*inv%-17.*2 found")
    assert.equal("inv-18", client:eval("return invoice:page({ prefix = 'inv-1' }).runs[1].id"))
  end)

  it("signal, cancel, pause and resume, while refreshes leave the dialog and the focus alone", function()
    local node = start("m", {})
    node:eval(([[
      assert(invoice:start(%q .. "\xff", { needs_approval = true }, { tenant = "acme" }))
      assert(invoice:start("inv-2", { needs_approval = true }, { tenant = "acme" }))
      assert(invoice:start("inv-3", { error = "402 card declined" }, { tenant = "acme" }))]]):format(MARKUP))
    node:wait_for("invoice:counts().waiting == 2 and invoice:counts().stuck == 1")
    open(node)
    page:screen(1200, 900, "light")
    page:press("/inv-2{Enter}")
    page:wait_text("#result-list-note", "^1 found")
    page:tab_to("inv-2")
    page:press("{Enter}")
    page:wait_text("#run", "waits for the signal 'approved'")
    act(page, "Signal", "^Signal run 'inv%-2'")
    page:press('{Tab}{"by": ')
    await_refresh(page, node, "first")
    assert.equal("value", page:focused())
    page:press("{Tab}" .. OPS .. "{Enter}")
    page:wait_text("#refusal", "not JSON")
    page:shot("wide-signal")
    page:eval("document.querySelector('#value').value += '9007199254740993}'")
    confirm(page, "has got the signal")
    assert.is_true(node:wait_for("select(2, invoice:result('inv-2', { wait = 600 })).by == 9007199254740993"))

    page:eval("document.querySelector('#clear-search').click()")
    page:press("{Tab}acme{Enter}")
    page:wait_text("#result-list", "inv%-3\tstuck.*\n<img src=x[^\t]*\twaiting")
    page:eval("document.querySelectorAll('#result-list a')[1].click()")
    page:wait_text("#run", "waits for the signal")
    page:shot("wide-run")
    act(page, "Cancel run", "^Cancel run '<img src=x")
    page:press("duplicate")
    confirm(page, "^Run '<img src=x.* is being canceled")
    page:wait_text("#run", "^state\tcanceled\nerror\tduplicate\ncanceled by\ttoken ops")
    node:wait_output('workflow_signal done[^\n]*actor="token ops"[^\n]*item=inv%-2')

    page:eval("document.querySelector('#result-list button').click()")
    page:wait_text("#run-list-actions", "Pause workflow%s*Pause tenant acme")
    act(page, "Pause tenant acme", "^Pause tenant 'acme' of workflow 'invoice'%?$")
    confirm(page, "is paused")
    page:wait_text("#run-list-paused", "Paused tenants: acme")
    page:shot("wide-paused")
    act(page, "Resume tenant acme", "^Resume tenant 'acme'")
    confirm(page, "is resumed")
    page:wait_text("#run-list-actions", "Pause tenant acme")

    page:view("queues")
    page:tab_to("first")
    await_refresh(page, node, "earlier") -- Its row comes before the one with the focus.
    page:press("{Enter}")
    page:wait_text("#queue", "^Jobs of first$")
    page:wait_text("#job-list-actions", "Pause queue")
    act(page, "Pause queue", "^Pause queue 'first'%?$")
    page:press("{Down}")
    confirm(page, "Queue 'first' is paused")
    assert.is_true(node:eval("return node:queue('first'):counts().resumes_in <= 900"))
    assert.same({ 0, {} }, { page:eval("document.images.length"), page:send("/se/log", { type = "browser" }) })
  end)

  it("work over HTTPS behind nginx, which shows the dashboard only with a token #tool", function()
    local password = "port-0123456789abcdef"
    local node, files, front = start("m", {}, password), certificates.get(), "127.0.0.1:" .. test.free_port()
    local server = "server { listen %s ssl; ssl_certificate %s; ssl_certificate_key %s; location / { proxy_pass %s; } }"
    nginx.start(server:format(front, files.certificate, files.key, node.url), front)
    local stranger = ("https://%s:%s/dashboard/state"):format(certificates.NAME, front:match("%d+$"))
    assert.matches("^HTTP/1.1 401", webs.output({ "curl", "-si", "--noproxy", "*", "--cacert", files.authority, stranger }))
    node:eval("assert(mail:put('reminder', { id = 'mail-17' }) and mail:reserve():nack { error = '550 no such mailbox' })")
    open({ page_url = ("https://any:%s@%s/"):format(password, front) })
    page:screen(1200, 900, "light")
    page:wait_text("#alerts", "Queue 'mail/out' has 1 dead letter")
    assert.same({ "https:", front, "/dashboard" }, page:eval("[location.protocol, location.host, location.pathname]"))
    page:tab_to("Show jobs")
    page:press("{Enter}")
    page:wait_text("#job-list", "mail%-17")
    page:tab_to("mail-17")
    page:press("{Enter}")
    page:wait_text("#job", "state\tdead")
    act(page, "Retry", "^Retry dead letter 'mail%-17'")
    page:press(OPS .. "{Enter}")
    page:wait_text("#outcome", "is back in its queue")
    assert.equal("reminder", node:eval("local job = mail:reserve({ wait = 600 }) assert(job:ack()) return job.body"))
    page:wait_text("#verdict", "All is well")
    page:shot("behind-nginx")
    assert.same({}, page:send("/se/log", { type = "browser" }))
  end)
end)
