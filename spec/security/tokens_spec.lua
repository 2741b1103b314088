-- What the tokens of the API may do and see, and what a port shows to requests without one.
-- Tags: sample=2
local holt = require("holt")
local test = require("holt.test")
local tokens = require("holt.api.tokens")
local webs = require("spec.helper.web")

local function secret_of(name)
  return name:rep(16)
end

local function line(name, rules)
  return ("%s %s %s\n"):format(name, secret_of(name), rules)
end

describe("the rules of a token", function()
  local function token(rules)
    return assert(tokens.parse(line("a", rules)))[holt.crypto.sha256(secret_of("a"))]
  end

  it("mean what they mean in certificates, with lock as another spelling", function()
    for _, row in ipairs({
      { true, "read pay", "allow write pay" },
      { false, "write pay", "allow read pay" },
      { false, "write pay", "deny read pay" },
      { true, "read pay", "deny write pay" },
      { true, "lock a.b", "allow write lock:a.*" },
      { true, "write lock:a.b", "allow lock *.b" },
      { true, "lock a.b", "allow write >" },
      { false, "lock a.b", "allow write a.b" },
      { false, "lock a.b", "deny read >" },
      { false, "lock a.b", "allow write >; deny lock a.*" },
      { false, "write a", "allow lock >" },
      { true, "write a", "deny lock >" },
      { true, "write holt.schedule.a.dead", "allow write holt.schedule.*" },
      { false, "write mail.dead", "allow write mail" },
      { false, "emit holt.schedule.a.dead", "allow emit holt.schedule.a" },
    }) do
      assert.equal(row[1], tokens.allows(token(row[3]), row[2]:match("(%S+) (%S+)")), row[2] .. " with " .. row[3])
    end
    assert.is_false(token("allow lock >").rules:allow_all("read"))
  end)

  it("may be longer than those of a certificate, and have any blanks", function()
    assert.is_true(tokens.allows(token(("allow read other;;"):rep(2000) .. "\vallow\fread a ;"), "read", "a"))
  end)

  it("stay one table until their line changes", function()
    local path = test.write("tokens", line("a", "allow read a") .. line("b", "allow read b"))
    local find = assert(tokens.open(path))
    local a, b = find(secret_of("a")), find(secret_of("b"))
    test.write("tokens", line("b", "allow read c") .. line("a", " allow  read a "))
    test.wait_until(function() return find(secret_of("b")) ~= b end)
    assert.equal(a, find(secret_of("a")))
    assert.equal(a, assert(tokens.open(path))(secret_of("a")))
  end)

  it("neither go nor lose their rules when the file is read half written", function()
    local path = test.write("rewritten", line("a", "allow read a") .. line("b", ""))
    local half, find = test.write("half", "a " .. secret_of("a")), assert(tokens.open(path))
    local a, b, open, reads = find(secret_of("a")), find(secret_of("b")), io.open, 0
    local opening = stub(io, "open", function(name, ...)
      reads = reads + (name == path and 1 or 0)
      return open(name == path and reads == 1 and half or name, ...)
    end)
    finally(function() opening:revert() end)
    test.wait_until(function()
      assert.equal(a, find(secret_of("a")))
      assert.equal(b, find(secret_of("b")))
      return reads >= 3
    end)
  end)

  it("stay revoked at an idle node when a faulty text follows #slow", function()
    local path, port = test.write("idle", line("old", "")), test.free_port()
    local node = test.start { name = "m", flags = { "--http", "127.0.0.1:" .. port, "--api-tokens", path }, script = [[
      local paths, reads = require "holt.util.paths", {}
      local read = paths.read
      function paths.read(name)
        local text, why, number = read(name)
        reads[text or ""] = (reads[text or ""] or 0) + 1
        return text, why, number
      end
      function reads_of(text) return reads[text] or 0 end
      node = require("holt").node { cluster = { members = 1 } }]] }
    test.write("idle", line("new", ""))
    node:wait_for(("reads_of(%q) >= 2"):format(line("new", "")))
    test.write("idle", "a typo")
    node:wait_output("the earlier tokens stay valid")
    local function status_for(name)
      local headers = { Authorization = "Bearer " .. secret_of(name) }
      return assert(holt.http.request(("http://127.0.0.1:%d/v1/counters/visits"):format(port), { headers = headers, proxy = "" })).status
    end
    assert.same({ 401, 200 }, { status_for("old"), status_for("new") })
  end)

  it("have changed for a request as soon as the node has read the new file once", function()
    local path = test.write("revoked", line("a", ""))
    local find = assert(tokens.open(path))
    assert(tokens.open(test.write("revoked", line("b", ""))))
    local fresh = holt.go(find, secret_of("b"), true)
    assert.is_nil(find(secret_of("a"), true))
    assert.equal("b", select(2, fresh:join()).name)
  end)
end)

