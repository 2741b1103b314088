-- Every link and button of the dashboard, found and used in Chromium. The audit log is on, as it is for users.
-- Tags: browser http
local browser = require("spec.helper.browser")
local lists = require("holt.util.lists")
local test = require("holt.test")
local webs = require("spec.helper.web")

local TOKEN = "ops-0123456789abcdef"

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { members = 1 } }
  assert(node:ready(600))
  assert(node:map("prices"):set("tea", 3) and node:counter("visits"):add(1))
  lock = assert(node:lock("printer"))
  assert(node:record("shop"):set("is_open", true))
  assert(node:emitter("alerts"):subscribe("fire", print))
  local child = node:workflow("parcel", function(w) w:step("pack", function() end) end)
  order = node:workflow("order", { attempts = 1 }, function(w, way)
    if way == "stuck" then w:step("charge", function() return nil, "card declined" end) end
    if way == "failing" then w:step("charge", { attempts = 9, backoff = 3600 }, function() return nil, "503" end) end
    if way == "waiting" then w:wait("review", { "approved" }) end
    if way == "done" then
      local parcels = {}
      for i = 1, 6 do parcels[i] = w:start("parcel-" .. i, child) end
      w:join(parcels)
    end
  end)
  assert(order:start("stuck", "stuck") and order:start("failing", "failing") and order:start("done", "done", { tenant = "acme" }))
  local mail, bills = node:queue("mail", { attempts = 1, keep = 600 }), node:queue("bills", { attempts = 9, backoff = 3600, keep = 600 })
  assert(mail:put("hello", { id = "dead" }) and mail:reserve():nack { error = "550" })
  assert(bills:put("pay", { id = "failing" }) and bills:reserve():nack { error = "503" })
  assert(bills:put("pay", { id = "later", delay = 3600 }))
  assert(bills:put("pay", { id = "dead" }) and bills:reserve():fail "no account")
  for i = 1, tonumber(arg[1]) do
    assert(order:start("waiting-" .. i, "waiting", { tenant = "acme" }))
    assert(mail:put(i, { id = "ready-" .. i, tenant = i <= 3 and "acme" or nil }))
  end
  is_filled = true]]

-- The rows of a series, which differ only in a number, count as one control. So do the buttons of one action.
local PROBE = [[(() => {
  const fetchAnswer = window.fetch, problems = [];
  let pending = 0, action = "";
  window.fetch = async (url, options) => {
    pending++;
    try {
      const response = await fetchAnswer(url, options), answer = await response.json();
      const hasNote = answer.note && !answer.note.startsWith("Of the first"); // Any other note tells why something cannot be read.
      if (!response.ok || hasNote || answer.problems?.length) problems.push(`${url}: ${JSON.stringify(answer)}`);
      return { ok: response.ok, status: response.status, json: async () => answer };
    } finally {
      pending--;
    }
  };
  const keyOf = control => {
    if (control.id === "confirmed") return `confirmed ${action}`;
    const data = control.dataset.action ? "" : Object.values(control.dataset).join(" ");
    const name = control.id || control.getAttribute("href") || data;
    const place = control.parentElement.closest("[id]")?.id ?? "page";
    return `${place}: ${name || control.textContent}`.replace(/\d+/g, "N");
  };
  const all = root => [...root.querySelectorAll("a, button, summary")];
  const visible = () => all(document.querySelector("dialog[open]") ?? document)
    .filter(control => control.checkVisibility() && !control.disabled);
  const turn = () => new Promise(resolve => setTimeout(resolve));
  window.probe = {
    fixed: () => all(document).filter(control => control.id !== "confirmed" && !control.closest("table, #alerts, .selection")).map(keyOf),
    visible: () => visible().map(keyOf),
    async use(key, fields) {
      const control = visible().find(each => keyOf(each) === key);
      if (!control) return null;
      if (control.dataset.action) action = key;
      for (const [id, value] of Object.entries(fields)) document.getElementById(id).value = value;
      const former = location.hash;
      const moved = new Promise(resolve => addEventListener("hashchange", resolve, { once: true }));
      control.click();
      if (location.hash && location.hash !== former) await moved;
      do await turn(); while (pending > 0);
      const errors = document.querySelectorAll("[id$=-note] .error, #outcome :is(.error, .warning), #refusal, #search-problems, .stale");
      return [...problems, ...[...errors].map(error => error.innerText).filter(Boolean)];
    },
  };
})()]]

local ACTIONS = {
  run = { "Retry", "Retry now", "Run again", "Signal", "Cancel run" },
  job = { "Retry", "Retry now", "Run now", "Cancel job" },
  ["run-list"] = { "Pause workflow", "Resume workflow", "Pause tenant acme", "Resume tenant acme" },
  ["job-list"] = { "Pause queue", "Resume queue", "Pause tenant acme", "Resume tenant acme" },
}

local OVERVIEW = "tabs: tab-overview"
local TYPED = ('{ "search-tenant": "acme", "run-tenant": "", "job-tenant": "", signal: "note", token: %q }'):format(TOKEN)

