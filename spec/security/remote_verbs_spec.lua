-- Remote verbs on real processes: operator - office - relay - shop, and a client of the office.
local json = require("holt.json")
local provide = require("spec.helper.keys").provide
local test = require("holt.test")

local FAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1"
local PLAIN = 'node = require("holt").node { subjects = { [">"] = "json" } }'
local MEMBER = 'node = require("holt").node { cluster = { members = 1 }, subjects = { [">"] = "json" } }'

describe("remote verbs", function()
  local office

  local function holt(...)
    local program = test.holt(...)
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  local function keys(name)
    return ("%s/keys/%s.keys"):format(test.folder(), name)
  end

  local function issue(name, ...)
    if not ... then
      return provide(test.folder() .. "/keys", name)
    end
    assert.equal(0, (holt("keys", "issue", name, "--dir", test.folder() .. "/keys", ...)))
  end

  local function start(name, to, given)
    given = given or {}
    issue(name, table.unpack(given.rules or {}))
    local node = test.start({ name = name, script = given.script or PLAIN, connect = { to }, listen = given.listen, env = given.env,
      flags = { "--keys", keys(name), table.unpack(given.flags or { "--admin", "ops" }) } })
    if to then
      node:wait_links(1)
      node:eval("node:flush(20)")
    end
    return node
  end

  local function start_edge(name, to, flag)
    return start(name, to, { listen = false, rules = { "--allow", "use >" }, flags = { "--admin=ops", flag } })
  end

  local function as(name, verb, ...)
    return holt(verb, "--connect", office:address(), "--keys", keys(name), "--timeout=30", ...)
  end

  local function ask(...)
    local code, out, err = as("ops", ...)
    assert.equal(0, code, err)
    return (json.decode(out))
  end

  local function assert_fails(text, code, _, err)
    assert.equal(1, code, err)
    assert.matches(text, err, 1, true)
  end

  before_each(function()
    provide(test.folder() .. "/keys")
    issue("ops", "--allow", "call _holt.admin.*")
    office = start("office", nil, { script = MEMBER })
    office:eval("assert(node:ready(60))")
  end)
  after_each(test.stop_all)

  it("list the tasks of a client, for an operator only #slow", function()
    local script = PLAIN .. '\nrequire("holt").go(function() node:queue("mail"):pop { wait = 900 } end)'
    start("till", office, { script = script, listen = false, flags = { "--admin=ops", "--client" } })
    test.wait_until("the task waits for the queue", function()
      return (ask("tasks", "till", "--json").groups[1].tasks[1].waits_for or ""):find("^pop on .*mail")
    end)
    issue("guest")
    assert_fails("--admin", as("guest", "tasks", "till"))
  end)

  it("reach a node that only dials and a client, with narrow rules", function()
    local relay = start("relay", office, { flags = {}, rules = { "--allow=call _holt.admin.*", "--allow=serve _holt.admin.*" } })
    for _, node in ipairs({ start_edge("shop", relay), start_edge("till", office, "--client") }) do
      assert.equal(node:status().boot, ask("status", node.name, "--json").boot)
      assert(assert(io.open(node.script, "a")):write("\nversion = 2")):close()
      ask("reload", node.name)
      assert.equal(2, node:eval("version"))
    end
    assert.equal("till", ask("status", "--clients", "--json")[1].name)
    office = relay
    assert.equal("office", ask("member", "till", "--json").name)
    assert.equal(64 << 20, ask("member", "office", "quota", "64MiB", "--json").max_state_bytes)
    assert_fails("[not_found]", as("ops", "status", "shpo"))
  end)

  it("skip the entry at which a client's handler fails, for an operator only #slow", function()
    local till = start("till", office, { listen = false, flags = { "--admin=ops", "--client" }, env = { HOLT_AUDIT = "on" },
      rules = { "--allow=serve _holt.admin.*", "--allow=use default", "--allow=append scans", "--allow=produce rejected" },
      script = PLAIN .. [[
        log = assert(node:journal("scans", { codec = "json", fetch = false }))
        log.events:on("error", function(err) at = err.entry and err.entry.position end)
        log:on("Scan", function() error("no such parcel") end, { cursor = "c", dead = node:queue("rejected") })
        assert(log:emit("Scan", 17))]] })
    test.expect_error("no such parcel")
    till:wait_for("at")
    local at = tostring(till:eval("at"))
    local function skip(name, journal, position)
      return holt("journal", "skip", journal, position, "--node=till", "--connect", office:address(), "--keys", keys(name), "--timeout=30")
    end
    issue("guest")
    assert_fails("--admin", skip("guest", "scans", at))
    assert_fails("has not opened a journal", skip("ops", "scan", at))
    assert_fails("there is no position", skip("ops", "scans", "999"))
    assert.equal(2, (skip("ops", "scans", "1.5")))
    assert.equal(0, (skip("ops", "scans", at)))
    assert.equal(17, office:eval("node:queue('rejected'):pop({ wait = 30 }).payload"))
    till:wait_output('operation=journal_skip outcome=done actor="certificate ops".* object=scans item=' .. at .. " count=1")
    assert_fails("nothing to skip", holt("journal", "skip", "scans", at, "--control", till.control))
  end)

  it("lift a hold, for an operator only #slow", function()
    office = start("held", nil, { script = MEMBER, flags = { "--admin=ops" } })
    office:eval("assert(node:ready(60))")
    issue("guest")
    assert_fails("--admin", as("guest", "member", "held", "lift-hold"))
    assert.same({ version = 8 }, ask("member", "held", "lift-hold", "--json"))
    assert_fails("--admin", as("guest", "member", "held", "scrub"))
    assert.same({ members = { "held" } }, ask("member", "held", "scrub", "--json"))
  end)

  it("bring a backup that is larger than a frame #slow", function()
    office:eval("local map = node:map('m') for i = 1, 100 do assert(map:set(i, holt.crypto.random(60000, 'hex'))) end")
    office = start("relay", office)
    local path = test.folder() .. "/backup"
    ask("backup", "office", path)
    local file <close> = assert(io.open(path))
    assert.is_true(file:seek("end") > 100 * 120000)
    assert.equal(0, (holt("restore", path)))
  end)

  it("accept lost entries at a member, for an operator only #slow", function()
    local path = test.folder() .. "/backup"
    local script = MEMBER:gsub("members = 1", "name = 'shop', members = 1")
    local shop = start("shop", office, { script = script, env = { HOLT_AUDIT = "on" } })
    shop:eval("assert(node:ready(60))")
    start_edge("till", office, "--client")
    issue("guest")
    assert_fails("[denied]", as("guest", "backup", "shop", path, "--accept-lost"))
    assert_fails("--accept-lost needs a member", as("ops", "backup", "till", path, "--accept-lost"))
    assert.equal(0, (as("ops", "backup", "shop", path, "--accept-lost")))
    shop:wait_output('operation=accept_lost outcome=done actor="certificate ops"')
  end)

  it("back up the journals of a client #slow", function()
    local till = start("till", office, { listen = false, rules = { "--allow", "use >" },
      flags = { "--admin=ops", "--client", "--data=" .. test.folder() .. "/till" } })
    till:eval("local log = assert(node:journal('sales')) for _ = 1, 3 do assert(log:emit('Sale', ('x'):rep(500000))) end")
    local path, folder = test.folder() .. "/backup", test.folder() .. "/restored"
    ask("backup", "till", path, "--journals")
    assert.equal(0, (holt("restore", path, folder)))
    assert.equal(0, (holt("journal", "verify", "--data", folder, "--name", "sales")))
  end)

  it("pass a node with the smallest frames #slow", function()
    start_edge("shop", start("relay", office, { flags = { "--frame-max=1024" } }))
    assert.equal("shop", ask("status", "shop", "--json", "--frame-max=1024").name)
  end)

  it("reach a node whose clock is hours off #slow", function()
    local probe <close> = io.open(FAKETIME)
    if not probe or (os.getenv("LD_PRELOAD") or "") ~= "" then
      return pending("libfaketime is not there (scripts/setup), or a sanitizer is in its place")
    end
    local function clock(offset)
      return { LD_PRELOAD = FAKETIME, FAKETIME = offset, FAKETIME_DONT_FAKE_MONOTONIC = "1" }
    end
    start("shop", office, { listen = false, env = clock("+7h") })
    ask("reload", "shop")
    local ahead = test.program({ test.executable, "reload", "shop", "--connect", office:address(), "--keys", keys("ops"), "--timeout=30",
      env = clock("+14h") })
    assert.equal(0, (ahead:wait()))
  end)

  it("are refused and logged without --admin and with another certificate #slow", function()
    issue("ops2")
    local relay = start("relay", office, { flags = {} })
    local nodes = { [relay] = "ops", [start_edge("shop", relay)] = "ops2", [start_edge("till", office, "--client")] = "office" }
    for node, who in pairs(nodes) do
      for verb, op in pairs({ status = "node_status", reload = "node_reload", member = "object_member", backup = "cluster_backup" }) do
        assert_fails("[denied]", as(who, verb, node.name, verb == "backup" and test.folder() .. "/backup" or "--timeout=30"))
        node:wait_output(("refuses %s from '%s'"):format(op, who))
      end
    end
    assert.is_nil((io.open(test.folder() .. "/backup")))
  end)

  it("are refused and logged without keys #slow", function()
    local door = start("door", office, { flags = { "--accept-plain" } })
    assert_fails("[denied]", holt("reload", "office", "--connect", door:address()))
    office:wait_output("without a certificate")
    local bare = test.start({ name = "bare", connect = { door } })
    bare:wait_links(1)
    assert_fails("[denied]", holt("status", "bare", "--connect", door:address()))
    bare:wait_output("it has no keys")
    assert_fails("needs keys", holt("run", bare.script, "--admin=ops"))
  end)

  it("list the nodes by digest, and name those that do not answer #slow", function()
    local shop = start_edge("shop", office)
    start_edge("till", office, "--client")
    local digest = shop:status().script.digest
    local expected = { { name = "office", digest = office:status().script.digest }, { name = "shop", digest = digest },
      { name = "till", digest = digest } }
    assert.same(expected, ask("status", "--digests", "--json"))
    assert.same({ expected[1], expected[3] }, ask("status", "--digests", "--json", "--cluster", office:status().cluster.name))
    shop:kill()
    local file = test.write("all.lua", "return { script = 'x.lua', base_port = 1, nodes = { 'never' } }")
    local code, out = as("ops", "status", "--digests", "--topology", file, "--timeout=5")
    assert.equal(1, code)
    assert.matches(digest .. "  till\n", out)
    assert.matches("unknown +never: .*unknown +shop: ", out)
  end)

  it("list a member that is down until it is removed #slow", function()
    local spare = start("spare", office, { script = MEMBER:gsub("members = 1", "voter = false"), flags = { "--admin=ops", "--join-only" } })
    spare:eval("assert(node:ready(60))")
    spare:kill()
    assert.matches("unknown +spare", (select(2, as("ops", "status", "--digests", "--timeout=5"))))
    ask("member", "office", "remove", "spare")
    assert.equal(1, #ask("status", "--digests", "--json"))
  end)

  it("list the instances of the operator's own certificate #slow", function()
    test.start({ name = "ops#1", script = PLAIN, connect = { office }, flags = { "--keys", keys("ops"), "--admin=ops" } }):wait_links(1)
    local list = ask("status", "--digests", "--json")
    assert.equal(2, #list)
    assert.equal("ops#1", list[2].name)
  end)

  it("list the others when a node's answer is malformed #slow", function()
    local shop = start_edge("shop", office)
    for _, body in ipairs({ "return { script = { digest = 1 } }", "return { script = 1, known = { 1, { name = 2 } } }",
      "error(require('holt.errors').new('io', 'a\\nb'))" }) do
      shop:eval("require('holt.api').by_name.node_digest.run = function() " .. body .. " end")
      local code, out, err = as("ops", "status", "--digests")
      assert.matches("^%x+  office\nunknown +shop: [^\n]*$", out .. err)
      assert.equal(1, code)
    end
  end)

  describe("in a session", function()
    local ops

    before_each(function()
      ops = test.start({ name = "ops", connect = { office }, flags = { "--keys", keys("ops") } })
      ops:wait_links(1)
      ops:eval([[
        sessions, target = require("holt.admin.session"), require("holt.admin.finder").graph(node, 20).office
        session = assert(sessions.open(node, target, 20))
        function code_of(_, err) return err and err.code end]])
    end)

    it("run only remote operations, at the node that was meant #slow", function()
      for _, op in ipairs({ "eval", "stop", "map_set", "object_transfer" }) do
        assert.equal("denied", ops:eval(("code_of(session:request({ op = %q }, 20))"):format(op)))
      end
      assert.equal("invalid", ops:eval("code_of(session:request({ op = 'cluster_backup', action = 'write' }, 20))"))
      assert.equal("wrong_name", ops:eval("code_of(sessions.open(node, { name = 'shop', boot = target.boot }, 20))"))
      ops:eval("session = assert(sessions.open(node, { name = 'office#2', boot = target.boot }, 20))")
      assert.equal("denied", ops:eval("code_of(session:request({ op = 'node_status' }, 20))"))
    end)

    it("take a request once, and no changed answer #slow", function()
      assert.same({ "denied", "denied" }, ops:eval([[
        local call, last = sessions.call, nil
        function sessions.call(...)
          local reply = assert(call(...))
          assert(not reply.bytes:find("digest"))
          last, reply.bytes = { ... }, reply.bytes:sub(1, -2) .. string.char(reply.bytes:byte(-1) ~ 1)
          return reply
        end
        return { code_of(session:request({ op = "node_digest" }, 20)), code_of(call(table.unpack(last))) }]]))
    end)

    it("end when the target learns that the certificate is revoked #slow", function()
      local shop = start("shop", office)
      ops:eval('session = assert(require("holt.admin.finder").open(node, "shop", 20))')
      local folder = test.folder() .. "/copy" -- Only the shop gets the list, so the link to the office stays.
      assert.equal(0, (test.program({ "cp", "-a", test.folder() .. "/keys", folder }):wait()))
      assert.equal(0, (holt("keys", "revoke", "ops", "--dir", folder)))
      shop:eval(("assert(require('holt.core').node_renew_keys(node, require('holt.link.tls').read(%q)))"):format(folder .. "/shop.keys"))
      assert.equal("denied", ops:eval("code_of(session:request({ op = 'node_status' }, 20))"))
      assert_fails("revoked", as("ops", "status", "shop"))
    end)

    it("outlast random requests #slow", function()
      assert.equal("office", ops:eval([[
        math.randomseed(1)
        local values = { "", "", "\22\3\3\0\1x", "text of no meaning", -1, 0.5, math.maxinteger, true, {} }
        for _ = 1, 500 do
          local request = {}
          for _, field in ipairs({ "find", "client", "timeout", "session", "piece" }) do
            request[field] = values[math.random(5 * #values)]
          end
          request.bytes = values[math.random(#values)]
          assert(node:call("_holt.admin." .. target.boot, request, { timeout = 20 }))
        end
        return assert(session:request({ op = "node_status" }, 20)).name]]))
    end)
  end)
end)
