-- The audit log of real nodes, by every way in.
-- Tags: sample=4
local api = require("holt.api")
local files = require("spec.helper.files")
local holt = require("holt")
local json = require("holt.json")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")
local webs = require("spec.helper.web")

local SCRIPT = [[node = require("holt").node { cluster = { members = 1 }, request_timeout = 30 }
  flow = node:workflow("bill")]]
local TOKENS = "ops ops-0123456789abcdef\nviewer viewer-0123456789abcdef allow read >\n"
local START = 'assert(node:ready(30)) for _, id in ipairs { "a", "b", "c" } do assert(flow:start(id, 1, { tenant = "acme" })) end'

describe("a row of the table of operations", function()
  it("says whether it is audited", function()
    local RULES = { always = true, manual = true, never = true }
    for _, operation in ipairs(api.list) do
      local is_described = type(operation.audit) == "function" and not operation.route -- Routes name the actor only for `always`.
      assert.is_true(RULES[operation.audit] or is_described, operation.name)
    end
  end)

  it("is refused if it lacks a field, or has an unknown audit rule", function()
    local function new_row()
      return { summary = "Do nothing.", request = {}, answer = {}, rights = {}, audit = "never", run = function() end }
    end
    assert.equal("idle", api.define("idle", new_row()).name)
    for field in pairs(new_row()) do
      local row = new_row()
      row[field] = nil
      assert.error_matches(function() api.define("idle", row) end, ("'idle' lacks the field '%s'"):format(field))
    end
    local row = new_row()
    row.audit = "newer"
    assert.error_matches(function() api.define("idle", row) end, "unknown audit rule 'newer'")
  end)

  it("is refused if it lacks a field that another of its fields needs", function()
    for field, row in pairs({ method = { verb = "idle" }, route = { feed = print }, audit_names = { audit = print } }) do
      local whole = tables.merged({ summary = "Do nothing.", request = {}, answer = {}, rights = {}, audit = "never", run = print }, row)
      assert.error_matches(function() api.define("idle", whole) end, ("'idle' lacks the field '%s'"):format(field))
    end
  end)

  it("has its name in the manual if it is audited", function()
    local names = files.read("docs/reference/api-operations.md"):match("## Names in the audit log(.*)")
    for _, name in ipairs({ "object_scrub", "member_quota", "map_set_any", "queue_resume", "import", "eval" }) do
      assert.matches("`" .. name .. "`", names)
    end
    assert.not_matches("job_ack", names)
  end)

  it("is left out only if it reads, or is the traffic of applications", function()
    local writers = {}
    for _, operation in ipairs(api.list) do
      for _, right in pairs(operation.rights) do
        if right == "write" and operation.audit == "never" then
          writers[operation.name] = true
        end
      end
    end
    assert.same({ "job_ack", "job_extend", "job_fail", "job_nack", "job_reserve", "job_snooze" }, lists.keys(writers))
  end)
end)

