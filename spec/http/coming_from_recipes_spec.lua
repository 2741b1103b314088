-- The recipes and the calls of the pages for users of BullMQ, Celery and RQ.
-- Tags: tool http
local files = require("spec.helper.files")
local holt = require("holt")
local languages = require("spec.helper.languages")
local pages = require("spec.helper.pages")
local tables = require("holt.util.tables")
local test = require("holt.test")

local TIMEOUT = 3 * require("holt.test.waiting").timeout
local BULLMQ, CELERY = "docs/start/coming-from-bullmq.md", "docs/start/coming-from-celery.md"

teardown(languages.remove)

describe("the recipes for BullMQ, Celery and RQ", function()
  local reader, asking

  local function start(command)
    command.directory, command.env = reader.folder, { PYTHONPATH = languages.python_path() }
    return languages.program(command)
  end

  lazy_setup(function()
    reader = pages.reader(test.folder())
    reader.env = tables.merged(reader.env, languages.ENV, { PYTHONPATH = languages.python_path() })
    reader:type("mkdir node_modules")
    assert(os.execute(("cp -r examples/languages/node '%s/node_modules/holt'"):format(reader.folder)))
    local blocks = pages.blocks(CELERY)
    asking = { table.unpack(blocks, #blocks - 1) }
    reader:follow({ table.unpack(blocks, 1, #blocks - 2) }, function(block)
      block.text = block.text:gsub('"0 3 %* %* %*", {', "{ interval = 1,"):gsub("os%.cpu_count%(%)", "2")
    end)
    reader:follow(pages.blocks(BULLMQ))
  end)

  for _, command in ipairs { { "python3", "worker.py" }, { "python3", "pool.py" }, { "node", "worker.mjs" } } do
    it("run jobs of each kind and of the schedule, and report their outcomes, in " .. command[2], function()
      local worker = start { table.unpack(command) }
      reader:follow(asking)
      worker:wait_output("deleting what is older than 30 days", TIMEOUT)
      worker:wait_output("nightly%-%S+ has succeeded", TIMEOUT)
      reader:type(([[holt eval 'assert(node:queue("tasks"):put({ kind = "absent", args = { x = 1 } }, { id = %q }))']]):format(command[2]))
      worker:wait_output(command[2] .. " has failed in attempt 2", TIMEOUT)
      worker.process:kill("TERM")
      assert.equal(0, (worker:wait(TIMEOUT)), worker:output())
    end)
  end

  it("leave no worker behind when the parent of the pool is killed", function()
    -- `cat` ends only when no process holds the pipe, which the children inherit.
    local pool = start { "bash", "-c", "{ python3 pool.py & read -r; kill -KILL $!; } | cat", input = true }
    pool:wait_output("has succeeded", TIMEOUT)
    pool:close_input()
    assert.equal(0, (pool:wait(TIMEOUT)), pool:output())
  end)

  it("report the progress of a job in a map, whose entry expires", function()
    for _, block in ipairs(pages.blocks("docs/use/languages.md")) do
      if block.file == "progress.py" or block.file == "progress.mjs" then
        reader:save(block)
      end
    end
    local programs = {
      start { "python3", "-c", [[
from progress import percent_of, print_pages, progress
queue = progress.client.queue("python", keep=600)
queue.put(["a", "b", "c"], id="py")
print(percent_of("py"))
queue.work(print_pages)
queue.result("py", wait=600)
print(percent_of("py"))]] },
      start { "node", "--input-type=module", "--eval", reader:adapt [[
        import { connect } from "holt";
        import { percentOf, printPages } from "./progress.mjs";
        const queue = connect("http://127.0.0.1:8080").queue("node", { keep: 600 });
        await queue.put(["a", "b", "c"], { id: "js" });
        console.log(await percentOf("js"));
        const worker = queue.work(printPages);
        await queue.result("js", { wait: 600 });
        console.log(await percentOf("js"));
        await worker.close();]] },
    }
    for _, program in ipairs(programs) do
      assert.equal(0, (program:wait(TIMEOUT)), program:output())
      assert.equal("0\na\nb\nc\n100", program:output("stdout"))
    end
    reader:type([[holt eval 'assert(node:map("progress"):ttl_of("py") and node:map("progress"):ttl_of("js"))']])
  end)

  it("report the status of a job, and a failure without a reason", function()
    for _, block in ipairs(pages.blocks("docs/use/languages.md")) do
      if block.file == "status.py" or block.file == "status.mjs" then
        reader:save(block)
      end
    end
    local python = start { "python3", "-c", [[
import datetime, holt
from status import status_of, words
words.configure(keep=600, attempts=1)
words.put("later", id="later", delay=3600)
handlers = {"good": lambda job: 5, "bad": lambda job: job.nack(), "odd": lambda job: datetime.datetime.now()}
words.work(lambda job: handlers[job.id](job))
for name in handlers:
    try:
        words.result(words.put(name, id=name), wait=600)
    except holt.HoltError as error:
        print(error.message.split(";")[0])
print(*[status_of(name)["state"] for name in ("later", "good", "bad", "odd", "absent")], status_of("good")["result"])]] }
    local failure, states = "job 'bad' of queue 'words' has failed: no reason was given\n", "pending done failed done unknown 5"
    local loss = "job 'odd' of queue 'words' is done, but the result was not kept: it has an object of type datetime\n"
    assert.equal(0, (python:wait(TIMEOUT)), python:output())
    assert.equal(failure .. loss .. states, python:output("stdout"))
    local node = start { "node", "--input-type=module", "--eval", reader:adapt [[
      import { connect } from "holt";
      import { statusOf } from "./status.mjs";
      await connect("http://127.0.0.1:8080").queue("words").result("bad").catch((error) => console.log(error.message));
      const found = await Promise.all(["later", "good", "bad", "odd", "absent"].map(statusOf));
      console.log(...found.map((status) => status.state), found[1].result);]] }
    assert.equal(0, (node:wait(TIMEOUT)), node:output())
    assert.equal(failure .. states, node:output("stdout"))
  end)

  it("tell a handler in Node to await a promise in its result", function()
    local node = start { "node", "--input-type=module", "--eval", reader:adapt [[
      import { connect } from "holt";
      const queue = connect("http://127.0.0.1:8080").queue("hasty", { keep: 600 });
      const worker = queue.work(() => ({ mail: Promise.resolve(1) }));
      await queue.result(await queue.put(1), { wait: 600 });
      await worker.close();]] }
    assert.equal(0, (node:wait(TIMEOUT)), node:output())
    assert.matches("type Promise .*; await it", node:output())
  end)
end)

describe("the tables for BullMQ, Celery and RQ", function()
  local CLASSES = { client = "Client", job = "Job", queue = "Queue", worker = "Worker", workflow = "Workflow" }

  -- The calls in the last column, such as "Queue.put".
  local function calls_of(path)
    local calls = {}
    for cell in files.read(path):gmatch("([^|\n]*)|\n") do
      for variable, name in cell:gmatch("`(%l+)%.([%w_]+)[`(]") do
        if name ~= "id" and name ~= "signal" and name ~= "body" then -- These are fields of a job.
          table.insert(calls, assert(CLASSES[variable], variable) .. "." .. name)
        end
      end
    end
    assert.is_true(#calls > 10)
    return holt.json.encode(calls)
  end

  it("name only methods that the library for Node has", function()
    assert.same({}, languages.javascript(([[const holt = require("./examples/languages/node");
      return %s.map((call) => call.split(".")).filter(([owner, name]) => !(name in holt[owner].prototype));]]):format(calls_of(BULLMQ))))
  end)

  it("name only methods that the library for Python has", function()
    local source = ("import holt, operator; operator.attrgetter(*%s)(holt)"):format(calls_of(CELERY))
    local program = languages.program { "python3", "-c", source, env = { PYTHONPATH = languages.python_path() } }
    assert.equal(0, (program:wait(TIMEOUT)), program:output())
  end)
end)
