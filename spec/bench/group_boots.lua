-- What a group costs after many starts of devices, in processor time of the two members together.
-- Run: BOOTS=70000 HOLT_TEST_TIMEOUT=200 busted spec/bench/group_boots.lua (it needs the target bench_boots)
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 2 }, request_timeout = 100 }
  sales, totals, calls = assert(node:journal("sales", { codec = "json" })), node:map("totals"), 0
  function serve()
    sales:on("Sale", function(numbers, entries)
      assert(node:txn(function(t)
        t:set(totals, "all", (t:get(totals, "all") or 0) + #numbers)
        t:ack(entries)
      end))
      calls = calls + #numbers
    end, { group = "totals", batch = 1000 })
  end
  function sell()
    local before = totals:get("all")
    assert(sales:emit("Sale", 1))
    while totals:get("all") == before do holt.sleep(0.005) end
  end
  function watch_loop(last_call)
    local function used_ms()
      local file <close> = assert(io.open("/proc/thread-self/schedstat"))
      return file:read("n") / 1e6
    end
    longest = 0
    holt.go(function()
      while true do
        local before = used_ms()
        holt.sleep(0.001)
        longest = math.max(longest, used_ms() - before)
        if calls >= last_call then return end
      end
    end)
  end
]]

local function measure(boots)
  local members, helper = {}, test.executable:gsub("holt$", "bench/bench_boots")
  local first, second = ("%s/a%d"):format(test.folder(), boots), ("%s/b%d"):format(test.folder(), boots)
  assert(os.execute(("mkdir -p %s/journal && %s %s/journal %d && cp -r %s %s"):format(first, helper, first, boots, first, second)))
  members[1] = test.start { name = "a", script = SCRIPT, flags = { "--data", first } }
  members[2] = test.start { name = "b", script = SCRIPT, flags = { "--data", second } }
  local a, b = table.unpack(members)
  b:eval(("node:connect(%q)"):format(a:address()))
  a:wait_for("node:ready(0) and sales:stats().holders_in_step == 1")
  local function cost(what, times, f)
    local before = a:eval("return os.clock()") + b:eval("return os.clock()")
    for i = 1, times do f(i) end
    local used = a:eval("return os.clock()") + b:eval("return os.clock()") - before
    print(("%6d starts: %8.2f ms  %s"):format(boots, 1e3 * used / times, what))
  end
  local function print_longest(member)
    print(("%6d starts: %8.2f ms  the longest turn of the loop meanwhile"):format(boots, member:eval("return longest")))
  end
  cost("all entries so far", 1, function()
    a:eval(("watch_loop(%d) serve() while calls < %d do holt.sleep(0.1) end"):format(boots, boots))
    a:eval("holt.sleep(3) sales:off('Sale')")
  end)
  print_longest(a)
  cost("the first turn of a process", 1, function()
    b:eval("watch_loop(1) serve() sell() holt.sleep(3)")
  end)
  print_longest(b)
  cost("1,000 calls of log:stats()", 1, function() b:eval("for _ = 1, 1000 do sales:stats() end") end)
  cost("an entry within a turn", 300, function() b:eval("sell()") end)
  b:eval("holt.sleep(3)")
  cost("an entry with a turn of its own", 3, function() b:eval("sell() holt.sleep(2.5)") end)
  cost("an entry at the other member", 20, function(i)
    members[i % 2 + 1]:eval("sales:off('Sale')")
    members[(i + 1) % 2 + 1]:eval("serve() sell()")
  end)
  a:eval("sales:off('Sale')")
  b:eval("sales:off('Sale') holt.sleep(1)")
  cost("an entry without a group", 300, function() b:eval("assert(sales:emit('Sale', 1, { holders = 1 }))") end)
end

for _, boots in ipairs({ 100, tonumber(os.getenv("BOOTS")) or 70000 }) do
  it(("measures a group after %d starts"):format(boots), function()
    measure(boots)
  end)
end
