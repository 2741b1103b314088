-- Three real nodes under load go through rolling restarts and reloads. The witness is a file to which all of them append.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local PATIENCE = 60

-- Leases outlast the spec: a job or lock that a node does not give back is missed, and a slow machine lets none expire.
local SCRIPT = [[
  local holt = require "holt"
  local witness = ...
  node = holt.node { cluster = { members = 3 }, drain_timeout = 30, request_timeout = 30 }
  jobs = node:queue("jobs", { visibility = 600 })
  local function note(...)
    local file <close> = assert(io.open(witness, "a"))
    file:write(table.concat({ ... }, " ") .. "\n")
  end
  holt.stash.runs = (holt.stash.runs or 0) + 1
  local run, count = ("%s/%s/%d"):format(node.name, node.boot, holt.stash.runs), 0

  holt.every(0.02, function()
    if not holt.stash.is_over and (jobs:size() or 0) < 20 then
      count = count + 1
      local id = run .. "/" .. count
      note("offered", id)
      note(jobs:put(id) and "accepted" or "unknown", id)
    end
  end)

  jobs:work({ workers = 2 }, function(id)
    note("begun", id)
    holt.sleep(0.03)
    local lock <close> = node:lock("turn", { wait = 60, ttl = 600 })
    if lock then
      note("locked", id, lock.fence)
      holt.sleep(0.005)
      note("unlocked", id)
    end
    note("done", id)
  end)

  holt.on_stop(function(reason) note("ends", reason) end)
]]

-- How often each word was noted about each job. A lock's lines must come in pairs, with fences that grow.
local function read(path)
  local counts, holder, last_fence = setmetatable({}, { __index = function() return {} end }), nil, 0
  for line in io.lines(path) do
    local word, id, fence = line:match("^(%S+) (%S+) ?(%d*)$")
    counts[word] = counts[word]
    counts[word][id] = (counts[word][id] or 0) + 1
    if word == "locked" then
      assert.is_nil(holder, id .. " has the lock of another job")
      assert.is_true(tonumber(fence) > last_fence, line)
      holder, last_fence = id, tonumber(fence)
    elseif word == "unlocked" then
      holder = nil
    end
  end
  return counts
end

-- Each round restarts all three nodes, one after the other, and reloads all three.
local function deploy(rounds)
  local witness, plans = test.write("witness", ""), require("holt.topology").mesh { "a", "b", "c" }
  for _, plan in ipairs(plans) do
    plan.options = { data = test.folder() .. "/" .. plan.name }
  end
  local nodes = test.up { script = test.write("node.lua", SCRIPT), nodes = plans, args = { witness } }
  local function wait_for_work(node)
    local file <close> = assert(io.open(witness))
    local from = file:seek("end")
    test.wait_until(node.name .. " puts a job that is begun", function()
      file:seek("set", from)
      return file:read("a"):find("begun " .. node.name .. "/", 1, true)
    end, PATIENCE)
  end

  for _ = 1, rounds do
    for i, node in ipairs(nodes) do
      node.process:kill("TERM")
      assert.equal(0, (node:wait(PATIENCE)), node:output())
      node:restart()
      local reload = nodes[i % 3 + 1]:holt("reload")
      assert.equal(0, (reload:wait(PATIENCE)), reload:output())
      wait_for_work(node)
    end
  end
  nodes:eval("holt.stash.is_over = true")
  nodes:wait_for("local counts = jobs:counts { linearizable = true } return counts.ready + counts.leased + counts.delayed == 0", PATIENCE)
  assert.same({ a = 0, b = 0, c = 0 }, nodes:stop())

  local counts = read(witness)
  assert.equal(6 * rounds + 3, counts.ends.stop + counts.ends.reload) -- each run of the script ends once
  assert.is_true(counts.ends.stop >= 3 * rounds + 3) -- a run that still drains after its reload ends with the next stop
  assert.same(counts.offered, counts.accepted)
  for _, word in ipairs { "begun", "locked", "done" } do
    assert.same(counts.accepted, counts[word], word)
  end
end

describe("rolling restarts and reloads lose no job, run none twice, and give no lock to two holders", function()
  it("in one round", function()
    deploy(1)
  end)

  it("in round after round #slow", function()
    deploy(seeds.sample_of(20, 3))
  end)
end)
