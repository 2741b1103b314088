-- What both libraries owe to the programs that use them. The drivers are in spec/http/libraries/conformance, and run with the
-- python3, node, gunicorn and esbuild of the PATH.
local files = require("spec.helper.files")
local holt = require("holt")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")
local values = require("spec.http.libraries.conformance.values")

local TIMEOUT = 3 * require("holt.test.waiting").timeout
local DRIVERS = "spec/http/libraries/conformance"
local LINTERS = "build/tools/linters/node_modules"
local RELEASED = files.read("scripts/checks/released"):match("\n(%x+)") -- release 0.3; `scripts/check released` covers the last one
local PYTHON = { name = "Python", program = "python3", ending = "py", class = "Client" }
local ASYNCIO = tables.merged(PYTHON, { name = "Python with asyncio", class = "AsyncClient" })
local NODE = { name = "Node", program = "node", ending = "mjs" }
local CLIENTS = { PYTHON, ASYNCIO, NODE }

local member, url, folder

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

-- Start a member, and make a project that has the drivers and both libraries.
local function prepare()
  folder = shell([[mktemp -d "$1/project.XXXX"]], test.folder())
  shell([[cp -r "$2"/* examples/languages/python/holt "$1"
    mkdir "$1/node_modules"
    cp -r examples/languages/node "$1/node_modules/holt"]], folder, DRIVERS)
  local name = "m" .. folder:sub(-4)
  member = test.up({ script = folder .. "/member.lua", nodes = { { name = name } }, options = { data = folder .. "/data" } },
    { args = { folder .. "/values.lua", name } })[name]
  url = member:wait_for("arrived and web.url")
end

local function start(command, env)
  command.directory, command.env = folder, tables.merged({ HOLT_URL = url, HOLT_TOKEN = false }, env)
  return test.program(command)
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
  describe(library.name .. ": the value", function()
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
        assert.same(tables.merged(each("put set emit call start signal", "invalid"), { ack = "failed" }), report.ways[name])
        assert.same({}, member:eval(("arrived(%q)"):format(name)))
      end)
    end
  end)

  describe(library.name .. ": a callable", function()
    lazy_setup(prepare)

    it("of any kind runs to its end, or its job fails", function()
      local wanted = tables.merged(each("plain async wrapped partial method object awaitable nested", 42),
        each("rejects aborts generator async_generator", "failed"))
      for kind in pairs(wanted) do
        put(kind, "21")
      end
      assert.same(wanted, report_of(start_row(library, "callables", lists.keys(wanted))))
    end)
  end)
end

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
  }
end

describe("with slow answers,", function()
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

  row("waits for a run with a long poll", function(rows)
    assert.equal("timeout", report_of(rows.run))
    assert.is_true(rows.member:eval("polls['/v1/workflows/idle/result']") <= 2) -- A poll may end just before the caller's deadline.
  end)
end)

describe("a host:", function()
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
    shell([["$1/.bin/tsc" --strict --noEmit --skipDefaultLibCheck --module nodenext --target es2022 --lib es2022 \
      --typeRoots "$1/@types" --types node "$2/typed.mts"]], LINTERS, folder)
  end)
end)

describe("the programs of release 0.3,", function()
  before_each(prepare)

  for _, age in ipairs { "its own", "the present" } do
    for _, library in ipairs { PYTHON, NODE } do
      it(("with %s library for %s, work unchanged"):format(age, library.name), function()
        if not has("git cat-file -e " .. RELEASED) then
          return pending("this copy lacks the commit of that release")
        end
        shell([[git archive "$1" examples/languages spec/http/libraries | tar -xC "$2"]], RELEASED, folder)
        if age == "the present" then
          shell([[rm -r "$1"/{python,node} && cp -r examples/languages/{python,node} "$1"]], folder .. "/examples/languages")
        end
        local function drive(command, name, items)
          local program = start({ library.program, "spec/http/libraries/driver." .. library.ending, command, name, "{}", input = true },
            { PYTHONPATH = "examples/languages/python" })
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
  end
end)
