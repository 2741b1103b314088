-- The option `http_keys`, and the manual's configuration of Prometheus.
-- Tags: http
local holt = require("holt")
local prometheus = require("spec.helper.prometheus")
local test = require("holt.test")

local TOKEN = "5d1e7c30a94b62f8c1e0"
local SCRIPT = "require('holt.link.tls').interval = 0.05 node = require('holt').node {}"

describe("http_keys", function()
  local folder
  local count = 0

  local function keys(authority, verb, ...)
    local program = test.holt("keys", verb, "--dir=" .. folder .. authority, ...)
    assert.equal(0, program:wait(), program:output("stderr"))
    return program:output("stdout")
  end

  before_each(function()
    count = count + 1
    folder = ("%s/%d-"):format(test.folder(), count)
    keys("links", "init")
    keys("web", "init")
  end)

  local function start(name, link_keys, http_keys, connect)
    local address = "127.0.0.1:" .. test.free_port()
    local env = { HOLT_HTTP_TOKEN = TOKEN, HOLT_HTTP_KEYS = http_keys }
    local node = test.start({ name = name, script = SCRIPT, connect = connect, env = env,
      flags = { "--keys", link_keys, "--http", address } })
    return node, address
  end

  local function metric(address, name)
    local result = holt.process.run({ "curl", "-sS", "--noproxy", "*", "--cacert", folder .. "web/authority.pem", "--oauth2-bearer", TOKEN,
      "https://" .. address .. "/metrics" })
    return assert(tonumber(result.stdout:match("\n" .. name .. "%S* (%S+)")), result.stderr)
  end

  it("are renewed while the node runs, but not by a certificate of the links' authority", function()
    local path = keys("web", "issue", "w", "--host=127.0.0.1")
    local node, address = start("w", keys("links", "issue", "w", "--allow=hear a"), path)
    keys("web", "renew", "w", "--days=3")
    node:wait_output("certificate of HTTPS at")
    assert.is_true(metric(address, "holt_http_certificate_expiry_timestamp_seconds") <= os.time() + 3 * 86400)
    assert(os.rename(keys("links", "issue", "other"), path))
    node:wait_output("authority of the links")
    assert.equal(0, metric(address, "holt_http_key_files_valid"))
  end)

  it("keep a node from starting if they cannot be used", function()
    local limited = keys("links", "issue", "w", "--allow=hear a")
    local unlimited = keys("links", "issue", "other")
    for words, flags in pairs({
      ["authority of the links"] = { "--http=:0", "--http-keys", unlimited },
      ["missing.pem"] = { "--http=:0", "--http-keys", "missing.pem" },
      ["needs an address"] = { "--http-keys", unlimited },
    }) do
      local program = test.holt("run", test.write("node.lua", SCRIPT), "--keys", limited, table.unpack(flags))
      assert.not_equal(0, program:wait())
      assert.matches(words, program:output("stderr"), 1, true)
    end
  end)

  it("of a topology are not needed by a spec", function()
    local options = { http = ":8080", http_keys = "/etc/holt/{name}-http.keys" }
    local group = test.up({ script = test.write("node.lua", SCRIPT), base_port = 7001, options = options, nodes = { "a" } })
    assert.equal("a", group[1]:eval("node.name"))
  end)

  it("let Prometheus scrape a node with rules, and report an error from before its first scrape #server", function()
    local hub_keys = keys("links", "issue", "hub", "--host=127.0.0.1")
    local hub, hub_address = start("hub", hub_keys, hub_keys)
    local web_keys = keys("web", "issue", "w", "--host=127.0.0.1")
    local worker, address = start("w", keys("links", "issue", "w", "--allow=hear a"), web_keys, { hub })
    worker:wait_links(1)
    worker:eval("node:on('a', function() error('on purpose') end) node:flush()")
    test.expect_error("on purpose")
    hub:emit("a")
    worker:wait_output("on purpose")
    test.write("holt.token", TOKEN .. "\n")
    test.write("authority.pem", holt.file.read(folder .. "links/authority.pem") .. holt.file.read(folder .. "web/authority.pem"))
    local targets = ("targets: [%q, %q]"):format(hub_address, address)
    local server = prometheus.start((prometheus.block("docs/run/operations.md", "scrape_configs"):gsub("targets: %b[]", targets)))
    assert.same({ [hub_address] = "up", [address] = "up" }, server:targets())
    assert.same({ "HoltHandlersRaise" }, server:alerts())
  end)
end)
