-- The owners in the dashboard's view of a map, in Chromium.
-- Tags: browser http
local browser = require("spec.helper.browser")
local owning = require("spec.helper.owning")
local test = require("holt.test")
local webs = require("spec.helper.web")

local OPS, READER, OTHER = "ops-0123456789abcdef", "reader-0123456789abcdef", "other-0123456789abcdef"
local TOKENS = ("ops %s\nreader %s allow read rooms\nother %s allow read prices\n"):format(OPS, READER, OTHER)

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
    assert.matches("^<img src=x>", key)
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
    page:wait_text("#alerts", "^Map 'rooms': the owner of key '<i>a&b' fails at %a; the last error: [^\n]*no roof")
    page:shot("owner-alert")
    page:tab_to("Show key")
    page:press("{Enter}")
    page:wait_text("#owner-of-key", '^Key "<i>a&b" at %a: failing')
    page:shot("owner-alert-followed")

    local own_address = "127.0.0.1:" .. test.free_port()
    owning.start("d", { connect = { member }, options = { http = own_address } })
    page:send("/url", { url = ("http://%s/dashboard"):format(own_address) })
    page:wait_text("#alerts", "the owner of key '<i>a&b' fails")
    page:tab_to("Show key")
    page:press("{Enter}")
    page:wait_text("#owner-of-key", '^Key "<i>a&b" at %a: failing')
    page:shot("owner-at-client")
  end)

  it("is announced by an alert at the other nodes, to visitors who may read the map", function()
    local function alerts(token)
      local response = webs.request(("http://%s/dashboard/state"):format(address), { headers = { Authorization = "Bearer " .. token } })
      return response:json().alerts
    end
    member:eval("assert(owners:close())")
    owning.fail({ client }, "attic", "no disk")
    local alert = test.wait_until(function() return alerts(OPS)[1] end)
    assert.matches("^Map 'rooms': the owner of key 'attic' fails at c; the last error: .*no disk", alert.message)
    assert.matches("key 'attic' fails at c; the last error: %(this error is shown only", alerts(READER)[1].message)
    assert.same({}, alerts(OTHER))
    owning.fail({ client }, "cellar", "no light")
    test.wait_until(function() return alerts(OPS)[1].message:find("'attic' fails at c (one of 2 failing keys there)", 1, true) end)
    member:eval("assert(rooms:remove('attic') and rooms:remove('cellar'))")
    test.wait_until(function() return not alerts(OPS)[1] end)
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
