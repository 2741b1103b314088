-- The kit in a user's project: its data folders, its ports, its clients, and its editor.
local core = require "holt.core"
local holt = require "holt"
local paths = require "holt.util.paths"
local test = require "holt.test"

local SHOP = [[
  local holt = require "holt"
  local first = holt.node { data = os.getenv "PLACE" or "real" }
  local second = holt.node { data = "real2" }
  assert(first:journal("log"):emit("Started", ""))
  assert(second:journal("log"):emit("Started", ""))
  print("data in " .. first:settings().data.value)
  node = first]]

-- Run specs in a project with busted itself, and list the folders that they have left there.
local function folders_after(specs)
  local project = test.write("project/shop.lua", SHOP):match("^(.*)/")
  test.write("project/topology.lua", ([[return { script = "bare.lua", base_port = %d, nodes = {
    { name = "a", options = { data = "of_option" } }, { name = "b", env = { HOLT_DATA = "of_variable" } } } }]]):format(test.free_ports(2)))
  test.write("project/bare.lua", 'require("holt").node {}:journal("log")')
  test.write("project/a_spec.lua", 'local test = require "holt.test"\n' .. specs)
  local root = core.real_path(".")
  local module = core.real_path(package.searchpath("holt.core", package.cpath))
  local program = test.program { "busted", "--lua=lua5.4", "a_spec.lua", directory = project, env = {
    HOLT_DATA = "of_shell", HOLT_TEST_DATA = false, LD_PRELOAD = os.getenv("LD_PRELOAD"), ASAN_OPTIONS = os.getenv("ASAN_OPTIONS"),
    LUA_PATH = ("%s/lua/?.lua;%s/lua/?/init.lua;;"):format(root, root), LUA_CPATH = module:gsub("holt/core%.so$", "?.so;;"),
  } }
  assert.equal(0, (program:wait { timeout = 120 }), program:output())
  local listing = test.program { "sh", "-c", "ls -p | grep /", directory = project }
  listing:wait()
  return listing:output()
end

describe("the data folders of a project #slow", function()
  for _, code in ipairs {
    'test.run("shop.lua"):wait_output("data in")',
    'test.run("shop.lua", { args = { "real" } }):wait_output("data in")',
    'test.start { name = "a", file = "shop.lua" }:wait_output("data in")',
    'test.up { script = "shop.lua", nodes = { "a" }, env = { PLACE = "./real" } }:wait_output("data in")',
    'test.holt("run", "shop.lua"):wait_output("data in")',
    'local up = test.holt("up", "topology.lua") up:wait_output("are ready") up:stop()',
    'test.program { "env", test.executable, "run", "shop.lua" }:wait_output("data in")',
    'test.lua("dofile [[shop.lua]] os.exit()"):wait_output("data in")',
    'test.real("runs", { script = "shop.lua", nodes = { "a" } }, function(s) s:ready() end)',
    'dofile("shop.lua")',
  } do
    it("are left alone by " .. code, function()
      assert.equal("", folders_after(("it('runs', function() %s end)"):format(code)))
    end)
  end

  it("have the same substitute after a restart in a later spec", function()
    assert.equal("", folders_after [[describe("a node", function()
      local a, place
      setup(function()
        a = test.run("shop.lua")
        place = a:wait_output("data in (%S+)")
      end)
      for i = 1, 2 do
        it("restarts " .. i, function()
          a:restart()
          assert.equal(place, a:wait_for("_G.node and node:settings().data.value"))
        end)
      end
    end)]])
  end)

  it("are used where the spec names them", function()
    assert.equal("env/\nflag/\nhere/\noption/", folders_after [[
      it("env", function() test.run("shop.lua", { env = { PLACE = "./env" } }):wait_output("data in") end)
      it("flag", function() test.holt("run", "shop.lua", "--data=flag"):wait_output("data in") end)
      it("here", function() require("holt").node { data = "here" }:journal("log") end)
      it("option", function() test.run("shop.lua", { options = { data = "option" } }):wait_output("data in") end)]])
  end)
end)

describe("eval", function()
  it("gives a packed list by numbers, and by texts too", function()
    local a = test.start { name = "a" }
    local got = a:eval("{ table.pack('x', false, nil, 3) }")[1]
    assert.same({ "x", false, holt.null, 3 }, { table.unpack(got) })
    assert.same({ "x", 4 }, { got["1"], got.n })
    got = a:eval("table.pack('x', 'y')")
    assert.same({ "x", "y" }, { table.unpack(got) })
    assert.same(table.pack("x", "y"), got)
    assert.same(a:eval(function() return table.pack("x", "y") end), got)
    assert.is_nil(a:eval("{ n = 2, ['1'] = 1, other = 2 }")[1])
  end)
end)

describe("the http port of a topology #slow", function()
  local function up(address)
    test.write("node.lua", 'require("holt").node {}')
    return test.up(test.write("topology.lua", ([[return { script = "node.lua", base_port = 1, nodes = { "a", "b" },
      options = { http = %q, http_reuse_port = true } }]]):format(address)))
  end

  it("is replaced if it is taken, by one port for the nodes that share it", function()
    local taken = assert(core.listen("127.0.0.1:0"))
    finally(function() taken:close() end)
    local nodes = up(taken:address())
    nodes.a:restart()
    assert.not_equal(taken:address(), nodes.a:http_address())
    assert.equal(nodes.b:http_address(), nodes.a:http_address())
    assert.equal(200, assert(holt.http.request("http://" .. nodes.a:http_address() .. "/status")).status)
  end)

  it("stays if the spec has reserved it", function()
    local address = "127.0.0.1:" .. test.free_port()
    assert.equal(address, up(address).a:http_address())
  end)
end)

describe("test.run #slow", function()
  for _, option in ipairs { "client = true", "cluster = { client = true }" } do
    it("starts a script with " .. option, function()
      local member = test.run(test.write("member.lua", 'require("holt").node { cluster = { members = 1 } }'))
      local script = test.write("client.lua", ('require("holt").node { %s }'):format(option))
      local client = test.run(script, { connect = member })
      client:eval("assert(node:map('m'):set('k', 1))")
      client:restart()
      client:wait_for("node:map('m'):get('k') == 1")
      assert.error_matches(function() test.run(script, { connect = client }) end, "is a client")
    end)
  end
end)

describe("holt new #slow", function()
  it("tells the editor where the types are", function()
    assert.equal(0, (test.holt("new", test.folder()):wait()))
    local settings = holt.json.decode(paths.read(test.folder() .. "/.luarc.json"))
    assert.equal(core.real_path("lua/holt/types"), settings["workspace.library"][1])
  end)

  it("tells the editor the globals that a function has in eval", function()
    assert.equal(0, (test.holt("new", test.folder()):wait()))
    local settings = holt.json.decode(paths.read(test.folder() .. "/.luarc.json"))
    assert.same({ "node", "holt" }, settings["diagnostics.globals"])
  end)

  it("leaves settings that exist", function()
    local path = test.write(".luarc.json", "{}")
    assert.equal(0, (test.holt("new", test.folder()):wait()))
    assert.equal("{}", paths.read(path))
  end)
end)
