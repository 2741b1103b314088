local test = require("holt.test")

-- A script pays only for the layers that it uses.

local SCRIPT = [[
local holt = require("holt")
local address = arg[1]
local cluster = address and { name = "shop", client = true } or { name = "shop", members = 1 }
node = holt.node { connect = address, cluster = cluster }
assert(node:ready(20))

local seen = holt.channel(10)
node:on("hello." .. node.name, function() seen:send("event") end, { own = true })
assert(node:emit("hello." .. node.name))
assert(seen:receive() == "event")

local news = node:emitter("news")
assert(news:subscribe(node.name, function() seen:send("news") end))
assert(news:publish(node.name))
assert(seen:receive() == "news")

local stock = node:map("stock")
assert(stock:set(node.name, 1))
assert(node:txn(function(t) t:set(stock, node.name, t:get(stock, node.name) + 1) end))
assert(stock:get(node.name) == 2)

local mail = node:queue("mail." .. node.name)
mail:work(function(letter) seen:send(letter) end)
assert(mail:put("letter"))
assert(seen:receive() == "letter")

assert(node:status().name == node.name)
local function list_modules()
  for name in pairs(package.loaded) do
    print(("at exit: %s."):format(name))
  end
end
at_exit = setmetatable({}, { __gc = list_modules })
is_done = true
]]

local UNUSED = { "workflow", "journal", "connector", "redis", "postgres", "mqtt", "nats", "remote_map" }

describe("a script that uses only events, an emitter, a map and a queue", function()
  it("loads no module of workflows, journals or connectors, at a client and at its member", function()
    local member = test.start({ name = "m", script = SCRIPT })
    local client = test.start({ name = "c", listen = false, args = { member:address() }, script = SCRIPT })
    for _, node in ipairs({ member, client }) do
      node:wait_for("is_done")
    end
    for _, node in ipairs({ client, member }) do
      assert.is_true(node:status().open)
      node:stop()
      local output = node:output()
      assert.matches("at exit: holt.jobs.worker.", output, 1, true)
      for _, word in ipairs(UNUSED) do
        assert.is_nil(output:match("at exit: holt[%w_.]*%." .. word .. "[%w_.]*"))
      end
    end
  end)
end)

describe("the command line", function()
  it("loads the client of the control socket only for a command that asks a node", function()
    local program = test.lua("require('holt.cli') print('loaded: ' .. tostring(package.loaded['holt.cli.lib.ask']))")
    assert.same(0, (program:wait()), program:output())
    assert.matches("loaded: nil", program:output(), 1, true)
  end)
end)

describe("the methods that higher layers add to a transaction", function()
  it("exist also if the module of transactions is loaded before that of nodes, as by some commands #slow", function()
    local start = ("package.path, package.cpath = %q, %q"):format(package.path, package.cpath)
    local program = test.program({ "lua5.4", "-e", start, test.write("early.lua", [[
      require("holt.objects.txn")
      local node <close> = require("holt").node { cluster = { name = "shop", members = 1 } }
      local mail = node:queue("mail")
      assert(node:txn(function(t) t:put(mail, "letter") end))
      print("got " .. mail:pop())]]) })
    assert.same(0, (program:wait()), program:output())
    assert.matches("got letter", program:output(), 1, true)
  end)
end)

describe("a layer that is first used during a reload", function()
  it("stays loaded if the reload fails, for its state outlasts the script", function()
    local node = test.start({ name = "a", script = "node = require('holt').node {} seen = {}" })
    node:wait_for("seen")
    assert.is_true(node:eval("package.loaded['holt.journal'] == nil"))
    test.write("helper.lua", "return {}")
    test.write("a.lua", "seen.journal = require('holt.journal') require('helper') error('no water')")
    assert.matches("no water", node:eval("select(2, require('holt.script.reload').run()).message"))
    assert.is_true(node:eval("seen.journal == require('holt.journal')"))
    assert.is_true(node:eval("package.loaded.helper == nil"))
  end)
end)

describe("a wrong field of a queue's export", function()
  it("is reported at the line of the import", function()
    local node <close> = require("holt").node({ cluster = { name = "shop", members = 1 } })
    assert(node:ready(20))
    local _, problem = pcall(function()
      node:queue("mail"):import({ kind = "queue", items = {}, resumes_in = -1 })
    end)
    assert.matches("^[^:]*loading_spec.lua:%d+: queue:import: 'resumes_in'", problem)
  end)
end)
