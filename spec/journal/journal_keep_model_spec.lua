-- A model of retention for 1 to 50 holders under restarts, reloads, wrong clocks, cuts and replaced disks.
--
-- The model knows when each sale was emitted, and which sales each disk has had. A holder may drop a sale only from the front, and
-- only while its limit is exceeded. At the end the limits hold, no sale was missed in silence, and nobody writes any more.
-- HOLT_SEED is the first seed, and HOLT_SEEDS says how many run for each size and limit.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local YEAR = 365 * 86400
local STEPS = { [1] = 30, [2] = 30, [5] = 30, [15] = 14, [50] = 7 } -- by the number of holders
local ENTRIES, BYTES, TIME = 10, 40000, 20
local PAYLOAD, METADATA_MAX = 4000, 5120 -- bytes

local SCRIPT = [[
  node = require("holt").node {}
  log = assert(node:journal("sales", { codec = "json", keep = { %s } }))
  log.events:on("truncated", function() print "truncated" end)
  function sales()
    local ids = {}
    for entry in log:read { filter = "Sale" } do table.insert(ids, entry.payload.id) end
    return ids
  end
  log:on("Sale", function(sale) print(("got %%d."):format(sale.id)) end, { cursor = "audit", from = "start" })
  log.events:on("gap", function() print "gap" end)
]]

-- A holder that has dropped a sale keeps at least `least`, and the sale had at least that `age`. At rest it keeps at most `most`.
local LIMITS = {
  { keep = "entries = " .. ENTRIES, least = ENTRIES, most = ENTRIES * 9 // 8, age = 0 },
  { keep = "bytes = " .. BYTES, least = BYTES // (PAYLOAD + METADATA_MAX), most = BYTES * 9 // 8 // PAYLOAD, age = 0 },
  { keep = "time = " .. TIME, least = 0, most = 0, age = TIME },
}

local CHANGES = {
  function(s, name) s:restart(name) end,
  function(s, name) s:reload(name) end,
  function(s, name) s:set_clock(name, s:random(0, 100) * YEAR) end,
  function(s, name) s:skew(name, 0) end,
  function(s, name) s:cut(name) end,
  function(s) s:heal() end,
  function(s, name)
    s:crash(name)
    s:run(s:random(0, 5))
    s:set_clock(name, s:random(0, 1) * s:random(1, 100) * YEAR)
    s:restart(name)
  end,
  function(s, name, model)
    s:replace(name)
    model.had[name] = {}
    for _, sale in ipairs(model.sales) do
      sale.may_be_lost = sale.may_be_lost or sale.node == name
    end
  end,
}

local function sell(s, name, model)
  for _ = 1, s:random(1, 4) do
    table.insert(model.sales, { node = name, time = s:now() })
    assert(s:eval(name, "local id, size = ... return log:emit('Sale', { id = id, text = ('x'):rep(size) })", #model.sales, PAYLOAD))
    table.insert(model.had[name], #model.sales)
  end
end

local function judge(s, name, model, limit)
  local ids, is_kept, has_older = assert(s:eval(name, "return sales()")), {}, false
  for _, id in ipairs(ids) do
    is_kept[id] = true
  end
  for _, id in ipairs(model.had[name]) do
    if not is_kept[id] then
      assert(not has_older, ("%s dropped sale %d before an older one"):format(name, id))
      assert(#ids >= limit.least, ("%s keeps only %d"):format(name, #ids))
      assert(s:now() - model.sales[id].time >= limit.age, ("%s dropped sale %d too early"):format(name, id))
    end
    has_older = has_older or is_kept[id]
  end
  model.had[name] = ids
end

local function judge_silence(s, name, model)
  local output = s:output(name)
  if output:find("truncated") or output:find("gap") then
    return
  end
  for id, sale in ipairs(model.sales) do
    assert(sale.may_be_lost or output:find(("got %d."):format(id), 1, true), ("%s missed sale %d in silence"):format(name, id))
  end
end

local function scenario(s, limit)
  local model = { sales = {}, had = {} }
  for _, name in ipairs(s.nodes) do
    model.had[name] = {}
  end
  s:ready()
  for _ = 1, STEPS[#s.nodes] do
    sell(s, s.nodes[s:random(#s.nodes)], model)
    CHANGES[s:random(#CHANGES)](s, s.nodes[s:random(#s.nodes)], model)
    s:run(0.5 + s:random() * 2)
    for _, name in ipairs(s.nodes) do
      judge(s, name, model, limit)
    end
  end
  s:heal()
  s:run(80)
  local ends = s:each("return log:stats().next")
  s:run(TIME + 5)
  assert.same(ends, s:each("return log:stats().next"))
  for _, name in ipairs(s.nodes) do
    judge(s, name, model, limit)
    judge_silence(s, name, model)
    local count = #model.had[name]
    assert(count <= limit.most, ("%s keeps %d"):format(name, count))
    assert.equal(#s.nodes == 1 and count or 0, s:eval(name, "return log:stats().unshared"), name)
  end
end

-- A few holders are all linked. Many form a tree.
local function holders(count, script)
  if count <= 5 then
    return count
  end
  local nodes = {}
  for i = 1, count do
    nodes[i] = { name = "n" .. i, script = script, connect = i > 1 and { "n" .. (i + 5) // 7 } or {} }
  end
  return nodes
end

describe("retention under changes", function()
  for _, count in ipairs(seeds.sample_of({ 1, 2, 5, 15, 50 }, { 1, 2, 5, 15 })) do
    for _, limit in ipairs(LIMITS) do
      it(("follows the model with %d holders and %s%s"):format(count, limit.keep, count > 1 and " #slow" or ""), function()
        local script = test.write("holder.lua", SCRIPT:format(limit.keep))
        test.sim("retention", { script = script, nodes = holders(count, script), seed = seeds.first, seeds = seeds.count(1) }, function(s)
          scenario(s, limit)
        end)
      end)
    end
  end
end)
