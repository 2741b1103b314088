-- The owners in the dashboard's view of a map, in Chromium.
-- Tags: browser http
local browser = require("spec.helper.browser")
local lists = require("holt.util.lists")
local owning = require("spec.helper.owning")
local test = require("holt.test")
local webs = require("spec.helper.web")

local OPS, READER, OTHER = "ops-0123456789abcdef", "reader-0123456789abcdef", "other-0123456789abcdef"
local TOKENS = ("ops %s\nreader %s allow read rooms\nother %s allow read prices\n"):format(OPS, READER, OTHER)

describe("the dashboard's state", function()
  test.sim("is being checked at the first visit, and after a time without visitors", { script = test.write("checks.lua", [[
    node = require("holt").node { cluster = { members = 1 } }
    local state = require("holt.monitor.dashboard")(node)["/dashboard/state"]
    function is_checking()
      return select(2, state(nil, require("holt.monitor.privacy").ALL)).is_checking
    end]]), nodes = 1, seeds = 1 }, function(s)
    s:ready()
    local seen = {}
    for i, pause in ipairs({ 0.1, 0.5, 2, 60, 0.5 }) do
      s:run(pause)
      seen[i] = s:eval("n1", "is_checking()")
    end
    assert.same({ true, false, false, true, false }, seen)
  end)
end)

