-- Clients of the last release and of this one, while their members are replaced one by one.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = [[node = require("holt").node { cluster = { members = 3, election_timeout = 0.5 } }]]
local CLIENT = [[
  holt = require "holt"
  node = holt.node { request_timeout = 30 }
  heard, worked = {}, {}
  node:on("order.*", function(id) heard[id] = (heard[id] or 0) + 1 end)
  node:on("order.new", function(id) worked[id] = (worked[id] or 0) + 1 end, { group = "billing" })
  node:serve("name." .. node.name, function() return node.name end)
  function via() return node:status().cluster.via end
]]
local BURST = 10

describe("clients of two releases", function()
  releases.previous("move between members of both, and are served and hear events at each", function(OLD, NEW)
    local member_script, client_script, members, clients = test.write("member.lua", MEMBER), test.write("client.lua", CLIENT), {}, {}
    test.executable = OLD
    for i = 1, 3 do
      members[i] = test.run(member_script,
        { name = "m" .. i, connect = { members[1], members[2] }, options = { data = test.folder() .. "/m" .. i } })
    end
    test.group(members):wait_for("node:barrier(1)")
    for i, program in ipairs { OLD, NEW, OLD, NEW } do
      test.executable = program
      clients[i] = test.run(client_script, { name = "c" .. i, client = true, connect = members[1] })
      clients[i]:wait_for("node:ready(1)")
    end
    test.executable = NEW -- for each restart

    local rounds, ids = 0, {}

    -- These nodes together have noted each event once, except those of `origin`.
    local function expect(nodes, notes, origin)
      local expected, counts = {}, nil
      for id, emitter in pairs(ids) do
        expected[id] = emitter ~= origin and 1 or nil
      end
      test.wait_until("all events are " .. notes, function()
        counts = {}
        for _, node in ipairs(nodes) do
          for id, count in pairs((node:eval("return " .. notes))) do
            counts[id] = (counts[id] or 0) + count
          end
        end
        for id in pairs(expected) do
          if not counts[id] then return false end
        end
        return true
      end)
      assert.same(expected, counts)
    end

    local function check_service()
      rounds = rounds + 1
      for i, client in ipairs(clients) do
        assert.equal((rounds - 1) * #clients + i, client:eval("return assert(node:counter('orders'):add(1))"))
        for _, other in ipairs(clients) do
          client:wait_for(("node:call('name.%s') == %q"):format(other.name, other.name))
        end
        client:eval("assert(node:flush())")
      end
      for _, client in ipairs(clients) do
        for n = 1, BURST do
          local id = ("%s/%d/%d"):format(client.name, rounds, n)
          ids[id] = client
          client:eval(("assert(node:emit('order.new', %q))"):format(id))
        end
      end
      for _, client in ipairs(clients) do
        expect({ client }, "heard", client)
      end
      expect(clients, "worked")
    end

    -- The clients cannot reach the third member meanwhile, so they have no choice.
    local function restart(from, to)
      for _, client in ipairs(clients) do
        client:cut(members[6 - from - to])
      end
      assert.equal(0, members[from]:stop())
      test.group(clients):wait_for(("via() == 'm%d'"):format(to))
      check_service()
      members[from]:restart()
      test.group(members):wait_for("node:barrier(1)")
      for _, client in ipairs(clients) do
        client:heal()
      end
      check_service()
    end

    check_service()
    restart(1, 2) -- from an old member to an old one
    restart(2, 1) -- old to new
    restart(1, 3) -- new to old
    restart(3, 2) -- old to new, the last old member
    restart(2, 3) -- new to new
  end)
end)

describe("an idle client", function()
  releases.previous("keeps its link to an older member", function(OLD, NEW)
    test.executable = OLD
    local member = test.run(test.write("member.lua", (MEMBER:gsub("members = 3", "members = 1"))), { name = "m" })
    test.executable = NEW
    local script = test.write("client.lua", "holt = require 'holt' node = holt.node { cluster = { election_timeout = 5 } }")
    local client = test.run(script, { name = "c", client = true, connect = member })
    client:wait_for("node:ready(1)")
    client:eval("node.events:on('peer_disconnected', function() has_lost = true end) holt.sleep(4)")
    assert.is_true(client:eval("return node:map('prices'):set('fig', 1) and not has_lost"))
  end)
end)

describe("a client", function()
  releases.previous("reads each acknowledged write through an older member", function(OLD, NEW)
    local script, members = test.write("member.lua", MEMBER), {}
    test.executable = OLD
    for i = 1, 3 do
      members[i] = test.run(script, { name = "m" .. i, connect = { members[1], members[2] } })
    end
    test.group(members):wait_for("node:barrier(1)")
    test.executable = NEW
    local both = test.run(test.write("both.lua", [[
      holt = require "holt"
      local function prices_at(address)
        return holt.node({ name = address, connect = address, cluster = { client = true } }):map("prices")
      end
      near = prices_at(arg[1])
      far = prices_at(arg[2])
    ]]), { args = { members[1]:address(), members[2]:address() } })
    local misses = both:eval([[
      local misses = 0
      for i = 1, 200 do
        local writer, reader = near, far
        if i % 2 == 0 then
          writer, reader = far, near
        end
        assert(writer:set("fig", i))
        misses = misses + (reader:get("fig") == i and 0 or 1)
      end
      return misses]])
    assert.equal(0, misses)
  end)
end)
