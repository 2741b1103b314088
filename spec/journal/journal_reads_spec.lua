-- Readers that catch up from pages that a worker reads. spec/cluster/sick_process_spec.lua has a disk that hangs.
-- Tags: sample=2
local test = require("holt.test")

-- Sale n has the key "shop-(n % 3)". After the restart in `start` no entry is in memory.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { handler_warning = 0 }
  log = assert(node:journal("sales", { codec = "json", keep = KEEP }))
  function write(first, last)
    local emits = {}
    for n = first, last do
      table.insert(emits, function() assert(log:emit("Sale", n, { key = "shop-" .. n % 3 })) end)
    end
    assert(holt.all(emits))
  end
  function collect(list) return function(n) table.insert(list, n) end end]]

local function start(count, keep)
  local script = SCRIPT:gsub("KEEP", keep or "nil")
  local node = test.start({ name = "a", listen = false, script = script, flags = { "--data", test.folder() .. "/data" } })
  node:eval(("write(1, %d) return true"):format(count))
  node:stop()
  node:restart()
  return node
end

local function range(first, last, step)
  local list = {}
  for n = first, last, step or 1 do
    table.insert(list, n)
  end
  return list
end

describe("a reader that catches up", function()
  it("lets other tasks run while it looks for a rare name #slow", function()
    local node = start(10000)
    local turns = node:eval([[
      assert(log:emit("Refund", 1))
      local turns, is_found = 0, false
      log:on("Refund", function() is_found = true end, { cursor = "new" })
      repeat
        holt.sleep(0)
        turns = turns + 1
      until is_found
      return turns
    ]])
    assert.is_true(turns > 1)
  end)

  it("gets each entry once and in order, from the disk and then from memory, also by key", function()
    local node = start(1000)
    node:eval([[
      all, keyed = {}, {}
      log:on("Sale", collect(all), { cursor = "all" })
      log:on("Sale", collect(keyed), { cursor = "keyed", key = "shop-1" })
      write(1001, 1500)
      return true
    ]])
    node:wait_for("#all >= 1500 and #keyed >= 500")
    assert.same({ range(1, 1500), range(1, 1500, 3) }, node:eval("{ all, keyed }"))
  end)

  it("gives each entry to one of two tasks that share it", function()
    local got = start(600):eval([[
      local reader, got = log:read { from = "start", follow = true, filter = "Sale" }, {}
      local function take_half() for _ = 1, 300 do table.insert(got, reader:next({ timeout = 0 }).payload) end end
      assert(holt.all { take_half, take_half })
      return got
    ]])
    assert.same(range(1, 600), got)
  end)

  it("answers where Lua cannot wait", function()
    assert.same({ 1, 1 }, start(1):eval([[
      local reader, got = log:read { from = "start", follow = true, filter = "Sale" }, nil
      string.gsub("x", "x", function()
        local entry = reader:next()
        got = { entry.payload, log:get(entry.hash).payload }
      end)
      return got
    ]]))
  end)

  it("reports what retention drops under it as gaps, and not as damage", function()
    local node = start(100, "{ entries = 200 }")
    node:eval([[
      handled, errors, skipped = {}, {}, {}
      log.events:on("error", function(err) table.insert(errors, err.message) end)
      log.events:on("gap", function(gap) table.insert(skipped, gap) end)
      log:on("Sale", function(n, entry)
        handled[entry.position], last = true, n
        if n == 1 then
          write(101, 3000)
          while log:stats().first < 1000 do holt.sleep(0.01) end
        end
      end, { cursor = "slow" })
      positions = {}
      log:on("Sale", function(_, entry) table.insert(positions, entry.position) end, { from = "start" })
      return true
    ]])
    node:wait_for("last == 3000")
    assert.same({ errors = {}, damaged = 0, gaps = true, unreported = 0 }, node:eval([[
      local unreported = 0
      for _, gap in ipairs(skipped) do
        for position = gap.from, gap.to do handled[position] = true end
      end
      for _, position in ipairs(positions) do unreported = unreported + (handled[position] and 0 or 1) end
      return { errors = errors, damaged = log:stats().damaged, gaps = #skipped > 0, unreported = unreported }
    ]]))
  end)

  it("leaves no read behind when its task is canceled", function()
    local SIZE, TASKS = 100000, 200
    local node = start(1)
    node:eval(("assert(log:emit('Photo', ('x'):rep(%d))) return true"):format(SIZE))
    node:stop()
    node:restart()
    local bytes = node:eval(([[
      local function bytes_read()
        local file <close> = assert(io.open("/proc/self/io"))
        return tonumber(file:read("a"):match("rchar: (%%d+)"))
      end
      local function read() return log:read { from = "start", follow = true, filter = "Photo" }:next() end
      collectgarbage("stop")
      local before, tasks = bytes_read(), {}
      for i = 1, %d do tasks[i] = holt.go(read) end
      holt.sleep(0)
      for _, task in ipairs(tasks) do task:cancel() end
      assert(read())
      return bytes_read() - before
    ]]):format(TASKS))
    assert.is_true(bytes < SIZE * TASKS / 2, bytes .. " bytes were read")
  end)

  it("goes on beside a compaction", function()
    local node = start(2000)
    node:eval([[got = {} log:on("Sale", collect(got), { cursor = "new" }) assert(log:compact()) return true]])
    node:wait_for("#got >= 2000")
    assert.same(range(1, 2000), node:eval("got"))
  end)

  it("ends when its handler is removed, or its journal or node closes, during a read", function()
    local node = start(2000)
    for _, ending in ipairs({ "log:off('Sale')", "log:close() log = assert(node:journal('sales'))" }) do
      assert.is_true(node:eval(([[
        local got = {}
        for _ = 1, 20 do log:on("Sale", collect(got), { from = "start" }) end
        holt.sleep(0)
        %s
        local count = #got
        collectgarbage()
        holt.sleep(0)
        return #got == count
      ]]):format(ending)), ending)
    end
    node:eval("holt.go(function() while true do log:on('Sale', print, { from = 'start', key = 'none' }) holt.sleep(0) end end) return true")
    assert.equal(0, node:stop())
  end)
end)

describe("a node with 255 journals", function()
  it("refuses another, says why, and goes on with those that it has #slow", function()
    local node = test.start({ name = "a", listen = false, script = "node = require('holt').node { handler_warning = 0 }" })
    node:eval("for i = 1, 255 do last = assert(node:journal('shop' .. i)) end return true")
    local err = node:eval("local _, err = node:journal('shop256') return { code = err.code, message = err.message }")
    assert.equal("buffer_full", err.code)
    assert.matches("at most 255 journals", err.message)
    assert.equal("fig", node:eval("last:get(last:emit('Sale', 'fig')).payload"))
  end)
end)