describe("the dashboard", function()
  local page -- The specs share one browser, because it takes seconds to start.

  lazy_setup(function()
    page = browser("about:blank")
    page:screen(1200, 1000, "light")
  end)
  lazy_teardown(webs.close_all)

  local function open(node)
    page:send("/url", { url = node.url .. "/dashboard" })
    page:wait_text("#objects", "prices")
    page:wait_text("#workflows", "order")
    page:eval(PROBE)
  end

  local function start(rows, options)
    page:send("/url", { url = "about:blank" })
    page:send("/se/log", { type = "browser" }) -- This drops what the former page has logged.
    options.http = "127.0.0.1:" .. test.free_port()
    local node = test.run(test.write("shop.lua", SCRIPT),
      { name = "m", args = { tostring(rows) }, options = options, env = { HOLT_AUDIT = false } })
    node.url = ("http://%s%s"):format(options.api_tokens and "any:" .. TOKEN .. "@" or "", options.http)
    node:wait_for("is_filled and order:get('done').ended and order:counts().running == 0")
    open(node)
    return node
  end

  -- False if the control is not visible.
  local function use(node, key)
    local path = key:match("^page: (%l+)$")
    if path and path ~= "forget" then -- This link leaves the dashboard.
      page:eval(("void probe.use(%q, {})"):format(key))
      test.wait_until(function()
        return page:eval("location.pathname") == "/" .. path
      end)
      assert.equal(200, page:eval("performance.getEntriesByType('navigation')[0].responseStatus"), key)
      open(node)
      return true
    end
    local errors = page:eval(("probe.use(%q, %s)"):format(key, TYPED))
    assert.same({}, errors or {}, key)
    return errors ~= nil
  end

  -- Use each control, the newest first. One that is hidden by then comes back through the control that first showed it.
  local function crawl(node)
    local stack, shown_by, used, missed = {}, {}, {}, {}
    local function discover(by)
      local keys = page:eval("probe.visible()")
      for i = #keys, 1, -1 do
        if not shown_by[keys[i]] then
          shown_by[keys[i]] = by
          table.insert(stack, keys[i])
        end
      end
    end
    local function reach(key)
      if use(node, key) then
        return true
      end
      return key ~= OVERVIEW and reach(shown_by[key]) and use(node, key)
    end
    discover(OVERVIEW)
    while stack[1] do
      local key = table.remove(stack)
      if reach(key) then
        used[key] = true
        discover(key)
      else
        table.insert(missed, key)
      end
    end
    assert.same({}, lists.filter(page:send("/se/log", { type = "browser" }), function(line)
      return not line.message:find("/favicon.ico", 1, true) -- The browser asks for it beside /metrics and /status.
    end))
    return used, missed
  end

  it("shows no error for any link or button, and audits none of these reads", function()
    local node = start(55, {})
    local fixed = page:eval("probe.fixed()")
    local used, missed = crawl(node)
    assert.same({}, missed)
    assert.same({ "page: forget", "tabs: tab-fleet", "of-report: close-report", "action: back" },
      lists.filter(fixed, function(key) return not used[key] end))
    for _, key in ipairs({ "objects: prices map", "run-list: #name=order&id=stuck", "timeline: parcel-N" }) do
      assert.is_true(used[key], key)
    end
    assert.not_matches("via=http", node:output())
  end)

  it("shows no error for any action", function()
    local node = start(3, { api_tokens = test.write("tokens", "ops " .. TOKEN), dashboard_actions = true })
    local used = crawl(node)
    assert.is_true(used["page: forget"] and used["action: back"])
    for place, labels in pairs(ACTIONS) do
      for _, label in ipairs(labels) do
        assert.is_true(used[("confirmed %s-actions: %s"):format(place, label)], place .. ": " .. label)
      end
    end
    assert.matches('audit: workflow_cancel done[^\n]*actor="token ops"', node:output())
  end)

  it("shows the commands in alerts as code, and the length of each shaded stretch", function()
    start(0, {})
    page:wait_text("#alerts", "stuck run")
    local commands = page:eval("[...document.querySelectorAll('#alerts code')].map(code => code.textContent)")
    assert.is_truthy(lists.find(commands, "holt workflow runs order --state stuck"))
    assert.is_truthy(lists.find(commands, "holt queue retry QUEUE"))
    assert.not_matches("`", page:eval("document.querySelector('#alerts').textContent"))
    page:shot("alerts")

    page:eval("void (document.querySelector('#of-run').hidden = false)")
    local function draw(sleeps)
      page:eval(([[(() => {
        let now = 1e9;
        const steps = %s.flatMap((seconds, i) => [{ name: `poll ${i}`, kind: "step", began: now, ended: now += 0.02 },
          { name: `rest ${i}`, kind: "sleep", began: now, ended: now += seconds }]);
        document.querySelector("#steps").hidden = false;
        showTimeline({ started: 1e9, ended: now, steps, attempted: [], timeline: [] }, now);
        document.querySelector("#of-run").scrollIntoView();
      })()]]):format(sleeps))
      return page:eval("[...document.querySelectorAll('#timeline text')].map(label => label.textContent)")
    end
    assert.same({ "3 h" }, draw("[3 * 3600]"))
    page:wait_text("#timeline-note", "stretch lasts 3 h,")
    assert.same({ "5 s", "10 s", "5 min", "40 s", "3 h", "2 d", "9 s" }, draw("[5, 10, 300, 40, 3 * 3600, 2 * 86400, 9]"))
    page:shot("timeline")
    draw("Array(30).fill(600)")
    page:wait_text("#timeline-note", "stretches last " .. ("10 min, "):rep(29) .. "and 10 min,")
  end)
end)
