-- Tags: http asan
local core = require("holt.core")
local holt = require("holt")
local webs = require("spec.helper.web")

local request = webs.request

describe("a visitor of a script's routes", function()
  local log

  -- The lines of this level that match.
  local function logged(level, pattern)
    local lines = {}
    for _, call in ipairs(log.calls) do
      if call.vals[1] == level and call.vals[2]:find(pattern) then
        table.insert(lines, call.vals[2])
      end
    end
    return lines
  end

  before_each(function() log = stub(core, "log") end)
  after_each(function()
    log:revert()
    webs.close_all()
  end)

  it("is refused by a filter that returns nil, which the log tells once for each filter", function()
    local known = { right = true }
    local web = webs.serve():get("/", function() return "salaries" end)
    web:before(function() end)
    web:before(function(r) return known[r.headers.token] end)
    web:before(function(r) return r.headers.second and true, nil end)
    for _ = 1, 2 do
      assert.equal(403, request(web.url).status)
      assert.equal(403, request(web.url .. "/live").status)
      assert.equal(403, request(web.url, { headers = { Token = "right" } }).status)
    end
    assert.equal("salaries", request(web.url, { headers = { Token = "right", Second = "1" } }).body)
    assert.equal(2, #logged("warn", "visitors_spec.lua:%d+: .*return true to continue, or false to refuse"))
  end)

  it("gets 500 for a count or a null in place of a status, and the error shows how to send that value", function()
    local web, node = webs.serve()
    local messages = {}
    node.events:on("error", function(err) table.insert(messages, tostring(err)) end)
    web:get("/count", function() return 1 end):get("/null", function() return holt.null end)
    web:get("/mended/count", function() return 200, 1 end):get("/mended/null", function() return 200, holt.null end)
    assert.same({ 500, 500 }, { request(web.url .. "/count").status, request(web.url .. "/null").status })
    assert.matches("it returned 1; .*return 200, value", messages[1])
    assert.matches("it returned holt%.null; .*return 200, value", messages[2])
    assert.same({ "1", "null" }, { request(web.url .. "/mended/count").body, request(web.url .. "/mended/null").body })
  end)

  it("gets the code of an error of holt, and the log gets its text", function()
    local web, node = webs.serve(nil, { cluster = { members = 1 }, data = false })
    local gone = webs.serve()
    gone:close()
    assert(node:ready())
    local _ <close> = node:lock("vault")
    local function call_hook() return request(gone.url .. "/T0KEN") end
    node:serve("relay", call_hook)
    web:get("/direct", call_hook)
    web:get("/relayed", function() return node:call("relay") end)
    web:get("/raised", function() return { node:lock("vault").fence } end)
    web:before(function(r)
      if r.path == "/filtered" then
        return call_hook()
      end
    end)
    for _, path in ipairs({ "/direct", "/direct", "/relayed", "/filtered" }) do
      local response = request(web.url .. path)
      assert.equal(502, response.status)
      assert.same({ error = "Bad Gateway", code = "connection_refused", may_have_run = true }, response:json())
    end
    assert.same({ error = "Conflict", code = "locked", may_have_run = true }, request(web.url .. "/raised"):json())
    assert.equal(3, #logged("warn", "T0KEN"))
    assert.same({ 0, 1 }, { #logged("warn", "vault"), #logged("debug", "GET /raised.*vault") })
  end)

  it("does not learn the name of a queue from a batch that can never fit", function()
    local web, node = webs.serve(nil, { cluster = { members = 1 }, data = false })
    assert(node:ready())
    local queue = node:queue("payroll", { max_jobs = 1 })
    web:get("/returned", function() return queue:push(1, 2) end)
    web:get("/raised", function() error(select(2, queue:push(1, 2))) end)
    for _, path in ipairs({ "/returned", "/raised" }) do
      local response = request(web.url .. path)
      assert.same({ 413, "Content Too Large" }, { response.status, response:json().error })
    end
  end)

  it("gets the script's own words, also from a service, an owner, a task or a transaction, and those of a schema", function()
    local web, node = webs.serve(nil, { cluster = { members = 1 }, data = false })
    assert(node:ready())
    local function refuse() return holt.errors.fail("not_found", "no such order") end
    local orders = node:map("orders")
    node:serve("find", refuse)
    assert(orders:set("a", 1))
    orders:own(function(_, owner) owner:serve(refuse) end)
    local ways = {
      direct = refuse,
      service = function() return node:call("find") end,
      owner = function() return orders:call("a", 1) end,
      task = function() return holt.timeout(60, refuse) end,
      transaction = function() return node:txn(refuse) end,
      update = function() return orders:update("a", refuse) end,
    }
    web:get("/:way", function(r) return ways[r.params.way]() end)
    for way in pairs(ways) do
      assert.same({ error = "no such order", code = "not_found" }, request(web.url .. "/" .. way):json(), way)
    end
    function ways.schema() return require("holt.errors").fail("schema", "field 'id' is no number") end
    assert.equal("field 'id' is no number", request(web.url .. "/schema"):json().error)
  end)

  it("cannot post a form from a page of another site, unless `origins` admits that site", function()
    local web, runs = webs.serve({ origins = { "https://app.example" } }), 0
    local function count() runs = runs + 1 end
    web:post("/pay", count):put("/pay", count):any("/any", count)
    web:post("/return", count, { origins = { "https://bank.example" } }):any("/contact", count, { origins = { "*" } })
    web:websocket("/socket", function() end)
    local FORM = "application/x-www-form-urlencoded"
    for i, case in ipairs({
      { 403, "/pay" },
      { 403, "/any" },
      { 403, "/pay", type = "" },
      { 403, "/pay", type = "Text/Plain ;charset=utf-8" },
      { 403, "/pay", type = "multipart/form-data; boundary=x" },
      { 403, "/pay", origin = "null" },
      { 403, "/pay", origin = "https://bank.example" },
      { 403, "/pay", authorization = "Basic YTpi" },
      { 403, "/return", origin = "https://app.example" },
      { 204, "/pay", authorization = "bearer abc" },
      { 204, "/pay", type = "application/json" },
      { 204, "/pay", method = "PUT" },
      { 204, "/pay", site = "same-site" },
      { 204, "/pay", site = "same-origin", origin = "null" },
      { 204, "/pay", site = "" },
      { 204, "/pay", origin = "https://app.example" },
      { 204, "/return", origin = "https://bank.example" },
      { 204, "/contact", origin = "null" },
    }) do
      runs = 0
      local headers = { Origin = case.origin or "https://other.example", ["Sec-Fetch-Site"] = case.site or "cross-site",
        ["Content-Type"] = case.type or FORM, Authorization = case.authorization }
      local status = request(web.url .. case[2], { method = case.method, body = "a=1", headers = headers }).status
      assert.same({ case[1], case[1] == 204 and 1 or 0 }, { status, runs }, "case " .. i)
    end
    assert.equal(3, #logged("warn", "visitors_spec.lua:%d+: .*option origins"))
    assert.equal(2, #logged("warn", "%(Origin: https://other%.example%).*with its scheme"))
    local socket_url = web.url:gsub("^http", "ws") .. "/socket"
    local _, err = holt.http.websocket(socket_url, { proxy = "", headers = { Origin = "https://bank.example" } })
    assert.equal(403, err.status)
    assert.error_matches(function() web:post("/typo", count, { origin = { "*" } }) end, "unknown option 'origin'")
  end)

  it("cannot name an upload so that it leaves a directory", function()
    local web = webs.serve():post("/", function(r) return { r:form().file.filename } end)
    for given, expected in pairs({
      ['="../shop.lua"'] = "shop.lua",
      ['="may/../../shop.lua"'] = "shop.lua",
      ['="/home/ada/a.png"'] = "a.png",
      ["*=UTF-8''%2e%2e%2Fshop.lua"] = "shop.lua",
      ['=".."'] = "",
      ['="may/.."'] = "",
      ['="may/a.png"'] = "may/a.png",
      ['="a..b/..c"'] = "a..b/..c",
      ['="C:\\a.png"'] = "C:\\a.png",
    }) do
      local body = ('--x\r\nContent-Disposition: form-data; name="file"; filename%s\r\n\r\npicture\r\n--x--\r\n'):format(given)
      local headers = { ["Content-Type"] = "multipart/form-data; boundary=x" }
      assert.same({ expected }, request(web.url, { body = body, headers = headers }):json())
    end
  end)
end)
