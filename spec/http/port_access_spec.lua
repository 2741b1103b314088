-- Who may see what on which port. docs/use/http.md gives the rules; "the table" here is STARTS and ANSWERS below, which list each case.
-- A simulation has every kind of address without opening one.
-- Tags: http sample=4
local api = require("holt.api")
local holt = require("holt")
local places = require("holt.api.places")
local test = require("holt.test")
local webs = require("spec.helper.web")

local TOKEN, API_TOKEN = "node-0123456789abcdef", "api-0123456789abcdef"

local PLACES = {
  loopback = { listen = "127.0.0.1:0" },
  loopback_insecure = { listen = "127.0.0.1:0", insecure = true },
  outside_tls = { listen = "0.0.0.0:0", tls = "site.pem" },
  outside_insecure = { listen = "0.0.0.0:0", insecure = true },
}
local TOKENS = { none = {}, token = { token = TOKEN }, api_tokens = { has_file = true }, both = { token = TOKEN, has_file = true } }

-- The option that is set to true, and then: the server takes routes ("yes"), or the word in the error of `node:http` or of the first route.
local OPTIONS = { "default", "monitor", "dashboard", "api" }
local STARTS = {
  loopback = {
    none = { "yes", "route: HOLT_HTTP_TOKEN", "route: HOLT_HTTP_TOKEN", "route: api_tokens" },
    token = { "yes", "yes", "yes", "route: api_tokens" },
    api_tokens = { "yes", "yes", "yes", "yes" },
    both = { "yes", "yes", "yes", "yes" },
  },
  outside_tls = {
    none = { "yes", "start: HOLT_HTTP_TOKEN", "start: HOLT_HTTP_TOKEN", "start: api_tokens" },
    token = { "yes", "yes", "yes", "start: api_tokens" },
    api_tokens = { "yes", "start: HOLT_HTTP_TOKEN", "start: HOLT_HTTP_TOKEN", "yes" },
    both = { "yes", "yes", "yes", "yes" },
  },
  outside_insecure = {
    none = { "yes", "start: HOLT_HTTP_TOKEN", "start: HOLT_HTTP_TOKEN", "start: api_tokens" },
    token = { "yes", "yes", "yes", "start: api_tokens" },
    api_tokens = { "yes", "yes", "yes", "yes" },
    both = { "yes", "yes", "yes", "yes" },
  },
}
STARTS.loopback_insecure = STARTS.loopback

-- A proxy that speaks HTTP/1.1 and adds no header sends the same bytes as the caller "local".
local CALLERS = {
  { name = "local", head = "HTTP/1.1\r\nHost: localhost" },
  { name = "proxy", head = "HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: 192.0.2.7" },
  { name = "proxy", head = "HTTP/1.0\r\nHost: localhost" },
  { name = "proxy", head = "HTTP/1.1\r\nHost: shop.example\r\nAuthorization: Bearer a-guess" },
  { name = "token", head = "HTTP/1.1\r\nHost: shop.example\r\nAuthorization: Bearer " .. TOKEN },
  { name = "api_token", head = "HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " .. API_TOKEN },
}

-- What each caller gets for /status and /metrics, for the dashboard, and for the API, where the port serves them.
local OPEN = "open"
local ANSWERS = {
  none = {
    ["local"] = { OPEN, OPEN, OPEN }, proxy = { 403, 403, 403 }, token = { 403, 403, 403 }, api_token = { OPEN, OPEN, OPEN },
  },
  ["none, routes"] = {
    ["local"] = { 403 }, proxy = { 403 }, token = { 403 }, api_token = { 403 },
  },
  token = {
    ["local"] = { 401, 401, OPEN }, proxy = { 401, 401, 403 }, token = { OPEN, OPEN, 403 }, api_token = { 401, 401, OPEN },
  },
  ["token, routes"] = {
    ["local"] = { 401, 401 }, proxy = { 401, 401 }, token = { OPEN, OPEN }, api_token = { 401, 401 },
  },
  api_tokens = {
    ["local"] = { OPEN, 401, 401 }, proxy = { 403, 403, 401 }, token = { 403, 403, 401 }, api_token = { OPEN, OPEN, OPEN },
  },
  ["api_tokens, routes"] = {
    ["local"] = { 401, 401, 401 }, proxy = { 403, 403, 401 }, token = { 403, 403, 401 }, api_token = { OPEN, OPEN, OPEN },
  },
  ["api_tokens, insecure"] = {
    ["local"] = { 401, 401, 401 }, proxy = { 401, 401, 401 }, token = { 401, 401, 401 }, api_token = { OPEN, OPEN, OPEN },
  },
  ["api_tokens, insecure, routes"] = {
    ["local"] = { 401, 401, 401 }, proxy = { 401, 401, 401 }, token = { 401, 401, 401 }, api_token = { OPEN, OPEN, OPEN },
  },
  both = {
    ["local"] = { 401, 401, 401 }, proxy = { 401, 401, 401 }, token = { OPEN, OPEN, 401 }, api_token = { 401, 401, OPEN },
  },
}
ANSWERS["both, routes"] = ANSWERS.both

