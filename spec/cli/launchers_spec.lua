-- Every field of a topology file and of a row, in a shape and outside one, under every launcher.
local json = require("holt.json")
local paths = require("holt.util.paths")
local test = require("holt.test")
local topology = require("holt.topology")

local PROBE = [[
node = require("holt").node {}
local function may_emit(subject)
  return not node.own_rules or node.own_rules:allow("emit", subject)
end
function probe()
  local settings, status, linked = node:settings(), node:status(), {}
  for _, peer in ipairs(status.peers) do
    linked[peer.name or "?"] = peer.up or nil
  end
  return {
    name = node.name,
    script = %q,
    args = table.concat(arg, " "),
    env = ("%%s %%s %%s"):format(os.getenv "ALL", os.getenv "SOME", os.getenv "FLAG"),
    options = ("%%s %%s %%s"):format(settings.buffer_max.value, settings.max_peers.value, settings.max_away.value),
    listen = table.concat(status.listen, " "),
    listens = status.listen[1] ~= nil,
    has_keys = settings.keys ~= nil,
    may_emit = ("%%s %%s"):format(may_emit("news"), may_emit("secret")),
    is_client = settings.client ~= nil,
    dials_plain = linked.plain or false,
    dials_hub = linked.hub or false,
  }
end
]]

local FILE = [[
local shape = require "holt.topology"
local rows = {
  { name = "hub", options = { cluster = { members = 1 } } },
  { name = "plain" },
  { name = "own", script = "other.lua", args = { "row" }, env = { SOME = "row", HOLT_MAX_AWAY = 3 }, options = { max_peers = 30 },
    listen = "127.0.0.3:%d", restart = "always", allow = { "emit news" } },
  { name = "dials", connect = { "plain" }, listen = false, deny = { "emit news" } },
  { name = "copy", count = 2, options = { connect = "plain" } },
  { name = "till", client = true, connect = { "hub" } },
}
if %s then
  rows = shape.star(rows)
else
  for i = 2, #rows - 1 do
    rows[i].connect = { "hub", table.unpack(rows[i].connect or {}) }
  end
end
return { script = "probe.lua", base_port = %d, host = "127.0.0.2", authority = %q, nodes = rows, args = { "file", "" },
  env = { ALL = "file", SOME = "file", FLAG = false }, options = { buffer_max = 7, max_peers = 20, max_away = 2 }, restart = "on-failure" }
]]
local NAMES = { "hub", "plain", "own", "dials", "copy1", "copy2", "till" }

-- For each field, what the probes of some nodes show. `left_out` names the launchers that the manual excepts.
local OWN_ADDRESSES = { kit = true, simulation = true }
local NO_RESTART = { run = true, kit = true, simulation = true }
local function table_of(port)
  return {
    ["holt.TopologyFile"] = {
      script = { plain = { script = "probe" }, left_out = { run = true } },
      base_port = { plain = { listen = "127.0.0.2:" .. port + 1 }, left_out = OWN_ADDRESSES },
      host = { hub = { listen = "127.0.0.2:" .. port }, left_out = OWN_ADDRESSES },
      authority = { plain = { has_keys = true, may_emit = "true true" } },
      nodes = { plain = { dials_hub = true }, own = { dials_hub = true, dials_plain = false } },
      args = { plain = { args = "file " } },
      env = { plain = { env = "file file false" } },
      options = { plain = { options = "7 20 2" } },
      restart = { comes_back = { "plain", 1 }, left_out = NO_RESTART },
    },
    ["holt.TopologyNode"] = {
      name = { own = { name = "own" } },
      script = { own = { script = "other" }, left_out = { run = true } },
      connect = { dials = { dials_plain = true, dials_hub = true, listens = false } },
      client = { till = { is_client = true, listens = false }, plain = { is_client = false } },
      count = { copy1 = { name = "copy1" }, copy2 = { name = "copy2" } },
      allow = { own = { may_emit = "true false" } },
      deny = { dials = { may_emit = "false true" } },
      listen = { own = { listen = "127.0.0.3:" .. port + 2 }, left_out = OWN_ADDRESSES },
      args = { own = { args = "row" } },
      env = { own = { env = "file row false" } },
      options = { own = { options = "7 30 3" }, copy2 = { dials_plain = true, dials_hub = true } },
      restart = { comes_back = { "own", 0 }, left_out = NO_RESTART },
    },
  }
end

