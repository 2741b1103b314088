-- After a delete and `holt member scrub`, no file of a member and no new backup has the deleted data.
local test = require("holt.test")

local ADDRESS, KEPT = "17 Privet Drive, Little Whinging", "221B Baker Street"
local MEMBER = [[
  holt = require "holt"
  node = holt.node { request_timeout = 30, cluster = { members = 3, snapshot_threshold = 40 } }
  customers, mail = node:map("customers"), node:queue("mail", { keep = 3600 })
]]
local CLIENT = 'node = require("holt").node { cluster = { client = true } }'

local function folder_of(name)
  return test.folder() .. "/" .. name
end

local function start(name, others, given)
  given = given or {}
  given.name, given.script, given.connect, given.flags = name, MEMBER, others, { "--data", folder_of(name) }
  return test.start(given)
end

local function start_three(third)
  local n1 = start("n1")
  local n2 = start("n2", { n1 })
  local n3 = start("n3", { n1, n2 }, third)
  test.group({ n1, n2, n3 }):eval("assert(node:ready(30))")
  return n1, n2, n3
end

-- The files at or below these paths that hold the text.
local function files_with(text, ...)
  local grep = test.program { "grep", "-rlaF", text, ... }
  assert(grep:wait() <= 1, grep:output())
  return grep:output("stdout")
end

local function run(node, code)
  return node:eval(("local ADDRESS, KEPT = %q, %q\n%s"):format(ADDRESS, KEPT, code))
end

-- Two snapshots and the log get the address.
local function write_customers(node)
  run(node, [[
    assert(customers:set("harry", ADDRESS) and customers:set("sherlock", KEPT))
    for i = 1, 100 do assert(customers:set("visits", i)) end
    assert(customers:set("harry", { street = ADDRESS }))
  ]])
end

local function scrub(node, ...)
  local verb = node:holt("member", "scrub", ...)
  return verb:wait(70), verb:output()
end

local function await_scrub(node)
  test.wait_until(node.name .. " has scrubbed", function()
    local note <close> = io.open(folder_of(node.name) .. "/scrubbed")
    return note ~= nil
  end)
end

local function backup(node, name)
  assert.equal(0, node:holt("backup", folder_of(name)):wait())
  return folder_of(name)
end

local function assert_erased(...)
  for _, node in ipairs({ ... }) do
    assert.equal("", files_with(ADDRESS, folder_of(node.name)))
    assert.not_equal("", files_with(KEPT, folder_of(node.name)))
  end
end

