-- Who writes two histories, and who does not though it looks like it: journals on real processes.
local nodes = require("holt.test")

local SCRIPT = [[
holt = require "holt"
node = holt.node {}
log = assert(node:journal("shop", { codec = "raw", authors = AUTHORS }))
forked = {}
log.events:on("forked", function(author, sequence, proof) forked[#forked + 1] = { author, sequence, table.concat(proof, " ") } end)
log.events:on("refused", function() end)
-- Hashes of all entries but those of the nodes themselves, sorted; and the heads.
function all()
  local list, heads = {}, {}
  for entry in log:read() do
    if entry.name ~= "EventPeer" then list[#list + 1] = entry.hash end
  end
  table.sort(list)
  for _, head in ipairs(log:heads()) do heads[#heads + 1] = head.hash end
  return { table.concat(list, " "), table.concat(heads, " ") }
end
function count() return select(2, all()[1]:gsub("%x+", "")) end
]]

-- Two histories of one author, each told to one of two holders (spec/unit/journal/liar.h). The author.
local function fork_between(a, b)
  local path = nodes.executable:gsub("holt$", "unit/test_journal_sim")
  local pipe <close> = assert(io.popen(("timeout -k 2 30 %s --fork %s %s"):format(path, a:address(), b:address())))
  return pipe:read("l")
end

-- Until all have the same entries and heads. Each of them may still lack something, so none is the measure of the others.
local function wait_in_step(holders)
  nodes.wait_until("all holders have the same entries and heads", function()
    local first
    for _, holder in ipairs(holders) do
      local its = holder:eval("return table.concat(all(), '/')")
      first = first or its
      if its ~= first then
        return false
      end
    end
    return true
  end)
end

describe("a journal", function()
  local function start(name, given, authors)
    given.name, given.script = name, ("AUTHORS = %s\n"):format(authors or "nil") .. SCRIPT
    given.flags = given.flags or { "--data", nodes.folder() .. "/" .. name }
    return nodes.start(given)
  end

  it("lets t:ack accept one entry for each sequence of a forked author, also in a later turn #slow", function()
    local a = nodes.start({ name = "a", script = (SCRIPT:gsub("holt.node {}", "holt.node { cluster = { members = 1 } }")) })
    local b = start("b", {})
    local author = fork_between(a, b)
    a:wait_for("count() > 0")
    b:wait_for("count() > 0")
    a:eval(("node:connect(%q)"):format(b:address()))
    wait_in_step({ a, b })
    a:eval(([[
      counts, entries = node:map("counts"), {}
      for entry in log:read() do
        if entry.author == %q then table.insert(entries, entry) end
      end
      function take_turn()
        calls = 0
        log:off(entries[1].name)
        local lock <close> = assert(node:lock("holt.group.shop/g/" .. entries[1].name, { wait = 30 }))
        for _, entry in ipairs(entries) do -- A crash before the save leaves the place like this.
          node:map("holt.places"):remove("shop/g/" .. entry.name .. "%%!" .. entry.hash, { fence = lock.fence })
        end
        log:on(entries[1].name, function(_, entry)
          local ok, err = node:txn(function(t)
            t:set(counts, entry.sequence, (t:get(counts, entry.sequence) or 0) + 1)
            t:ack(entry)
          end)
          assert(ok or err.code == "exists")
          calls = calls + 1
        end, { group = "g" })
      end
    ]]):format(author))
    for _ = 1, 2 do
      a:eval("take_turn()")
      a:wait_for("calls >= #entries")
      a:eval("for _, entry in ipairs(entries) do assert(counts:get(entry.sequence) == 1) end")
      assert.is_true(a:eval("return counts:size() < #entries"))
    end
    assert.matches("its author has forked", a:output())
  end)

  -- Two members that have both histories. The third result has the name of each entry of the forked author.
  local function forked_members()
    local script = SCRIPT:gsub("holt.node {}", "holt.node { cluster = { members = 2 } }") .. [[
      calls = 0
      function serve(name)
        log:on(name, function(payload)
          if payload == node.name then is_drained = true else calls = calls + 1 end
        end, { group = "g" })
        assert(log:emit(name, node.name))
      end
    ]]
    local a = nodes.start({ name = "a", script = script })
    local b = nodes.start({ name = "b", script = script })
    local author = fork_between(a, b)
    b:eval(("node:connect(%q)"):format(a:address()))
    a:wait_for("#forked > 0 and node:ready(0)")
    wait_in_step({ a, b })
    local names = a:eval(([[local names = {}
      for entry in log:read() do
        if entry.author == %q then table.insert(names, entry.name) end
      end
      return names]]):format(author))
    return a, b, names
  end

  it("gives a group with batches each entry of a forked author alone, and lets t:ack accept one for each sequence #slow", function()
    local a, _, names = forked_members()
    a:eval(([[counts = node:map("counts")
      log:on(%q, function(_, entries)
        assert(#entries == 1)
        calls = calls + 1
        assert(node:txn(function(t)
          t:set(counts, entries[1].sequence, (t:get(counts, entries[1].sequence) or 0) + 1)
          t:ack(entries)
        end))
      end, { group = "g", batch = 10 })]]):format(names[1]))
    a:wait_for(("calls == %d"):format(#names))
    a:eval("for _, count in counts:pairs() do assert(count == 1) end")
    assert.is_true(a:eval("return counts:size()") < #names)
  end)

  -- The number of entries that a member handles before one that it writes now.
  local function take_over(member, name)
    member:eval(("serve(%q)"):format(name))
    member:wait_for("is_drained")
    return member:eval(("log:off(%q) return calls"):format(name))
  end

  it("repeats no entry of a forked author when a group is handed over #slow", function()
    local a, b, names = forked_members()
    assert.equal(#names, take_over(a, names[1]))
    assert.equal(0, take_over(b, names[1]))
    b:wait_for(("log:drop_place(%q, { group = 'g' })"):format(names[1]))
    assert.equal(0, b:eval("node:map('holt.places'):size()"))
  end)

  it("warns when a group has no room to remember the entries of a forked author #slow", function()
    local a, b, names = forked_members()
    a:eval(([[for batch = 0, 99 do
      local keys = {}
      for n = 1, 100 do keys[%q .. 100 * batch + n] = true end
      assert(node:map("holt.places"):set_all(keys))
    end]]):format("shop/g/" .. names[1] .. "%!"))
    assert.equal(#names, take_over(a, names[1]))
    assert.equal(#names, take_over(b, names[1]))
    b:wait_output("remembers only 10000 entries of forked authors")
  end)

  it("gives a group the entries of both histories #slow", function()
    local a = nodes.start({ name = "a", script = (SCRIPT:gsub("holt.node {}", "holt.node { cluster = { members = 1 } }")) })
    local b = start("b", {})
    fork_between(a, b)
    a:wait_for("count() > 0")
    a:eval([[
      seen, names = {}, {}
      for entry in log:read() do names[entry.name] = true end
      for name in pairs(names) do log:on(name, function(_, entry) seen[entry.hash] = true end, { group = "g" }) end
      function has_all()
        for entry in log:read() do
          if entry.node == "liar" and not seen[entry.hash] then return false end
        end
        return true
      end
    ]])
    a:wait_for("has_all()")
    b:eval(("node:connect(%q)"):format(a:address()))
    a:wait_for("#forked > 0 and has_all()")
    a:wait_output("handled before the fork was known come once more")
  end)

  it("keeps both histories of who wrote two, and every holder tells it with the proof", function()
    local a, b = start("a", {}), start("b", {})
    local c = start("c", { connect = { b }, listen = "127.0.0.1:0" })
    local author = fork_between(a, b)
    assert.matches("^%x+$", author)
    c:wait_for("count() > 0")
    for _, holder in ipairs { a, b, c } do -- nobody can know yet
      assert.same({}, holder:eval("return forked"))
    end
    b:eval(("node:connect(%q)"):format(a:address()))
    for _, holder in ipairs { a, b, c } do
      holder:wait_for("#forked > 0")
    end
    wait_in_step { a, b, c }
    assert.is_true(a:eval("return count()") >= 2)
    local told = a:eval("return forked")
    assert.same(1, #told)
    assert.same({ author, 2 }, { told[1][1], told[1][2] })
    for _, holder in ipairs { a, b, c } do
      assert.same(told, holder:eval("return forked"))
      assert.is_true(holder:eval("return (log:verify())"))
      assert.same(0, holder:eval("return log:stats().refused"))
    end
    local function check_proof(holder) -- two entries of that author and number
      for hash in told[1][3]:gmatch("%x+") do
        assert.same({ hash, author, 2, "liar" },
          holder:eval(("local e = assert(log:get(%q)) return { e.hash, e.author, e.sequence, e.node }"):format(hash)))
      end
      local head = holder:eval(([[for _, head in ipairs(log:heads()) do
        if head.author == %q then return { head.forked, head.proof.sequence, table.concat(head.proof, " ") } end
      end]]):format(author))
      assert.same({ true, 2, told[1][3] }, head)
    end
    check_proof(b)
    c:stop()
    c:restart() -- not told again, but known
    assert.same({}, c:eval("return forked"))
    check_proof(c)
    -- who does not take the author's entries hears nothing of it
    local holders = ("{ %q, %q }"):format(a:eval("return log.id"), b:eval("return log.id"))
    local d = start("d", { connect = { a }, listen = false }, holders)
    a:eval("assert(log:emit('A', 'x', { holders = 2, timeout = 600 }))")
    d:wait_for("count() == 1")
    assert.same({}, d:eval("return forked"))
  end)

  it("is written on by two copies of a folder without a fork", function()
    local a, b = start("a", {}), start("b", {})
    local folder = nodes.folder() .. "/x"
    local x = start("x", { connect = { a }, listen = false })
    local id = x:eval("for i = 1, 3 do assert(log:emit('A', 'together ' .. i, { holders = 1, timeout = 600 })) end return log.id")
    x:stop()
    assert(os.execute(("cp -r %s %s.copy"):format(folder, folder)))
    x = start("x", { connect = { a }, listen = false })
    local copy = start("x", { connect = { b }, listen = false, control = "copy", flags = { "--data", folder .. ".copy" } })
    assert.same(id, copy:eval("return log.id"))
    for _, one in ipairs { x, copy } do
      one:eval("for i = 1, 5 do assert(log:emit('A', 'apart ' .. i, { holders = 1, timeout = 600 })) end")
    end
    b:eval(("node:connect(%q)"):format(a:address()))
    local everybody = { a, b, x, copy }
    for _, holder in ipairs(everybody) do
      holder:wait_for("count() == 13")
    end
    wait_in_step(everybody)
    for _, holder in ipairs(everybody) do
      assert.same({}, holder:eval("return forked"))
      assert.same(0, holder:eval("return log:stats().forks"))
      assert.is_true(holder:eval("return (log:verify())"))
    end
    assert.same(3, a:eval(([[local n = 0
      for _, head in ipairs(log:heads()) do n = n + (head.holder == %q and 1 or 0) end return n]]):format(id)))
  end)
end)
