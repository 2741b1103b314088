-- Programs in Python and Node at a member that forgets or refuses the options that they declare, loses an answer, or has a full state.
-- Tags: http server
local languages = require("spec.helper.languages")
local test = require("holt.test")

local TIMEOUT = 3 * require("holt.test.waiting").timeout

-- With the argument "full" the member refuses declarations. It carries out the first cancel, and answers as if it did not know.
local MEMBER = [[
  local holt = require("holt")
  node = holt.node { cluster = { members = 1, max_state_bytes = 1024 * 1024 }, data = false }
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

-- It stores a dead letter, two delayed jobs and two entries, and then fills the state.
local FILL = [[
  local mail, seats, filler = node:queue("mail"), node:map("seats"), node:map("filler")
  assert(mail:put(1, { id = "dead" }))
  assert(assert(mail:reserve()):fail("declined"))
  assert(mail:put(2, { id = "early", delay = 3600 }))
  assert(mail:put(3, { id = "late", delay = 3600 }))
  assert(seats:set("1A", 1))
  assert(seats:set("1B", 2))
  local key = 0
  for _, size in ipairs { 100000, 5000, 200, 1 } do
    repeat key = key + 1 until not filler:set(key, ("x"):rep(size))
  end
]]

local LIBRARIES = {
  Python = {
    command = { "python3", "-c" },
    head = "import holt\nclient = holt.connect(timeout=600)\n",
    work = [[client.queue("mail", attempts=3, keep=60).work(lambda job: "sent").wait()]],
    handles = [[for i in range(5): client.queue("mail", attempts=3).put(i)]],
    cancel = "try: client.queue('mail').cancel('lost')\nexcept holt.HoltError as error: print(error.code)",
    steer = [[
mail, seats = client.queue("mail"), client.map("seats")
print(*map(int, [seats.remove("1A"), seats.remove("1A"), seats.remove("1B", revision=seats.entry("1B")["revision"]),
  mail.promote("early"), mail.retry("dead"), mail.cancel("late")]))]],
  },
  Node = {
    command = { "node", "--input-type=module", "-e" },
    head = [[import { connect } from "./examples/languages/node/holt.mjs"; const client = connect([], { timeout: 600 });]],
    work = [[client.queue("mail", { attempts: 3, keep: 60 }).work(() => "sent");]],
    handles = [[for (let i = 0; i < 5; i++) await client.queue("mail", { attempts: 3 }).put(i);]],
    cancel = [[await client.queue("mail").cancel("lost").catch((error) => console.log(error.code));]],
    steer = [[const mail = client.queue("mail"), seats = client.map("seats"), { revision } = await seats.entry("1B");
      console.log([await seats.remove("1A"), await seats.remove("1A"), await seats.remove("1B", { revision }),
        await mail.promote("early"), await mail.retry("dead"), await mail.cancel("late")].map(Number).join(" "));]],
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

    it("removes entries, and promotes, retries and cancels jobs, while the state is full", function()
      start_member()
      member:eval(FILL)
      local program = start("steer")
      assert.equal(0, (program:wait(TIMEOUT)), program:output())
      assert.equal("1 0 1 1 1 1", program:output("stdout"))
      local counts = member:eval("node:queue('mail'):counts()")
      assert.same({ 2, 0, 0 }, { counts.ready, counts.delayed, counts.dead })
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
