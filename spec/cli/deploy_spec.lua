-- Deploys of a topology: holt config, holt reload --all, and what a node says as it starts.
-- Tags: sample=4
local json = require("holt.json")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local function holt(env, ...)
  local program = test.holt({ env = env, ... })
  return program:wait(), program:output("stdout"), program:output("stderr")
end

local function write_topology(fields, script)
  test.write("node.lua", script or 'node = require("holt").node {}')
  return test.write("topology.lua", ("return { script = 'node.lua', %s }"):format(fields))
end

describe("holt config", function()
  local SECRET = "a secret of twenty-six bytes"

  it("tells each setting and its origin, as the running node has it", function()
    local file = write_topology(([[base_port = %d, options = { buffer_max = 7, timeout = 8, channel = 'c' },
      nodes = { 'a', { name = 'b', connect = { 'a' }, options = { timeout = 9 }, env = { HOLT_CHANNEL = 'd' } } }]]):format(
      test.free_ports(2)))
    local env = { HOLT_MAX_PEERS = "5" }
    local code, out, said = holt(env, "config", file, "--json", "--log-level=error")
    assert.equal(0, code, said)
    local shown = json.decode(out)[2].settings
    for name, expected in pairs({ buffer_max = { 7, "file" }, timeout = { 9, "node" }, channel = { "d", "environment" },
      max_peers = { 5, "environment" }, log_level = { "error", "flags" }, drain_timeout = { 5, "default" }, name = { "b", "node" } }) do
      assert.same(expected, { shown[name].value, shown[name].origin }, name)
    end
    assert.matches("\nb: [^\n]*node.lua, restart never\n.*timeout +9 +the node's row", (select(2, holt(env, "config", file))))
    test.holt({ env = env, "up", file, "--log-level=error" }):wait_output("all 2 nodes are ready")
    for name, setting in pairs(json.decode((select(2, holt({}, "eval", "--node=b", "--json", "node:settings()"))))) do
      assert.same(setting.value, shown[name].value, name)
    end
  end)

  it("hides secrets", function()
    local file = write_topology(([[base_port = 1, nodes = { 'a', { name = 'b', env = { HOLT_SECRET = %q } } },
      options = { secret = %q, cluster = { members = 2, secret = %q }, app_data = { password = %q } }]]):format(SECRET, SECRET, SECRET,
      SECRET))
    for _, flag in ipairs({ "--json", "--insecure", "--secret-file=" .. test.write("secret", SECRET) }) do
      local code, out, said = holt({}, "config", file, flag)
      assert.equal(0, code, said)
      assert.matches("(hidden)", out, 1, true)
      assert.is_nil((out .. said):find(SECRET, 1, true))
    end
  end)

  it("runs no script, and opens no port and no data folder", function()
    local port, data = test.free_port(), test.folder() .. "/data"
    local taken <close> = assert(require("holt.net").listen("127.0.0.1:" .. port))
    local file = write_topology(("base_port = %d, nodes = { 'a' }, options = { data = %q }"):format(port, data), "os.exit(9)")
    assert.equal(0, (holt({}, "config", file)), tostring(taken))
    assert.is_nil(io.open(data))
  end)

  it("ends with 2, and says what is wrong", function()
    for fields, words in pairs({
      ["nodes = { 'a' }, options = { bufer_max = 1 }"] = "did you mean 'buffer_max'",
      ["nodes = { 'a' }, options = { cluster = { member = 3 } }"] = "node 'a': option 'cluster'.*members",
      ["nodes = { 'a' }, options = { secret = 'short' }"] = "at least 16 bytes",
      ["nodes = { 'a' }, options = { http = '8080' }"] = "option 'http'",
      ["nodes = { 'a' }, env = { HOLT_TIMEOUT = 'long' }"] = "HOLT_TIMEOUT must be a number",
      ["nodes = { 'a', { name = 'b', listen = ':1' } }"] = "both listen at port 1",
      ["nodes = { { name = 'a', script = 'none.lua' } }"] = "cannot be read",
    }) do
      local code, out, said = holt({}, "config", write_topology("base_port = 1, " .. fields))
      assert.same({ 2, "" }, { code, out }, fields)
      assert.matches(words, said)
    end
    assert.equal(2, (holt({}, "config", write_topology("base_port = 1, nodes = { 'a' }", "if then"))))
  end)

  it("only warns of TLS without keys, which the script may give", function()
    local dir = test.folder() .. "/keys"
    assert.equal(0, (holt({}, "keys", "init", "--dir", dir)))
    local script = ('node = require("holt").node { keys = %q }'):format((select(2, holt({}, "keys", "issue", "a", "--dir", dir))))
    local fields, file = "base_port = %d, nodes = { 'a' }, options = { %s, secret = %q }", nil
    for _, option in ipairs({ "accept_plain = true", "transport = 'tls'" }) do
      assert.matches("at least 16 bytes", (select(3, holt({}, "config", write_topology(fields:format(1, option, "short"))))))
      file = write_topology(fields:format(test.free_port(), option, SECRET), script)
      local code, out, said = holt({}, "config", file)
      assert.equal(0, code, said)
      assert.matches("node 'a' starts only if its script gives 'keys'", said)
      assert.is_nil(out:find(SECRET, 1, true) or out:find("keys"))
    end
    test.holt("up", file):wait_output("ready")
  end)

  it("only warns of settings that fit a client, or another transport than TCP", function()
    for option, fields in pairs({
      client = "nodes = { { name = 'a', listen = {} } }, options = { cluster = { name = 'shop' } }",
      transport = "nodes = { 'a' }, options = { advertise = 'a' }",
    }) do
      local code, _, said = holt({}, "config", write_topology("base_port = 1, " .. fields))
      assert.equal(0, code, said)
      assert.matches(("starts only if its script gives '%s'"):format(option), said)
    end
  end)

  it("warns of what the nodes of one machine could not start with", function()
    for fields, words in pairs({
      ["nodes = { 'a', { name = 'b', options = { http = 'localhost:4000' } } }"] = "'b' has http = [^\n]* listen of 'a'",
      ["nodes = { { name = 'a', options = { data = 'd/a' } }, { name = 'b', options = { data = './d//a/' } } }"] = "both have data",
      ["nodes = { 'a', 'b', { name = 'c', client = true } }"] = "the members a, b dial no node",
      ["nodes = { 'a' }, host = '0.0.0.0'"] = "only with 'keys', or with insecure",
      ["nodes = { { name = 'a', options = { data = '/d/a' } }, { name = 'b', options = { data = 'd/a' } } }"] = "^$",
    }) do
      local code, _, said = holt({}, "config", write_topology("base_port = 4000, " .. fields))
      assert.equal(0, code, said)
      assert.matches(words, said)
    end
  end)

  it("names the option whose prefix was forgotten", function()
    local file = write_topology("base_port = 1, nodes = { 'a' }, options = { reuse_port = true }")
    assert.matches("did you mean 'http_reuse_port'", (select(3, holt({}, "config", file))))
  end)

  it("warns of nodes with one HTTP port, unless they share it", function()
    local fields = "base_port = 1, nodes = { 'a', 'b' }, options = { http = ':8080', http_reuse_port = %s }"
    assert.matches("'a' and 'b' both have http", (select(3, holt({}, "config", write_topology(fields:format(false))))))
    assert.equal("", (select(3, holt({}, "config", write_topology(fields:format(true))))))
  end)
end)

