-- Nodes of the previous release and of this one own one map together.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local KEYS = 30
local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  accounts, counts = node:map("accounts"), node:map("counts")
  accounts:own(function(key, owner)
    local count, problem = counts:get(key, { linearizable = true })
    if problem then return nil, problem end
    owner:serve(function(next_key)
      if next_key then return accounts:call(next_key) end
      assert(owner:txn(function(t) t:set(counts, key, (count or 0) + 1) end))
      count = (count or 0) + 1
      return node.name
    end)
  end)
]]

local CALLER = [[
  holt = require "holt"
  node = holt.node { cluster = { client = true } }
  accounts, answers, by_node, failures = node:map("accounts"), 0, {}, {}
  function call_all(count)
    while not is_over do
      local name, err = accounts:call(math.random(count), nil, { timeout = 60 })
      if name then answers, by_node[name] = answers + 1, true else table.insert(failures, tostring(err)) end
      holt.sleep(0.01)
    end
  end
]]

describe("owners of two releases", function()
  releases.previous("share a map through a rolling restart, and fail no call", function(old, new)
    local members = {}
    test.executable = old
    for i = 1, 3 do
      local flags = { ("--data=%s/n%d"):format(test.folder(), i) }
      members[i] = test.start { name = "n" .. i, script = MEMBER, connect = { table.unpack(members) }, flags = flags }
    end
    test.executable = new
    local caller = test.start { name = "caller", script = CALLER, listen = false, connect = members }
    caller:eval(("assert(node:ready(60)) for key = 1, %d do assert(accounts:set(key, true)) end"):format(KEYS), 90)
    caller:eval(("task = holt.go(call_all, %d)"):format(KEYS))

    local function await_all_owners()
      caller:eval("by_node = {}")
      caller:wait_for("by_node.n1 and by_node.n2 and by_node.n3", 60)
    end
    local function replace(i, program)
      test.executable = program
      assert.equal(0, members[i]:stop())
      members[i]:restart()
      await_all_owners()
    end
    await_all_owners()
    replace(1, new)
    replace(2, new)
    replace(1, old)
    caller:eval("is_over = true task:join()", 90)

    assert.same({}, caller:eval("failures"))
    local sum = "local sum = 0 for count in node:map('counts'):values { linearizable = true } do sum = sum + count end return sum"
    assert.equal(caller:eval("answers"), caller:eval(sum))
    caller:eval(("for key = 2, %d do assert(accounts:call(1, key) == accounts:owner(key)) end"):format(KEYS))
  end)
end)
