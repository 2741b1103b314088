-- Emitters between members and clients of the last release and of this one.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 2, election_timeout = 0.5 }, request_timeout = 30 }
  news, last, is_ordered = node:emitter("news"), {}, true
  assert(news:subscribe("count", function(from, number)
    is_ordered = is_ordered and number == (last[from] or 0) + 1
    last[from] = number
  end))
  assert(news:subscribe("fail", function() return nil, "no pump" end))
  function send(first, count)
    for number = first, first + count - 2 do assert(news:notify("count", node.name, number)) end
    return news:publish("count", node.name, first + count - 1)
  end
  is_up = true
]]

describe("emitters of two releases", function()
  releases.previous("reach each other in order, through members of both", function(OLD, NEW)
    local script, nodes, names = test.write("node.lua", SCRIPT), {}, { "c1", "c2", "c3", "c4", "new", "old" }
    for i, program in ipairs { NEW, OLD, NEW, NEW, OLD, OLD } do
      test.executable = program
      local name = ({ "new", "old" })[i] or "c" .. i - 2
      nodes[i] = test.run(script, { name = name, client = i > 2, connect = nodes[i > 2 and i % 2 + 1 or 1] })
    end
    test.executable = NEW
    local all = test.group({ table.unpack(nodes) })
    all:wait_for("is_up and news.subscriptions:size() == 12")
    local ahead = table.remove(nodes, 3) -- This client is newer than its member, so it only subscribes.
    for _, method in ipairs({ "notify", "publish" }) do
      assert.equal("wrong_version", ahead:eval(("select(2, news:%s('count')).code"):format(method)))
    end
    for _, node in ipairs(nodes) do
      assert.same({ { "count", "fail" }, names, names, true, true, false, true, false }, { node:eval([[
        local all = news.subscriptions
        return all:events(), all:nodes(), all:nodes("fail"), all:has("fail"), all:has("fail", "c2"), all:has("fail", "c5"),
          news:has_subscribers("fail", { own = true }), news:has_subscribers("fai")]]) })
      assert.same({ names, {} }, { node:eval("local handled, silent = send(1, 50) return handled, silent") })
      assert.same(names, (node:eval("send(51, 50)")))
    end
    for _, node in ipairs({ ahead, table.unpack(nodes) }) do
      assert.same({ true, { c2 = 100, c3 = 100, c4 = 100, new = 100, old = 100 } }, { node:eval("return is_ordered, last") })
    end
    for _, node in ipairs(nodes) do -- A payload of this size is shared by relays too, and goes in pieces.
      assert.same(names, (node:eval("news:publish('count', node.name, 101, ('x'):rep(100000))")))
    end
    assert.same(names, (nodes[2]:eval("news:publish('fail')")))
    assert.equal("no pump", nodes[1]:eval("select(4, news:publish('fail')).c1"))
    all:eval("assert(news:unsubscribe('count'))")
    all:wait_for("not news:notify('count')")
  end)

  releases.previous("lose nothing in silence, and keep their order, while the members restart under clients of both", function(OLD, NEW)
    local member = test.write("member.lua", 'node = require("holt").node { cluster = { members = 3, election_timeout = 0.5 } }')
    local client = test.write("client.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { client = true } }
      news, last, is_ordered, heard, dropped, sent = node:emitter("news"), 0, true, 0, 0, 0
      news:on("dropped", function() dropped = dropped + 1 end)
      assert(news:subscribe(node.name, function(number)
        is_ordered = is_ordered and number > last
        last = number
        heard = heard + 1
      end))
      function send(to)
        while not is_over do
          sent = sent + 1
          if not news:notify(to, sent) then dropped = dropped + 1 end
          holt.sleep(0.005)
        end
        assert(#news:publish(to, sent + 1) == 1)
        is_done = true
      end
      is_up = true
    ]])
    local members = {}
    for i = 1, 3 do
      members[i] = test.run(member, { name = "m" .. i, connect = members[1] })
    end
    local new = test.run(client, { name = "new", client = true, connect = members[1] })
    test.executable = OLD
    local old = test.run(client, { name = "old", client = true, connect = members[1] })
    test.executable = NEW
    local clients = test.group({ old, new })
    clients:wait_for("is_up and news.subscriptions:size() == 2")
    clients:eval("holt.go(send, node.name == 'old' and 'new' or 'old') return")
    for _, each in ipairs(members) do
      clients:eval("mark = heard")
      clients:wait_for("heard > mark + 20")
      each:restart()
      each:wait_for("node and node:ready(1)")
    end
    clients:eval("is_over = true")
    clients:wait_for("is_done")
    for from, to in pairs({ [old] = new, [new] = old }) do
      assert.is_true(to:eval("is_ordered"))
      assert.is_true(to:eval("heard") + from:eval("dropped") >= from:eval("sent") + 1)
    end
  end)
end)
