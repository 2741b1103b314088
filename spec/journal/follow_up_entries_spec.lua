-- The keys of jobs and runs whose transaction acknowledges entries, and the option `entry`.
local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = { members = 1 } }
log = assert(node:journal("j", { codec = "json" }))
mails, failures = node:queue("mails"), node:queue("failures")
mails:work(function(body, job) table.insert(keys, body .. " " .. job.unique_key) end)
flow = node:workflow("flow", { keep = 1 }, function(w)
  w:step("s", function(step) table.insert(keys, "run" .. w.id .. " " .. step.key) end)
end)

-- Of 8 entries, 4 cause two mails each, and 2 start a run.
function follow(t, n, opts)
  if n % 2 == 0 then
    t:put(mails, "to ada " .. n, opts)
    t:put(mails, "to bob " .. n, opts)
  end
  if n % 4 == 1 then
    t:start(flow, tostring(n), nil, opts)
  end
end

function handle(numbers, entries, is_named)
  return node:txn(function(t)
    for i, n in ipairs(numbers) do
      follow(t, n, is_named and { entry = entries[i] } or nil)
    end
    t:ack(entries)
  end)
end

-- Handle the journal from its start. Returns the keys, and the number of calls of the handler.
function replay(f, batch, group)
  local calls = 0
  keys = {}
  log:on("E", function(...) calls = calls + 1 return f(...) end, { group = group or "g", batch = batch })
  holt.sleep(2)
  log:off("E")
  holt.sleep(2)
  assert(log:drop_place("E", { group = group or "g" }))
  table.sort(keys)
  return keys, calls
end

function singly(n, entry)
  return node:txn(function(t) t:ack(entry) follow(t, n) end)
end
]]

local function simulate(scenario)
  test.sim("follow-ups", { script = test.write("node.lua", SCRIPT), nodes = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("n1", "for n = 1, 8 do assert(log:emit('E', n)) end")
    local function run(code)
      s:go("n1", "results = nil results = { " .. code .. " }")
      s:run(5)
      return table.unpack(s:eval("n1", "results"))
    end
    local keys = run("replay(singly)")
    assert.equal(10, #keys)
    scenario(s, run, keys)
  end)
end

local function count_warnings(s)
  return select(2, s:output("n1"):gsub("option entry = entries", ""))
end

describe("the follow-ups of entries", function()
  it("have keys that differ from each other, and from those of another group", function()
    simulate(function(_, run, keys)
      local seen = {}
      for _, line in ipairs(table.move(run("replay(singly, nil, 'other')"), 1, 10, 11, keys)) do
        assert.is_nil(seen[line:sub(-32)])
        seen[line:sub(-32)] = true
      end
    end)
  end)

  it("have the same keys in batches of any size that name their entries", function()
    simulate(function(s, run, keys)
      local handler = "function(numbers, entries) return handle(numbers, entries, true) end"
      assert.same({ keys, 1 }, { run(("replay(%s, 8)"):format(handler)) })
      assert.same({ keys, 3 }, { run(("replay(%s, 3)"):format(handler)) })
      assert.equal(0, count_warnings(s))
    end)
  end)

  for reaction, handler in pairs {
    ["returns"] = "handle",
    ["raises"] = "function(...) assert(handle(...)) end",
    ["ignores"] = "function(...) handle(...) end",
    ["acknowledges in another transaction after"] = [[function(numbers, entries)
      if not handle(numbers, entries) then node:txn(function(t) t:ack(entries) end) end
    end]],
  } do
    it("halve a batch that names no entry, with one warning, if the handler " .. reaction .. " the error", function()
      simulate(function(s, run, keys)
        assert.same({ keys, 15 }, { run(("replay(%s, 8)"):format(handler)) })
        assert.equal(1, count_warnings(s))
      end)
    end)
  end

  it("halve a batch in which only a run names no entry", function()
    simulate(function(_, run, keys)
      run("rawset(_G, 'follow', function(t, n) return n == 1 and t:start(flow, '1') end)")
      assert.same({ { keys[1] }, 7 }, { run("replay(handle, 8)") })
    end)
  end)

  it("leave a batch whole if they have an id or a key_seed", function()
    simulate(function(s, run)
      run([[rawset(_G, 'follow', function(t, n)
        t:put(mails, "mail", { id = "m" .. n })
        t:start(flow, tostring(n), nil, { key_seed = "r" .. n })
      end)]])
      local keys, calls = run("replay(handle, 8)")
      assert.same({ 16, 1, 0 }, { #keys, calls, count_warnings(s) })
    end)
  end)

  it("refuse an entry that the transaction does not acknowledge, and write nothing", function()
    simulate(function(s, run)
      s:eval("n1", [[
        problems = {}
        function misuse(_, entry)
          for i, body in ipairs {
            function(t) t:put(failures, 1, { entry = entry }) end,
            function(t) t:put(failures, 1, { entry = {} }) t:ack(entry) end,
            function(t) t:start(flow, "r", nil, { entry = entry }) end,
            function(t) t:signal(flow, "r", "go", nil, { entry = {} }) end,
          } do
            problems[i] = select(2, pcall(node.txn, node, body)):match("t:%a+: option 'entry'")
          end
        end]])
      assert.same({}, (run("replay(misuse)")))
      assert.same({ "t:put: option 'entry'", "t:put: option 'entry'", "t:start: option 'entry'", "t:signal: option 'entry'" },
        s:eval("n1", "problems"))
      assert.equal(0, s:eval("n1", "failures:size()"))
    end)
  end)
end)
