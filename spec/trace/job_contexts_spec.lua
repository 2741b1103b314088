-- The stored context of a job through restarts, the shell, the quota and an upgrade.
local lists = require("holt.util.lists")
local spans_of = require("spec.helper.spans")
local test = require("holt.test")

local TRACE_ID = spans_of.TRACE_ID
local SCRIPT = ([[
  node = require("holt").node { request_timeout = 30, cluster = arg[1] == "client" and { client = true } or { members = 1 } }
  mail = node:queue("mail")
  function put(id, tracestate)
    local trace = require("holt.trace")
    remove_sink = remove_sink or trace.add_sink(function() end)
    local _ <close> = trace.within(require("holt.trace.context").parse(%q, tracestate))
    return mail:put({ to = id }, { id = id })
  end
  function take()
    local job = assert(mail:reserve { wait = 30 })
    assert(job:ack())
    return { job.body.to, job.trace_id }
  end
]]):format(spans_of.TRACEPARENT)

local function start_member(data)
  return test.start({ name = "m", script = SCRIPT, flags = { "--data=" .. (data or test.folder() .. "/m") } })
end

local function start_client(member)
  return test.start({ name = "c", script = SCRIPT, args = { "client" }, connect = { member }, listen = false })
end

describe("the context of a job", function()
  it("lasts through a snapshot, a restart, and the shell's export and import", function()
    local member = start_member()
    local function shell(...)
      local program = test.program(lists.joined({ test.executable, ... }, { "--control=" .. member.control }))
      assert.equal(0, program:wait())
      return program:output()
    end
    member:eval("assert(put('a', 'rojo=1') and node:scrub() and put('b'))")
    member:stop()
    member:restart()
    assert.matches("trace_id +" .. TRACE_ID, shell("queue", "get", "mail", "a"))
    assert.matches("trace " .. TRACE_ID, shell("queue", "jobs", "mail"))
    local file = test.write("mail.jsonl", shell("export", "mail"))
    member:eval("assert(mail:destroy())")
    shell("import", file)
    assert.equal("rojo=1", member:eval("return mail:get('a').tracestate"))
    assert.same({ { "a", TRACE_ID }, { "b", TRACE_ID } }, member:eval("return { take(), take() }"))
  end)

  it("is that of its own put, also among puts that wait together", function()
    local client = start_client(start_member())
    client:wait_for("mail and node:ready(1)")
    assert.same({ "rojo=1", "rojo=2", "rojo=3", "rojo=4" }, client:eval(([[
      local trace, puts, states = require("holt.trace"), {}, {}
      trace.add_sink(function() end)
      for i = 1, 4 do
        puts[i] = function()
          local _ <close> = trace.within(require("holt.trace.context").parse(%q, "rojo=" .. i))
          assert(mail:put(i, { id = "job " .. i, wait = 30 }))
        end
      end
      assert(require("holt").all(puts))
      for i = 1, 4 do states[i] = mail:get("job " .. i).tracestate end
      return states]]):format(spans_of.TRACEPARENT)))
  end)

  it("lasts through a backup and its restore, whatever the job's state, and so does that of a run #slow", function()
    local member, backup, restored = start_member(), test.folder() .. "/backup", test.folder() .. "/restored"
    local run_trace = member:eval([[
      assert(put("dead") and mail:reserve():fail("no"))
      assert(put("delayed") and mail:reserve():snooze(3600))
      assert(put("leased") and mail:reserve():detach())
      assert(put("ready", "rojo=1") and node:workflow("flow"):start("r"))
      return assert(node:workflow("flow"):get("r").trace_id)]])
    assert.equal(0, (member:holt("backup", backup):wait()))
    member:stop()
    assert.equal(0, test.program({ test.executable, "restore", backup, "--data", restored }):wait())
    member = start_member(restored)
    member:wait_for("node:barrier(1)")
    for _, id in ipairs({ "dead", "delayed", "leased", "ready" }) do
      assert.equal(TRACE_ID, member:eval(("return mail:get(%q).trace_id"):format(id)))
    end
    assert.same({ "rojo=1", run_trace }, member:eval("return { mail:get('ready').tracestate, node:workflow('flow'):get('r').trace_id }"))
  end)

  it("counts toward the quota #slow", function()
    local member = start_member()
    member:eval("assert(node:set_quota(65536))")
    local fill = "assert(mail:clear()); local n = 0; while put(tostring(n), %q) do n = n + 1 end; return n"
    local long = member:eval(fill:format("a=" .. ("x"):rep(250) .. ",b=" .. ("x"):rep(250)))
    assert.is_true(member:eval("return node:status().cluster.state_bytes") <= 65536)
    assert.is_true(long < 0.75 * member:eval(fill:format("")))
  end)
end)
