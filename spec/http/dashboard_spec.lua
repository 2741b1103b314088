-- The dashboard's folded alerts and its table of handlers.
-- Tags: browser http
local browser = require("spec.helper.browser")
local test = require("holt.test")
local webs = require("spec.helper.web")

local MARKUP = '<img src=x onerror="document.title=1">'
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, handler_warning = 0 }
  node:serve("order", function(text) error(text, 0) end)
  function state_for(rules)
    return (select(2, require("holt.monitor.dashboard")(node)["/dashboard/state"](nil, require("holt.core").rules_read(rules))))
  end]]

local function start()
  local address = "127.0.0.1:" .. test.free_port()
  local node = test.start({ name = "shop", script = SCRIPT, flags = { "--http", address } })
  node:wait_for("node:ready(600)")
  return node, "http://" .. address
end

describe("the dashboard", function()
  after_each(webs.close_all)

  it("folds the alerts of 120 idle queues behind graver ones, and keeps a fold open", function()
    test.expect_error("out of stock")
    local node, url = start()
    node:eval([[
      require("holt.jobs.counts").UNATTENDED = 0.1
      for i = 1, 120 do assert(node:queue("hooks-" .. i):put(i)) end
      local payments = node:queue("payments")
      assert(payments:put(1) and payments:reserve():fail("declined"))]])
    local page = browser(url)
    page:screen(360, 1900, "light")
    page:wait_text("#alerts", "^Queue 'payments' has 1 dead letter.*and 119 more of this kind")
    page:wait_text("#verdict", "^121 alerts")
    page:wait_text("#queues tr:nth-child(2)", "^payments")
    page:wait_text("#objects", "hooks")
    page:shot("idle-queues")
    assert.equal(2, page:eval("document.querySelector('#alerts').children.length"))
    assert.is_true(page:eval("document.querySelector('#charts').offsetTop") < 640)
    assert.is_true(page:eval("document.body.offsetHeight") < 3200)
    page:eval("document.querySelector('#alerts summary').click()")
    node:eval("holt.go(error, 'out of stock')")
    page:wait_text("#alerts", "^[^\n]*out of stock.*payments.*70 more alerts")
  end)

  it("shows the handlers, with names and errors as text", function()
    local node, url = start()
    node:eval(([[
      local text = %q
      node:queue(text .. "\xff"):work(function() end)
      for _ = 1, 3 do node:call("order", text .. ("\xff"):rep(5000)) end]]):format(MARKUP))
    local page = browser(url)
    page:screen(360, 1900, "dark")
    page:view("handlers")
    page:wait_text("#handlers", "service order%s+%S*shop.lua:3%s+3\t3\t[^\n]*<img src=x")
    page:wait_text("#handlers", "job <img src=x")
    assert.same({ 0, 360 }, page:eval("[document.images.length, document.documentElement.scrollWidth]"))
    assert.same({}, page:send("/se/log", { type = "browser" }))
    page:shot("handlers")
  end)

  it("hides the handlers of objects that the visitor may not read, and the errors of others", function()
    local node = start()
    node:eval([[
      for _, name in ipairs { "open", "secret" } do
        node:queue(name .. "-queue"):work(function() end)
        node:map(name .. "-map"):on("insert", function() end)
        local flow = node:workflow(name .. "-flow", function(w) w:step("one", function() end) end)
        assert(flow:start("run") and node:queue(name .. "-queue"):put(1))
      end
      node:call("order", "secret-error")]])
    node:wait_for("node:workflow('secret-flow'):get('run').ended and node:workflow('open-flow'):get('run').ended")
    local all = node:eval("return holt.json.encode(state_for('').handlers)")
    local rules = [["allow read open-queue\nallow read open-map\nallow read workflow.open-flow.>"]]
    local limited = node:eval(("return holt.json.encode(state_for(%s))"):format(rules))
    local limited_handlers = node:eval(("return holt.json.encode(state_for(%s).handlers)"):format(rules))
    for _, kind in ipairs({ "queue", "flow" }) do
      assert.matches("secret%-" .. kind, all)
      assert.matches("open%-" .. kind, limited_handlers)
    end
    assert.matches("secret%-error", all)
    assert.not_matches("secret", limited)
  end)
end)