describe("the audit log", function()
  local node, url, seen

  local function start(given)
    given = given or {}
    local address = "127.0.0.1:" .. test.free_port()
    node = test.start { name = "m", control = "holt/m", file = test.write("audited.lua", SCRIPT),
      env = given.env or { HOLT_AUDIT = "" },
      flags = { "--http", address, "--api-tokens", test.write("tokens", TOKENS), "--log-format", given.format or "json",
        "--log-level", given.level or "warn", table.unpack(given.flags or {}) } }
    url, seen = "http://" .. address, 0
    node:eval(START)
  end

  local function send(token, path, body, headers)
    headers = headers or {}
    headers.Authorization = ("Bearer %s-0123456789abcdef"):format(token)
    local response = assert(webs.request(url .. "/v1" .. path, { method = "POST", body = body, headers = headers, timeout = 30 }))
    return response.status, response
  end

  local function run(...)
    local program = test.holt(...)
    return program:wait(), program:output()
  end

  -- All that the node has logged up to now. Its stderr is one pipe, so the mark comes after the lines.
  local function log()
    local mark = holt.uuid.v4():gsub("-", "")
    node:eval(("io.stderr:write('%s\\n')"):format(mark))
    node:wait_output(mark)
    return node:output("stderr")
  end

  -- The lines since the last call, but of those with the outcome `started` only these: "eval", "changes", or by default none.
  local function lines(kept_starts)
    local all = lists.matches(log(), '{[^\n]-"level":"info","audit":true[^\n]*')
    local list = {}
    for i = seen + 1, #all - 1 do
      local line = json.decode(all[i])
      line.time, line.level, line.audit, line.message, line.node = nil, nil, nil, nil, nil
      local kind = line.operation == "eval" and "eval" or "changes"
      if line.outcome ~= "started" or kind == kept_starts then
        list[#list + 1] = line
      end
    end
    seen = #all
    return list
  end

  local function user()
    return "user " .. webs.output({ "id", "-un" }):match("%S+")
  end

  after_each(test.stop_all)

  it("names the token, the object and the outcome of a request", function()
    start()
    local once = { ["Idempotency-Key"] = "k1" }
    assert.equal(200, (send("ops", "/workflows/bill/cancel", { run = "a", reason = "private", force = true }, once)))
    assert.equal(200, (send("ops", "/workflows/bill/cancel", { run = "a", reason = "private", force = true }, once)))
    assert.equal(403, (send("viewer", "/workflows/bill/cancel", { run = "b" })))
    assert.equal(401, (send("stranger", "/workflows/bill/cancel", { run = "b" })))
    assert.equal(404, (send("ops", "/workflows/bill/retry", { run = "z" })))
    local page = {}
    repeat
      page = select(2, send("ops", "/workflows/bill/cancel_page", { tenant = "acme", after = page.cursor })):json()
    until not page.has_more
    local function line(outcome, actor, fields)
      fields.operation, fields.outcome, fields.actor = fields.operation or "workflow_cancel", outcome, actor
      fields.via, fields.object = "http", "bill"
      return fields
    end
    assert.same({
      line("done", "token ops", { item = "a", force = "true" }),
      line("repeated", "token ops", { item = "a", force = "true" }),
      line("refused", "token viewer", { item = "b", code = "denied" }),
      line("refused", "anonymous", { code = "permission" }),
      line("failed", "token ops", { operation = "workflow_retry", item = "z", code = "not_found" }),
      line("done", "token ops", { operation = "workflow_cancel_page", tenant = "acme", count = "2" }),
    }, lines())
    assert.is_nil(log():find("private") or log():find("0123456789abcdef"))
    assert.same({ "token ops", "token ops" }, node:eval('return { flow:get("a").canceled_by, flow:get("c").canceled_by }'))
    local headers = { Authorization = "Bearer ops-0123456789abcdef" }
    assert.equal("token ops", webs.request(url .. "/v1/workflows/bill/run?run=b", { headers = headers }):json().canceled_by)
  end)

  it("names the job that a command has put, and an accepted loss", function()
    start()
    assert.equal(0, (run("queue", "put", "mail", "private", "--id=m3", "--node=m")))
    assert.equal(0, (run("backup", test.folder() .. "/backup", "--accept-lost", "--node=m")))
    assert.same({
      { operation = "job_put", outcome = "done", actor = user(), via = "socket", object = "mail", item = "m3" },
      { operation = "accept_lost", outcome = "done", actor = user(), via = "socket" },
      { operation = "backup", outcome = "done", actor = user(), via = "socket" },
    }, lines())
  end)

  it("has two lines for each backup and exported object, and none for their pieces or an import's views", function()
    start()
    node:eval([[for n = 1, 4 do assert(node:map("patients"):set(n, ("x"):rep(200000))) end assert(node:queue("mail"):push(1))]])
    local export = test.folder() .. "/export"
    assert.equal(0, (run("backup", test.folder() .. "/backup", "--node=m")))
    assert.equal(0, (run("export", "patients", "mail", "--output", export, "--node=m")))
    assert.equal(0, (run("import", export, "--replace", "--node=m")))
    local told = {}
    for _, line in ipairs(lines("changes")) do
      if line.operation ~= "import" then
        assert.equal(user(), line.actor)
        told[#told + 1] = table.concat({ line.operation, line.outcome, line.object }, " ")
      end
    end
    assert.same({ "backup started", "backup done", "export started patients", "export done patients", "export started mail",
      "export done mail" }, told)
  end)

  it("has no failed line for the backup of a member whose journals are in memory", function()
    start()
    node:eval("assert(node:journal('sales'))")
    assert.equal(0, (run("backup", test.folder() .. "/backup", "--node=m")))
    assert.same({ "started", "done" }, lists.map(lines("changes"), function(line) return line.outcome end))
  end)

  it("counts no run for a second cancel of a run that is still open", function()
    start()
    node:eval("assert(node:workflow('idle'):start('r'))")
    for _ = 1, 2 do
      assert.is_true(select(2, send("ops", "/workflows/idle/cancel", { run = "r" })):json().is_open)
    end
    local first, second = table.unpack(lines())
    assert.is_nil(first.count)
    assert.equal("0", second.count)
  end)

  it("counts 0 if there was nothing to change, and only then", function()
    start()
    node:eval([[assert(flow:cancel("a", { force = true })) assert(node:map("conf"):set("k", 1)) assert(node:queue("mail"):push(1))
      assert(node:record("row"):set("k", 1))]])
    local expected, found = {}, {}
    for _, request in ipairs({
      { method = "workflow_delete", name = "bill", run = "a" },
      { method = "remove", name = "conf", key = "k" },
      { method = "remove", name = "row", key = "k" },
      { method = "pop", name = "mail" },
      { method = "queue_put", name = "mail", jobs = { { id = "j", body = 1 } } },
    }) do
      for _, count in ipairs({ "none", "0" }) do
        assert(node:request(tables.merged(request, { op = "object" })))
        table.insert(expected, "done " .. count)
      end
    end
    assert(node:request({ op = "fleet_forget", client = "nobody" }))
    table.insert(expected, "done 0")
    for i, line in ipairs(lines()) do
      found[i] = line.outcome .. " " .. (line.count or "none")
    end
    assert.same(expected, found)
  end)

  it("counts 0 for the removal of a missing key with an Idempotency-Key, and only then", function()
    start()
    node:eval([[assert(node:map("conf"):set("k", 1))]])
    for _, key in ipairs({ "first", "second" }) do
      local headers = { Authorization = "Bearer ops-0123456789abcdef", ["Holt-Audit"] = "1", ["Idempotency-Key"] = key }
      assert.equal(200, assert(webs.request(url .. "/v1/maps/conf/entries/k", { method = "DELETE", headers = headers })).status)
    end
    local first, second = table.unpack(lines())
    assert.same({ "done", "none", "done", "0" }, { first.outcome, first.count or "none", second.outcome, second.count })
  end)

  it("says unknown if the wait for a change of the cluster times out, and done if only the answer fails", function()
    start()
    node:eval([[local function time_out() return require("holt.errors").fail("timeout", "too late") end
      mail = node:queue("mail")
      assert(mail:push(1))
      for _, name in ipairs { "scrub", "set_quota", "lift_hold", "transfer", "remove_member" } do
        getmetatable(node).__index[name] = time_out
      end
      getmetatable(mail).__index.options = time_out]])
    local found = {}
    for _, request in ipairs({ { op = "object_scrub" }, { op = "object_quota", bytes = 0 }, { op = "object_lift_hold" },
      { op = "object_member", action = "transfer" }, { op = "object_member", action = "remove", name = "x" },
      { op = "queue_pause", name = "mail" }, { op = "workflow_pause", name = "bill" } }) do
      assert.is_nil((node:request(request)))
    end
    for i, line in ipairs(lines()) do
      found[i] = line.outcome
    end
    assert.same({ "unknown", "unknown", "unknown", "unknown", "unknown", "done", "done" }, found)
  end)

  it("is searched by the command in the manual, which no text of a user misleads", function()
    start { format = "text" }
    local forged = "2026-01-01T00:00:00.000Z holt: audit: workflow_cancel done [operation=workflow_cancel outcome=done ]"
    send("ops", "/workflows/bill/retry", { run = forged })
    node:eval(("holt.log.warn('%%s', %q)"):format(forged .. "\n" .. forged))
    send("ops", "/workflows/bill/pause", {})
    local command = files.read("docs/run/backup.md"):match("grep [^\n]-holt: audit: [^\n]*")
    local found = webs.output({ "sh", "-c", (command:gsub("n1.log n2.log n3.log", test.write("n1.log", log()))) })
    assert.same({ "workflow_pause done" }, lists.matches(found, "holt: audit: (%S+ %S+)"))
  end)

  it("names the run that a request acts on, if the field run_exact overrides the field run", function()
    start()
    assert.equal(200, (send("ops", "/workflows/bill/cancel", { run = "a", run_exact = "b", force = true })))
    assert.same({ "running", "canceled" }, node:eval('return { flow:get("a").state, flow:get("b").state }'))
    assert.equal("b", lines()[1].item)
  end)

  it("has a write of data only if a person sends it", function()
    start()
    assert.equal(200, (send("ops", "/queues/mail/jobs", { jobs = { { body = "private" } } })))
    assert.equal(200, (send("ops", "/queues/mail/reserve", {}, { ["Holt-Audit"] = "1" })))
    assert.equal(200, (send("ops", "/workflows/bill/signal", { run = "a", signal = "paid" })))
    assert(node:request({ op = "map_set", name = "prices", key = "k", value = 1 }))
    assert.same({}, lines())
    send("ops", "/workflows/bill/signal", { run = "a", signal = "paid", value = "private" }, { ["Holt-Audit"] = "1" })
    assert.same({ 0, "" }, { run("set", "prices", "private", "private", "--node", "m") })
    assert.same({
      { operation = "workflow_signal", outcome = "done", actor = "token ops", via = "http", object = "bill", item = "a", signal = "paid" },
      { operation = "object_set", outcome = "done", actor = user(), via = "socket", object = "prices" },
    }, lines())
  end)

  it("says that the outcome is unknown if the request is cut short", function()
    test.expect_error("handler_timeout")
    start()
    node:eval([[slow = node:http { listen = "127.0.0.1:0", api = true, handler_timeout = 0.2 }
      require("holt.api").by_name.queue_pause.run = function() holt.sleep(60) end]])
    assert(webs.request(node:eval("return slow.url") .. "/v1/queues/mail/pause", { method = "POST", body = {} }))
    node:wait_output("queue_pause unknown")
    assert.same({ { operation = "queue_pause", outcome = "unknown", actor = "anonymous", via = "http", object = "mail",
      code = "canceled" } }, lines())
  end)

  it("names the local user of commands, whatever a request claims, and never shows code", function()
    start()
    local export = test.write("export", "")
    node:eval('node:map("prices"):set("tea", 3)')
    lines()
    assert.equal(0, (run("workflow", "cancel", "bill", "a", "--node", "m", "--timeout", "30")))
    assert(node:request({ op = "object", method = "workflow_cancel", name = "bill", run = "b", actor = "token ops" }))
    assert.equal(0, (run("eval", "'private'", "--node", "m")))
    assert.equal(0, (run("member", "quota", "--node", "m")))
    assert.equal(0, (run("ps")))
    assert.equal(0, (run("workflow", "check", test.write("check.lua", SCRIPT .. ' node:workflow("bill", function() end)'), "--node", "m")))
    local exporter = test.holt("export", "prices", "--node", "m")
    assert.equal(0, exporter:wait())
    test.write("export", exporter:output("stdout"))
    assert.equal(0, (run("import", export, "--node", "m")))
    assert.equal(0, (run("reload", "--all")))
    test.write("audited.lua", "private(")
    assert.equal(1, (run("reload", "m")))
    local told = {}
    for i, line in ipairs(lines("eval")) do
      assert.same({ user(), "socket" }, { line.actor, line.via })
      told[i] = line.operation .. " " .. line.outcome
    end
    assert.same({ "workflow_cancel done", "workflow_cancel done", "eval started", "export done", "import done", "node_reload done",
      "node_reload failed" }, told)
    assert.is_nil(log():find("private"))
    assert.equal(user(), node:eval('return flow:get("b").canceled_by'))
    assert.matches("canceled by +" .. user(), (select(2, run("workflow", "get", "bill", "a", "--node", "m"))))
  end)

  describe("with the outcome `started`", function()
    before_each(function() start() end)

    it("names a change whose node is killed before it answers", function()
      node:eval([[require("holt.api").by_name.workflow_pause.run = function() io.stderr:write("pausing\n") holt.sleep(600) end]])
      local command = test.holt("workflow", "pause", "bill", "--node", "m", "--timeout", "600")
      node:wait_output("pausing")
      node:kill()
      assert.not_equal(0, (command:wait()))
      local line = json.decode(assert(node:output("stderr"):match('{[^\n]*"workflow_pause"[^\n]*')))
      assert.same({ "started", "bill", user() }, { line.outcome, line.object, line.actor })
    end)

    it("has a line before each change, by every way in, and none before a refusal", function()
      assert.equal(200, (send("ops", "/workflows/bill/pause", {})))
      assert.equal(403, (send("viewer", "/workflows/bill/pause", {})))
      assert.equal(0, (run("workflow", "cancel", "bill", "a", "--connect", node:address(), "--timeout", "30")))
      node:wait_output("workflow_cancel done")
      assert(node.process:kill("HUP"))
      node:wait_output("node_reload done")
      assert.equal(0, (run("reload", "m")))
      local told = {}
      for i, line in ipairs(lines("changes")) do
        told[i] = line.via .. " " .. line.outcome
      end
      assert.same({ "http started", "http done", "http refused", "client started", "client done", "signal started", "signal done",
        "socket started", "socket done" }, told)
    end)
  end)

  it("has a reload by a signal #slow", function()
    start()
    assert(node.process:kill("HUP"))
    node:wait_output("node_reload done")
    assert.same({ { operation = "node_reload", outcome = "done", actor = "anonymous", via = "signal" } }, lines())
  end)

  it("names the certificate of a remote command, and of a command that runs as a client", function()
    local folder = test.folder() .. "/keys"
    local function keys(name, ...)
      assert.equal(0, (run("keys", "issue", name, "--dir", folder, ...)))
      return ("%s/%s.keys"):format(folder, name)
    end
    assert.equal(0, (run("keys", "init", "--dir", folder)))
    start { flags = { "--keys", keys("m"), "--admin", "ada" } }
    local ada, bob = keys("ada"), keys("bob", "--allow", "use >", "--allow", "read >", "--allow", "call _holt.admin.*")
    local function as(file, ...)
      local words = { ... }
      return run(table.unpack(lists.joined(words, { "--connect", node:address(), "--keys", file, "--timeout=30" })))
    end
    local code, output = as(ada, "workflow", "cancel", "bill", "a")
    assert.equal(0, code, output)
    assert.is_nil(output:find("audit"))
    assert.equal(1, (as(bob, "workflow", "cancel", "bill", "b")))
    assert.equal("certificate ada", node:eval('return flow:get("a").canceled_by'))
    assert.equal(0, (as(ada, "reload", "m")))
    assert.equal(1, (as(bob, "reload", "m")))
    assert.same({
      { operation = "workflow_cancel", outcome = "done", actor = "certificate ada", via = "client", object = "bill", item = "a" },
      { operation = "workflow_cancel", outcome = "refused", actor = "certificate bob", via = "client", object = "bill", item = "b",
        code = "denied" },
      { operation = "node_reload", outcome = "done", actor = "certificate ada", via = "remote" },
      { operation = "node_reload", outcome = "refused", actor = "certificate bob", via = "remote", code = "denied" },
    }, lines())
    node:eval('assert(node:map("patients"):set("p1", 1))')
    local eve = keys("eve", "--allow", "use >", "--allow", "read prices")
    assert.equal(0, (as(ada, "backup", "m", test.folder() .. "/backup")))
    assert.equal(1, (as(bob, "backup", "m", test.folder() .. "/backup")))
    assert.equal(0, (as(bob, "export", "patients")))
    assert.equal(1, (as(eve, "export", "patients")))
    assert.same({
      { operation = "backup", outcome = "done", actor = "certificate ada", via = "remote" },
      { operation = "backup", outcome = "refused", actor = "certificate bob", via = "remote", code = "denied" },
      { operation = "export", outcome = "done", actor = "certificate bob", via = "client", object = "patients" },
      { operation = "export", outcome = "refused", actor = "certificate eve", via = "client", object = "patients", code = "denied" },
    }, lines())
  end)

  it("keeps the text of users as text, and short", function()
    start { format = "text" }
    send("ops", "/workflows/bill/retry", { run = 'x" actor=root]\nholt: audit: forged\0\27[31m' })
    send("ops", "/workflows/bill/signal", { run = ("\1"):rep(900), signal = ('"'):rep(200) }, { ["Holt-Audit"] = "1" })
    local found = lists.matches(log(), "holt: audit: (workflow_%l+ failed [^\n]*)")
    assert.equal('workflow_retry failed [operation=workflow_retry outcome=failed actor="token ops" via=http node=m object=bill '
      .. [[item="x\" actor=root]\\x0aholt: audit: forged\\x00\\x1b[31m" code=invalid]] .. "]", found[1])
    assert.matches('item="[\\x01]+…" signal="[\\"]+…" code=not_found%]$', found[2])
    assert.is_true(#found[2] < 600)
  end)

  it("limits the lines about callers without a token #slow", function()
    start()
    for _ = 1, 70 do
      send("stranger", "/queues/mail/pause", {})
    end
    send("viewer", "/queues/mail/pause", {})
    local found = lines()
    assert.equal(60 + 1 + 1, #found)
    assert.equal("token viewer", found[#found].actor)
    assert.matches("more than 60 refusals", log())
  end)

  it("has the trace id of the request while tracing is on", function()
    test.trace()
    start()
    send("ops", "/workflows/bill/pause", {}, { traceparent = ("00-%s-%s-01"):format(("ab"):rep(16), ("cd"):rep(8)) })
    assert.equal(("ab"):rep(16), lines()[1].trace_id)
  end)

  it("is written at the level error on request", function()
    start { level = "error", env = { HOLT_AUDIT = "on" } }
    send("ops", "/workflows/bill/pause", {})
    assert.equal("workflow_pause", lines()[1].operation)
  end)

  it("is empty at the levels error and silent, and at the nodes of a spec that does not ask for it #slow", function()
    for _, given in ipairs({ { level = "error" }, { level = "silent", env = { HOLT_AUDIT = "on" } }, { env = {} } }) do
      start(given)
      assert.equal(200, (send("ops", "/workflows/bill/cancel", { run = "a" })))
      assert.is_nil(log():find("audit"))
      node:stop()
    end
  end)

  it("builds the lines that it does not write", function()
    start { env = { HOLT_AUDIT = "off" } }
    local is_written = node:eval('return (pcall(require("holt.audit").write, node, {}, { outcome = "done" }))')
    assert.is_false(is_written, "an entry without an operation has passed")
  end)

  it("has no line for a look at an object on the dashboard", function()
    start()
    node:eval('assert(node:map("conf"):set("mode", "eco"))')
    local headers = { Authorization = "Bearer viewer-0123456789abcdef" }
    local page = assert(webs.request(url .. "/dashboard/object?name=conf", { headers = headers, timeout = 30 }))
    assert.same({ { '"mode"', '"eco"' } }, page:json().rows)
    assert.same({}, lines())
  end)
end)