describe("holt reload --all", function()
  local function script(version, more)
    return ('local holt = require "holt" node = holt.node {} %s version = %d'):format(more or "", version)
  end

  local function up()
    local file = write_topology(("base_port = %d, nodes = { 'n10', 'n2', 'n1' }"):format(test.free_ports(3)), script(1))
    test.holt("up", file):wait_output("all 3 nodes are ready")
    return file
  end

  local function value_at(name, code)
    return tonumber((select(2, holt({}, "eval", "--node", name, "--timeout=60", code))))
  end

  local function version_of(name)
    return value_at(name, "version")
  end

  local function run(name, text, ...)
    local program = test.holt("run", test.write(name .. ".lua", text .. " print('runs') io.flush()"), "--name", name, ...)
    program:wait_output("runs")
    return program
  end

  it("reloads the nodes of a file in the order of their names, and no others", function()
    local file = up()
    run("other", script(1))
    test.write("node.lua", script(2))
    local code, out = holt({}, "reload", "--all", "--topology", file)
    assert.same({ 0, "new script: n1, n2, n10" }, { code, out })
    assert.equal(2, version_of("n10"))
  end)

  it("stops at the first refusal, and says which nodes have which script", function()
    up()
    test.write("node.lua", script(2, "assert(node.name ~= 'n2', 'no water')"))
    local code, out, said = holt({}, "reload", "--all")
    assert.same({ 1, "new script: n1\nold script: n2, n10" }, { code, out })
    assert.matches("n2 refuses the reload: .*no water", said)
    assert.same({ 2, 1, 1 }, { version_of("n1"), version_of("n2"), version_of("n10") })
  end)

  it("goes on only when a node is ready again", function()
    up()
    local address = "127.0.0.1:" .. test.free_port()
    test.write("node.lua", script(2, ("node:connect(%q)"):format(address)))
    local reload = test.holt("reload", "--all")
    test.wait_until("n1 has the new script", function() return version_of("n1") == 2 end)
    assert.equal(1, version_of("n2"))
    local _ <close> = require("holt").node({ listen = address })
    assert.equal(0, (reload:wait()))
    assert.equal(2, version_of("n2"))
  end)

  it("says what it waits for", function()
    local client = "node = require('holt').node { cluster = { client = true } }"
    run("till", client, "--connect", "127.0.0.1:" .. test.free_port())
    test.holt("reload", "--all", "--timeout=600"):wait_output("till has reloaded; waiting up to 600 s [^\n]*no member serves this client")
  end)

  it("stops at a node that does not become ready, or ends", function()
    up()
    test.write("node.lua", script(2, ("node:connect('127.0.0.1:%d')"):format(test.free_port())))
    local code, out = holt({}, "reload", "--all", "--timeout=2")
    assert.same({ 4, "new script: n1\nold script: n2, n10" }, { code, out })
    test.write("node.lua", script(3, "os.exit(1)"))
    code, out = holt({}, "reload", "--all")
    assert.same({ 6, "unknown script: n1\nold script: n2, n10" }, { code, out })
  end)

  it("reloads nothing while a node does not answer", function()
    run("a", script(1, "runs = (runs or 0) + 1"))
    run("b", script(1)):pause()
    local code, _, said = holt({}, "reload", "--all", "--timeout=2")
    assert.equal(1, code)
    assert.matches("b does not answer", said)
    assert.equal(1, value_at("a", "runs"))
    assert.equal(2, (holt({}, "reload", "--all", "a")))
  end)

  releases.previous("reloads a node of the previous release, whose cluster takes a queue's initial once", function(old, new)
    local member = "node = require('holt').node { cluster = { members = 2 } } "
    test.executable = old
    local address = ":" .. test.free_port()
    run("a", member, "--listen", address)
    test.executable = new
    run("b", member .. "q = node:queue('q', { initial = { 1, 2 } })", "--listen=:0", "--connect", address)
    assert.equal(1, value_at("b", "assert(q:ready(30)) return (q:pop())"))
    assert.equal("new script: a, b", (select(2, holt({}, "reload", "--all"))))
    assert.equal(1, value_at("b", "assert(q:ready(30)) return (q:size())"))
  end)
end)