describe("the dashboard's view of a map", function()
  local member, client, keys, address

  before_each(function()
    address = "127.0.0.1:" .. test.free_port()
    member = owning.start("m", { options = { http = address, api_tokens = test.write("tokens", TOKENS) } })
    client = owning.start("c", { connect = { member } })
    owning.share({ member, client })
    keys = owning.fill(member, 12)
  end)
  after_each(webs.close_all)

  local function state_for(token)
    return webs.request(("http://%s/dashboard/state"):format(address), { headers = { Authorization = "Bearer " .. token } }):json()
  end

  it("shows its nodes, its failing keys as text, and the node of one key", function()
    member:eval("assert(node:map('prices'):set('tea', 3))")
    local failing = owning.fail({ member, client }, owning.ODD_KEY, owning.ODD_ERROR).name
    local healthy = failing == "m" and "c" or "m"
    local page = browser(("http://any:%s@%s/dashboard#objects"):format(OPS, address))
    local function rows_of(id)
      return page:eval(("[...document.querySelectorAll('#%s tr')].map(row => [...row.cells].map(cell => cell.textContent))"):format(id))
    end
    local function open(name)
      page:wait_text("#objects", name)
      page:eval(("document.querySelector('[data-name=%s]').click()"):format(name))
      page:wait_text("#object", name)
    end
    page:screen(1280, 900, "light")
    open("rooms")
    page:wait_text("#owners-count", "^2 owning nodes$")
    assert.same({
      { "node", "share", "keys", "failing" },
      { failing, "128/256", tostring(#keys[failing] + 1), "1" },
      { healthy, "128/256", tostring(#keys[healthy]), "0" },
    }, rows_of("owners"))
    local key, node, problem = table.unpack(rows_of("failing-keys")[2])
    assert.matches('^"<img src=x>', key)
    assert.equal(failing, node)
    assert.matches("<b>no disk</b>", problem)
    assert.equal(0, page:eval("document.querySelectorAll('#of-owners :is(img, b)').length"))

    page:tab_to("find-row")
    page:press(tostring(keys.c[1]))
    page:wait_text("#owner-of-key", ("^Key %d at c: serving$"):format(keys.c[1]))
    page:shot("owners")
    client:pause()
    page:wait_text("#owners", "no answer")
    page:wait_text("#owner-of-key", "at c: unknown")
    page:screen(390, 900, "dark")
    page:shot("owners-frozen")
    client:resume()
    open("prices")
    assert.is_true(page:eval("document.getElementById('of-owners').hidden"))

    owning.fail({ member, client }, "<i>a&b", "no roof")
    member:eval(("assert(rooms:remove(%s))"):format(owning.literal(owning.ODD_KEY)))
    page:screen(1280, 900, "light")
    page:view("overview")
    page:wait_text("#alerts", "^Map 'rooms': the owner of key \"<i>a&b\" fails at %a; the last error: [^\n]*no roof")
    page:shot("owner-alert")
    page:tab_to("Show key")
    page:press("{Enter}")
    page:wait_text("#owner-of-key", '^Key "<i>a&b" at %a: failing')
    page:shot("owner-alert-followed")

    local own_address = "127.0.0.1:" .. test.free_port()
    owning.start("d", { connect = { member }, options = { http = own_address } })
    page:send("/url", { url = ("http://%s/dashboard"):format(own_address) })
    page:wait_text("#alerts", "the owner of key \"<i>a&b\" fails")
    page:tab_to("Show key")
    page:press("{Enter}")
    page:wait_text("#owner-of-key", '^Key "<i>a&b" at %a: failing')
    page:shot("owner-at-client")
  end)

  it("is announced by an alert at the other nodes, to visitors who may read the map", function()
    local function alerts(token)
      return state_for(token).alerts
    end
    member:eval("assert(owners:close())")
    owning.fail({ client }, "attic", "no disk")
    local alert = test.wait_until(function() return alerts(OPS)[1] end)
    assert.matches("^Map 'rooms': the owner of key \"attic\" fails at c; the last error: .*no disk", alert.message)
    assert.matches("key \"attic\" fails at c; the last error: %(this error is shown only", alerts(READER)[1].message)
    assert.same({}, alerts(OTHER))
    owning.fail({ client }, "cellar", "no light")
    test.wait_until(function() return alerts(OPS)[1].message:find("\"attic\" fails at c (one of 2 failing keys there)", 1, true) end)
    member:eval("assert(rooms:remove('attic') and rooms:remove('cellar'))")
    test.wait_until(function() return not alerts(OPS)[1] end)
  end)

  it("tells a failing number from a string with the same text, and is not well before the other nodes have answered", function()
    member:eval("assert(owners:close())")
    client:eval("assert(rooms:set_all { [42] = 'no number', ['42'] = true } and rooms:call('42'))")
    client:wait_for("node:status().owners[1].failing")
    local page = browser("about:blank")
    page:screen(1280, 700, "light")
    client:pause()
    -- The observer records every verdict, because a busy machine may miss one that lasts for two seconds.
    page:send("/goog/cdp/execute", { cmd = "Page.addScriptToEvaluateOnNewDocument", params = { source = [[
      window.verdicts = [];
      new MutationObserver(() => verdicts.push(document.getElementById("verdict")?.textContent))
        .observe(document, { subtree: true, childList: true, characterData: true });]] } })
    page:send("/url", { url = ("http://any:%s@%s/dashboard"):format(OPS, address) })
    assert.equal("Checking…", test.wait_until(function() return page:eval("verdicts.find(Boolean)") end))
    page:shot("checking")
    client:resume()
    local function follow_alert(key)
      page:view("overview")
      page:wait_text("#alerts", ("the owner of key %s fails at c;"):format(key))
      page:eval("document.querySelector('#alerts a[href^=\"#objects\"]').click()")
      page:wait_text("#owner-of-key", ("^Key %s at c: failing"):format(key))
      page:wait_text("#failing-keys td", ("^%s$"):format(key))
    end
    follow_alert("42")
    page:shot("failing-number")
    client:eval("assert(rooms:remove(42) and rooms:remove('42') and rooms:set_all { [42] = true, ['42'] = 'no string' })")
    follow_alert('"42"')
    page:shot("failing-string")
  end)

  it("counts an owner's returned errors, and alerts for its handler although a key fails at another node", function()
    local function key_at(name)
      return keys[name][1]
    end
    local function fail(key)
      member:eval(("assert(rooms:remove(%d) and rooms:set(%d, 'no disk'))"):format(key, key))
    end
    local function codes()
      return lists.pluck(state_for(OPS).alerts, "code")
    end
    fail(key_at("m"))
    test.wait_until(function() return lists.find_by(state_for(OPS).handlers.list, "kind", "owner").errors >= 3 end)
    local metrics = webs.request(("http://%s/metrics"):format(address), { headers = { Authorization = "Bearer " .. OPS } }).body
    assert.matches('\nholt_handler_failures_total{kind="owner",name="rooms",[^\n]*} [1-9]', metrics)
    assert.same({ "failing_owner" }, codes())

    member:eval(("assert(rooms:remove(%d))"):format(key_at("m")))
    member:wait_for("not node:status().owners[1].failing")
    fail(key_at("c"))
    test.wait_until(function() return lists.find(codes(), "failing_owner") end)
    assert.same({ "failing_owner", "failing_handler" }, codes())

    assert.is_truthy(lists.find_by(state_for(READER).handlers.list, "kind", "owner"))
    assert.is_nil(lists.find_by(state_for(OTHER).handlers.list, "kind", "owner"))
    assert.same({}, state_for(OTHER).alerts)
  end)

  it("hides failing keys and their errors from visitors who may not read them, also in the status", function()
    client:eval("assert(owners:close())")
    owning.fail({ member }, "attic", "no disk")
    local function get(token, path)
      return assert(webs.request(("http://%s%s"):format(address, path), { headers = { Authorization = "Bearer " .. token } }))
    end
    for _, path in ipairs({ "/dashboard/owners?name=rooms&find=attic", "/status" }) do
      assert.matches("no disk", get(OPS, path).body)
      assert.matches("attic", get(READER, path).body)
      assert.not_matches("no disk", get(READER, path).body)
      assert.not_matches("attic", get(OTHER, path).body)
    end
    assert.equal(403, get(OTHER, "/dashboard/owners?name=rooms").status)
  end)
end)
