-- The options that a program in Python or Node declares, at a member that forgets them, refuses them or loses an answer.
-- Tags: http server
local languages = require("spec.helper.languages")
local test = require("holt.test")

local TIMEOUT = 3 * require("holt.test.waiting").timeout

-- With the argument "full" the member refuses declarations. It carries out the first cancel, and answers as if it did not know.
local MEMBER = [[
  local holt = require("holt")
  node = holt.node { cluster = { members = 1 }, data = false }
  verbs, is_full = {}, arg[2] == "full"
  node:http { listen = "127.0.0.1:" .. arg[1], api = true }:before(function(request)
    local verb = request.path:match("[^/]*$")
    table.insert(verbs, verb)
    if verb == "declare" and is_full then
      return 503, { code = "full", error = "the state is full" }
    elseif verb == "cancel" and node:queue("mail"):cancel("lost") then
      return 503, { code = "unknown", error = "the leader has changed" }
    end
  end)
]]

local LIBRARIES = {
  Python = {
    command = { "python3", "-c" },
    head = "import holt\nclient = holt.connect(timeout=600)\n",
    work = [[client.queue("mail", attempts=3, keep=60).work(lambda job: "sent").wait()]],
    handles = [[for i in range(5): client.queue("mail", attempts=3).put(i)]],
    cancel = "try: client.queue('mail').cancel('lost')\nexcept holt.HoltError as error: print(error.code)",
  },
  Node = {
    command = { "node", "--input-type=module", "-e" },
    head = [[import { connect } from "./examples/languages/node/holt.mjs"; const client = connect([], { timeout: 600 });]],
    work = [[client.queue("mail", { attempts: 3, keep: 60 }).work(() => "sent");]],
    handles = [[for (let i = 0; i < 5; i++) await client.queue("mail", { attempts: 3 }).put(i);]],
    cancel = [[await client.queue("mail").cancel("lost").catch((error) => console.log(error.code));]],
  },
}

teardown(languages.remove)

for name, library in pairs(LIBRARIES) do
  describe("the library for " .. name, function()
    local member, port

    local function start_member(mode)
      port = test.free_port()
      member = test.up({ script = test.write("declared.lua", MEMBER), nodes = { { name = "m" } } }, { args = { tostring(port), mode } }).m
      member:wait_for("verbs and node:ready(600)", TIMEOUT)
    end

    local function start(row)
      local command = { table.unpack(library.command) }
      table.insert(command, library.head .. library[row])
      command.env = { PYTHONPATH = languages.python_path(), HOLT_URL = "http://127.0.0.1:" .. port, HOLT_TOKEN = false }
      return languages.program(command)
    end

    it("declares again, before it takes a job, at a member that has restarted without data", function()
      start_member()
      local worker = start("work")
      member:wait_for("verbs[#verbs] == 'reserve'", TIMEOUT)
      member:kill()
      worker:wait_output("keeps trying", TIMEOUT)
      member:restart()
      member:wait_for("verbs and verbs[#verbs] == 'reserve'", TIMEOUT)
      assert.equal("declare", member:eval("verbs[1]"))
      assert.same({ attempts = 3, keep = 60 }, member:eval("node:queue('mail'):options()"))
      assert.not_matches("no job is taken", worker:output())
    end)

    it("works on while a full state refuses its options, and stores them when there is room", function()
      start_member("full")
      local worker = start("work")
      member:eval("assert(node:queue('mail'):put(1))")
      member:wait_for("node:queue('mail'):counts().finished == 1", TIMEOUT)
      member:eval("is_full = false")
      member:wait_for("node:queue('mail'):options().attempts == 3", TIMEOUT)
      assert.equal(1, select(2, worker:output():gsub("its options are not stored", "")))
    end)

    it("declares once for all handles with the same options", function()
      start_member()
      assert.equal(0, (start("handles"):wait(TIMEOUT)))
      assert.same({ "declare", "jobs", "jobs", "jobs", "jobs", "jobs" }, member:eval("verbs"))
    end)

    it("does not say that there was no job when the answer to its cancel is lost", function()
      start_member()
      member:eval("assert(node:queue('mail'):put(1, { id = 'lost' }))")
      local program = start("cancel")
      assert.equal(0, (program:wait(TIMEOUT)))
      assert.equal("unknown", program:output("stdout"))
    end)
  end)
end
