-- holt owners, and the lines of holt status about failing keys.
local json = require("holt.json")
local owning = require("spec.helper.owning")
local provide = require("spec.helper.keys").provide
local test = require("holt.test")

local TIMEOUT = "--timeout=" .. require("holt.test.waiting").timeout
local KEYS = 20

local function results_of(program)
  return program:wait(), program:output("stdout"), program:output("stderr")
end

local function owners(node, ...)
  return results_of(node:holt("owners", ...))
end

local function decoded(code, output, complaint)
  assert.equal(0, code, complaint)
  return json.decode(output)
end

local function start_two()
  local member = owning.start("m")
  local client = owning.start("c", { connect = { member } })
  owning.share({ member, client })
  return member, client, owning.fill(member, KEYS)
end

describe("holt owners", function()
  it("lists shares and keys at a member, at a client and with --connect", function()
    local member, client, keys = start_two()
    local expected = { partitions = 256, unclaimed = 0, nodes = {
      { node = "c", partitions = 128, keys = #keys.c, failing = 0 },
      { node = "m", partitions = 128, keys = #keys.m, failing = 0 },
    } }
    assert.same(expected, decoded(owners(member, "rooms", "--json", TIMEOUT)))
    assert.same(expected, decoded(owners(client, "rooms", "--json", TIMEOUT)))
    assert.same(expected, decoded(results_of(test.holt("owners", "rooms", "--json", "--connect", member:address(), TIMEOUT))))
    local _, output = owners(member, "rooms", TIMEOUT)
    assert.matches(("^NODE +SHARE +KEYS +FAILING\nc +128/256 +%d +0\nm +128/256 +%d +0$"):format(#keys.c, #keys.m), output)
  end)

  it("gives the node and the state of a key", function()
    local member, client, keys = start_two()
    for name, asked in pairs({ c = member, m = client }) do
      local key = tostring(keys[name][1])
      assert.same({ 0, ("node   %s\nstate  serving"):format(name), "" }, { owners(asked, "rooms", key, "--json-key", TIMEOUT) })
    end
    local failing = owning.fail({ member, client }, "attic", "no disk")
    local answer = decoded(owners(member, "rooms", "attic", "--json", TIMEOUT))
    assert.same({ failing.name, "failing" }, { answer.node, answer.state })
    assert.matches("no disk", answer.error)
  end)

  it("names failing keys as harmless text, as holt status does", function()
    local member = owning.start("m")
    owning.share({ member })
    owning.fail({ member }, owning.ODD_KEY, owning.ODD_ERROR)
    local _, listed = owners(member, "rooms", TIMEOUT)
    local _, status = results_of(member:holt("status"))
    assert.matches("\nm +256/256 +1 +1\n", listed)
    assert.matches("\nowner    rooms: 1 key, 1 FAILING\n", status)
    for _, output in ipairs({ listed, status }) do
      assert.matches("<img src=x>\\27%[31m\\n[^\n]*<b>no disk</b>\\27%[2J", output)
      assert.not_matches("[\27\255]", output)
    end
  end)

  it("says that a map, its owners or a key do not exist", function()
    local member = owning.start("m")
    local function assert_refused(pattern, ...)
      local code, output, complaint = owners(member, ...)
      assert.same({ 1, "" }, { code, output })
      assert.matches(pattern, complaint)
    end
    member:eval("assert(node:map('prices'):set('tea', 3) and node:queue('mail'):put(1))")
    assert_refused("'rooms'.*not_found", "rooms")
    assert_refused("map 'prices' has no owners", "prices", "tea")
    assert_refused("wrong_kind", "mail")
    owning.share({ member })
    assert_refused("map 'rooms' has no key 'lobby'$", "rooms", "lobby")
    owning.fill(member, 1)
    assert_refused("has no key '1'.*%-%-json%-key", "rooms", "1")
    assert_refused("has no key 2$", "rooms", "2", "--json-key", "--json")
    member:eval("assert(owners:close())")
    assert_refused("map 'rooms' has no owners", "rooms")
  end)

  it("counts no claim of an expired offer, and shows a node that is leaving", function()
    local member = owning.start("m")
    member:eval([[
      local register = node:map("holt.owners.rooms")
      assert(rooms:set("lobby", true) and register:set("left-1/1", false))
      assert(register:set(1, "left-1/1") and register:set(2, "expired-1/1"))]])
    local answer = decoded(owners(member, "rooms", "--json"))
    assert.same({ 255, 1 }, { answer.unclaimed, #answer.nodes })
    assert.same({ true, 1 }, { answer.nodes[1].is_leaving, answer.nodes[1].partitions })
    assert.equal("unclaimed", decoded(owners(member, "rooms", "lobby", "--json")).state)
  end)

  it("names a node that is frozen or dead, with its share #slow", function()
    local member, client, keys = start_two()
    local function await_problem(code)
      local nodes = test.wait_until(function()
        local found = decoded(owners(member, "rooms", "--json")).nodes
        return found[1].problem and found[1].problem.code == code and found
      end)
      assert.same({ "c", 128, nil, #keys.m }, { nodes[1].node, nodes[1].partitions, nodes[1].keys, nodes[2].keys })
    end
    client:pause()
    await_problem("timeout")
    client:kill()
    await_problem("no_responder")
    local _, output = owners(member, "rooms", tostring(keys.c[1]), "--json-key")
    assert.matches("^node   c\nstate  unknown\nnote   it is not running", output)
  end)

  it("asks all nodes at once, so that the frozen ones cost one timeout #slow", function()
    local CLIENTS, FROZEN = 19, 10
    local script = test.write("node.lua", [[
      node = require("holt").node { cluster = { members = 1 } }
      rooms = node:map("rooms")
      rooms:own(function(_, owner) owner:serve(function() return true end) end, { ttl = 600 })]])
    test.sim("many nodes", { script = script, nodes = 1, clients = CLIENTS, seeds = 1 }, function(s)
      s:ready()
      s:run(30)
      s:eval("n1", ("for key = 1, %d do assert(rooms:set(key, true) and rooms:call(key)) end"):format(KEYS))
      local function list()
        s:go("n1", "listed = nil listed = require('holt.api').perform(node, 'owner_list', { name = 'rooms' })")
        s:run(3)
        local totals = { nodes = 0, partitions = 0, keys = 0, silent = 0 }
        for _, share in ipairs(s:eval("n1", "listed.nodes")) do
          totals.nodes = totals.nodes + 1
          totals.partitions = totals.partitions + share.partitions
          totals.keys = totals.keys + (share.keys or 0)
          totals.silent = totals.silent + (share.problem and 1 or 0)
        end
        return totals
      end
      assert.same({ nodes = CLIENTS + 1, partitions = 256, keys = KEYS, silent = 0 }, list())
      for i = 1, FROZEN do
        s:pause("c" .. i)
      end
      assert.equal(FROZEN, list().silent)
    end)
  end)

  it("names the permission that is missing #slow", function()
    local folder = test.folder() .. "/keys"
    provide(folder, "m")
    local member = owning.start("m", { flags = { "--keys", folder .. "/m.keys" } })
    owning.share({ member })
    owning.fill(member, KEYS)
    local function as(name, ...)
      local words = { "keys", "issue", name, "--dir", folder, "--allow", "use >" }
      for _, rule in ipairs({ ... }) do
        table.move({ "--allow", rule }, 1, 2, #words + 1, words)
      end
      assert.equal(0, (test.holt(table.unpack(words)):wait()))
      return results_of(test.holt("owners", "rooms", "--connect", member:address(), "--keys", ("%s/%s.keys"):format(folder, name), TIMEOUT))
    end
    local code, _, complaint = as("reader", "read rooms")
    assert.equal(1, code)
    assert.matches("read 'holt.owners.rooms'", complaint, 1, true)
    local _, shares = as("viewer", "read rooms", "read holt.owners.rooms")
    assert.matches("m +256/256 +%- +%- .*'call _holt%.owners%.rooms%.%*'", shares)
    local _, all = as("caller", "read rooms", "read holt.owners.rooms", "call _holt.owners.rooms.*")
    assert.matches(("m +256/256 +%d +0$"):format(KEYS), all)
  end)
end)
