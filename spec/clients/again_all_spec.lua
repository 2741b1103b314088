-- Each file of spec/collections runs a second time through clients, or is named here.
local files = require("holt.file")

local LEFT_OUT = {
  carry = "it is about the folders and backups of members; client_verbs_spec.lua exports through a client",
  costs = "it counts at a member and at a client",
  cron = "it calculates times, and has no node",
  dispatch = "it starts its own clients beside the workers of members",
  fanout = "it starts a member and its clients itself",
  job_forms = "it reads the bytes in the log of a member",
  kept = "it is about the folders and backups of members; client_reads_spec.lua exports and imports its rows through a client",
  long_loops = "it is about the tasks of a member; a client waits for each read anyway",
  off = "it runs its listeners at a member and at a client",
  redis = "it is about the client of Redis, and has no cluster",
  remote_map_leader = "it is about the leader, which runs the store",
  schedule = "it needs a leader, or no cluster; client_waits_spec.lua and client_sim_waits_spec.lua run schedules at clients",
  schedule_times = "it is about the times of one node",
  serial_listeners = "it runs its listeners at a member and at a client",
  subscriptions = "it asks at a member and at a client",
  zone = "it calculates times, and has no node",
}

describe("the specs of shared objects", function()
  it("run through clients, or are left out for a reason", function()
    local runs, wrong = {}, {}
    for name in pairs(LEFT_OUT) do
      runs[name] = "is left out"
    end
    for _, file in ipairs(assert(files.list("spec/clients"))) do
      for name in (file:find("^again_") and assert(files.read("spec/clients/" .. file)) or ""):gmatch('\nagain%(_ENV, "([%w_]+)"') do
        wrong[name] = LEFT_OUT[name] and "runs again, and is left out too"
        runs[name] = "runs again"
      end
    end
    for _, file in ipairs(assert(files.list("spec/collections"))) do
      local name = file:match("^(.*)_spec%.lua$") or file
      wrong[name] = wrong[name] or not runs[name] and "needs a line in a file again_*_spec.lua, or in LEFT_OUT of this one" or nil
      runs[name] = nil
    end
    for name, how in pairs(runs) do
      wrong[name] = how .. ", but does not exist"
    end
    assert.same({}, wrong)
  end)
end)