local PROBES = { ["GET /health"] = 200, ["GET /live"] = 200, ["GET /ready"] = 503 }

-- The node's seed is away, so /ready has a reason to give.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { name = "n1", connect = "n2:7001" }
  function open(options, has_route)
    local ok, result = pcall(node.http, node, options)
    if not ok then
      return "start: " .. tostring(result)
    end
    web = result
    web:before(function() return true end)
    if has_route then
      ok, result = pcall(web.get, web, "/shop", function() return "shop" end)
    end
    return ok and "yes" or "route: " .. result
  end
  function ask(head, requests)
    local answers = {}
    for _, request in ipairs(requests) do
      local connection <close> = assert(holt.net.connect("127.0.0.1:" .. web.address:match("%d+$")))
      assert(connection:write(("%s %s\r\nConnection: close\r\n\r\n"):format(request, head)))
      local text = assert(connection:read_all())
      answers[request] = { status = tonumber(text:match(" (%d+)")), has_reason = text:find('"reason":"[^(]') ~= nil,
        is_absent = text:find("there is no route", 1, true) ~= nil }
    end
    return answers
  end]]

local function simulate(f)
  test.sim("ports", { nodes = 1, seeds = 1, listen = false, script = test.write("ports.lua", SCRIPT) }, f)
end

