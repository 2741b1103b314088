-- Tags: browser http
local browser = require("spec.helper.browser")
local test = require("holt.test")
local webs = require("spec.helper.web")

local MARKUP = '<img src=x onerror="document.title=1">'

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { name = "shop", members = 1 } }
  mailing = node:workflow("mailing", function(w, number)
    w:step("send", function() end)
    if number == 7 then return nil, "no such mailbox" end
    if number == 9 then w:sleep("quiet hours", 8 * 3600) end
  end)
  booking = node:workflow("booking", { attempts = 1 }, function(w, order)
    w:undo("release", function() holt.sleep(0.02) end)
    w:txn("hold", function() return "14C" end)
    for name, failures in pairs(order.failures or {}) do
      w:step(name, { attempts = 4, backoff = 0.1 }, function(step)
        holt.sleep(0.05)
        return step.attempt > failures or nil, "503"
      end)
    end
    w:step(order.step or "charge", function() holt.sleep(0.04) return order.text or "ch_81" end)
    if order.bug then error(order.bug) end
    if w:wait("review", { "approved", "refused" }, { timeout = 2 * 86400 }) ~= "approved" then return nil, "not approved" end
    local mails = {}
    for i = 1, 50 do mails[i] = w:start("mail-" .. i, mailing, i) end
    return w:join(mails)
  end)]]

local function start(name, options)
  local address = "127.0.0.1:" .. test.free_port()
  options.name, options.options = name, { http = address }
  local node = test.run(test.write(name .. ".lua", SCRIPT), options)
  node.url = "http://" .. address
  node:wait_for("booking and node:ready(600)")
  return node
end

local function click(page, selector)
  page:eval(("document.querySelector(%q).click()"):format(selector))
end

describe("the runs on the dashboard", function()
  after_each(webs.close_all)

  it("open as timelines at a client, with waits, children, undos and errors; users' text stays text", function()
    test.expect_error("<img src=x")
    local m = start("m", {})
    local c = start("c", { client = true, connect = m })
    m:eval(([[
      local text = %q
      assert(booking:start(text .. "&\xff", { step = text, text = text, bug = text }))
      for _, id in ipairs { "b-16", "b-17", "b-18" } do assert(booking:start(id, {})) end
      assert(booking:signal("b-16", "refused") and booking:signal("b-17", "approved") and booking:signal("b-18", text))]]):format(MARKUP))
    local page = browser(c.url)
    page:screen(1200, 1300, "light")
    page:view("workflows")
    page:wait_text("#workflows", "booking\t0\t2\t0\t1\nmailing\t0\t1\t0\t0")
    page:wait_text("#alerts", "Workflow 'booking' has 1 stuck run")
    click(page, "[data-workflow=booking][data-state=stuck]")
    page:wait_text("#run-list", "<img src=x.*\tstuck\t.*<img src=x")
    click(page, "#run-list a")
    page:wait_text("#run", 'state\tstuck\nerror\t[^\n]*<img src=x.*input\t{"')
    page:wait_text("#timeline", 'hold txn.*"14C".*<img src=x[^\n]* step.*"<img src=x')
    page:shot("run-stuck")

    local function open(id)
      page:eval(("[document.querySelector('#run-id').value = %q, document.querySelector('#find-run button').click()]"):format(id))
      page:wait_text("#run-title", id:gsub("%-", "%%-") .. " of booking")
    end
    open("b-18")
    page:wait_text("#timeline", "review wait.*for approved or refused, until %d")
    page:wait_text("#run", "inbox\t<img src=x")
    open("b-16")
    page:wait_text("#run", "state\tfailed\nerror\tnot approved")
    page:wait_text("#timeline", "refused.*release undo")
    page:shot("run-failed")
    open("nobody")
    page:wait_text("#of-run", "has no run 'nobody'")
    open("b-17")
    page:wait_text("#timeline", "mail%-1 … mail%-50.*mailing: 48 done, 1 failed, 1 open.*mail%-7.*no such mailbox.*mail%-9")
    page:screen(360, 2000, "dark")
    assert.equal(360, page:eval("document.documentElement.scrollWidth"))
    page:shot("run-phone")
    page:screen(1200, 1300, "dark")
    page:shot("run-children")
    click(page, "[data-fold]")
    page:wait_text("#timeline", "mail%-49")
    page:eval("document.querySelectorAll('#timeline a')[8].click()")
    page:wait_text("#of-run", "Run booking/b%-17/mail%-9 of mailing.*parent\tb%-17 of booking.*quiet hours sleep.*until %d")
    click(page, "#run a")
    page:wait_text("#run-title", "Run b%-17 of booking")
    assert.same({ 0, {} }, { page:eval("document.images.length"), page:send("/se/log", { type = "browser" }) })
    for _, node in ipairs({ m, c }) do
      webs.output({ "build/tools/promtool", "check", "metrics" }, webs.curl(node.url .. "/metrics"))
    end

    m:eval([[
      booking:pause()
      assert(booking:start("b-19", { failures = { quote = 2, reserve = 9 } }))]])
    open("b-19")
    page:wait_text("#timeline", "waiting for a worker")
    m:eval("booking:resume()")
    page:wait_text("#timeline", "quote step.*3 attempts; step 'quote': 503.*reserve step.*4 attempts; step 'reserve': 503")
    page:wait_text("#timeline-note", "waiting for a worker.*backing off.*stuck")
    page:shot("run-attempts")

    m:eval(([[
      local text, cards = %q, node:queue("cards", { attempts = 3, backoff = 0 })
      cards:work(function(card, job) return card == "good" and job.attempts == 3 or nil, text end)
      local paying = node:workflow("paying", function(w)
        w:job("first", cards, "good")
        w:job("second", cards, "bad")
      end)
      assert(paying:start("p"))]]):format(MARKUP))
    page:eval("location.hash = 'name=paying&id=p'")
    page:wait_text("#timeline", "first job.*3 attempts; <img src=x.*second job.*<img src=x[^\n]* 3 attempts")
    assert.equal(0, page:eval("document.images.length"))
    page:shot("run-jobs")

    m:eval([[
      booking:pause { tenant = "acme" }
      for i = 1, 105 do assert(booking:start("acme" .. i, {}, { tenant = "acme" })) end]])
    click(page, "[data-workflow=booking]")
    page:eval("document.querySelector('#run-tenant').value = 'acme'")
    click(page, "#find-run button")
    page:wait_text("#run-list", "tenant\nacme1\t")
    click(page, "#more-runs")
    page:wait_text("#run-list", "tenant\nacme%d+1\t")
    click(page, "#run-list a")
    page:wait_text("#run", "held by\tits tenant 'acme' is paused\ntenant\tacme")

    -- Steps of 10 and 30 ms before a wait of two days, and one of 20 ms after it.
    local widths = page:eval([=[(({ places }) => [[0, 0.01], [0.01, 0.04], [0.04, 172800], [172800, 172800.02]]
      .map(([from, to]) => Math.round(places.get(to) - places.get(from))))(axisOf([0, 0.01, 0.04, 172800, 172800.02]))]=])
    assert.same({ 14, 43, 14, 29 }, widths)
  end)
end)
