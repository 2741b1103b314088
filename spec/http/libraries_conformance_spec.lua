-- What both libraries owe to the programs that use them. The drivers are in spec/http/libraries/conformance, and run with the
-- python3, node, gunicorn, pytest and esbuild of this machine. Specs that need such a tool are tagged as slow, and skipped without it,
-- because `scripts/test _conformance_spec` runs this file and must install only the servers.
-- Tags: http sample=8
local files = require("spec.helper.files")
local holt = require("holt")
local languages = require("spec.helper.languages")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")
local values = require("spec.http.libraries.conformance.values")

local TIMEOUT = 3 * require("holt.test.waiting").timeout
local DRIVERS = "spec/http/libraries/conformance"
local LINTERS = "build/tools/linters/node_modules"
local OTEL_NODE, OTEL_PYTHON = "build/tools/opentelemetry/node_modules", "build/tools/opentelemetry-python/bin/python"
local OTEL_MISSING = "OpenTelemetry is not installed: scripts/setup --otel"
local PREVIOUS_RELEASE = files.read("scripts/checks/released"):match("%x+")
local PYTHON = { name = "Python", program = "python3", ending = "py", class = "Client" }
local ASYNCIO = tables.merged(PYTHON, { name = "Python with asyncio", class = "AsyncClient" })
local NODE = { name = "Node", program = "node", ending = "mjs" }
local CLIENTS = { PYTHON, ASYNCIO, NODE }

local member, url, folder

teardown(languages.remove)

local function succeed(program)
  assert.equal(0, (program:wait(TIMEOUT)), program:output())
  return program:output("stdout")
end

local function shell(script, ...)
  return succeed(test.program { "bash", "-euc", script, "bash", ... })
end

local function has(command)
  return os.execute(command .. " >/dev/null 2>&1")
end

