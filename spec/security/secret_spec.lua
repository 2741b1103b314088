--- The shared secret of a cluster, as a person sets it.
-- Tags: sample=2
local json = require("holt.json")
local nodes = require("holt.test")

local SECRET, OTHER = "an otter's den by the river", "another den by the river"

local function read(path)
  local file <close> = assert(io.open(path, "rb"))
  return file:read("a")
end

local function start(name, secret, connect, more)
  local given = more or {}
  given.name, given.connect = name, connect and { connect }
  given.env = secret and { HOLT_SECRET = secret }
  return nodes.start(given)
end

-- The problem that a node has with the first address it dials.
local function problem_of(node)
  return node:wait_for("(function() local p = node:status().peers[1]; return p and p.problem end)()")
end

describe("a shared secret", function()
  it("keeps a byte-order mark and a line end, as nodes of 0.1 do, and warns of them", function()
    local marked = "\xEF\xBB\xBF" .. SECRET .. "\n"
    local a = start("a", marked)
    local b = start("b", nil, a, { flags = { "--secret-file", nodes.write("secret", marked .. "\r\n") } })
    local c = start("c", nil, a, { script = ("node = require('holt').node { secret = %q }"):format(marked) })
    a:wait_links(2)
    for node, place in pairs { [a] = "HOLT_SECRET", [b] = "the file %S+", [c] = "the option 'secret'" } do
      node:wait_output("the secret in " .. place .. " begins with a byte%-order mark and ends with a line end")
      assert.equal(1, select(2, node:output():gsub("byte%-order", "")))
      assert.not_matches("otter", node:output())
    end
    assert.matches("secret", problem_of(start("d", SECRET, a)))
  end)

  it("may be any bytes in a file, and is warned of if they may be text in a wider encoding", function()
    local to_hex = require("holt").hex.encode
    local bytes = "\xFF\xFE" .. SECRET:gsub(".", "%0\0")
    local a = start("a", nil, nil, { flags = { "--secret-file", nodes.write("secret", bytes) } })
    start("b", nil, a, { script = ("node = require('holt').node { secret = require('holt').hex.decode(%q) }"):format(to_hex(bytes)) })
    a:wait_links(1)
    a:wait_output("the secret in the file %S+ has a zero byte, so it is not UTF%-8 text")
  end)

  it("may have bytes that are not UTF-8 as an option of the test kit", function()
    local bytes = "\xE41" .. SECRET
    local a = start("a", bytes)
    start("b", nil, a, { options = { secret = bytes } })
    a:wait_links(1)
  end)

  it("warns of an empty variable, and not of the line end of a file", function()
    start("a", ""):wait_output("HOLT_SECRET is empty")
    local b = start("b", nil, nil, { flags = { "--secret-file", nodes.write("secret", SECRET .. "\r\n") } })
    b:stop()
    assert.equal("", b:output())
  end)

  -- The error of a script that makes a node with these options, or "" if it starts.
  local function refusal(options, env, ...)
    local script = nodes.write("start.lua", ("require('holt').node { %s }:close()"):format(options))
    local program = nodes.holt({ "run", script, env = env, ... })
    return program:wait() == 0 and "" or program:output("stderr"):match("raised an error: .*")
  end

  it("keeps a node with `insecure` from starting if it is empty, and the node has no other", function()
    local empty = { HOLT_SECRET = "" }
    assert.matches("HOLT_SECRET is empty", refusal("", empty, "--insecure"))
    assert.matches("HOLT_SECRET is empty", refusal("listen = '127.0.0.1:0'", empty, "--insecure"))
    assert.matches("option 'secret' is empty", refusal("secret = '', insecure = true"))
    assert.matches("option 'cluster.secret' is empty", refusal("cluster = { members = 1, secret = '' }, insecure = true"))
    assert.matches("--secret-file is empty", refusal("insecure = true", nil, "--secret-file", nodes.write("secret", "\n")), 1, true)
    assert.equal("", refusal("", empty))
    assert.equal("", refusal(("secret = %q"):format(SECRET), empty, "--insecure"))
  end)

  it("may be empty with `insecure` if all links have TLS", function()
    local path = require("spec.helper.keys").authority():issue("a")
    assert.equal("", refusal("insecure = true", { HOLT_SECRET = "" }, "--keys", path))
    assert.matches("HOLT_SECRET is empty", refusal("insecure = true, accept_plain = true", { HOLT_SECRET = "" }, "--keys", path))
  end)

  it("is like the HTTP token, which keeps monitoring from starting if it is empty, unless the port has api_tokens", function()
    local empty = { HOLT_HTTP_TOKEN = "" }
    assert.matches("HOLT_HTTP_TOKEN is empty", refusal("", empty, "--http", "127.0.0.1:0"))
    assert.equal("", refusal("", empty, "--http", "127.0.0.1:0", "--api-tokens", nodes.write("tokens", "ops ops-0123456789abcdef\n")))
    local node <close> = require("holt").node({})
    for _, option in ipairs({ "monitor", "dashboard" }) do
      local _, err = pcall(node.http, node, { listen = "127.0.0.1:0", token = "", [option] = true })
      assert.matches("the option 'token' is empty", tostring(err))
    end
    assert.is_string(node:http({ listen = "127.0.0.1:0", token = "" }).url)
  end)

  it("has its reader in common with the HTTP token, which works without its line end and its mark", function()
    for token, statuses in pairs { ["\xEF\xBB\xBFgreen\r\n"] = { 200, 401, 401 }, ["\n"] = { 401, 401, 401 } } do
      local address = "127.0.0.1:" .. nodes.free_port()
      local node = nodes.start { name = "a", env = { HOLT_HTTP_TOKEN = token }, flags = { "--http", address } }
      node:wait_output("the token in HOLT_HTTP_TOKEN .*ends with a line end")
      local ask = "require('holt').http.request('http://%s/metrics', { headers = { authorization = %q } }).status"
      for i, given in ipairs { "Bearer green", "Bearer gree", "Basic dTo=" } do -- the last: user "u", and no password
        assert.equal(statuses[i], node:eval(ask:format(address, given)))
      end
      node:stop()
    end
  end)

  it("lets nodes link that have it, from a variable, a file or the script", function()
    local file = nodes.write("secret", SECRET .. "\n")
    local a = start("a", SECRET)
    start("b", nil, a, { flags = { "--secret-file", file } })
    start("c", nil, a, { script = ("node = require('holt').node { secret = %q }"):format(SECRET) })
    start("d", nil, a, { script = ("node = require('holt').node { cluster = { members = 1, secret = %q } }"):format(SECRET) })
    a:wait_links(3)
  end)

  it("keeps others out, and both sides say why", function()
    local a = start("a", SECRET)
    local b, c = start("b", OTHER, a), start("c", nil, a)
    assert.matches("different secrets", problem_of(b))
    assert.matches("'c' has none", problem_of(c))
    a:wait_output("node 'a' and node 'b' have different secrets.*%[wrong_secret%]")
    a:wait_output("node 'c' does not prove it")
    local d = start("d", SECRET, c)
    assert.matches("'c' does not ask for it", problem_of(d))
    for _, peer in ipairs(a:eval("node:status()").peers) do
      assert.is_false(peer.up)
    end
  end)

  it("is nowhere to be seen", function()
    local a = start("a", nil, nil, {
      script = ("node = require('holt').node { cluster = { members = 1, secret = %q } }"):format(SECRET),
      flags = { "--log-level=trace" },
    })
    local b = start("b", OTHER, a, { flags = { "--log-level=trace" } })
    problem_of(b)
    for _, node in ipairs { a, b } do
      local settings = node:eval("require('holt.json').encode(node:settings())")
      for _, text in ipairs { node:output(), json.encode(node:eval("node:status()")), settings } do
        assert.not_matches("den by the river", text)
      end
    end
    assert.equal("(hidden)", b:eval("node:settings().secret.value"))
  end)

  it("of a topology file is not in the arguments of its nodes", function()
    nodes.write("node.lua", "node = require('holt').node {}")
    local text = [[return { script = "node.lua", base_port = %d, nodes = { "n1", { name = "n2", connect = { "n1" } } },
      options = { cluster = { members = 2, secret = %q } } }]]
    local file = nodes.write("topology.lua", text:format(nodes.free_ports(2), SECRET))
    local up = nodes.holt({ env = { XDG_RUNTIME_DIR = nodes.folder() }, "up", file, "--log-level=info" })
    up:wait_output("linked to n")
    local children = read(("/proc/%d/task/%d/children"):format(up.process:pid(), up.process:pid()))
    local count = 0
    for pid in children:gmatch("%d+") do
      count = count + 1
      assert.not_matches("den by the river", read("/proc/" .. pid .. "/cmdline"))
    end
    assert.equal(2, count)
    up.process:kill("TERM")
    up:wait()
    assert.not_matches("den by the river", up:output())
  end)

  it("that is too short, or of the wrong type, is refused without being quoted", function()
    local script = nodes.write("node.lua", "require('holt').node {}")
    for _, secret in ipairs { "short one", "123456789012345" } do
      local program = nodes.holt({ env = { HOLT_SECRET = secret }, "run", script, "--control=none" })
      assert.equal(1, program:wait())
      assert.matches("openssl rand %-base64 32", program:output())
      assert.not_matches(secret, program:output(), 1, true)
    end
    local wrong = nodes.write("wrong.lua", "require('holt').node { secret = 1234567890123456789 }")
    local program = nodes.holt("run", wrong, "--control=none")
    assert.equal(1, program:wait())
    assert.matches("option 'secret' must be a string, but it is a number", program:output())
    program = nodes.holt("run", script, "--control=none", "--secret-file", "/nowhere/secret")
    assert.equal(2, program:wait())
    assert.matches("cannot read the secret file /nowhere/secret", program:output())
  end)

  it("is not taken on the command line", function()
    local program = nodes.holt("run", "node.lua", "--secret=" .. SECRET)
    assert.equal(2, program:wait())
    assert.matches("unknown option %-%-secret", program:output())
    assert.not_matches("den by the river", program:output())
  end)

  it("has an explanation of its error", function()
    local program = nodes.holt("explain", "wrong_secret")
    assert.equal(0, program:wait())
    assert.matches("HOLT_SECRET", program:output())
  end)
end)
