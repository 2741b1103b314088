-- The kit keeps out of the data folders of a topology.
-- Tags: sample=2
local exists = require("holt.util.paths").exists
local holt = require "holt"
local test = require "holt.test"

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1, election_timeout = 0.05, heartbeat = 0.01 } }
  assert(node:ready()) assert(node:journal("log"):emit("Started", ""))
  word, stock = arg[1], node:map "stock"]]

-- A project outside the folder of the specs that it runs. Returns what is in the project afterwards.
local function files_after(topology, specs, env, script)
  test.write("project/node.lua", script or SCRIPT)
  test.write("project/topology.lua", ("return { script = 'node.lua', base_port = 1, nodes = { 'a' }, %s }"):format(topology))
  test.write("project/a_spec.lua", 'local test = require "holt.test"\n' .. specs)
  local project = test.folder() .. "/project"
  local program = test.holt { "test", "a_spec.lua", directory = project, env = env }
  assert.equal(0, (program:wait()), program:output())
  local listing = test.program { "ls", "-A", project }
  listing:wait()
  return listing:output()
end

local UNTOUCHED = "a_spec.lua\nnode.lua\ntopology.lua"

describe("the data folder of a topology", function()
  local TWICE = [[
    test.folder() -- it outlives both specs
    for i = 1, 2 do
      it("begins empty, and keeps its data through a restart " .. i, function()
        local a = test.up("topology.lua", { env = { REGION = "eu" } }).a
        a:wait_for("stock")
        assert.is_nil(a:eval("stock:get('apple')"))
        a:eval("assert(stock:set('apple', 1))")
        a:restart()
        a:wait_for("stock and stock:get('apple') == 1")
      end)
    end]]

  it("is left alone if only the script names it #slow", function()
    assert.equal(UNTOUCHED, files_after("", TWICE, nil, (SCRIPT:gsub("node {", "node { data = 'data/a',"))))
  end)

  for kind, topology in pairs {
    ["a relative path"] = "options = { data = 'data/{name}' }",
    ["an absolute path"] = "options = { data = os.getenv 'PROJECT' .. '/data' }",
    ["a variable"] = "env = { HOLT_DATA = 'data' }",
    ["a path with a word from `env`"] = "options = { data = 'data/' .. os.getenv 'REGION' }",
  } do
    it("is replaced when it is " .. kind .. " #slow", function()
      assert.equal(UNTOUCHED, files_after(topology, TWICE, { PROJECT = test.folder() .. "/project" }))
    end)
  end

  for name, spec in pairs {
    ["test.start"] = [[test.start { name = "a", file = "node.lua", flags = { "--topology", "topology.lua" } }:wait_for("stock")]],
    ["test.real"] = [[test.real("runs", { topology = "topology.lua", data = false }, function(s) s:ready() end)]],
    ["test.sim"] = [[test.sim("runs", { topology = "topology.lua", data = false, seeds = 1 }, function(s) s:ready() end)]],
  } do
    it("is not touched by " .. name, function()
      assert.equal(UNTOUCHED, files_after("options = { data = 'data' }", ("it('runs', function() %s end)"):format(spec)))
    end)
  end

  it("is not touched when a variable of the spec happens to name it", function()
    test.write("project/live/keep", "")
    files_after("options = { data = os.getenv 'STAGE' }",
      [[it("runs", function() test.up("topology.lua", { env = { STAGE = "live" } }):wait_for("stock") end)]])
    assert.equal(1, #holt.file.list(test.folder() .. "/project/live"))
  end)
end)

describe("HOLT_DATA of the shell", function()
  it("reaches no node", function()
    local spec = [[it("runs", function()
      assert.is_nil(test.run(test.write("n.lua", 'require("holt").node {}')):eval("node:settings().data"))
      assert.is_nil(require("holt").node {}:settings().data)
    end)]]
    assert.equal(UNTOUCHED, files_after("", spec, { HOLT_DATA = "data" }))
  end)
end)

describe("a data folder that the spec has chosen", function()
  local own, path
  before_each(function()
    own = test.program { "mktemp", "-d" }:wait_output("%S+")
    test.write("node.lua", SCRIPT)
    path = test.write("topology.lua", [[
      local place = os.getenv "PLACE" or "data"
      return { script = "node.lua", base_port = 1, nodes = { "a" }, args = { place }, options = { data = place .. "/{name}" } }]])
  end)
  after_each(function()
    test.stop_all()
    os.execute("rm -rf " .. own)
  end)

  it("is used when `env` names it, which the whole file sees", function()
    local a = test.up(path, { env = { PLACE = own } }).a
    assert.equal(own, a:wait_for("word"))
    assert.is_true(exists(own .. "/a/journal"))
    assert.is_nil(os.getenv "PLACE")
  end)

  it("is used when `options` name it", function()
    test.up(path, { options = { data = own } }):wait_for("stock")
    assert.is_true(exists(own .. "/journal"))
  end)

  it("is used when a table names it", function()
    test.up { script = test.folder() .. "/node.lua", nodes = { "a" }, options = { data = own } }:wait_for("stock")
    assert.is_true(exists(own .. "/journal"))
  end)
end)

describe("`env` of a simulation", function()
  it("reaches the whole topology file", function()
    test.write("node.lua", 'require("holt").node {}')
    local path = test.write("topology.lua", 'return { script = "node.lua", base_port = 1, nodes = { os.getenv "WHO" or "nobody" } }')
    test.sim("names", { topology = path, env = { WHO = "ada" }, seeds = 1 }, function(s) assert.same({ "ada" }, s.nodes) end)
  end)
end)