describe("a port with tokens", function()
  local PATHS = { "/status", "/metrics", "/ready", "/health", "/dashboard", "/dashboard/state", "/dashboard/objects",
    "/dashboard/object?kind=map&name=customers", "/dashboard/object?kind=queue&name=pay", "/dashboard/object?kind=queue&name=pay.dead",
    "/dashboard/object?kind=queue&name=mail", "/dashboard/jobs?name=pay", "/dashboard/jobs?name=pay&state=dead",
    "/dashboard/job?name=pay&id=1", "/dashboard/job?name=pay.dead&id=0", "/dashboard/job?name=mail&id=1" }
  local SECRETS = { "private address", "body of mail", "body of pay", "error of mail", "error of pay", "error of a handler" }
  local url

  local function start(environment)
    test.expect_error("error of a handler")
    local path = test.write("tokens", line("admin", "") .. line("mailer", "allow write mail") .. line("intern", "deny read pay"))
    url = "http://127.0.0.1:" .. test.free_port()
    local node = test.start { name = "m", env = environment, flags = { "--http", url:match("//(.*)"), "--api-tokens", path }, script = [[
      node = require("holt").node { cluster = { members = 1 } }
      assert(node:ready(600) and node:map("customers"):set("ada", "private address"))
      for _, name in ipairs { "mail", "pay" } do
        local queue = node:queue(name, { attempts = 1 })
        assert(queue:put("body of " .. name) and queue:reserve():nack { error = "error of " .. name } and queue:put("body of " .. name))
      end
      node:map("orders"):on("insert", function() error("error of a handler") end)
      node:map("orders"):set(1, true)
    ]] }
    node:wait_output("error of a handler")
  end

  local function ask(name, path, method, body)
    local headers = { Authorization = name and "Bearer " .. secret_of(name) }
    return assert(webs.request(url .. path, { method = method, body = body, headers = headers }))
  end

  local function secrets_shown_to(name)
    local text, shown = "", {}
    for _, path in ipairs(PATHS) do
      text = text .. ask(name, path).body
    end
    for _, secret in ipairs(SECRETS) do
      shown[#shown + 1] = text:find(secret, 1, true) and secret or nil
    end
    return shown
  end

  after_each(webs.close_all)

  it("shows entries, bodies and error texts only as far as the token may read them", function()
    start()
    assert.same({}, secrets_shown_to(nil))
    assert.same({}, secrets_shown_to("stranger"))
    assert.same({ "body of mail", "error of mail" }, secrets_shown_to("mailer"))
    assert.same(SECRETS, secrets_shown_to("admin"))
    local objects, queues = ask("mailer", "/dashboard/objects"):json(), ask("mailer", "/dashboard/state"):json().queues
    assert.same({ 1, "mail", 1, "mail" }, { objects.count, objects.list[1].name, queues.count, queues.list[1].name })
    assert.equal(403, ask("mailer", "/dashboard/object?kind=queue&name=pay").status)
  end)

  it("gives its figures without a token, and lets a browser ask for one", function()
    start()
    assert.matches('holt_queue_jobs{queue="pay",state="dead"} 1', ask(nil, "/metrics").body, 1, true)
    assert.equal("m", ask(nil, "/status"):json().name)
    local page = ask(nil, "/dashboard")
    assert.same({ 401, 'Basic realm="holt"' }, { page.status, page.headers["www-authenticate"] })
  end)

  it("keeps its monitor for the node's token, if there is one", function()
    start({ HOLT_HTTP_TOKEN = secret_of("operator") })
    assert.same(SECRETS, secrets_shown_to("operator"))
    assert.equal(401, ask("admin", "/status").status)
  end)

  it("hands out no job of a queue that the token may not read", function()
    start()
    assert.equal(403, ask("intern", "/v1/queues/pay/reserve", "POST", "{}").status)
    assert.equal(200, ask("admin", "/v1/queues/pay/reserve", "POST", "{}").status)
  end)

  it("has a dashboard that works in a browser, with a token as the password #browser", function()
    start()
    local page = require("spec.helper.browser")(url:gsub("//", "//any:" .. secret_of("mailer") .. "@") .. "/dashboard")
    page:wait_text("#queues", "error of mail")
    page:view("objects")
    page:wait_text("#objects", "mail")
    page:eval([[document.querySelector("#objects button").click()]])
    page:wait_text("#rows", "body of mail")
    page:screen(1200, 1100, "light")
    page:shot("token")
    assert.not_matches("pay", page:eval("document.body.innerText"))
    assert.not_matches("pay", page:eval("document.querySelector('main').textContent"))
  end)
end)

describe("a port without tokens", function()
  after_each(webs.close_all)

  it("answers no request that may have passed a proxy", function()
    local web = webs.serve({ api = true })
    local function statuses(version, header)
      local found = {}
      for i, start in ipairs({ "GET /status", "POST /v1/events/a" }) do
        local head = ("%s HTTP/%s\r\nHost: localhost\r\n%s\r\n\r\n"):format(start, version, header)
        found[i] = tonumber(webs.read(webs.connect(web, head), "\r\n"):match(" (%d+)"))
      end
      return found
    end
    assert.same({ 200, 200 }, statuses("1.1", "Accept: */*"))
    assert.same({ 403, 403 }, statuses("1.0", "Accept: */*"))
    for name in ("Forwarded Via X-Real-IP X-Forwarded-For X-Forwarded-Proto X-Forwarded-Host"):gmatch("%S+") do
      assert.same({ 403, 403 }, statuses("1.1", name .. ": a"), name)
    end
  end)
end)
