-- The dashboard's maps, subscribers, counts and dead letters, in Chromium.
-- Tags: browser http
local browser = require("spec.helper.browser")
local test = require("holt.test")
local webs = require("spec.helper.web")

local OPS, MAILER = "ops-0123456789abcdef", "mailer-0123456789abcdef"
local TOKENS = ("ops %s\nmailer %s allow read mail; allow read mail.dead\n"):format(OPS, MAILER)

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { name = "shop", members = 1 } }
  assert(node:ready(600))
  mail = node:queue("mail", { attempts = 1, visibility = 3600 })
  function fail_job(id)
    assert(mail:put("hello", { id = id }) and mail:reserve():fail("550 no such mailbox"))
  end
  is_ready = true]]

describe("the dashboard", function()
  local page, node, address -- The specs share one browser, because it takes seconds to start.

  lazy_setup(function()
    page = browser("about:blank")
    page:screen(1280, 800, "light")
  end)
  lazy_teardown(webs.close_all)

  before_each(function()
    page:send("/url", { url = "about:blank" })
    address = "127.0.0.1:" .. test.free_port()
    local options = { http = address, api_tokens = test.write("tokens", TOKENS), dashboard_actions = true }
    node = test.run(test.write("shop.lua", SCRIPT), { name = "m", options = options })
    node:wait_for("is_ready")
  end)

  local function open(fragment)
    page:send("/url", { url = ("http://any:%s@%s/dashboard%s"):format(OPS, address, fragment) })
    page:wait_text("#summary", "holt")
  end

  local function click(selector)
    test.wait_until(function()
      return page:eval(("(element => (element?.click(), Boolean(element)))(document.querySelector(%q))"):format(selector))
    end)
  end

  local function rows_of(id)
    return page:eval(("[...document.querySelectorAll('#%s tr')].map(row => [...row.cells].map(cell => cell.textContent))"):format(id))
  end

  it("shows which nodes subscribe to an emitter, to a visitor who may read it", function()
    node:eval([[local alerts = node:emitter("alerts")
      assert(alerts:subscribe("fire", print, { meta = "<img src=x>" }) and alerts:subscribe("flood", print))]])
    open("#objects")
    click("[data-name=alerts]")
    page:wait_text("#rows", "flood")
    assert.same({ { "event", "node", "metadata" }, { "fire", "m", '"<img src=x>"' }, { "flood", "m", "–" } }, rows_of("rows"))
    page:shot("emitter")
    page:tab_to("find-row")
    page:press("flo")
    test.wait_until(function() return #rows_of("rows") == 2 end)
    local headers = { Authorization = "Bearer " .. MAILER }
    assert.equal(403, assert(webs.request(("http://%s/dashboard/object?name=alerts"):format(address), { headers = headers })).status)
  end)

  local function follow(label)
    test.wait_until(function()
      return page:eval(([[(link => (link?.click(), Boolean(link)))(
        [...document.querySelectorAll("#of-contents a")].find(link => link.textContent === %q))]]):format(label))
    end)
  end

  it("finds a key anywhere in a large map, and pages through it by addresses", function()
    node:eval([[local users, all = node:map("users"), {}
      for i = 1, 10100 do all[("u%05d"):format(i)] = i end
      assert(users:set_all(all) and users:set({ "hall", 2 }, "seat") and users:set(true, false))]])
    open("#objects?name=users&key=u10099")
    page:wait_text("#rows", "u10099")
    assert.same({ { "key", "value" }, { '"u10099"', "10099" } }, rows_of("rows"))
    page:shot("map-search")
    follow("Search further")
    page:wait_text("#row-pages", "^Nothing more found.%s+First page%s+Previous page$") -- The exact match does not come twice.
    for word, value in pairs({ ['{ "hall", 2 }'] = "seat", ["true"] = "false" }) do
      page:eval(("void (location.hash = 'objects?name=users&key=' + encodeURIComponent(%q))"):format(word))
      page:wait_text("#rows", value)
    end

    click("[data-name=users]")
    page:wait_text("#rows", "u00050")
    page:tab_to("find-row")
    page:press("1009")
    page:wait_text("#rows", "^key%s+value%s+.u01009.%s+1009%s*$")
    assert.equal("#objects?name=users&key=1009", page:eval("location.hash"))
    follow("Search further")
    page:wait_text("#rows", "u10090.*u10099")

    click("[data-name=users]")
    follow("Next page")
    page:wait_text("#rows", "^key%s+value%s+.u00051.*u00100.%s+100%s*$")
    follow("Previous page")
    page:wait_text("#rows", "^key%s+value%s+.u00001")
    page:send("/back", {})
    page:send("/refresh", {})
    page:wait_text("#rows", "^key%s+value%s+.u00051")
    page:shot("map-page")
  end)

  it("tells keys and values apart by type and spaces, and opens a long value as text", function()
    node:eval([[local odd, list = node:map("odd"), {}
      for i = 1, 300 do list[i] = { n = i } end
      assert(odd:set_all { [42] = "7", ["42"] = 7, ["a b"] = 1, ["a  b"] = 2, list = list, text = ("<img src=x> "):rep(900) .. "end" })]])
    open("#objects?name=odd&key=42")
    page:wait_text("#rows", "42")
    assert.same({ { "key", "value" }, { "42", '"7"' }, { '"42"', "7" } }, rows_of("rows"))
    click("[data-name=odd]")
    page:wait_text("#rows", '"a  b"%s+2%s+"a b"%s+1') -- This is the text as it is rendered.
    page:shot("map-keys")
    follow("Show all")
    page:wait_text("#whole-value", "{ n = 299 },%s+{ n = 300 }%s+}$")
    page:shot("map-value")
    follow("Close")
    click("#rows tr:last-child a")
    page:wait_text("#whole-value", "end$")
    page:send("/refresh", {})
    page:wait_text("#value-key", '^Value of "text"$')
    assert.equal(("<img src=x> "):rep(900) .. "end", page:eval("document.getElementById('whole-value').textContent"))
    assert.equal(0, page:eval("document.querySelectorAll('main img').length"))
    page:screen(390, 800, "dark")
    page:shot("map-phone")
    page:screen(1280, 800, "light")
  end)

  it("pages past keys that fit into no address, and shows a map only to a visitor who may read it", function()
    node:eval([[for i = 1, 60 do assert(node:map("long"):set(("k"):rep(60000) .. 100 + i, ("v"):rep(600) .. i)) end]])
    local function get(token, query)
      local headers = { Authorization = "Bearer " .. token }
      return assert(webs.request(("http://%s/dashboard/object?name=long&%s"):format(address, query), { headers = headers }))
    end
    local cursor = get(OPS, ""):json().cursor
    assert.equal(10, #get(OPS, "after=" .. cursor):json().rows)
    assert.equal(("v"):rep(600) .. 50, get(OPS, "open=" .. cursor):json().value)
    for _, query in ipairs({ "find=k", "after=" .. cursor, "open=" .. cursor }) do
      assert.equal(403, get(MAILER, query).status)
    end
    node:eval("assert(node:map('long'):set(('k'):rep(60000) .. 150, ('v'):rep(300000)))")
    local large = get(OPS, "open=" .. cursor):json()
    assert.equal(("v"):rep(256 * 1024) .. "…", large.value)
    assert.matches("holt get shows all", large.note)
    node:eval("assert(node:map('long'):remove(('k'):rep(60000) .. 150))")
    assert.equal("The map has no such key.", get(OPS, "open=" .. cursor):json().note)
    assert.matches("address is damaged", get(OPS, "after=zz"):json().note)
  end)

  it("links each count of a queue to those jobs", function()
    node:eval([[fail_job("dead")
      assert(mail:put(1, { id = "leased", key = "k" }) and mail:reserve() and mail:put(1, { id = "waiting", key = "k" }))
      assert(mail:put(1, { id = "ready" }) and mail:put(1, { id = "delayed", delay = 3600 }))]])
    open("#queues")
    for _, state in ipairs { "ready", "leased", "delayed", "waiting", "dead" } do
      click(("[data-queue=mail][data-state=%s]"):format(state))
      page:wait_text("#job-list", state .. "%s+" .. state)
      assert.equal(2, #rows_of("job-list"))
    end
  end)

  it("shows when a job has died, and the script's frames first", function()
    local before = os.time()
    node:eval([[mail:work(load("return function() error('550') end", "@send.lua")())
      assert(mail:put("hello", { id = "m1", delay = 3 }))]])
    test.expect_error("550")
    node:wait_for("mail:counts().dead == 1")
    open("#queues?name=mail&state=dead")
    page:wait_text("#job-list", "m1")
    local head, row = table.unpack(rows_of("job-list"))
    assert.equal("died", head[3])
    local died = page:eval(("Date.parse(%q) / 1000"):format(row[3]))
    assert.is_true(died >= before + 2 and died <= os.time() + 1, row[3])
    click("#job-list [data-link]")
    page:wait_text("#job", "died.*stack traceback:%s+send.lua:1:[^\n]*\nframes of holt:%s+%[C%]: in function 'error'")
    page:shot("dead-letter")
  end)

  it("retries each dead letter once, also if it dies again, and shows how many are left meanwhile", function()
    node:eval([[for i = 1, 60 do fail_job("m" .. i) end
      runs = 0
      mail:work(function(_, job) runs = runs + 1 job:fail("550 again") end)]])
    open("#queues?name=mail&state=dead&prefix=m1")
    page:wait_text("#job-list-note", "found")
    assert.not_matches("Retry all", page:eval("document.querySelector('#job-list-actions').textContent"))
    page:eval("void (location.hash = 'queues?name=mail&state=dead')")
    click("[data-action^='Retry all']")
    page:wait_text("#question", "^Retry 60 dead letters of queue 'mail'%?")
    page:eval([[(() => { // The request waits until the spec lets it go.
      const send = window.fetch, held = new Promise(resolve => window.release = resolve);
      window.fetch = async (url, options) => (options?.method === "POST" && await held, send(url, options));
    })()]])
    page:press(OPS .. "{Enter}")
    page:wait_text("#progress", "left: 60 of 60")
    node:eval("for i = 1, 20 do assert(mail:cancel('m' .. i)) end")
    page:wait_text("#progress", "left: 40 of 60")
    assert.equal(20, page:eval("document.querySelector('progress').value"))
    page:shot("retry-all")
    page:eval("void release()")
    page:wait_text("#outcome", "^Retried 40 dead letters of queue 'mail'")
    node:wait_for("mail:counts().dead == 40")
    assert.equal(40, node:eval("runs"))
  end)
end)
