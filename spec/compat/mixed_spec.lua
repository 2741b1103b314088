-- Real nodes of the previous release and of this one in one graph and cluster, on narrow links, under faults that a seed draws.
-- HOLT_SEED is the first seed, and HOLT_SEEDS says how many run.
-- Tags: release
local core = require("holt.core")
local histories = require("spec.helper.histories")
local test = require("holt.test")
local releases = require("spec.helper.releases")

local SEED, SEEDS = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 1
local FAULTS = 3 -- in each seed

local SCRIPT = [[
  holt, workload = require "holt", dofile("spec/helper/workload.lua")
  node = holt.node { request_timeout = 3, cluster = { members = 3, election_timeout = 0.3, heartbeat = 0.03, snapshot_threshold = 500 } }
  sent, heard, missed, problems = 0, {}, {}, {}

  node:on("tick", function(n)
    local event = holt.event()
    local from = heard[event.origin]
    if not from or from.boot ~= event.boot then
      from = heard[event.boot] or { boot = event.boot, first = n, last = 0, count = 0, seen = {} }
      heard[event.origin], heard[event.boot] = from, from
    end
    if from.seen[n] or n < from.last and not event.late then
      problems[#problems + 1] = ("%d of %s came after %d"):format(n, event.origin, from.last)
    end
    from.seen[n], from.last = true, math.max(n, from.last)
    if n >= from.first then -- earlier ones are copies of some that the previous start has handled
      from.count = from.count + 1
    end
  end)
  node.events:on("gap", function(origin, count) missed[origin] = (missed[origin] or 0) + count end)

  function tick()
    sent = sent + 1
    assert(node:emit("tick", sent, ("x"):rep(500)))
    return sent
  end
  holt.go(function()
    while not is_over do
      tick()
      holt.sleep(0.02)
    end
  end)
]]

local function run(seed, OLD, NEW)
  math.randomseed(seed)
  local script, members, programs, files = test.write("member.lua", SCRIPT), {}, { OLD, NEW }, {}
  table.insert(programs, math.random(3), math.random(2) == 1 and OLD or NEW)

  local function work(member)
    files[#files + 1] = ("%s/calls%d"):format(test.folder(), #files + 1)
    member:eval(("work = workload.start { node = node, path = %q, origin = %d, clients = 8, pace = 0.05 } return true"):format(
      files[#files], #files))
  end

  for i, program in ipairs(programs) do
    test.executable = program
    members[i] = test.run(script, { connect = { members[1], members[2] }, options = { data = test.folder() .. "/n" .. i } })
  end
  members[1]:eval("assert(node:ready(20)) assert(workload.open_bank(node))", 30)
  for _, member in ipairs(members) do
    member:eval("assert(node:barrier(20))", 30)
    member:throttle(100000 << math.random(0, 3))
    work(member)
  end

  local faults = {
    function(member, i)
      member:kill()
      test.executable = programs[i]
      member:restart()
      work(member)
    end,
    function(member, _, seconds)
      member:cut(nil, { silent = math.random(2) == 1 })
      core.sleep(seconds)
      member:heal()
    end,
    function(member, i, seconds)
      member:cut(members[i % 3 + 1])
      core.sleep(seconds)
      member:heal()
    end,
    function(member, _, seconds)
      member:pause()
      core.sleep(seconds)
      member:resume()
    end,
  }
  for _ = 1, FAULTS do
    local i = math.random(3)
    faults[math.random(#faults)](members[i], i, math.random() * 0.8)
    core.sleep(math.random() * 0.4)
  end

  local group = test.group(members)
  group:eval("is_over, work.is_over = true, true return true")
  group:wait_for("work.running == 0 and node:barrier(1)", 30)
  for origin, last in pairs(group:eval("return tick()")) do
    for _, member in ipairs(members) do
      if member.name ~= origin then
        member:wait_for(("heard.%s and heard.%s.last == %d"):format(origin, origin, last))
        member:wait_for(("local h = heard.%s return h.count + (missed.%s or 0) > h.last - h.first"):format(origin, origin))
      end
    end
  end
  files[#files + 1] = test.folder() .. "/last"
  assert.same({}, (members[1]:eval(("return workload.finish(node, %q, 1000)"):format(files[#files]), 60)))
  local state = members[1]:eval("assert(node:barrier(20)) return workload.everything(node)", 30)
  for _, member in ipairs(members) do
    assert.same({ {}, {} }, { member:eval("return problems, work.recorder.problems") })
    assert.equal(state, member:eval("assert(node:barrier(20)) return workload.everything(node)", 30))
  end
  assert.is_true(histories.check(histories.gather(files)))
end

describe("nodes of two releases on narrow links", function()
  for seed = SEED, SEED + SEEDS - 1 do
    releases.previous("keep shared objects linearizable, and events once and in order, with seed " .. seed, function(OLD, NEW)
      run(seed, OLD, NEW)
    end)
  end
end)

describe("an imported event whose codec takes one value", function()
  local LISTENER = [[
    holt = require "holt"
    node = holt.node { codec = "raw" }
    node:on("door", function(value) got = { value, holt.event().imported } end)]]

  releases.previous("is handled and passed on by an older node", function(OLD, NEW)
    local a = test.start({ name = "a", program = NEW, script = LISTENER })
    local old = test.start({ name = "old", program = OLD, script = LISTENER, connect = { a } })
    local c = test.start({ name = "c", program = NEW, script = LISTENER, connect = { old } })
    old:wait_links(2)
    c:eval("assert(node:flush())")
    a:eval([[assert(node:flush())
      local broker = { publish = print, subscribe = function(_, _, f) deliver = f return { close = print } end }
      assert(node:bridge(broker, { import = "door", codec = "raw" }))
      deliver("open", { topic = "door" })]])
    assert.same({ "open", "open" }, { old:wait_for("got")[1], c:wait_for("got")[1] })
    assert.is_true(c:eval("got[2]"))
  end)
end)
