--- The chain of shops behind a real nginx, with the configuration that the manual gives.
-- Tags: tool http
local certificates = require("spec.helper.certificates")
local connect_proxy = require("spec.helper.connect_proxy")
local nginx = require("spec.helper.nginx")
local paths = require("holt.util.paths")
local test = require("holt.test")

local PRICE = 250
local TIMEOUT = require("holt.test.waiting").timeout
local STARVED = 0.5 -- Seconds without the processor, after which a node may rightly lose its links.

-- Computes for longer than a client bears silence, and returns the longest time for which it did not run.
local COMPUTE = [[
  local now = require("holt.core").now
  local began, last, longest = now(), now(), 0
  while last < began + 3 do
    local time = now()
    last, longest = time, math.max(longest, time - last)
  end
  return longest]]

-- An nginx in front of three HTTP ports from `first_port` on; returns it and its port.
local function start_nginx(first_port)
  local files, port = certificates.get(), test.free_port()
  local servers = assert(paths.read("docs/use/transports.md")):match("```nginx\n(.-)```")
    :gsub("listen 443", "listen 127.0.0.1:" .. port)
    :gsub(":808(%d)", function(number) return ":" .. first_port + number - 1 end)
    :gsub("/etc/ssl/office%.(%a+)", { crt = files.certificate, key = files.key })
  return nginx.start(servers, "127.0.0.1:" .. port, true), port
end

describe("the chain of shops behind nginx", function()
  local front, url, env, nodes, proxy

  local function start(variables)
    local first_port = test.free_ports(3)
    local port
    front, port = start_nginx(first_port)
    url = ("wss://%s:%d/holt"):format(certificates.NAME, port)
    env = { SHOPS = "2", OFFICE = url, HTTP_PORT = tostring(first_port), HOLT_HTTPS_AUTHORITY = certificates.get().authority,
      https_proxy = variables.https_proxy, no_proxy = variables.no_proxy }
    nodes = test.up("examples/offline/https.lua", { env = env })
    nodes.office1:wait_for(("node:map('prices'):set('tea', %d)"):format(PRICE))
    nodes.shop1:wait_for("node:map('prices', { offline = true }):get('tea')")
  end

  local function sell(count)
    nodes.shop1:eval(("for _ = 1, %d do sell('tea', 1) end"):format(count))
  end

  local function await_total(office, count)
    office:wait_for(("(node:map('totals'):get('shop1') or 0) >= %d"):format(count * PRICE))
    assert.equal(count * PRICE, office:wait_for("node:map('totals'):get('shop1', { linearizable = true })"))
  end

  local function connects()
    return nodes.shop1:status().peers[1].connects
  end

  after_each(function()
    front:stop() -- Its worker would outlive a kill.
    test.stop_all()
    proxy = proxy and proxy:close()
  end)
  teardown(certificates.remove)

  it("counts each sale once, through a reload of nginx and the loss of a member", function()
    start({ no_proxy = "*" })
    sell(20)
    local before = connects()
    assert(front.process:kill("HUP"))
    local sold = 20
    test.wait_until("the old worker of nginx has cut the link", function()
      sell(1)
      sold = sold + 1
      return connects() > before
    end)
    await_total(nodes.office1, sold)

    local via = nodes.shop1:wait_for("node:status().cluster.via")
    nodes[via]:kill()
    sell(20)
    local survivor = via == "office1" and nodes.office2 or nodes.office1
    await_total(survivor, sold + 20)
    assert.equal("shown at shop2", survivor:eval("select(2, tell('shop2', 'hello'))", { timeout = TIMEOUT }))
    assert.equal(url, nodes.shop1:status().peers[1].address)
  end)

  it("passes a proxy with a password, serves commands, and stays up while both ends compute", function()
    proxy = connect_proxy.start("shop:secret")
    start({ https_proxy = "http://shop:secret@" .. proxy.address, no_proxy = "other.example" })
    sell(5)
    await_total(nodes.office1, 5)
    assert.equal(url:match("//([^/]*)"), proxy.targets[2])

    local sold = 5
    test.wait_until("the link outlasts a trial", function()
      local member, before = nodes[nodes.shop1:wait_for("node:status().cluster.via")], connects()
      local pause = math.max(member:eval(COMPUTE, { timeout = TIMEOUT }), nodes.shop1:eval(COMPUTE, { timeout = TIMEOUT }))
      if connects() == before then
        return true
      end
      assert(pause > STARVED, "the link was cut, although both ends had the processor")
      sell(1) -- An idle client would bear a longer silence in the next trial.
      sold = sold + 1
      await_total(nodes.office1, sold)
    end, { timeout = 4 * TIMEOUT })

    local keys = nodes.office3:eval("node:settings().keys.value")
    local command = test.program({ test.executable, "get", "prices", "tea", "--connect", url, "--keys", keys, "--proxy",
      "shop:secret@" .. proxy.address, "--https-authority", env.HOLT_HTTPS_AUTHORITY, env = { no_proxy = false, NO_PROXY = false } })
    assert.equal(0, command:wait(), command:output())
    assert.matches(tostring(PRICE), command:output("stdout"))
  end)
end)
