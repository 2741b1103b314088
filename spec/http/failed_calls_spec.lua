-- A call through the API or the shell whose handler has run, and has returned an error: no program repeats it.
-- Tags: http
local holt = require("holt")
local languages = require("spec.helper.languages")
local test = require("holt.test")

local SHOP = [[
  local holt = require "holt"
  node, charges = holt.node { cluster = { members = 1 } }, 0
  node:serve("checkout", function(how)
    charges = charges + 1
    if how == "own" then
      return nil, { code = "sold_out", message = "none left" }
    elseif how == "unpaid" then
      return nil, { code = "unpaid", message = "pay first", http_status = 402 }
    end
    return node:call("receipt")
  end)
  web = node:http { listen = "127.0.0.1:0", api = true }
]]

local PROGRAMS = {
  Python = { "python3", "-c", [[
import holt
try:
    holt.connect().request("POST", "/calls/checkout", {"value": 1})
except holt.HoltError as error:
    print(error.code, error.may_have_run is True)
]], prints = "no_responder True" },
  Node = { "node", "--input-type=module", "-e", [[
import { connect } from "./examples/languages/node/holt.mjs";
await connect().request("POST", "/calls/checkout", { value: 1 }).catch((error) => console.log(error.code, String(error.mayHaveRun)));
]], prints = "no_responder true" },
}

describe("a call whose handler has returned an error", function()
  local shop, url

  before_each(function()
    shop = test.start { name = "shop", script = SHOP }
    url = shop:wait_for("web and node:ready(1) and web.url")
  end)

  local function post(value, key)
    local options = { method = "POST", body = { value = value }, headers = { ["Idempotency-Key"] = key } }
    local response = assert(holt.http.request(url .. "/v1/calls/checkout", options))
    local answer = response:json()
    return { response.status, answer.code, answer.may_have_run }
  end

  it("has the status 502, and its repeat gets that answer again", function()
    for _ = 1, 2 do
      assert.same({ 502, "no_responder", true }, post("holt's", "first"))
      assert.same({ 502, "sold_out", true }, post("own", "second"))
    end
    assert.equal(2, shop:eval("charges"))
  end)

  it("has the status that the error names", function()
    assert.same({ 402, "unpaid", true }, post("unpaid"))
  end)

  it("does not give the shell the exit code for a call that no node serves #slow", function()
    assert.equal(1, (shop:holt("call", "checkout"):wait()))
    assert.equal(1, (test.program { test.executable, "call", "checkout", "--connect", shop:address() }:wait()))
    assert.equal(7, (shop:holt("call", "receipt"):wait()))
    assert.equal(2, shop:eval("charges"))
  end)

  for language, words in pairs(PROGRAMS) do
    it("is not repeated by the library for " .. language .. " #slow", function()
      local env = { HOLT_URL = url, PYTHONPATH = "examples/languages/python", PYTHONDONTWRITEBYTECODE = "1" }
      local program = languages.program { env = env, table.unpack(words) }
      assert.equal(0, (program:wait()), program:output())
      assert.equal(words.prints, program:output("stdout"))
      assert.equal(1, shop:eval("charges"))
    end)
  end
end)

describe("a call that is cut off", function()
  local TOKEN = "reports-0123456789abcdef"
  local REPORTS = [[
    local holt = require "holt"
    node = holt.node { cluster = { members = 1 } }
    node:serve("report", function() holt.sleep(2) end)
    node:http { listen = "127.0.0.1:8080", api_tokens = %q, handler_timeout = 0.2 }
    node:http { listen = "127.0.0.1:8081", api_tokens = %q }]]

  it("keeps its key for its Idempotency-TTL, not for an hour", function()
    test.expect_error("handler_timeout")
    local tokens = test.write("tokens", "reports " .. TOKEN)
    local script = test.write("reports.lua", REPORTS:format(tokens, tokens))
    test.sim("on the virtual clock", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:ready()
      local options = { method = "POST", body = '{"value":1}',
        headers = { Authorization = "Bearer " .. TOKEN, ["Idempotency-Key"] = "monday", ["Idempotency-TTL"] = "60" } }
      assert.equal(504, assert(s:request(1, ":8080/v1/calls/report", options)).status)
      assert.equal(409, assert(s:request(1, ":8081/v1/calls/report", options)).status)
      local left = s:eval(1, [[
        local records = assert(node:object "holt.requests")
        for key in records:keys() do return records:ttl_of(key) end]])
      assert.is_true(left <= 61, left)
    end)
  end)
end)