-- Every path that the monitor has, so that a new page is tried too.
local function dashboard_requests()
  local web = webs.serve({ dashboard = true })
  local requests = {}
  for path in pairs(web.reserved) do
    if path:find("^/dashboard") then
      requests[#requests + 1] = "GET " .. path
    end
  end
  table.sort(requests)
  return requests
end

local function options_of(place, tokens, option)
  local options = { listen = PLACES[place].listen, tls = PLACES[place].tls, insecure = PLACES[place].insecure }
  options.token = TOKENS[tokens].token
  options.api_tokens = TOKENS[tokens].has_file and test.write("tokens", "admin " .. API_TOKEN)
  if option ~= "default" then
    options[option] = true
  end
  return options
end

local function verdict_of(answer)
  if answer.is_absent then
    return "absent"
  end
  return (answer.status == 401 or answer.status == 403) and answer.status or OPEN
end

-- Each caller asks for each path of the port that is open.
local function check_answers(s, options, answers, pages, label)
  local is_local = options.listen:find("^127") ~= nil
  local has_monitor = is_local or options.monitor or options.dashboard
  local groups = {
    { requests = { "GET /status", "GET /metrics" }, is_served = has_monitor },
    { requests = { "GET /dashboard/objects" }, if_refused = pages, is_served = options.dashboard },
    { requests = { "GET /v1/openapi.json", "POST /v1/events/a" }, is_served = options.api or options.api_tokens },
  }
  for _, caller in ipairs(CALLERS) do
    local expected, who = answers[caller.name], ("%s, to %q: "):format(label, caller.head)
    for column, group in ipairs(groups) do
      local verdict = group.is_served and expected[column] or "absent"
      local requests = type(verdict) == "number" and group.if_refused or group.requests
      local found = s:eval("n1", "ask(...)", caller.head, requests)
      for _, request in ipairs(requests) do
        assert.equal(verdict, verdict_of(found[request]), who .. request)
      end
    end
    local probes = s:eval("n1", "ask(...)", caller.head, { "GET /health", "GET /live", "GET /ready" })
    for request, status in pairs(PROBES) do
      assert.equal(has_monitor and status or 404, probes[request].status, who .. request)
    end
    local may_read = has_monitor and (expected[2] or expected[1]) == OPEN
    assert.equal(may_read or false, probes["GET /ready"].has_reason, who .. "the reason of /ready")
  end
end

describe("a port", function()
  after_each(webs.close_all)

  for _, place in ipairs({ "loopback", "loopback_insecure", "outside_tls", "outside_insecure" }) do
    for _, tokens in ipairs({ "none", "token", "api_tokens", "both" }) do
      it(("starts and answers as the table says: %s, %s"):format(place, tokens), function()
        local pages = dashboard_requests()
        assert.is_true(#pages > 10)
        simulate(function(s)
          for i, option in ipairs(OPTIONS) do
            local options, stage, word = options_of(place, tokens, option), STARTS[place][tokens][i]:match("^(%a+):? ?(.*)")
            local row = tokens == "api_tokens" and options.insecure and "api_tokens, insecure" or tokens
            local outcome = s:eval("n1", "open(...)", options, true)
            assert.matches("^" .. stage .. ".*" .. word, outcome)
            if stage == "yes" then
              check_answers(s, options, ANSWERS[row .. ", routes"], pages, option .. " with a route")
              assert.equal(200, s:eval("n1", "ask(...)", CALLERS[2].head, { "GET /shop" })["GET /shop"].status)
            end
            if stage ~= "start" then
              assert.equal("yes", s:eval("n1", "open(...)", options, false))
              check_answers(s, options, ANSWERS[row], pages, option)
            end
          end
        end)
      end)
    end
  end

  it("needs TLS or insecure beyond loopback, whatever its tokens", function()
    simulate(function(s)
      local options = options_of("outside_tls", "both", "default")
      options.tls = nil
      assert.matches("^start: .*without TLS", s:eval("n1", "open(...)", options))
    end)
  end)

  it("beyond loopback refuses every operation of the API to a stranger", function()
    local requests = {}
    for i, operation in ipairs(api.routes) do
      local method, path = places.of(operation)
      requests[i] = method .. " " .. path:gsub("{%a+}", "a")
    end
    simulate(function(s)
      assert.equal("yes", s:eval("n1", "open(...)", options_of("outside_insecure", "api_tokens", "default"), true))
      local answers = s:eval("n1", "ask(...)", CALLERS[1].head, requests)
      for _, request in ipairs(requests) do
        assert.equal(401, answers[request].status, request)
      end
    end)
  end)

  it("with insecure and api_tokens logs once that a scrape has no token", function()
    simulate(function(s)
      assert.equal("yes", s:eval("n1", "open(...)", options_of("outside_insecure", "api_tokens", "monitor"), false))
      s:eval("n1", "ask(...)", CALLERS[1].head, { "GET /metrics", "GET /metrics" })
      assert.equal(1, select(2, s:output("n1"):gsub("give Prometheus one of api_tokens", "")))
    end)
  end)

  it("counts files, WebSockets and server-sent events as routes", function()
    local arguments = { files = test.folder(), websocket = "news", events = "news" }
    for method, argument in pairs(arguments) do
      local web = webs.serve({ api = true })
      assert.matches("port_access_spec.lua:%d+: web:" .. method .. ": .*api_tokens", select(2, pcall(function()
        web[method](web, "/a", argument)
      end)))
      web = webs.serve()
      assert.equal(200, webs.request(web.url .. "/status").status)
      web[method](web, "/a", argument)
      assert.matches("HOLT_HTTP_TOKEN.*%-%-http", webs.request(web.url .. "/status"):json().error)
    end
  end)

  it("stays closed when a reload brings the API to the routes of a kept module", function()
    local script = [[
      node = require("holt").node {}
      web = node:http { listen = "127.0.0.1:0", api = %s }
      require "shop"]]
    local library = test.write("library/shop.lua", 'web:get("/shop", function() return "shop" end)'):gsub("shop.lua$", "?.lua")
    local path = test.write("app/main.lua", script:format(false))
    local node = test.start { name = "a", file = path, env = { LUA_PATH = library } }
    local url = node:wait_for("web and web.url")
    assert(holt.file.write(path, script:format(true)))
    assert.equal(0, (node:holt("reload"):wait()))
    assert.equal("shop", webs.request(url .. "/shop").body)
    assert.equal(403, webs.request(url .. "/status").status)
    assert.equal(403, webs.request(url .. "/v1/events/a", { method = "POST" }).status)
  end)

  it("of --http needs the token beyond loopback, also in a simulation, which implies insecure", function()
    local script = test.write("http.lua", "require('holt').node {}")
    local options = { nodes = 1, seeds = 1, script = script, options = { http = "0.0.0.0:8080" } }
    assert.error_matches(function()
      test.sim("without a token", options, function(s) s:request("n1", "/ready") end)
    end, "HOLT_HTTP_TOKEN")
    options.env = { HOLT_HTTP_TOKEN = TOKEN }
    test.sim("with a token", options, function(s)
      assert.same({ 401, 200 }, { s:request("n1", "/status").status, s:request("n1", "/ready").status })
    end)
  end)
end)
