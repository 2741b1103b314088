-- The contexts of runs beyond one node: at a client that only produces, in an export, in the shell, and beside the last release.
local run_spans = require("spec.helper.run_spans")
local test = require("holt.test")

local named, paths = run_spans.named, run_spans.paths

local NODE = run_spans.PRELUDE .. [[
  node = holt.node { request_timeout = 60, cluster = { name = "shop", %s } }
  assert(node:ready(60))
  flow = node:workflow("flow")
  function work()
    return node:workflow("flow", function(w)
      w:step("reserve", function() end)
      w:wait("go")
      w:step("charge", function() end)
    end)
  end
  is_up = true
]]
local MEMBER, CLIENT = NODE:format("members = 1"), NODE:format("client = true")

local function shell(...)
  local program = test.holt(...)
  assert.equal(0, program:wait(), program:output())
  return program:output("stdout")
end

local function start(name, script, flags)
  local options = { name = name, script = script, flags = flags }
  if script == CLIENT then
    options.listen = false
  end
  local node = test.start(options)
  node:wait_for("is_up")
  return node
end

-- A member, and a client that may only produce.
local function with_producer()
  local function keys(verb, ...)
    return "--keys=" .. shell("keys", verb, "--dir", test.folder() .. "/keys", ...)
  end
  keys("init")
  local member_keys = keys("issue", "m")
  local client_keys = keys("issue", "c", "--allow", "use shop", "--allow", "produce workflow.flow.>")
  local member = start("m", MEMBER, { member_keys })
  return member, start("c", CLIENT, { "--connect", member:address(), client_keys })
end

describe("the context of a run", function()
  after_each(test.stop_all)

  it("comes from a client that only produces, and its member makes no second span", function()
    local member, client = with_producer()
    member:eval("record() work()")
    client:eval("record() assert(flow:start('r')) assert(flow:signal('r', 'go')) assert(flow:result('r', { wait = 20 }))")
    member:wait_for("spans[4] ~= nil")
    local sent, own = client:eval("spans"), member:eval("spans")
    assert.same({ "signal flow", "start flow" }, paths(sent))
    assert.same({ "? > end flow", "? > step charge", "? > step reserve", "? > wait go" }, paths(own))
    assert.same({ sent[1].id, { sent[2].id } }, { own[1].parent, named(own, "wait go")[1].links })
  end)

  it("stays through an export and an import, and the shell shows its trace #slow", function()
    local source, target, path = start("a", MEMBER), start("b", MEMBER), test.folder() .. "/runs.ndjson"
    source:eval("record() flow:start('open') flow:start('ended') flow:cancel('ended', { force = true })")
    shell("export", "workflow.flow", "--output", path, "--control=" .. source.control)
    shell("import", path, "--control=" .. target.control)
    local starts = named(source:eval("spans"), "start flow")
    for i, id in ipairs({ "open", "ended" }) do
      assert.matches("\ntrace +" .. starts[i].trace_id, shell("workflow", "get", "flow", id, "--control=" .. target.control))
    end
  end)
end)
