-- The option `batch` of a journal's handlers.
-- Tags: sample=3
local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = CLUSTER }
times, sizes, skipped, failures = node:map("times"), {}, {}, 0
function open(given)
  log = assert(node:journal("j", given or { codec = "json" }))
  log.events:on("error", function() failures = failures + 1 end)
  log.events:on("skipped", function(entry) skipped[#skipped + 1] = entry.payload end)
end
function write(from, to)
  local tasks = {}
  for n = from, to do tasks[#tasks + 1] = function() assert(log:emit("E", n, { key = "k" })) end end
  assert(holt.all(tasks))
end
function count(numbers, entries)
  sizes[#sizes + 1] = #numbers
  return node:txn(function(t)
    for _, n in ipairs(numbers) do t:set(times, n, (t:get(times, n) or 0) + 1) end
    t:ack(entries)
  end)
end
function serve(f, size, retries) log:on("E", f or count, { group = "g", batch = size or 10, retries = retries }) end
function wrong(last)
  local list = {}
  for n = 1, last do list[#list + 1] = times:get(n) ~= 1 and n or nil end
  return list
end
]]

local function simulate(given, scenario)
  local cluster = given.cluster or ("{ members = %d }"):format(given.nodes or 3)
  given.script = test.write("node.lua", SCRIPT:gsub("CLUSTER", cluster) .. (given.code or ""))
  given.seeds, given.code, given.cluster = given.seeds or 1, nil, nil
  test.sim("batch", given, function(s)
    s:ready()
    scenario(s, function(node, code)
      s:eval(node, code)
      s:run(8)
    end)
  end)
end

describe("a group with batches", function()
  it("takes the entries that are there, in order, and waits for no more", function()
    simulate({ nodes = 1 }, function(s, step)
      step("n1", "open() for n = 1, 25 do write(n, n) end")
      step("n1", [[got = {}
        serve(function(numbers, entries)
          for i, n in ipairs(numbers) do got[#got + 1] = entries[i].payload == n and n end
          return count(numbers, entries)
        end)]])
      step("n1", "write(26, 26)")
      assert.same({ 10, 10, 5, 1 }, s:eval("n1", "sizes"))
      assert.equal(26, s:eval("n1", "for i, n in ipairs(got) do assert(i == n) end return #got"))
    end)
  end)

  it("handles 500 entries a second at a member whose leader is 50 ms away #slow", function()
    simulate({}, function(s, step)
      local leader = s:eval("n1", "node:status().cluster.leader")
      local far = leader == "n1" and "n2" or "n1"
      for _, name in ipairs(s.nodes) do
        s:eval(name, "open()")
        if name ~= far then s:delay(0.05, far, name) end
      end
      step(far, "serve(nil, 500)")
      s:go(leader, "for i = 0, 59 do holt.go(write, 100 * i + 1, 100 * i + 100) holt.sleep(0.1) end")
      s:run(8)
      assert.equal(leader, s:eval(far, "node:status().cluster.leader"))
      assert.same({}, s:eval(far, "wrong(6000)"))
    end)
  end)

  it("counts each entry once under all faults, at members and a client #slow", function()
    simulate({ clients = 1, faults = { "all", every = 0.5 }, seeds = 4, code = "open() serve(nil, 7)" }, function(s)
      for round = 0, 59 do
        s:go(s:random(4), "for n = ..., ... + 4 do holt.go(log.emit, log, 'E', n) end", 5 * round + 1)
        s:run(0.2)
      end
      s:calm()
      s:run(40)
      local total = s:eval("n1", [[local total = 0
        for entry in log:read { filter = "E" } do
          total = total + assert(times:get(entry.payload) == 1 and 1, entry.payload)
        end
        return total]])
      assert.is_true(total > 50)
    end)
  end)

  it("counts each entry once at a client with limited rights #slow", function()
    local topology = test.write("topology.lua", [[return { base_port = 7001, authority = "keys", nodes = require("holt.topology").mesh {
      { name = "office", script = "node.lua" },
      { name = "till", script = "node.lua", client = true,
        allow = { "use chain", "share j", "write times", "write holt.places", "write lock:holt.group.j/g/E" } },
    } }]])
    test.write("node.lua", (SCRIPT:gsub("CLUSTER", [[{ name = "chain", members = 1 }]])))
    test.sim("batch", { topology = topology, seeds = 1 }, function(s)
      s:ready()
      s:eval("office", "open() write(1, 25)")
      s:eval("till", "open() serve()")
      s:run(8)
      s:eval("office", "write(26, 30)")
      s:run(8)
      assert.same({ {}, 0 }, s:eval("till", "{ wrong(30), failures }"))
    end)
  end)

  it("gets the rest again if a member that was killed has acknowledged a part of its batch", function()
    simulate({}, function(s, step)
      step("n1", "open() write(1, 20) serve(function(...) assert(count(...)) holt.sleep(1000) end, 4)")
      s:eval("n2", "open()")
      s:run(1)
      s:crash("n1")
      step("n2", "serve(function(...) count(...) end)")
      s:run(8)
      assert.same({ {}, { 10, 6, 10 }, 0 }, s:eval("n2", "{ wrong(20), sizes, failures }"))
    end)
  end)

  it("counts each entry once if its handler raises after the commit, as when an answer is lost", function()
    simulate({ nodes = 1 }, function(s, step)
      step("n1", "open() write(1, 20) serve(function(...) assert(count(...)) error('lost') end)")
      assert.same({}, s:eval("n1", "wrong(20)"))
    end)
  end)

  for how, fail in pairs({ raises = "error('bad')", ["returns an error"] = "return nil, 'bad'" }) do
    it("skips only the entry at which its handler " .. how, function()
      simulate({ nodes = 1 }, function(s, step)
        step("n1", ([[open() write(1, 20) alone = 0
          serve(function(numbers, entries)
            for _, n in ipairs(numbers) do
              if n == 7 then alone = alone + (#numbers == 1 and 1 or 0) %s end
            end
            return count(numbers, entries)
          end, 10, 2)]]):format(fail))
        assert.same({ { 7 }, { 7 }, 3 }, s:eval("n1", "{ wrong(20), skipped, alone }"))
      end)
    end)
  end

  it("halves a batch that is too large for a transaction, with one warning", function()
    simulate({ nodes = 1, cluster = "{ members = 1, max_entry_bytes = 65536 }" }, function(s, step)
      step("n1", [[open() write(1, 20)
        local texts = node:map("texts")
        serve(function(numbers, entries)
          assert(node:txn(function(t)
            for _, n in ipairs(numbers) do
              t:set(times, n, (t:get(times, n) or 0) + 1)
              t:set(texts, n, ("x"):rep(20000))
            end
            t:ack(entries)
          end))
        end)]])
      assert.same({ {}, 0 }, s:eval("n1", "{ wrong(20), failures }"))
      assert.equal(1, select(2, s:output("n1"):gsub("lower option 'batch'", "")))
    end)
  end)

  it("handles the entries that another member has passed as a gap", function()
    simulate({}, function(s, step)
      step("n1", "open({ codec = 'json', keep = { entries = 5 } }) serve()")
      step("n2", "open() write(1, 1)")
      step("n1", "log:off('E')")
      step("n2", "for n = 2, 41 do write(n, n) end")
      step("n1", "serve()")
      assert.equal(35, #s:eval("n1", "wrong(41)"))
      step("n1", "log:off('E')")
      step("n2", "write(42, 46) serve()")
      assert.same({ {}, { 10, 10, 10, 10 } }, s:eval("n2", "{ wrong(46), sizes }"))
      assert.is_nil(s:eval("n2", "node:map('holt.places'):get('j/g/E%-')"))
    end)
  end)

  it("refuses to acknowledge a single entry of a batch, or another list", function()
    simulate({ nodes = 1 }, function(s, step)
      step("n1", [[open() write(1, 2)
        serve(function(numbers, entries)
          single, copy = select(2, pcall(count, numbers, entries[2])), select(2, pcall(count, numbers, { entries[1] }))
        end)]])
      assert.matches("as a whole", s:eval("n1", "single"))
      assert.matches("'group' and 'batch'", s:eval("n1", "copy"))
      assert.matches("at most 1000", s:eval("n1", "select(2, pcall(serve, nil, 1001))"))
    end)
  end)
end)

for _, kind in ipairs({ "cursor", "group" }) do
  describe("a batch of a " .. kind, function()
    local OPEN = [[open { schema = ('syntax = "proto3"; message E { %s n = 1; }'):format(...) }]]
    local GATHER = ([[got = {}
      log:on("E", function(messages)
        local numbers = {}
        for i, message in ipairs(messages) do numbers[i] = message.n end
        assert(not is_bad or not is_bad(numbers), "bad")
        got[#got + 1] = numbers
      end, { %s = "g", batch = 4 })]]):format(kind)

    it("ends before an entry that cannot be decoded yet, and goes on without it once it is given up", function()
      simulate({ nodes = 2 }, function(s)
        s:eval("n1", OPEN, "int32")
        s:eval("n2", OPEN, "int64")
        s:eval("n2", "for _, n in ipairs { 1, 2, 1 << 40, 4, 5 } do assert(log:emit('E', { n = n })) end")
        s:run(1)
        s:eval("n1", GATHER)
        s:run(2)
        assert.same({ { 1, 2 } }, s:eval("n1", "got"))
        s:eval("n1", "log:skip(log:stats().stalls[1].position)")
        s:run(2)
        assert.same({ { 1, 2 }, { 4, 5 } }, s:eval("n1", "got"))
      end)
    end)

    it("comes again after a restart from the entry at which it has failed", function()
      simulate({ nodes = 1 }, function(s, step)
        s:eval("n1", OPEN, "int32")
        step("n1", "for n = 1, 6 do assert(log:emit('E', { n = n })) end function is_bad(n) return n[1] <= 3 and n[#n] >= 3 end")
        step("n1", GATHER)
        assert.same({ { 1, 2 } }, s:eval("n1", "got"))
        s:restart("n1")
        s:ready()
        s:eval("n1", OPEN, "int32")
        step("n1", GATHER)
        assert.same({ { 3, 4, 5, 6 } }, s:eval("n1", "got"))
      end)
    end)
  end)
end
