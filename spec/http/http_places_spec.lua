-- Long polls and streams have places of their own at a server.
-- Tags: http
local languages = require("spec.helper.languages")
local test = require("holt.test")
local webs = require("spec.helper.web")

local TOKEN = "all-0123456789abcdef"
local HEAD = " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " .. TOKEN .. "\r\n"
local POLL = "POST /v1/queues/mail/reserve" .. HEAD .. 'Content-Length: 11\r\n\r\n{"wait":20}'
local STREAM = "GET /v1/events/news" .. HEAD .. "\r\n"
local HEALTH = "GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n"

describe("long polls and streams", function()
  after_each(webs.close_all)

  local function serve(options)
    options.api_tokens = test.write("tokens", "admin " .. TOKEN)
    local web, node = webs.serve(options, { cluster = { members = 1 } })
    assert(node:ready())
    node:queue("mail")
    return web
  end

  local function wait_for_places(web, count)
    test.wait_until(function() return web.server.used.waiting == count end)
  end

  it("leave the places of requests free, and are refused beyond max_waiting", function()
    local web = serve({ max_connections = 1, max_waiting = 3 }):events("/own", "news")
    local own = "GET /own HTTP/1.1\r\nHost: localhost\r\n\r\n"
    local poll = webs.connect(web, POLL)
    for i, request in ipairs { STREAM, own } do
      wait_for_places(web, i)
      webs.read(webs.connect(web, request), "^HTTP/1.1 200")
    end
    for _, request in ipairs { POLL, STREAM, own } do
      local refused = webs.connect(web, (request:gsub("\r\n", "\r\nConnection: close\r\n", 1)))
      assert.matches("^HTTP/1.1 503.*Retry%-After: 1.*3 long polls and streams.*max_waiting", webs.read(refused))
    end
    local put = { method = "POST", body = { jobs = { { body = "hello" } } }, headers = { Authorization = "Bearer " .. TOKEN } }
    assert.is_true(webs.request(web.url .. "/v1/queues/mail/jobs", put).ok)
    assert.matches("hello", webs.read(poll, "hello"))
    wait_for_places(web, 2)
    assert(poll:write(POLL))
    wait_for_places(web, 3)
    poll:close()
    wait_for_places(web, 2)
  end)

  it("may all connect before the first of them asks", function()
    webs.simulate('web = node:http { listen = ":0", max_connections = 2, max_waiting = 5 }:events("/", "news")', function(s)
      s:eval(1, "clients = {} for i = 1, 7 do clients[i] = connect(web, '') holt.sleep(0.2) end")
      s:eval(1, "connect(web, '')") -- one too many: the oldest makes room
      s:run(0.2)
      assert.same({ 7, true }, { s:eval(1, "web.server.used.open, clients[1]:read(nil, 1) == nil") })
      for i = 2, 7 do
        local line = s:eval(1, "local client = clients[...] client:write('GET / HTTP/1.0\\r\\n\\r\\n') return client:read_line()", i)
        assert.matches(i < 7 and " 200 " or " 503 ", line)
      end
    end)
  end)

  -- A member with default settings, which a shell starts after this command.
  local function start(command)
    local address = "127.0.0.1:" .. test.free_port()
    local script = test.write("places.lua", 'assert(require("holt").node { cluster = { members = 1 } }:ready())')
    test.program({ "sh", "-c", command .. ' && exec "$@"', "sh", require("holt.test.program").holt, "run", script,
      "--name", "places", "--http", address, "--api" })
    test.wait_until(function() return (webs.request("http://" .. address .. "/ready") or {}).ok end)
    return { address = address, url = "http://" .. address }
  end

  it("leave the node some of its descriptors", function()
    local web = start("ulimit -n 200")
    for _ = 1, 100 do
      assert.matches("^HTTP/1.1 200", webs.read(webs.connect(web, STREAM), "\n"))
    end
    assert.matches("^HTTP/1.1 503.*ulimit %-n", webs.read(webs.connect(web, STREAM), "}$"))
    assert.matches("^HTTP/1.1 200", webs.read(webs.connect(web, HEALTH), "\n"))
  end)

  it("are 5,000 at default settings, from a soft limit of 1,024 descriptors #slow", function()
    if tonumber(webs.output({ "sh", "-c", "ulimit -Hn" })) < 8192 then
      return pending("it needs a hard limit of 8,192 descriptors")
    end
    local web = start("ulimit -Sn 1024")
    assert.same({ polls = 2500, streams = 2500, health = 200 }, languages.javascript(([[
      const http = require("http"), url = "%s", agent = new http.Agent({ keepAlive: true });
      const ask = (path, body) => new Promise((done, fail) =>
        http.request(url + path, { agent, method: body ? "POST" : "GET" }, done).on("error", fail).end(body && JSON.stringify(body)));
      const hears = (response, words) => new Promise(done => {
        let text = "";
        response.on("data", piece => (text += piece).includes(words) && done(true)).on("end", () => done(false));
      });
      const many = f => Array.from({ length: 2500 }, f), count = async list => (await Promise.all(list)).filter(Boolean).length;
      const poll = async () => { // a slow machine outlasts one wait
        const response = await ask("/v1/queues/mail/reserve", { wait: 20, visibility: 600 });
        return await hears(response, "hello") || response.statusCode == 200 && poll();
      };
      const polls = many(poll), streams = (await Promise.all(many(() => ask("/v1/events/news")))).map(stream => hears(stream, "extra"));
      const health = (await ask("/health")).statusCode;
      await ask("/v1/events/news", { values: ["extra"] });
      for (let i = 0; i < 5; i++) await ask("/v1/queues/mail/jobs", { jobs: Array(500).fill({ body: "hello" }) });
      return { polls: await count(polls), streams: await count(streams), health };]]):format(web.url)))
  end)
end)

describe("a quiet stream", function()
  it("has a heartbeat, and chunks unless its client speaks HTTP/1.0", function()
    webs.simulate('web = node:http { listen = ":0" }:events("/", function(stream) holt.sleep(20) stream:send("a") end)', function(s)
      for version, body in pairs { ["1.0"] = ":\n\ndata: a\n\n", ["1.1"] = "3\r\n:\n\n\r\n9\r\ndata: a\n\n\r\n0\r\n\r\n" } do
        s:eval(1, "client = connect(web, ...)", ("GET / HTTP/%s\r\nHost: a\r\n\r\n"):format(version))
        s:run(21)
        assert.equal(body, s:eval(1, "client:read_all()"):match("\r\n\r\n(.*)"))
      end
    end)
  end)
end)
