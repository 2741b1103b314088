-- The replicated subscriptions of an emitter: what members and clients find in them, and what that costs among many.
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local test = require("holt.test")

local function subscribe(node, ...)
  for _, event in ipairs { ... } do
    assert(node:emitter("rooms"):subscribe(event, os.time, { meta = node.name }))
  end
end

describe("the subscriptions of an emitter", function()
  cluster.guard(before_each, after_each)

  it("tell apart events and nodes whose names begin alike, and clients of one name", function()
    local members = cluster.start(2)
    local ann, anna, namesake = cluster.client("ann"), cluster.client("anna"), cluster.client("ann", 2)
    subscribe(members[2], "a", "\255")
    subscribe(ann, "a", "a\1")
    subscribe(anna, "ab", "\255\255")
    subscribe(namesake, "b")
    for _, node in ipairs { members[1], ann } do
      assert(node:barrier())
      local rooms = node:emitter("rooms")
      local all = rooms.subscriptions
      assert.same({ "a", "a\1", "ab", "b", "\255", "\255\255" }, all:events())
      assert.same({ "ann", "anna", "n2" }, all:nodes())
      assert.same({ { "ann", "n2" }, {}, {}, {} }, { all:nodes("a"), all:nodes("c"), all:nodes("a\0"), all:nodes(1) })
      assert.same({ ann = "ann", n2 = "n2" }, all:get("a"))
      assert.same({ true, true, true, true }, { all:has("a"), all:has("a", "n2"), all:has("a", "ann"), all:has("b", "ann") })
      assert.same({ false, false, false, false }, { all:has("c"), all:has("a", "anna"), all:has("ab", "ann"), all:has("a", "an") })
      assert.same({ false, false, false }, { all:has("a\0"), all:has("a", "ann\0"), all:has("a", 1) })
      assert.equal(node == ann, rooms:has_subscribers("a", { own = true }))
      assert.is_false(rooms:has_subscribers("b", { own = true }))
    end
    ann:close()
    local all = members[1]:emitter("rooms").subscriptions
    test.wait_until("the end of its session", function() return not all:has("a", "ann") end)
    assert.same({ "a", "ab", "b", "\255", "\255\255" }, all:events())
    assert.is_true(all:has("b", "ann"))
  end)

  it("show the namesake that was written last, and the other one when that ends", function()
    local members = cluster.start(2)
    local first = cluster.client("ann"):emitter("rooms")
    local second = cluster.client("ann", 2):emitter("rooms")
    local all = members[1]:emitter("rooms").subscriptions
    local story = {}
    for _, what in ipairs { "added", "updated", "removed" } do
      all:on(what, function(_, _, ...) table.insert(story, table.concat({ what, ... }, " ")) end)
    end
    assert(first:subscribe("a", os.time, { meta = 1 }))
    assert(second:subscribe("a", os.time, { meta = 2 }))
    assert.same({ ann = 2 }, second.subscriptions:get("a"))
    assert(first:update_meta("a", 3))
    assert.same({ ann = 3 }, first.subscriptions:get("a"))
    assert(members[1]:barrier())
    assert.same({ ann = 3 }, all:get("a"))
    assert(first:update_meta("a", 3))
    assert(first:unsubscribe("a"))
    test.wait_until("the last event", function() return story[7] end)
    assert.same({ "added 1", "removed 1", "added 2", "updated 3 2", "updated 3 3", "removed 3", "added 2" }, story)
  end)

  it("have a node whose name is not known under its id", function()
    local member = cluster.start(1)[1]
    local rooms, set = member:emitter("rooms"), require("holt.objects.object").ops("emitter").set
    assert(core.command(member, 60, false, { rooms[1] }, {}, { 1, set, core.subscription_key(-1, "a"), "\1", false }))
    for _, node in ipairs { member, cluster.client("c") } do
      local all = node:emitter("rooms").subscriptions
      assert.same({ ("f"):rep(16) }, all:nodes())
      assert.is_true(all:has("a", ("f"):rep(16)))
    end
  end)

  it("stay as they were for a loop, also after its handle is closed", function()
    local member, seen = cluster.start(1)[1], {}
    subscribe(member, "a", "b")
    local rooms = member:emitter("rooms")
    for event, name, meta in rooms.subscriptions:pairs() do
      seen[event] = name .. meta
      rooms:close()
    end
    assert.same({ a = "n1n1", b = "n1n1" }, seen)
  end)

  it("go in a few commits when their handle is closed, but for one that has a subscriber again", function()
    local member = cluster.start(1)[1]
    local watched = cluster.client("watcher"):emitter("rooms")
    local function revision()
      return assert(watched:export()).revision
    end
    for _, node in ipairs { member, cluster.client("guest") } do
      for i = 1, 300 do
        subscribe(node, "room" .. i)
      end
      local before = revision()
      node:emitter("rooms"):close()
      subscribe(node, "room7")
      test.wait_until("their removal", function() return watched:size() == 1 end)
      assert.same({ [node.name] = node.name }, watched.subscriptions:get("room7"))
      assert.is_true(revision() - before < 30)
      assert(node:emitter("rooms"):clear())
    end
  end)

  describe("among many", function()
    local ROOMS, GUESTS = 30, 10
    local list, member, guests, listed = core.emitter_list, nil, nil, 0

    -- The number of subscriptions that the member has listed for `f`.
    local function cost(f, ...)
      listed = 0
      f(...)
      return listed
    end

    before_each(function()
      member, guests = cluster.start(1)[1], {}
      for i = 1, ROOMS do
        subscribe(member, "room" .. i)
      end
      for i = 1, GUESTS do
        guests[i] = cluster.client("guest" .. i)
        subscribe(guests[i], "hall", "room1")
      end
      for _, guest in ipairs(guests) do
        assert(guest:barrier())
      end
      core.emitter_list = function(...)
        local found, err = list(...)
        listed = listed + #found // 4
        return found, err
      end
    end)

    after_each(function()
      core.emitter_list = list
    end)

    it("are listed only as far as the answer needs them", function()
      for _, node in ipairs { member, guests[1] } do
        local rooms = node:emitter("rooms")
        local all = rooms.subscriptions
        assert.equal(1, cost(all.nodes, all, "room2"))
        assert.equal(1, cost(all.get, all, "room2"))
        assert.equal(1, cost(all.has, all, "hall"))
        assert.equal(1, cost(all.has, all, "hall", "guest7"))
        assert.equal(1, cost(rooms.has_subscribers, rooms, "hall"))
        assert.equal(1, cost(rooms.has_subscribers, rooms, "room1", { own = true }))
        assert.equal(1, cost(rooms.publish, rooms, "room2"))
        assert.equal(ROOMS + 1, cost(all.events, all))
        assert.equal(GUESTS + 1, cost(all.nodes, all))
      end
    end)

    describe("to which a member has sent for a client", function()
      local function reached(event)
        return #assert(guests[1]:emitter("rooms"):publish(event))
      end

      before_each(function()
        reached("hall")
      end)

      it("are not listed again until they change", function()
        assert(member:map("other"):set("key", 1))
        assert.equal(0, cost(reached, "hall"))
        assert(guests[2]:emitter("rooms"):unsubscribe("hall"))
        subscribe(member, "garden")
        assert(guests[1]:barrier())
        assert.equal(GUESTS - 1, cost(reached, "hall"))
        local handled, silent = guests[1]:emitter("rooms"):publish("hall")
        assert.same({ GUESTS - 1, 0 }, { #handled, #silent })
        assert.equal(0, cost(reached, "hall"))
      end)

      it("are not mistaken for those of another event, or of a destroyed emitter", function()
        assert.equal(GUESTS + 1, reached("room1"))
        reached("hall")
        assert(member:emitter("rooms"):destroy())
        subscribe(member, "hall")
        test.wait_until("the end of its own subscriber", function() return guests[1]:emitter("rooms"):stats().subscriptions == 0 end)
        assert.same({ { member.name }, {} }, { guests[1]:emitter("rooms"):publish("hall") })
      end)
    end)

    it("are not listed for a client that joins, nor for one that follows the changes", function()
      local told = cluster.record(guests[1]:emitter("rooms").subscriptions, { "added" })
      assert(guests[1]:barrier())
      subscribe(member, "marker")
      test.wait_until("the marker", function() return told[1] end)
      listed = 0
      subscribe(cluster.client("late"), "hall")
      test.wait_until("its look for namesakes, and its name", function() return listed >= 2 and told[2] end)
      assert.equal(2, listed)
    end)
  end)
end)
