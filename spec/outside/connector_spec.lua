local secret = require("holt.util.secret")
local settings = require("holt.connector.settings")
local test = require("holt.test")
local url = require("holt.connector.url")

local PORTS = { mqtt = 1883, mqtts = 8883 }

describe("the URL of a service", function()
  it("has its parts, decoded", function()
    assert.same({ scheme = "mqtts", user = "a b", password = "p@ss:/", host = "::1", port = 99, path = "x/y", query = { n = "1&2" } },
      url.parse(" MQTTS://a%20b:p@ss:%2F@[::1]:99/x/y?n=1%262\r\n", PORTS))
    assert.same({ scheme = "mqtt", host = "broker", port = 1883, path = "", query = {} }, url.parse("mqtt://broker\n", PORTS))
    assert.same({ scheme = "mqtt", password = "p", host = "127.0.0.1", port = 1883, path = "", query = {} }, url.parse("mqtt://:p@", PORTS))
  end)

  it("is refused with the cause, and without its password", function()
    for text, cause in pairs {
      ["u:hunter2@broker:1883"] = "begins with mqtt:// or mqtts://",
      ["http://u:hunter2@broker?password=hunter2"] = "begins with mqtt://",
      ["mqtt://u:hunter2@broker:70000"] = "port from 1 to 65535",
      ["mqtt://u:hunter2@a,b"] = "one host",
      ["mqtt://u:hunter2/x@broker"] = "%%2F",
      ["mqtt://u:1/hunter2@broker"] = "%%2F",
      ["mqtt://u:hunter2#@broker"] = "%%23",
    } do
      local parsed, problem = url.parse(text, PORTS)
      assert.is_nil(parsed, text)
      assert.matches(cause, problem)
      assert.not_matches("hunter2", problem)
    end
  end)

  it("is parsed or refused, whatever the text", function()
    local pieces = { "mqtt://", "a", ":", "@", "/", "?", "#", "[", "]", "%", "%0", "%00", "1", "99999999999999999999", " ", "\0", "=", "&" }
    math.randomseed(1)
    for _ = 1, 5000 do
      local text = "mqtt://"
      for _ = 1, math.random(8) do
        text = text .. pieces[math.random(#pieces)]
      end
      local parsed, problem = url.parse(text, PORTS)
      assert.is_true(type(problem) == "string" or parsed.port >= 1 and parsed.port <= 65535, text)
    end
  end)
end)

describe("a URL in a message", function()
  it("has no login and no query, wherever an @ stands", function()
    for text, shown in pairs {
      ["wss://ada:hunter2@host/feed?token=hunter2#hunter2"] = "wss://host/feed",
      ["ws://host:81/feed?user=ada@example.org&token=hunter2"] = "ws://host:81/feed",
      ["WS://[::1]?user=ada@example.org&token=hunter2"] = "WS://[::1]",
      ["https://ada@example.org:hunter2@host/@scope/a.png#@hunter2"] = "https://host/@scope/a.png",
      ["https://host/@scope/a@2x.png"] = "https://host/@scope/a@2x.png",
      ["ws://ada:12/hunter2@host/feed"] = "ws://ada:12/(hidden)@host/feed",
      ["ws://ada:p@ss/hunter2/@host"] = "ws://ss/(hidden)@host",
      ["http://host/fetch/http://ada:hunter2@other/"] = "http://host/fetch/http://other/",
      ["/users/@ada?next=a@hunter2"] = "/users/@ada",
      ["http://ada:hunter2/x@host/a"] = "http://host/a",
      ["http://ada:/hunter2@host"] = "http://host",
      ["http://ada:hunter2?x@host"] = "http://(hidden)",
      ["ws://host:8o/?user=ada@example.org&token=hunter2"] = "ws://(hidden)",
      ["nats://hunter2/x@host"] = "nats://host",
      [" mqtt://ada:p@ss/hunter2@host"] = "mqtt://host",
      ["redis://host?password=a@hunter2"] = "redis://(hidden)",
      ["ada:hunter2@host:1883"] = "host:1883",
    } do
      assert.equal(shown, secret.hide_url(text))
    end
  end)

  it("of a proxy shows only that there is a login", function()
    for text, shown in pairs { ["http://ada:1/hunter2@proxy:3128"] = "http://(hidden)@proxy:3128", ["a:b@c@proxy"] = "(hidden)@proxy" } do
      local of_node = { proxy = text }
      assert.equal(text, secret.take_proxy(of_node))
      assert.equal(shown, of_node.proxy)
    end
  end)
end)

describe("the options of a client", function()
  local rules = settings.rules { qos = { "integer" } }

  it("come as a URL and a table, or as a table", function()
    assert.same({ url = "mqtt://a", qos = 1, tls = {} }, settings.check("holt.mqtt", rules, "mqtt://a", { qos = 1, tls = true }))
    assert.same({ url = "mqtt://a" }, settings.check("holt.mqtt", rules, { url = "mqtt://a" }))
  end)

  it("are refused with advice", function()
    for cause, given in pairs {
      ["write for example { file ="] = { password = "hunter2" },
      ["no variable NOT_SET"] = { password = { env = "NOT_SET" } },
      ["did you mean 'authority'"] = { tls = { autority = "a" } },
      ["cannot read the keys file"] = { tls = { keys = test.folder() .. "/none" } },
    } do
      local _, problem = pcall(settings.check, "holt.mqtt", rules, given)
      assert.matches(cause, problem, 1, true)
      assert.not_matches("hunter2", problem)
    end
  end)
end)