describe("holt member scrub", function()
  it("erases an entry, purged jobs, and the answers that idle sessions keep #slow", function()
    local n1, n2, n3 = start_three()
    local client = test.start { name = "c", script = CLIENT, connect = { n1 }, listen = false }
    write_customers(n1)
    run(n1, [[
      assert(mail:put(ADDRESS) and mail:reserve():ack({ result = ADDRESS }))
      for _ = 1, 600 do holt.go(function() assert(mail:put(ADDRESS, { reply = "replies" })) end) end
    ]])
    n1:wait_for("mail:size() == 600")
    run(n3, "assert(mail:reserve().body == ADDRESS)")
    run(client, 'assert(select(2, node:map("customers"):remove("harry")))')
    run(n1, "assert(mail:clear())")
    assert.not_equal("", files_with(ADDRESS, folder_of("n1")))
    assert.not_equal("", files_with(ADDRESS, backup(n1, "old.backup")))

    local code, output = scrub(n2)
    assert.equal(0, code, output)
    assert.equal("scrubbed: n1, n2, n3", output)
    assert_erased(n1, n2, n3)
    assert.equal("", files_with(ADDRESS, backup(n3, "new.backup")))
    assert.not_equal("", files_with(KEPT, folder_of("new.backup")))

    local all = test.group { n1, n2, n3 }
    all:kill()
    all:restart()
    all:wait_for(("customers:get('sherlock') == %q"):format(KEPT))
    assert_erased(n1, n2, n3)
  end)

  it("erases a deleted run, with its child, its signal and the result of its job #slow", function()
    local n1, n2, n3 = start_three()
    run(n2, [[
      local label = node:workflow("label", function(w, to) return w:step("print", function() return to end) end)
      invoice = node:workflow("invoice", { archive = "archive" }, function(w, to)
        w:join(w:start("label", label, to))
        return { w:job("mail", mail, to), w:wait("moved") }
      end)
      mail:work(function(to) return to end)
      for id, to in pairs { harry = ADDRESS, sherlock = KEPT } do
        assert(invoice:start(id, to, { tenant = id }) and invoice:signal(id, "moved", to))
        assert(invoice:result(id, { wait = 30 }))
      end
    ]])
    assert.not_equal("", files_with(ADDRESS, backup(n1, "old.backup")))
    assert.is_true(n2:eval([[invoice:delete("harry")]]))
    assert.equal(0, (scrub(n3)))
    assert_erased(n1, n2, n3)
    assert.equal("", files_with(ADDRESS, backup(n1, "new.backup")))
  end)

  it("names a member that is away, which scrubs when it returns", function()
    local n1, n2, n3 = start_three()
    write_customers(n3)
    n3:kill()
    run(n1, 'assert(customers:remove("harry"))')
    local code, output = scrub(n1, "--timeout", "2")
    assert.equal(4, code, output)
    assert.matches("n3 is not connected", output)
    await_scrub(n1)
    await_scrub(n2)
    assert.not_equal("", files_with(ADDRESS, folder_of("n3")))
    n3:restart()
    await_scrub(n3)
    assert_erased(n1, n2, n3)
  end)

  it("removes the files of a former id, and no file of the operator #slow", function()
    local n1, n2, n3 = start_three()
    write_customers(n3)
    n3:stop()
    assert.equal(0, test.program({ "sh", "-c", 'cd "$0" && truncate -s 9 snapshot-* && echo mine > log-notes', folder_of("n3") }):wait())
    n3:restart()
    n3:wait_for("node:ready(1) and #node:members() == 3 and customers:get('visits') == 100")
    run(n1, 'assert(customers:remove("harry"))')
    assert.equal(0, (scrub(n3)))
    assert_erased(n1, n2, n3)
    assert.matches("log%-notes", files_with("mine", folder_of("n3")))
  end)
end)

describe("node:scrub in a simulation", function()
  local SCRUB = "local names, err = node:scrub({ timeout = ... }) return names and #names or err.message"

  local function simulate(given, f)
    given.script, given.seeds = test.write("member.lua", MEMBER), given.seeds or 1
    test.sim("three members", given, f)
  end

  it("names a member whose disk hangs, and succeeds once it has healed", function()
    simulate({}, function(s)
      s:ready()
      s:hang_disk("n3")
      s:run(30)
      assert.matches("^scrub: n3 is stalled %(.*disk[^,]*;", s:eval("n1", SCRUB, 9))
      s:heal_disk("n3")
      assert.equal(3, s:eval("n1", SCRUB, 9))
    end)
  end)

  it("succeeds without data folders, and is refused at a client", function()
    simulate({ data = false, clients = 1 }, function(s)
      s:ready()
      assert.equal(3, s:eval("n1", SCRUB, 9))
      assert.equal("unsupported", s:eval("c1", "select(2, node:scrub()).code"))
    end)
  end)

  it("loses no write under faults, and leaves all members with the same state #slow", function()
    simulate({ faults = "all", changes = { "members", "disk" }, seeds = 6 }, function(s)
      s:history("customers")
      for round = 1, 60 do
        local name = s.nodes[s:random(1, #s.nodes)]
        if s:state(name) == "running" then
          s:go(name, "customers:set(... % 3, ...) customers:get(... % 2, { linearizable = true }) node:scrub({ timeout = 1 })", round)
        end
        s:run(0.5)
      end
      s:calm()
      s:run(30)
      assert.equal(#s.nodes, s:eval(s.nodes[1], SCRUB, 9))
      local hash = s:eval(s.nodes[1], "node:status().cluster.state_hash")
      assert.equal(#s.nodes, s:count("node:status().cluster.state_hash == ...", hash))
    end)
  end)
end)