-- Make a project that has the drivers and both libraries.
local function make_project()
  folder = shell([[project=$(mktemp -d "$1/project.XXXX")
    cp -rp "$2"/* "$3/holt" "$project" # The compiled files are valid only with the times of their sources.
    mkdir "$project/node_modules"
    cp -r examples/languages/node "$project/node_modules/holt"
    echo "$project"]], test.folder(), DRIVERS, languages.python_path())
end

-- Make a project, and start a member for it.
local function prepare()
  make_project()
  local name = "m" .. folder:sub(-4)
  member = test.up({ script = folder .. "/member.lua", nodes = { { name = name } }, options = { data = folder .. "/data" } },
    { args = { folder .. "/values.lua", name } })[name]
  url = member:wait_for("arrived and web.url")
end

local function start(command, env)
  command.directory, command.env = folder, tables.merged({ HOLT_URL = url, HOLT_TOKEN = false }, env)
  return languages.program(command)
end

local function start_row(library, row, argument, urls)
  return start({ library.program, "calls." .. library.ending, row, holt.json.encode(argument) },
    { CLIENT = library.class, HOLT_URL = urls })
end

local function report_of(program)
  return holt.json.decode(succeed(program))
end

-- Put a job that has one attempt. `body` is Lua.
local function put(queue, body, opts)
  opts = opts or {}
  member:eval(([[local queue = node:queue(%q)
    assert(queue:configure { keep = 600, attempts = 1, visibility = %d })
    assert(queue:put(%s, { id = %q }))]]):format(queue, opts.visibility or 600, body, opts.id or "job"))
end

local function result(queue, id)
  local outcome = ("node:queue(%q):results({ %q })[1]"):format(queue, id or "job")
  member:wait_for(outcome .. ".state ~= 'pending'", TIMEOUT)
  local found = member:eval(outcome)
  assert.equal("done", found.state, found.error)
  return found.result
end

-- A table that has the same value for each word.
local function each(words, value)
  local all = {}
  for word in words:gmatch("%S+") do
    all[word] = value
  end
  return all
end

local function count(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

for _, library in ipairs(CLIENTS) do
  describe(library.name .. ": the value" .. (library == PYTHON and "" or " #slow"), function()
    local report

    lazy_setup(function()
      prepare()
      member:eval("offer_values()")
      local sources = {}
      for name, row in pairs(tables.merged(values.exact, values.refused)) do
        sources[name] = row[library.ending]
      end
      report = report_of(start_row(library, "values", sources))
    end)

    for _, name in ipairs(lists.keys(values.exact)) do
      it(name .. " is exact in both directions", function()
        local wanted = tables.merged(each("put set emit start signal ack", "sent"), each("call result run input get list", "exact"))
        assert.same(wanted, report.ways[name])
        assert.equal("exact", report.bodies[name])
        assert.same(each("body result entry event call input signal", values.describe(values.exact[name].lua)),
          member:eval(("arrived(%q)"):format(name)))
      end)
    end

    for _, name in ipairs(lists.keys(values.refused)) do
      it(name .. " is refused everywhere", function()
        local is_unrun_work = library == NODE and name == "function"
        local ack = is_unrun_work and "failed" or "not_kept"
        assert.same(tables.merged(each("put set emit call start signal", "invalid"), { ack = ack }), report.ways[name])
        assert.same({}, member:eval(("arrived(%q)"):format(name)))
      end)
    end
  end)

  describe(library.name .. ": a callable #slow", function()
    lazy_setup(prepare)

    it("of any kind runs to its end, or its job fails", function()
      local wanted = tables.merged(each("plain async wrapped partial method object awaitable nested", 42),
        each("rejects aborts generator async_generator", "failed"))
      wanted.list = { 42, 1, { 42 } }
      for kind in pairs(wanted) do
        put(kind, "21")
      end
      assert.same(wanted, report_of(start_row(library, "callables", lists.keys(wanted))))
    end)
  end)
end

-- Put a job into each of these queues, which keep no results, and start the workers of their names.
local function serve(library, kinds)
  for _, kind in ipairs(kinds) do
    member:eval(("assert(node:queue(%q, { attempts = 1, visibility = 600 }):put(21, { id = 'job' }))"):format(kind))
  end
  start_row(library, "serve", kinds)
end

-- The job of such a queue once it has ended; nil if it is done.
local function letter_of(kind)
  local job = ("node:queue(%q):get('job')"):format(kind)
  member:wait_for(("(%s or { state = 'dead' }).state == 'dead'"):format(job), TIMEOUT)
  return member:eval(job)
end

for _, library in ipairs { ASYNCIO, NODE } do
  local declined = library == NODE and "Error: declined" or "ValueError: declined"

  describe(library.name .. ": the dead letter #slow", function()
    lazy_setup(function()
      prepare()
      serve(library, { "failing_list", "failing_nested", "outlasting", "lazy", "declines", "gives_up", "rambles", "limited" })
    end)

    it("of work that a handler returns in a list has the error of that work", function()
      assert.equal(declined, letter_of("failing_list").error)
      assert.equal(declined, letter_of("failing_nested").error)
    end)

    it("comes only when all the work in the list has ended", function()
      assert.equal(declined, letter_of("outlasting").error)
    end)

    it("comes for work that nothing runs", function()
      assert.matches("handler has returned a", letter_of("lazy").error, 1, true)
    end)

    it("has the plain text as its error, and the cause and the place in its traceback", function()
      assert.equal(declined, letter_of("declines").error)
      for _, kind in ipairs { "declines", "gives_up", "rambles" } do
        local traceback = letter_of(kind).traceback
        assert.matches("the bank is down", traceback, 1, true)
        assert.matches("calls." .. library.ending, traceback, 1, true)
      end
    end)

    it("keeps its error at a member that finds the traceback too large", function()
      local letter = letter_of("limited")
      assert.same({ declined }, { letter.error, letter.traceback })
    end)
  end)

  describe(library.name .. ": a client #slow", function()
    lazy_setup(prepare)

    it("joins the puts of all handles of a queue, in their order", function()
      local wanted = {}
      for i = 1, 300 do
        wanted[i] = i - 1
      end
      assert.same(wanted, report_of(start_row(library, "handles", #wanted)))
      assert.is_true(member:eval("polls['/v1/queues/edits/jobs']") < 100)
    end)

    it("sends a request beside many long polls, and then keeps few of their connections", function()
      local report = report_of(start_row(library, "polls", 100))
      assert.equal(100, report.results)
      assert.equal(100, member:eval("polls['/v1/workflows/awaited/result']"))
      assert.equal(32, report.idle)
    end)

    it("waits for many results of a queue on one connection, and gives each wait its own outcome", function()
      local doubles = {}
      for i = 1, 50 do
        doubles[i] = 2 * (i - 1)
      end
      member:eval("assert(node:queue('renders'):configure { keep = 600 })")
      local report = report_of(start_row(library, "results", #doubles))
      assert.same({ doubles, "timeout", { 2, "invalid", "not_found" } }, { report.values, report.short, report.mixed })
      assert.is_true(report.opened <= 2, report.opened)
    end)

    it("publishes on an emitter, waits for a slow subscriber, and lists the subscribers", function()
      member:eval([[local alerts = node:emitter("alerts", { api = true, request_timeout = 600 }) -- The script has opened it so.
        assert(alerts:subscribe("fire", function(...) fired = table.pack(...) end, { meta = { floor = 1 } }))
        assert(alerts:subscribe("thaw", function() require("holt").sleep(2.5) end)) -- A member may be silent for two seconds.
        assert(node:emitter("private"):subscribe("fire", print))]])
      local handled = { handled = { member.name }, silent = {}, failed = {} }
      local fire, thaw = { event = "fire", node = member.name, meta = { floor = 1 } }, { event = "thaw", node = member.name }
      assert.same({ published = handled, slow = handled, all = { fire, thaw }, one = { thaw }, private = "not_found" },
        report_of(start_row(library, "emitter", 0)))
      assert.is_true(member:eval([[fired.n == 3 and fired[1] == "attic" and fired[2] == nil and fired[3] == "\255"]]))
      assert.equal(2, member:eval("polls['/v1/emitters/alerts/publish']"))
    end)

    it("asks a name service that is down once after a failure, and not before each request", function()
      assert.equal(2, report_of(start_row(library, "outage", 0)))
    end)

    it("refuses a name that is missing", function()
      assert.same(each("put result work start object url job run signal", "invalid"), report_of(start_row(library, "nameless", 0)))
    end)

    it("appends an entry that a majority confirms", function()
      member:eval("open_journal()")
      local answer = report_of(start_row(library, "append", { type = "Sale", payload = "tea", majority = true }))
      assert.same({ { hash = assert(answer.hash), majority = true } }, member:eval("appends"))
    end)
  end)
end

-- Each topic of the folder `failover` has a program for each language, TOPIC.py and TOPIC.mjs. All programs run at once against three
-- members. When each has called `kill_member`, the leader is killed, and they go on. Each prints a report at its end.
--
-- TOPIC.lua returns `tokens`, the rules of each token by its name; `script`, optional Lua for the members; and `specs`, functions by
-- their names. A spec gets `report`, `log` (the standard error), `member` (a survivor), `prefix` and `language` ("py" or "mjs").
describe("while the leader of three members is killed, with the least permissions, #slow", function()
  local SECRET = "0123456789abcdef-"
  local topics, programs, survivor = {}, {}, nil
  for name in assert(holt.process.run { "ls", DRIVERS .. "/failover" }).stdout:gmatch("(%S+)%.lua") do
    topics[name] = dofile(("%s/failover/%s.lua"):format(DRIVERS, name))
  end

  local function prefix_of(library)
    return (library.class or "node"):lower()
  end

  local function start_members()
    local lines, scripts = {}, {}
    for name, topic in pairs(topics) do
      for token, rules in pairs(topic.tokens) do
        table.insert(lines, ("%s-%s %s%s-%s %s"):format(name, token, SECRET, name, token, rules))
      end
      table.insert(scripts, ("do %s end"):format(topic.script or ""))
    end
    local script = test.write("failover.lua", ([[
      holt = require("holt")
      node = holt.node { cluster = { members = 3 } }
      web = node:http { listen = "127.0.0.1:0", api_tokens = %q }
      %s]]):format(test.write("failover.tokens", table.concat(lines, "\n")), table.concat(scripts, "\n")))
    local mesh = require("holt.topology").mesh { "f1", "f2", "f3" }
    return test.up { script = script, nodes = mesh, options = { data = folder .. "/{name}" } }
  end

  lazy_setup(function()
    make_project()
    local members = start_members()
    local leader = members[members.f1:wait_for("node:ready(600) and node:status().cluster.leader", TIMEOUT)]
    local urls = { leader:wait_for("web and web.url") }
    for _, name in ipairs { "f1", "f2", "f3" } do
      if members[name] ~= leader then
        survivor = members[name]
        table.insert(urls, survivor:wait_for("web and node:ready(600) and web.url", TIMEOUT))
      end
    end
    for name in pairs(topics) do
      for _, library in ipairs(CLIENTS) do
        programs[name .. library.name] = start({ library.program, ("failover/%s.%s"):format(name, library.ending), input = true }, {
          HOLT_URL = table.concat(urls, ","), CLIENT = library.class, PREFIX = prefix_of(library), SECRET = SECRET .. name .. "-",
          PYTHONPATH = folder,
        })
      end
    end
    for _, program in pairs(programs) do
      program:wait_output("awaits the kill", TIMEOUT)
    end
    leader:kill()
    for _, program in pairs(programs) do
      program:close_input()
    end
  end)

  for _, name in ipairs(lists.keys(topics)) do
    for _, library in ipairs(CLIENTS) do
      for _, title in ipairs(lists.keys(topics[name].specs)) do
        it(("%s %s"):format(library.name, title), function()
          local program = programs[name .. library.name]
          local report = report_of(program)
          topics[name].specs[title] {
            report = report, log = program:output("stderr"), member = survivor, prefix = prefix_of(library), language = library.ending,
          }
        end)
      end
    end
  end
end)

-- Start a row of traces.py or traces.mjs at a new member. The function that it returns gives the report, with the member's requests.
local function start_traced(library, row, opts)
  prepare()
  member:eval([[note_requests()
    assert(node:queue("timed"):configure { keep = 600, attempts = 1 })]])
  put("traced", "'secret'", { id = "from_lua" })
  local root, own = shell("printf %s \"$PWD\""), member
  local command, env = { root .. "/" .. OTEL_PYTHON, "traces.py", row }, { CLIENT = library.class, SDK = opts.has_sdk and "1" }
  if library == NODE then
    shell([[ln -s "$1/@opentelemetry" "$2/node_modules"]], root .. "/" .. OTEL_NODE, folder)
    command, env = { "node", "traces.mjs", row }, { NODE_OPTIONS = opts.has_sdk and "--require ./sdk.cjs" }
  end
  if opts.is_bundled then
    succeed(start { "esbuild", "traces.mjs", "--bundle", "--minify", "--platform=node", "--format=cjs", "--outfile=bundle.cjs" })
    command[2] = "bundle.cjs"
  end
  local program, report = start(command, env), nil
  return function()
    report = report or tables.merged(report_of(program), { requests = own:eval("requests"), member = own })
    return report
  end
end

local function trace_id(number)
  return ("%032d"):format(number)
end

local function select_from(list, field, value)
  local found = {}
  for _, item in ipairs(list) do
    if item[field] == value then
      found[#found + 1] = item
    end
  end
  return found
end

-- The one span of this name for a job.
local function span_of(report, name, id)
  local found = {}
  for _, span in ipairs(select_from(report.spans, "name", name)) do
    if span.attributes["messaging.message.id"] == id then
      found[#found + 1] = span
    end
  end
  assert.equal(1, #found, name .. " of " .. tostring(id))
  return found[1]
end

-- The names of a span and its ancestors, from the root on.
local function lineage(report, span)
  local parent = select_from(report.spans, "span_id", span.parent_id)[1]
  return parent and lineage(report, parent) .. " > " .. span.name or span.name
end

local function expect_outcomes(report)
  local wanted = each("alone unsampled breaks_start breaks_end from_lua", "secret")
  wanted = tables.merged(wanted, each("raises gives_up relays hangs", "failed"))
  wanted.odd = "not_kept"
  wanted.run = "go"
  for i = 1, 20 do
    wanted["job" .. i] = "secret"
  end
  assert.same(wanted, report.value)
end

local function expect_own_traces(report)
  for i = 1, 20 do
    local inner = select_from(select_from(report.spans, "trace_id", trace_id(i)), "name", "inner")
    assert.equal(1, #inner)
    assert.equal("caller > send traced > process traced > inner", lineage(report, inner[1]))
    assert.same({ span_of(report, "process traced", "job" .. i).span_id, "shop=" .. i }, { inner[1].parent_id, inner[1].state })
  end
end

describe("with OpenTelemetry, #slow", function()
  local started = {}

  local function is_installed(library)
    return has("test -e " .. (library == NODE and OTEL_NODE or OTEL_PYTHON))
  end

  lazy_setup(function() -- These programs mostly wait, so they run side by side.
    for _, library in ipairs(CLIENTS) do
      started[library] = is_installed(library) and {
        jobs = start_traced(library, "jobs", { has_sdk = true }),
        without_sdk = start_traced(library, "jobs", { has_sdk = false }),
        repeated = start_traced(library, "repeat", { has_sdk = true }),
      }
    end
  end)

  local function row(name, key, spec)
    for _, library in ipairs(CLIENTS) do
      it(library.name .. " " .. name, function()
        if not started[library] then
          return pending(OTEL_MISSING)
        end
        spec(started[library][key](), library)
      end)
    end
  end

  row("gives jobs their outcomes, also if a span processor raises", "jobs", expect_outcomes)

  row("runs each job of a merged request in the trace of its own put", "jobs", function(report)
    expect_own_traces(report)
    local merged_count = 0
    for _, request in ipairs(select_from(report.requests, "verb", "jobs")) do
      if count(request.body, '"traceparent"') > 1 then
        merged_count = merged_count + 1
        assert.is_nil(request.traceparent)
      end
    end
    assert.is_true(merged_count > 0)
  end)

  row("describes a put and an attempt by the conventions for messaging", "jobs", function(report)
    for operation, kind in pairs { send = "producer", process = "consumer" } do
      local span = span_of(report, operation .. " traced", "alone")
      assert.same({ kind }, { span.kind, span.failure })
      assert.same({
        ["messaging.system"] = "holt", ["messaging.operation.name"] = operation, ["messaging.operation.type"] = operation,
        ["messaging.destination.name"] = "traced", ["messaging.message.id"] = "alone", ["holt.tenant"] = "acme",
        ["holt.attempt"] = operation == "process" and 1 or nil,
      }, span.attributes)
    end
  end)

  row("sends the caller's context in the headers, and stores it with a run", "jobs", function(report)
    local verbs = {}
    for _, request in ipairs(report.requests) do
      local number = request.traceparent and tonumber(request.traceparent:sub(4, 35))
      if number == 100 or number == 400 then
        verbs[#verbs + 1] = request.verb
        assert.equal("shop=" .. number, request.tracestate)
      end
    end
    assert.same({ "jobs", "runs", "signal", "run" }, verbs)
    local caller = select_from(select_from(report.spans, "trace_id", trace_id(400)), "name", "caller")[1]
    for _, verb in ipairs { "runs", "signal" } do
      local fields = holt.json.decode(select_from(report.requests, "verb", verb)[1].body)
      assert.same({ ("00-%s-%s-01"):format(trace_id(400), caller.span_id), "shop=400" }, { fields.traceparent, fields.tracestate })
    end
    assert.equal(trace_id(400), report.member:eval("node:workflow('awaited'):get('run').trace_id"))
  end)

  row("keeps polls and acknowledgements out of all traces", "jobs", function(report)
    for _, verb in ipairs { "reserve", "watch", "ack", "nack", "fail", "results", "result" } do
      local requests = select_from(report.requests, "verb", verb)
      assert.is_true(#requests > 0, verb)
      assert.equal(#requests, #select_from(requests, "traceparent", nil), verb)
    end
    assert.equal(1, #select_from(report.spans, "trace_id", trace_id(900))) -- The workers were started in this trace.
    assert.equal("process traced", lineage(report, span_of(report, "process traced", "from_lua")))
  end)

  row("records nothing of a trace that is not sampled, and hands its context on", "jobs", function(report)
    assert.same({}, select_from(report.spans, "trace_id", trace_id(200)))
    assert.is_nil(holt.json.encode(report.spans):find("unsampled"))
  end)

  row("marks each kind of failure, and records no payload", "jobs", function(report, library)
    local function failure_of(name, id)
      local span = span_of(report, name, id)
      return { span.attributes["error.type"], span.failure }
    end
    assert.same({ library == NODE and "RangeError" or "ValueError", "declined" }, failure_of("process traced", "raises"))
    assert.same({ "failed", "no such account" }, failure_of("process traced", "gives_up"))
    assert.equal("job 7 has failed: postgres db:5432/…", failure_of("process traced", "relays")[2])
    assert.same({}, failure_of("process traced", "odd"))
    assert.same({ "canceled", "job hangs did not end within 0.3 s (option 'timeout')" }, failure_of("process timed", "hangs"))
    assert.equal("invalid", failure_of("send traced", nil)[1])
    assert.is_nil(holt.json.encode(report.spans):find("secret"))
  end)

  row("says what a job without fields lacks", "jobs", function(report)
    assert.matches("jobs[0].body", span_of(report, "send timed", nil).failure, 1, true)
  end)

  row("sends nothing of a trace if the program has the API but no SDK", "without_sdk", function(report)
    expect_outcomes(report)
    assert.is_nil(holt.json.encode(report.requests):find("traceparent"))
  end)

  row("puts a job once if the answer is lost and the repeat reaches a member with a lower limit", "repeated", function(report)
    local first, forms = report.requests[1], {}
    for i, request in ipairs(report.requests) do
      assert.equal(first.key, request.key)
      forms[i] = request.body == first.body and "same" or request.body
    end
    assert.same({ "same", "same", '{"jobs":[{"body":"secret"}]}', "same", "same" }, forms)
    assert.equal(1, report.member:eval("node:queue('repeated'):counts().ready"))
    assert.equal(trace_id(1), report.member:eval(("node:queue('repeated'):get(%q).trace_id"):format(report.value)))
  end)

  it("Node joins the traces from a bundle too", function()
    if not is_installed(NODE) or not has("command -v esbuild") then
      return pending("OpenTelemetry or esbuild is missing: scripts/setup --test")
    end
    expect_own_traces(start_traced(NODE, "jobs", { has_sdk = true, is_bundled = true })())
  end)
end)

local function start_slow_rows(library)
  prepare()
  local links = start { "node", "links.mjs" }
  local slow, silent = links:wait_output("slow (%S+)"), links:wait_output("silent (%S+)")
  put("download", "('x'):rep(600000)", { visibility = 5 })
  put("answer", "600000", { visibility = 5 })
  member:eval("assert(node:workflow('idle'):start('run'))")
  return {
    member = member,
    call = start_row(library, "call", "slow"),
    download = start_row(library, "download", "download", slow),
    answer = start_row(library, "answer", "answer", slow),
    upload = start_row(library, "upload", 250000, slow),
    silent = start_row(library, "put", "moved", silent .. "," .. url),
    run = start_row(library, "await_run", 5),
    named = start_row(library, "addresses", { { "127.0.0.2", "127.0.0.1" } }),
    renamed = start_row(library, "addresses", { { "127.0.0.3" }, { "127.0.0.1" } }),
  }
end

describe("with slow answers, #slow", function()
  local started = {}

  lazy_setup(function() -- These rows mostly wait, so they run side by side.
    for _, library in ipairs(CLIENTS) do
      started[library] = start_slow_rows(library)
    end
  end)

  local function row(name, spec)
    for _, library in ipairs(CLIENTS) do
      it(library.name .. " " .. name, function() spec(started[library]) end)
    end
  end

  row("gets the answer of a call that takes three seconds", function(rows)
    assert.same({ values = { "ready" } }, report_of(rows.call))
    assert.equal(1, rows.member:eval("calls"))
  end)

  row("runs a job whose download outlasts its first lease", function(rows)
    assert.equal(600000, report_of(rows.download))
  end)

  row("finishes a job whose result's upload outlasts its first lease", function(rows)
    assert.equal("not_kept", report_of(rows.answer)) -- The job is done; a queue keeps no result of this size.
  end)

  row("puts a large job over a slow link once", function(rows)
    assert.equal("sent", report_of(rows.upload))
    assert.equal(1, rows.member:eval("node:queue('upload'):counts().ready"))
  end)

  row("leaves a member that is silent", function(rows)
    assert.equal("job", report_of(rows.silent))
  end)

  row("leaves a silent address for another of the same name, and stays there", function(rows)
    assert.same({ ids = { "a", "b" }, frozen = 1 }, report_of(rows.named))
  end)

  row("resolves a name again when its address is silent", function(rows)
    assert.same({ ids = { "a", "b" }, frozen = 1 }, report_of(rows.renamed))
  end)

  row("waits for a run with a long poll", function(rows)
    assert.equal("timeout", report_of(rows.run))
    assert.is_true(rows.member:eval("polls['/v1/workflows/idle/result']") <= 2) -- A poll may end just before the caller's deadline.
  end)
end)

describe("a host: #slow", function()
  local serial, queue = 0, nil

  lazy_setup(prepare)

  before_each(function()
    serial = serial + 1
    queue = "host" .. serial
  end)

  local function command_of(library, host)
    return { library.program, "hosts." .. library.ending, host }
  end

  local function start_host(command, drain)
    return start(command, { QUEUE = queue, DRAIN = drain or 600 })
  end

  -- Start a host, and wait until it is in a job that lasts until `release`.
  local function start_busy(command, opts)
    put(queue, ("%q"):format(queue), opts)
    local host = start_host(command, opts and opts.drain)
    host:wait_output("began", TIMEOUT)
    return host
  end

  local function release()
    files.write(folder .. "/" .. queue, "")
  end

  local function stop_in_job(command, signal)
    local host = start_busy(command)
    host.process:kill(signal or "TERM")
    holt.sleep(0.2) -- A host that would drop the job gets time to do so.
    release()
    assert.equal(1, result(queue))
    return host
  end

  for _, row in ipairs {
    { PYTHON, "alone", "INT" }, { PYTHON, "service", "TERM" }, { PYTHON, "async_client", "TERM" }, { PYTHON, "threads_and_loop", "TERM" },
    { NODE, "alone", "INT" }, { NODE, "service", "TERM" },
  } do
    it(("%s, %s, finishes its job at SIG%s and exits"):format(row[1].name, row[2], row[3]), function()
      succeed(stop_in_job(command_of(row[1], row[2]), row[3]))
    end)
  end

  for _, row in ipairs { { PYTHON, "alone" }, { PYTHON, "async_client" }, { NODE, "alone" } } do
    it(("%s, %s, gives a job back after `drain`, with its attempt"):format(row[1].name, row[2]), function()
      local host = start_busy(command_of(row[1], row[2]), { drain = 0.1 })
      host.process:kill("TERM")
      succeed(host)
      local job = member:eval(("node:queue(%q):get('job')"):format(queue))
      assert.same({ "ready", 0 }, { job.state, job.attempts })
    end)
  end

  for _, row in ipairs { { PYTHON, "own_handler" }, { PYTHON, "loop_handler" }, { NODE, "own_handler" } } do
    it(("%s, %s, hears the signal once and chooses its own end"):format(row[1].name, row[2]), function()
      local output = succeed(stop_in_job(command_of(row[1], row[2])))
      assert.same({ 1, 1 }, { count(output, "own handler"), count(output, "own end") })
    end)
  end

  for _, library in ipairs { PYTHON, NODE } do
    it(library.name .. " works on after SIGTERM if the signals are left to it", function()
      stop_in_job(command_of(library, "no_signals")):wait_output("own handler")
      put(queue, ("%q"):format(queue), { id = "later" })
      assert.equal(1, result(queue, "later"))
    end)
  end

  it("Node ends beside a hook that waits to be the last listener", function()
    local code = stop_in_job(command_of(NODE, "exit_hook")):wait(TIMEOUT)
    assert.equal(128 + 15, code)
  end)

  it("Python has children of multiprocessing that use the client, and end at SIGTERM", function()
    local host = start_host(command_of(PYTHON, "children"))
    for _, method in ipairs { "fork", "spawn", "forkserver" } do
      put(queue, ("%q"):format(method), { id = method })
      assert.same({ "from the child", -15 }, result(queue, method), method)
    end
    host.process:kill("TERM")
    succeed(host)
  end)

  local function with_tool(tool, name, spec)
    it(name, function()
      if not has("command -v " .. tool) then
        return pending(tool .. " is missing: scripts/setup --test")
      end
      spec()
    end)
  end

  local function gunicorn(...)
    return { "gunicorn", "--bind", "127.0.0.1:0", "--timeout", 600, "--graceful-timeout", 600, ... }
  end

  with_tool("gunicorn", "Python in gunicorn finishes its job at SIGTERM", function()
    succeed(stop_in_job(gunicorn("hosts:consumer()")))
  end)

  with_tool("gunicorn", "Python in gunicorn puts jobs with a client from before the fork", function()
    local host, tasks = start_host(gunicorn("--preload", "--workers", 2, "hosts:producer()")), {}
    local address = host:wait_output("Listening at: (%S+)", TIMEOUT)
    for i = 1, 20 do
      tasks[i] = holt.go(holt.http.request, address .. "/?j" .. i, { timeout = TIMEOUT })
    end
    for i, task in ipairs(tasks) do
      assert.equal("j" .. i, select(2, task:join()).body)
    end
    assert.equal(20, member:eval(("node:queue(%q):counts().ready"):format(queue)))
    host.process:kill("TERM")
    succeed(host)
  end)

  for format, file in pairs { esm = "bundle.mjs", cjs = "bundle.cjs" } do
    with_tool("esbuild", ("Node in a bundle (%s) starts once, and renews the lease of a handler that computes"):format(format), function()
      local bundle = test.folder() .. "/" .. file -- No node_modules can be found from there.
      succeed(start { "esbuild", "hosts.mjs", "--bundle", "--minify", "--keep-names", "--platform=node", "--format=" .. format,
        "--outfile=" .. bundle })
      local host = start_busy({ "node", bundle, "computes" }, { visibility = 5 })
      holt.sleep(5.5) -- The first lease is over then.
      release()
      assert.equal(1, result(queue))
      host.process:kill("TERM")
      assert.equal(1, count(succeed(host), "top level"))
    end)
  end

  with_tool(LINTERS .. "/.bin/tsc", "Node with tsc --strict has the types of the library", function()
    succeed(languages.program { "node", folder .. "/check_types.cjs", LINTERS, folder .. "/typed.mts" })
  end)
end)

for _, library in ipairs { PYTHON, NODE } do
  describe(library.name .. ": the node for a test #slow", function()
    local temporary

    lazy_setup(prepare)

    before_each(function()
      temporary = shell([[mktemp -d "$1/tmp.XXXX"]], folder)
    end)

    -- The variables of a real cluster must not reach the node.
    local function start_test(command, program)
      return start(command, { HOLT_PROGRAM = program or test.executable, TMPDIR = temporary, HOLT_CLIENT = "1", HOLT_API_TOKENS = "none" })
    end

    local function start_with(source, timeout, program)
      files.write(folder .. "/script.lua", source)
      return start_test({ library.program, "fixture." .. library.ending, "script.lua", timeout or 600 }, program)
    end

    local function expect_no_files()
      shell([[while [ "$(ls "$1")" ]; do sleep 0.05; done]], temporary)
    end

    it("is new for each test", function()
      if library == NODE then
        assert.matches("pass 2", succeed(start_test { "node", "fixture.mjs" }), 1, true)
      elseif has("command -v pytest") then
        local pytest = { "env", "PYTHONPATH=.", "pytest", "-p", "holt.pytest_plugin", "fixture.py" }
        assert.matches("2 passed", succeed(start_test(pytest)), 1, true)
      else
        return pending("pytest is missing: scripts/setup --test")
      end
      expect_no_files()
    end)

    it("runs a script, and ends when the test is killed", function()
      local run = start_with([[
        local holt = require("holt")
        holt.node { cluster = { members = 1 }, data = "/proc/real-data" }:serve("pid", function() return require("holt.core").pid() end)]])
      local address = run:wait_output("ready at (%S+)", TIMEOUT)
      local pid = assert(holt.http.request(address .. "/v1/calls/pid", { method = "POST", body = { value = 1 } })):json().values[1]
      run.process:kill("KILL")
      shell([[while grep -qs '^State:.[^Z]' "/proc/$1/status"; do sleep 0.05; done]], pid)
      expect_no_files()
    end)

    it("says why it does not start", function()
      for _, row in ipairs {
        { "not_found", "HOLT_PROGRAM", "", nil, temporary .. "/absent" },
        { "failed", "script.lua:1: a typo", "error 'a typo'" },
        { "timeout", "not ready after 0.5 s", "require('holt').node { listen = '127.0.0.1:0', cluster = { members = 3 } }", 0.5 },
      } do
        local report = report_of(start_with(table.unpack(row, 3, 5)))
        assert.equal(row[1], report.code)
        assert.matches(row[2], report.message, 1, true)
        expect_no_files()
      end
    end)
  end)
end

-- `scripts/check released` runs them with the libraries of their own release.
describe("the programs of the previous release #slow", function()
  before_each(prepare)

  for _, library in ipairs({ PYTHON, NODE }) do
    it(("work unchanged with today's library for %s"):format(library.name), function()
      if not has("git cat-file -e " .. PREVIOUS_RELEASE) then
        return pending("this copy lacks the commit of that release")
      end
      shell([[git archive "$1" examples/languages spec/http/libraries | tar -xC "$2"]], PREVIOUS_RELEASE, folder)
      shell([[rm -r "$1"/{python,node} && cp -r examples/languages/{python,node} "$1"]], folder .. "/examples/languages")
      local env = { PYTHONPATH = "examples/languages/python", PYTHONDONTWRITEBYTECODE = false, COMPUTE_PAUSE = "0" }
      local function drive(command, name, items)
        local program = start({ library.program, "spec/http/libraries/driver." .. library.ending, command, name, "{}", input = true }, env)
        program:write(items)
        program:close_input()
        return program
      end
      member:eval([[node:workflow("order", function(w)
        return w:job("pack", node:queue("packs"), { size = select(2, w:wait("size")) }).text
      end) return true]])
      local workers = { start { library.program, "examples/languages/worker." .. library.ending }, drive("work", "packs", "") }
      assert.same({ { value = "w" } }, report_of(drive("put", "words", '[{"body": "an otter has a holt", "id": "w"}]')))
      assert.equal(5, member:wait_for("node:map('counts'):get('w')", TIMEOUT))
      local calls = '[["start", ["r"], {}], ["signal", ["r", "size", 3], {}], ["result", ["r"], {"wait": 600}]]'
      assert.same({ { value = true }, { value = true }, { value = "xxx" } }, report_of(drive("workflow", "order", calls)))
      for _, worker in ipairs(workers) do
        worker.process:kill("TERM")
      end
      for _, worker in ipairs(workers) do
        succeed(worker)
      end
    end)
  end
end)
