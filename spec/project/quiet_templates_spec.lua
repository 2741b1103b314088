-- The projects of `holt new --template` get no warning in their ordinary life, on real processes with default settings.
-- Tags: server postgres http schemas alone
local holt = require("holt")
local lists = require("holt.util.lists")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")

-- On an overloaded machine a node really is silent for longer than a timeout, and these warnings are true.
local OF_OVERLOAD = { "lost contact with the majority", "has a majority again", "no member has answered yet", "gave no answer within" }

-- Two addresses may lead to the same peer.
local COUNT_PEERS = [[
  local names = {}
  for _, peer in ipairs(node:status().peers) do
    if peer.up then names[peer.name] = true end
  end
  return require("holt.util.tables").count(names)]]

local function is_undeserved(warning)
  return not lists.any(OF_OVERLOAD, function(words) return warning:find(words, 1, true) end)
end

local function succeed(program)
  assert.equal(0, (program:wait()), program:output())
  return program:output("stdout")
end

local function start_database(project)
  local server = postgres.start()
  server:psql(succeed(test.holt("outbox", "sql")))
  server:psql(assert(holt.file.read(project .. "/schema.sql")))
  return server.url
end

describe("the template", function()
  after_each(postgres.stop_all)

  for _, template in ipairs({ "events", "devices", "background" }) do
    it(template .. " starts, reloads, restarts node by node and stops without a warning", function()
      test.pedantic()
      local project = test.folder() .. "/project"
      succeed(test.holt("new", project, "--template", template))
      local env = { HOLT_HANDLER_WARNING = "0.1" }
      if template == "background" then
        env.DATABASE_URL = start_database(project)
      elseif template == "events" then -- The nodes of this spec do not run in the project's directory.
        local script = assert(holt.file.read(project .. "/shop.lua"))
        test.write("project/shop.lua", (script:gsub("shop%.proto", project .. "/%0")))
      end
      local nodes = test.up(project .. "/topology.lua", { env = env })
      for _, each in ipairs(nodes) do
        succeed(each:holt("reload"))
      end
      local logs = {}
      for _, each in ipairs(nodes) do
        assert.equal(0, (each:stop()))
        table.insert(logs, each:output("stderr"))
        each:restart()
        each:eval("assert(node:ready(60))")
        local needed = each.name:find("^fridge") and 1 or 2 -- With fewer peers, the next stop could really take its majority.
        each:wait_for(function() return each:eval(COUNT_PEERS) >= needed end)
      end
      nodes:stop()
      for _, each in ipairs(nodes) do
        table.insert(logs, each:output("stderr"))
      end
      assert.same({}, lists.filter(lists.matches(table.concat(logs, "\n"), "warning: [^\n]*"), is_undeserved))
    end)
  end
end)