local function write_project(is_shaped)
  local port = test.free_ports(5)
  test.write("probe.lua", PROBE:format("probe"))
  test.write("other.lua", PROBE:format("other"))
  return test.write("topology.lua", FILE:format(port + 2, is_shaped, port, test.folder() .. "/keys")), port
end

local function eval(name, code)
  local program = test.holt("eval", code, "--json", "--node", name)
  return program:wait() == 0 and json.decode(program:output("stdout"))
end

local LINKED = "local n = 0 for _, peer in ipairs(node:status().peers) do n = n + (peer.up and 1 or 0) end return n >= %d"
local LINKS = { hub = 5, plain = 4, own = 1, dials = 2, copy1 = 2, copy2 = 2, till = 0 }

local function probe_processes()
  local seen = {}
  for _, name in ipairs(NAMES) do
    test.wait_until(name .. " has its links", function() return eval(name, LINKED:format(LINKS[name])) end)
    seen[name] = eval(name, "probe()")
  end
  return seen
end

-- Each starts the nodes of a file, and returns what their probes show.
local LAUNCHERS = {
  up = function(file)
    local up = test.holt("up", file)
    up:wait_output("all 7 nodes are ready")
    return probe_processes(), up
  end,
  run = function(file)
    local plan = assert(topology.load(file))
    local keys = require("holt.util.lists").pluck(plan.nodes, "grant")
    require("holt.cli.keys.provide")(keys[1].folder, keys)
    for _, name in ipairs(NAMES) do
      test.holt("run", plan.by_name[name].script, "--topology", file, "--name", name)
    end
    return probe_processes()
  end,
  kit = function(file)
    local nodes, seen = test.up(file), {}
    for _, name in ipairs(NAMES) do
      seen[name] = nodes[name]:eval("probe()")
    end
    return seen
  end,
  simulation = function(file)
    local seen = {}
    local report = test.sim.run({ topology = file, seeds = 1 }, function(s)
      s:run(5)
      for _, name in ipairs(NAMES) do
        seen[name] = s:eval(name, "probe()")
      end
    end)
    assert.is_nil(report.failure)
    return seen
  end,
}
local COLUMNS = { up = 1, run = 2, kit = 3, simulation = 4 }

-- What the manual's table says about a field under a launcher.
local function manual_says(field, launcher)
  for line in assert(paths.read("docs/run/topology.md")):gmatch("\n| (`[^\n]+)") do
    local cells = require("holt.util.lists").matches(line, "%s*([^|]-) |")
    if cells[1]:find("`" .. field .. "`", 1, true) then
      return cells[1 + COLUMNS[launcher]]
    end
  end
  return "applied"
end

local function check_field(what, row, seen, up)
  for _, name in ipairs(NAMES) do
    for key, expected in pairs(row[name] or {}) do
      assert.equal(expected, seen[name][key], ("%s: %s of %s"):format(what, key, name))
    end
  end
  if row.comes_back then
    local name, code = table.unpack(row.comes_back)
    eval(name, ("require('holt').exit(%d)"):format(code))
    up:wait_output(name .. " +| ready again")
  end
end

describe("the fields of a topology", function()
  it("are all in the table", function()
    for class, file in pairs({
      ["holt.TopologyFile"] = { nodes = { "a" }, ["?"] = 1 },
      ["holt.TopologyNode"] = { nodes = { { name = "a", ["?"] = 1 } } },
    }) do
      local known = select(2, topology.resolve(file, "file")).message:match("there are: (.+)")
      for field in known:gmatch("[%w_]+") do
        assert.is_table(table_of(1)[class][field], ("the table lacks %s of %s"):format(field, class))
      end
    end
  end)

  for launcher, launch in pairs(LAUNCHERS) do
    for _, is_shaped in ipairs({ true, false }) do
      local form = is_shaped and "in a shape" or "in a list"
      local is_quick = launcher == "up" and is_shaped
      it(("are applied by %s, %s, or the manual says what happens%s"):format(launcher, form, is_quick and "" or " #slow"), function()
        local file, port = write_project(is_shaped)
        local seen, up = launch(file)
        for class, fields in pairs(table_of(port)) do
          for field, row in pairs(fields) do
            local is_left_out = (row.left_out or {})[launcher] == true
            assert.equal(is_left_out, manual_says(field, launcher) ~= "applied", field)
            if not is_left_out then
              check_field(class .. "." .. field, row, seen, up)
            end
          end
        end
      end)
    end
  end
end)
