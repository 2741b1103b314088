-- Tags: sample=3
local json = require("holt.json")
local nodes = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { name = "queues", members = 1, election_timeout = 0.3, heartbeat = 0.03 } }
  mail = node:queue("mail", { attempts = 1 })
  unused = node:queue("unused")
]]

describe("holt queue", function()
  local node
  local function queue(...)
    local program = nodes.holt("queue", ...)
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  before_each(function()
    node = nodes.start({ name = "n1", script = SCRIPT })
    node:eval([[
      assert(node:ready(600))
      for i = 1, 3 do assert(mail:put({ to = i }, { id = "m" .. i, key = "k" })) end
      assert(mail:reserve()):nack({ error = "no such street" })
      assert(mail:put("late", { delay = 60 }))
      assert(mail:push("plain"))
      assert(mail:reserve())
      return true]])
  end)

  it("shows and changes the stored options, and pauses for a time", function()
    local at = "--control=" .. node.control
    assert.same({ 0, "attempts       1\nrate           0.5\ntenant-workers 4", "" },
      { queue("options", "mail", "--rate", "0.5", "--tenant-workers", "4", at) })
    assert.equal(0, (queue("options", "mail", "--rate", "none", "--tenant-workers", "none", "--job-timeout", "9", at)))
    assert.same({ attempts = 1, timeout = 9 }, json.decode((select(2, queue("options", "mail", "--json", at)))))
    assert.same({ 2, 2 }, { queue("options", "mail", "--rate", "fast", at), (queue("options", "mail", "--attempts", "0", at)) })
    assert.equal(0, (queue("pause", "mail", "--seconds", "7200", at)))
    assert.matches("paused   for %d", (select(2, queue("counts", "mail", at))))
  end)

  it("removes a backoff, and remembers the id of a put for as long as it says", function()
    local at = "--control=" .. node.control
    assert.equal(0, (queue("options", "mail", "--backoff-min", "5", at)))
    assert.equal(0, (queue("options", "mail", "--backoff-min", "none", "--backoff-max", "none", at)))
    assert.same({ attempts = 1 }, node:eval("mail:options()"))
    assert.equal(0, (queue("put", "notes", "hello", "--id", "a", "--remember", "600", at)))
    node:eval("assert(node:queue('notes'):reserve():ack())")
    assert.near(600, node:eval("node:queue('notes'):remembers('a')"), 300)
  end)

  it("lists the jobs of one tenant in pages", function()
    local at = "--control=" .. node.control
    node:eval("for i = 1, 2 do assert(mail:put(i, { id = 'a' .. i, tenant = 'acme' })) end return true")
    local _, first, advice = queue("jobs", "mail", "--tenant=acme", "--limit=1", at)
    assert.equal("a1  ready  attempts 0  tenant acme  1", first)
    assert.same({ 0, "a2  ready  attempts 0  tenant acme  2", "" },
      { queue("jobs", "mail", "--tenant=acme", "--after", advice:match("%S+$"), at) })
    assert.same({ 0, "a2  ready  attempts 0  tenant acme  2", "" }, { queue("jobs", "mail", "--prefix=a2", at) })
    assert.same({ 1, 2 }, { queue("jobs", "mail", "--tenant=none", at), (queue("jobs", "mail", "--tenant=", at)) })
  end)

  it("searches a prefix beyond the pages that end early #slow", function()
    local at = "--control=" .. node.control
    node:eval([[local long = node:queue("long")
      for _, id in ipairs { "x1", "a1", "x2", "x3", "a2", "x4", "a3", "x5" } do
        assert(long:put(id:find("x") and ("x"):rep(600000) or 1, { id = id }))
      end]])
    local code, found, advice = queue("jobs", "long", "--prefix=a", "--limit=2", at)
    assert.same({ 0, "a1  ready  attempts 0  1\na2  ready  attempts 0  1" }, { code, found })
    assert.same({ 0, "a3  ready  attempts 0  1", "" }, { queue("jobs", "long", "--prefix=a", "--after", advice:match("%S+$"), at) })
    assert.equal(1, (queue("jobs", "long", "--prefix=b", at)))
  end)

  it("pauses, counts and resumes one tenant", function()
    local at = "--control=" .. node.control
    node:eval("return assert(mail:put('x', { tenant = 'acme', id = 'x', priority = 1 }))")
    assert.same({ 0, "", "" }, { queue("pause", "mail", "--tenant", "acme", "--seconds", "3600", at) })
    assert.matches("^ready    1\nleased   0\ndelayed  0\nwaiting  0\ndead     0\nfailing  0\npaused   for %d[^\n]*$",
      (select(2, queue("counts", "mail", "--tenant", "acme", at))))
    assert.equal("plain", node:eval("return mail:reserve().body"))
    assert.same({ 0, 'x  0  tenant acme  "x"', "" }, { queue("peek", "mail", at) })
    assert.matches("these tenants stay paused: acme;", select(3, queue("resume", "mail", at)), 1, true)
    assert.same({ 0, "", "" }, { queue("resume", "mail", "--tenant", "acme", at) })
    assert.same({ 0, "", "" }, { queue("resume", "mail", at) })
    assert.equal("acme", node:eval("return mail:reserve().tenant"))
  end)

  it("shows a tenant that was paused by mistake, and the pause of the queue beside that of a tenant", function()
    local at = "--control=" .. node.control
    local code, _, said = queue("pause", "mail", "--tenant", "acmee", at)
    assert.equal(0, code)
    assert.matches("tenant 'acmee' is paused, but has no jobs", said, 1, true)
    assert.matches("\ntenants  paused: acmee\n", (select(2, queue("counts", "mail", at))), 1, true)
    assert.matches("mail (1 paused tenant", (select(2, queue("list", at))), 1, true)
    node:eval([[for i = 1, 22 do assert(mail:pause { tenant = "other\xff" .. i }) end assert(mail:pause())]])
    assert.matches("paused: acmee, other[^\n]* and 3 more\n", (select(2, queue("counts", "mail", at))))
    assert.matches("paused   with the whole queue$", (select(2, queue("counts", "mail", "--tenant", "acme", at))))
    assert.matches("paused   yes, and so is the whole queue$", (select(2, queue("counts", "mail", "--tenant", "acmee", at))))
    for _, verb in ipairs({ "pause", "resume", "counts" }) do
      assert.same({ 2, "", "holt: --tenant takes a name of 1 to 255 bytes" }, { queue(verb, "mail", "--tenant", "", at) })
    end
  end)

  it("lists how many jobs of each state there are, and shows the next ones", function()
    local at = "--control=" .. node.control
    local code, out = queue("list", at)
    assert.equal(0, code)
    assert.same(
      "   ready   leased  delayed  waiting     dead  queue\n"
        .. "       1        1        1        1        1  mail\n"
        .. "       1        0        0        0        0  mail.dead",
      out
    )
    assert.same({ 0, "m1  1  key k  {\"to\":1}  from mail  no such street", "" }, { queue("peek", "mail.dead", at) })
    code, out = queue("peek", "mail", "--json", at)
    assert.same({ 0, "plain", 0 }, { code, json.decode(out).body, json.decode(out).attempts })
    local told
    code, out, told = queue("list", "nothing", at)
    assert.same({ 1, "", "holt: there is no queue 'nothing' [not_found]" }, { code, out, told })
  end)

  for _, words in ipairs({ "pause", "pause --seconds=600", "pause --tenant=acme", "options --concurrency=1" }) do
    it("takes '" .. words .. "' before the first job of a queue that the script has opened", function()
      local at, verb, flag = "--control=" .. node.control, words:match("(%S+) ?(.*)")
      local flags = { at, flag ~= "" and flag or nil }
      assert.equal(0, (queue("resume", "unused", at)))
      assert.equal(0, (queue(verb, "unused", table.unpack(flags))))
      assert.equal(verb == "pause" and 0 or 1, node:eval([[
        for n = 1, 2 do assert(unused:put(n, { tenant = "acme" })) end
        return #{ unused:reserve(), (unused:reserve()) }]]))
      assert.matches("[not_found]", select(3, queue(verb, "unusde", table.unpack(flags))), 1, true)
    end)
  end

  it("puts dead letters back, pauses and resumes, and throws away", function()
    local at = "--control=" .. node.control
    assert.same({ 0, "", "" }, { queue("pause", "mail", at) })
    assert.matches("mail %(paused%)", select(2, queue("list", "mail", at)))
    assert.same({ 0, "1", "" }, { queue("retry", "mail", at) })
    assert.same({ 0, "0", "" }, { queue("retry", "mail.dead", at) })
    assert.equal(0, node:eval("return node:queue('mail.dead'):size()"))
    assert.is_nil(node:eval("return mail:reserve()"))
    assert.same({ 0, "", "" }, { queue("resume", "mail", at) })
    assert.equal("plain", node:eval("return mail:reserve().body"))
    assert.same({ 0, "5", "" }, { queue("purge", "mail", at) })
    assert.equal(0, node:eval("return require('holt.core').object_jobs(mail[1]).leased"))
  end)

  it("tells what has passed through a queue, and its workers", function()
    local at = "--control=" .. node.control
    node:eval("fast = node:queue('fast') assert(fast:put(1)) fast:work({ workers = 2 }, function() end)")
    node:wait_for("node:queues()[1].finished == 1 and node:queues()[1].idle_workers == 2")
    assert.matches("\nfinished 1\nwaited   %d+ m?s on average\nran      %d+ m?s on average\nworkers  0 busy, 2 idle at this member$",
      (select(2, queue("counts", "fast", at))))
  end)

  it("counts, lists, shows, promotes and cancels jobs", function()
    local at = "--control=" .. node.control
    local counts = json.decode((select(2, queue("counts", "mail", "--json", at))))
    assert.same({ 1, 1, 1, 1, 1, "no such street" },
      { counts.ready, counts.leased, counts.delayed, counts.waiting, counts.dead, counts.last_error })
    assert.matches("^ready    1\n.*\nerror    no such street$", select(2, queue("counts", "mail", at)))
    assert.matches('^m2  leased by %S+, %d+ s left  attempts 1  key k  {"to":2}\nm3  waiting  attempts 0  key k  {"to":3}\n'
      .. '3  delayed for %d+ s  attempts 0  "late"\n4  ready  attempts 0  "plain"$', select(2, queue("jobs", "mail", at)))
    assert.same({ 0, 'm1  dead in mail.dead  attempts 1  key k  {"to":1}  from mail  no such street', "" },
      { queue("jobs", "mail", "--state=dead", at) })
    assert.matches("^holt: there are more jobs; for the next page add: %-%-after %S+$", select(3, queue("jobs", "mail", "--limit=2", at)))
    assert.equal(2, (queue("jobs", "mail", "--state=late", at)))
    assert.matches('^id        m3\nnumber    2\nstate     waiting\n.*\nbody      {"to":3}$', select(2, queue("get", "mail", "m3", at)))
    assert.same({ 0, "", "" }, { queue("promote", "mail", "3", at) })
    assert.equal("ready", json.decode((select(2, queue("get", "mail", "3", "--json", at)))).state)
    assert.same({ 1, "", "holt: job '3' of queue 'mail' has no delay; it was ready [not_found]" }, { queue("promote", "mail", "3", at) })
    assert.equal("leased", json.decode((select(2, queue("cancel", "mail", "m2", "--json", at)))).state)
    assert.same({ 1, "", "holt: queue 'mail' has no job 'm2' [not_found]" }, { queue("cancel", "mail", "m2", at) })
    assert.equal("waiting", node:eval("return mail:get('m3').state")) -- The worker of m2 has not let go of the key.
    local status = nodes.holt("status", at)
    assert.equal(0, status:wait())
    assert.matches("\nqueue    mail: 2 ready, 1 waiting, 1 dead.*; last error: no such street\n", status:output("stdout"))
  end)

  it("names the job that blocks a key, tells a finished job from an unknown one, and lists failing jobs", function()
    local at = "--control=" .. node.control
    node:eval([[
      local q = node:queue("q", { backoff = 500 })
      assert(q:put(1, { id = "done" }) and q:reserve():ack() and q:put(2, { id = "bad" }) and q:reserve():nack({ error = "busy" }))
      assert(q:put(3, { id = "a", key = "k", delay = 500 }) and q:put(4, { id = "b", key = "k" }))
      assert(q:put(5, { id = "c", key = "k", delay = 500 }))]])
    local code, _, told = queue("promote", "q", "b", at)
    assert.equal(1, code)
    assert.matches("behind job 'a' of key 'k', which is delayed: promote or cancel that job", told)
    assert.same({ 0, "", "holt: job 'c' still waits behind job 'a' of key 'k'" }, { queue("promote", "q", "c", at) })
    code, _, told = queue("get", "q", "done", at)
    assert.equal(1, code)
    assert.matches("job 'done' has finished and left queue 'q'; its id is remembered for 86%d%d%d s more", told)
    assert.matches("^bad  delayed for %d+ min  attempts 1  2  busy$", (select(2, queue("jobs", "q", "--state=failing", at))))
  end)

  it("puts one dead letter back", function()
    local at = "--control=" .. node.control
    node:eval([[
      local q = node:queue("q", { attempts = 1 })
      for _, id in ipairs({ "a", "b", "c", "d" }) do
        assert(q:put({ id }, { id = id, key = "k", priority = 3 }) and q:reserve():nack({ error = "no" }))
      end]])
    assert.same({ 0, "1", "" }, { queue("retry", "q", "b", at) })
    assert.same({ 0, "1", "" }, { queue("retry", "q.dead", "a", at) })
    assert.same({ 1, "", "holt: job 'b' of queue 'q' is not a dead letter; it is ready [not_found]" }, { queue("retry", "q", "b", at) })
    assert.same({ 0, 1, 0, 1 }, node:eval([[local dead = node:queue("q.dead")
      return { dead:retry({ id = "c", from = "mail" }), dead:retry({ id = "c" }), dead:retry({ id = "c" }), (dead:size()) }]]))
    assert.same({ { "b" }, "k", 3, 0, "waiting", "dead" }, node:eval([[local q = node:queue("q", { attempts = 1 })
      local job = q:get("b")
      return { job.body, job.key, job.priority, job.attempts, q:get("a").state, q:get("d").state }]]))
    assert.same({ 0, 1, 0, "waiting" }, node:eval([[local q = node:queue("q", { attempts = 1 })
      return { q:retry({ id = "d", from = { "mail" } }), q:retry({ id = "d" }), q:retry({ id = "d" }), q:get("d").state }]]))
  end)

  it("says why a job has no result, where the result of a finished one is, and what is wrong with a back-off", function()
    local at = "--control=" .. node.control
    node:eval([[kept = node:queue("kept", { keep = 600 })
      assert(kept:put(1, { id = "a" }) and kept:reserve():ack() and kept:put(2, { id = "b" }))]])
    local function says(words, ...)
      assert.matches(words, (select(3, queue(...))), 1, true)
    end
    for name, words in pairs({ mail = "it has no option 'keep'", kept = "none with this id has ended in the last 600 s" }) do
      says(words, "result", name, "typo", at)
      assert.matches(words, node:eval(("return select(2, %s:result('typo')).message"):format(name)), 1, true)
    end
    says("has not ended within 0.01 s", "result", "kept", "b", "--wait", "0.01", at)
    assert.matches("has not ended within 0.01 s", node:eval("return select(2, kept:result('b', { wait = 0.01 })).message"), 1, true)
    says("holt queue result", "get", "kept", "a", at)
    says("max (0.5 s) is below min (1 s)", "options", "kept", "--backoff-max", "0.5", at)
  end)

  it("says where dead letters are, how to put a job, and how to set a counter", function()
    local at = "--control=" .. node.control
    node:eval([[local q = node:queue("q", { attempts = 1 })
      assert(q:put(1) and q:reserve():nack() and node:counter("hits"):add())]])
    assert.matches("--state dead prints them", select(3, queue("jobs", "q", at)), 1, true)
    assert.matches("holt queue put QUEUE BODY", select(3, queue("add", "q", "1")), 1, true)
    local set = nodes.holt("set", "hits", "k", "5", at)
    assert.equal(1, set:wait())
    assert.matches("holt set hits NUMBER", set:output("stderr"), 1, true)
  end)

  it("prints any bytes in any text, and steers a queue whose codec only a script knows", function()
    local at, name, id = "--control=" .. node.control, "q\xe4", "i\xe4\27[31m"
    node:eval([[
      local queue = node:queue("q\xe4", { attempts = 1, codec = { id = 200, encode = tostring, decode = tostring } })
      for _, id in ipairs({ "dead", "i\xe4\27[31m" }) do assert(queue:put("b\xe4", { id = id, key = "k\xe4" })) end
      assert(queue:reserve():nack({ error = "e\xe4\nnext" }))
      queue:close()
      assert(node:queue("keys"):put({ ["\xe4"] = 0 / 0 }))
      return true]])
    for _, words in ipairs({ { "list" }, { "counts", name }, { "peek", name }, { "peek", name .. ".dead" }, { "jobs", name },
      { "jobs", name, "--state=dead" }, { "get", name, id }, { "get", name, "dead" }, { "jobs", "keys" } }) do
      local code, out, told = queue(words[1], at, table.unpack(words, 2))
      assert.same({ 0, "" }, { code, told })
      assert.is_truthy(utf8.len(out) and out:find("\\xe4") and not out:find("\27"), out)
      code, out, told = queue(words[1], at, "--json", table.unpack(words, 2))
      assert.same({ 0, "" }, { code, told })
      for line in out:gmatch("[^\n]+") do
        assert.is_truthy(utf8.len(line) and json.decode(line), line)
      end
    end
    assert.equal(0, nodes.holt("status", at):wait())
    assert.same({ 0, "", "" }, { queue("cancel", name, id, at) })
    assert.same({ 1, "", "holt: queue 'q\\xe4' has no job 'i\\xe4' [not_found]" }, { queue("get", name, "i\xe4", at) })
  end)

  it("says that an expired job may have run", function()
    local at, file = "--control=" .. node.control, nodes.write("codes.jsonl", "")
    node:eval([[
      local codes = node:queue("codes", { keep = 600 })
      assert(codes:put(1, { id = "unbegun", expires_at = 1 }))
      for round = 1, math.huge do -- On a slow machine the job can expire before it is reserved.
        assert(codes:put(2, { id = "begun", expires = 0.1 * round, remember = 0 }))
        local job = codes:reserve()
        if job then
          return assert(job:nack { delay = 3600 })
        end
        codes:result("begun", { wait = 30 })
      end]])
    assert.matches("an earlier attempt may have run$", (select(3, queue("result", "codes", "begun", "--wait", "30", at))))
    local exported = nodes.holt("export", "codes", at)
    assert.equal(0, exported:wait())
    assert(require("holt").file.write(file, exported:output("stdout")))
    assert.equal(0, nodes.holt("import", file, at):wait())
    assert.is_true(json.decode((select(2, queue("result", "codes", "begun", "--json", at)))).may_have_run)
    assert.same({ id = "unbegun", state = "failed", reason = "expired", error = "it expired before it could begin" },
      json.decode((select(2, queue("result", "codes", "unbegun", "--json", at)))))
  end)

  it("prints the result of a job, its holder and its attempts", function()
    local at = "--control=" .. node.control
    node:eval([[
      local sums = node:queue("sums", { keep = 600 })
      assert(sums:put(1, { id = "a" }) and sums:reserve():ack({ result = { 3 } }) and sums:put(2, { id = "b" }) and sums:cancel("b"))]])
    assert.same({ 0, "[3]", "" }, { queue("result", "sums", "a", "--wait", "30", at) })
    assert.same({ 1, "", "holt: job 'b' of queue 'sums' has failed: it was canceled" }, { queue("result", "sums", "b", at) })
    assert.same({ 1, 4 }, { queue("result", "sums", "c", at), (queue("result", "mail", "m3", at)) })
    assert.matches("\nholder    n1\n", (select(2, queue("get", "mail", "m2", at))))
    assert.matches("\nattempt   20%S+Z  [%d.]+ s  n1  no such street", (select(2, queue("get", "mail", "m1", at))))
  end)

  it("says which verbs there are", function()
    local verbs = "list, put, peek, retry, purge, pause, resume, counts, jobs, get, result, cancel, promote, options"
    local code, _, told = queue("lst")
    assert.same({ 2, "holt: queue: there is no command 'lst', did you mean: holt queue list" }, { code, told })
    assert.same({ 2, "", "holt: queue: which command? there are: " .. verbs }, { queue() })
    for verb in verbs:gmatch("%a+") do
      local ok, out = queue(verb, "--help")
      assert.equal(0, ok)
      assert.matches("\nExamples:\n  holt queue " .. verb, out)
    end
  end)
end)

describe("holt schedules", function()
  it("lists the schedules of a node that is in no cluster", function()
    local node = nodes.start({ name = "alone", script = [[
      local node = require("holt").node {}
      node:every({ interval = 1, id = "tick" }, function(due) last = due end)
      node:every("0 0 29 2 *", { id = "leap\27" }, print)]] })
    local function list(...)
      local program = nodes.holt("schedules", "--control", node.control, ...)
      assert.equal(0, program:wait())
      return program:output("stdout")
    end
    local first = node:wait_for("last")
    assert.matches("^last +next .*\n%- +%d+%-02%-29T00:00:00Z  %- +leap\\27 %(0 0 29 2 %* utc%)\n%S+Z  %S+Z  alone +tick", list())
    local tick = json.decode(list("--json"):match("\n(.*)"))
    assert.is_true(tick.last >= first and tick.next > tick.last)
  end)
end)
