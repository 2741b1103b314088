-- Verbs take the same flag for the same thing: --cluster, --limit and --data, verb by verb.
local cli = require("holt.cli")
local json = require("holt.json")
local lists = require("holt.util.lists")
local test = require("holt.test")

local function verbs_with(name)
  local found = {}
  for _, entry in ipairs(cli.entries()) do
    found[entry.words] = lists.find_by(entry.verb.flags, 1, name) and true or nil
  end
  return found
end

local function holt(...)
  local program = test.holt { env = { HOLT_SOCKETS = test.folder() }, ... }
  return program:wait(), program:output("stdout"), program:output("stderr")
end

describe("the flags of verbs", function()
  it("have --cluster wherever a node is asked, run or restored", function()
    local expected = verbs_with("control")
    expected.ps, expected.down, expected.restore = true, true, true
    assert.same(expected, verbs_with("cluster"))
  end)

  it("have --limit wherever a list is printed", function()
    assert.same(lists.set { "ps", "top", "tasks", "profile", "watch", "why", "journal tail", "journal log", "journal export", "queue list",
      "queue peek", "queue jobs", "workflow list", "workflow runs", "schedules", "keys", "fleet", "emitter subscribers" },
      verbs_with("limit"))
  end)

  it("have --data wherever a data folder is opened", function()
    local expected = lists.set { "run", "restore", "recover", "journal" }
    for _, word in ipairs(require("holt.cli.journal").verbs) do
      expected["journal " .. word] = true
    end
    expected["journal release"] = nil -- These two ask a running node.
    expected["journal skip"] = nil
    assert.same(expected, verbs_with("data"))
  end)
end)

describe("at running nodes #slow", function()
  local function start(name, cluster)
    local node = test.start { name = name, flags = { "--cluster", cluster, "--trace" }, script = [[
      node = require("holt").node { cluster = { members = 1 } }
      node:ready()
      for _, name in ipairs { "a", "b" } do
        node:queue(name):put(1)
        node:workflow(name, function(w) w:sleep("rest", 600) end):start("r")
        node:every("@daily", { id = name }, function() end)
        node:on(name, function() end)
        node:emit(name)
      end
      node:map("m"):set("k", node.name)
      print("filled")
    ]] }
    node:wait_output("filled")
    return node
  end

  it("--cluster chooses among them, and keeps a verb from the wrong one", function()
    local live = start("n1", "live")
    start("n2", "staging")
    assert.same({ 0, "n2", "" }, { holt("get", "m", "k", "--cluster", "staging") })
    for _, way in ipairs { "--node=n1", "--control=" .. live.control, "--connect=" .. live:address() } do
      assert.equal(1, (holt("remove", "m", "k", way, "--cluster", "staging")))
      assert.same({ 0, "n1", "" }, { holt("get", "m", "k", way, "--cluster", "live") })
    end
    for _, verb in ipairs { "ps", "status" } do
      local _, text = holt(verb, "--json", "--cluster", "live")
      assert.same({ "n1" }, lists.pluck(json.decode(text), "name"))
    end
    local client = test.start { name = "c1", listen = false, connect = { live }, flags = { "--client" } }
    client:wait_for("node:status().cluster.via")
    assert.same({ 0, "n1", "" }, { holt("get", "m", "k", "--node=c1", "--cluster", "live") })
  end)

  it("--cluster keeps holt down from other clusters", function()
    test.write("m.lua", [[
      node = require("holt").node { cluster = { members = 1, name = arg[1] } }
      print(node:ready(60) and arg[1] .. " is ready")
    ]])
    local function up(...)
      local nodes = {}
      for i, name in ipairs { ... } do
        nodes[i] = ("{ name = %q, args = { %q }, listen = '127.0.0.1:%d', connect = {} }"):format(name, name, test.free_port())
      end
      local file = test.write(... .. ".lua", ("return { script = 'm.lua', nodes = { %s } }"):format(table.concat(nodes, ", ")))
      local program = test.holt { env = { HOLT_SOCKETS = test.folder() }, "up", file }
      for _, name in ipairs { ... } do
        program:wait_output(name .. " is ready")
      end
      return program
    end
    local mixed, staging = up("live", "demo"), up("staging")
    assert.equal(1, (holt("down", "--cluster", "absent")))
    assert.matches("live is not in the cluster 'demo'", (select(3, holt("down", "--cluster", "demo"))))
    local pid = tostring(json.decode((select(2, holt("ps", "--json", "--cluster", "live"))))[1].pid)
    assert(os.execute("kill -STOP " .. pid))
    local _, _, refusal = holt("down", "--cluster", "demo", "--timeout=2")
    os.execute("kill -CONT " .. pid)
    assert.matches("nothing was stopped: live does not tell its cluster", refusal)
    assert.equal(0, (holt("down", "--cluster", "staging")))
    staging:wait()
    local code, text = holt("status", "--digests", "--json", "--cluster", "live", "--topology", test.folder() .. "/live.lua")
    assert.same({ 0, { "live" } }, { code, lists.pluck(json.decode(text), "name") })
    mixed:stop()
  end)

  it("--limit shortens lists", function()
    start("n1", "live")
    for _, words in ipairs { { "queue", "list" }, { "workflow", "list" }, { "schedules" } } do
      local _, text = holt(table.unpack(lists.joined(words, { "--json", "--limit=1" })))
      assert.equal(1, #lists.matches(text, "[^\n]+"), words[1])
    end
    for field, words in pairs { handlers = { "top" }, groups = { "tasks", "--all" }, steps = { "why" } } do
      local _, text = holt(table.unpack(lists.joined(words, { "--json", "--limit=1" })))
      assert.equal(1, #json.decode(text)[field], words[1])
    end
  end)
end)