describe("a node's log level", function()
  it("is that of the script, unless a topology file, a variable or a flag has another", function()
    local script = 'local holt = require "holt" holt.node { log_level = "debug" }:close() print(holt.log.level())'
    local file = write_topology("base_port = 1, nodes = { { name = 'a', listen = ':0' } }, options = { log_level = 'info' }", script)
    local run = { "run", test.folder() .. "/node.lua" }
    assert.equal("debug", (select(2, holt({}, table.unpack(run)))))
    assert.equal("info", (select(2, holt({}, run[1], run[2], "--topology", file, "--name=a"))))
    assert.equal("error", (select(2, holt({ HOLT_LOG_LEVEL = "error" }, run[1], run[2], "--topology", file, "--name=a"))))
    assert.equal("silent", (select(2, holt({ HOLT_LOG_LEVEL = "error" }, run[1], run[2], "--log-level=silent"))))
  end)
end)

describe("a member", function()
  it("tells follower at each start, before any other role", function()
    local a = test.start({ name = "a", flags = { "--data", test.folder() .. "/follower" }, script = [[
      node, told = require("holt").node { cluster = { members = 1 } }, {}
      for _, role in ipairs { "follower", "leader" } do
        node.events:on(role, function() told[#told + 1] = role end)
      end]] })
    for _ = 1, 2 do
      assert.same({ "follower", "leader" }, a:wait_for("told[#told] == 'leader' and told"))
      a:stop()
      a:restart()
    end
  end)
end)
