-- Each file about shared objects runs a second time through clients, or is named here.
local files = require("holt.file")

local SUBJECTS = { "emitter", "lock", "map", "objects", "queue", "schedule", "txn" }

local HAS_CLIENTS = "it is about clients already"
local HAS_NODES = "it starts nodes of its own"

local LEFT_OUT = {
  ["emitter/absent_subscribers"] = HAS_CLIENTS,
  ["emitter/cached_subscribers"] = HAS_CLIENTS,
  ["emitter/client_emitters"] = HAS_CLIENTS,
  ["emitter/client_fanout"] = HAS_CLIENTS,
  ["emitter/client_notify"] = HAS_CLIENTS,
  ["emitter/emitter_order"] = HAS_CLIENTS,
  ["emitter/emitter_slips"] = HAS_NODES,
  ["emitter/endings"] = HAS_NODES,
  ["emitter/fanout"] = "it starts a member and its clients itself",
  ["emitter/late_events"] = HAS_CLIENTS,
  ["emitter/missed_events"] = HAS_CLIENTS,
  ["emitter/restored_subscribers"] = HAS_CLIENTS,
  ["emitter/returning_subscribers"] = HAS_CLIENTS,
  ["emitter/silent_subscribers"] = HAS_CLIENTS,
  ["emitter/subscriptions"] = "it asks at a member and at a client",
  ["lock/lock_destroy"] = HAS_NODES,
  ["lock/lock_waiters"] = HAS_NODES,
  ["map/client_remote_map"] = HAS_CLIENTS,
  ["map/leases"] = "it writes at a member and at a client",
  ["map/leases_under_strain"] = HAS_CLIENTS,
  ["map/remote_map_leader"] = "it is about the leader, which runs the store",
  ["map/update_expiry"] = HAS_CLIENTS,
  ["map/update_turns"] = HAS_CLIENTS,
  ["map/write_options"] = "it is about the path that a write takes before it is sent",
  ["objects/c_costs"] = HAS_NODES,
  ["objects/carry"] = "it is about the folders and backups of members; client_verbs_spec.lua exports through a client",
  ["objects/costs"] = "it counts at a member and at a client",
  ["objects/failed_reads"] = HAS_CLIENTS,
  ["objects/kept"] = "it is about the folders and backups of members; client_reads_spec.lua exports and imports its rows through a client",
  ["objects/listener_order"] = "it runs its listeners at a member and at a client",
  ["objects/listener_replay"] = "it is about the start of a member",
  ["objects/long_loops"] = "it is about the tasks of a member; a client waits for each read anyway",
  ["objects/off"] = "it runs its listeners at a member and at a client",
  ["objects/serial_listeners"] = "it runs its listeners at a member and at a client",
  ["queue/bounded_queues"] = HAS_CLIENTS,
  ["queue/counts_moment"] = HAS_CLIENTS,
  ["queue/unknown_pops"] = HAS_CLIENTS,
  ["queue/deleted_options"] = HAS_CLIENTS,
  ["queue/dispatch"] = "it starts its own clients beside the workers of members",
  ["queue/job_expiry"] = HAS_NODES,
  ["queue/job_forms"] = "it reads the bytes in the log of a member",
  ["queue/job_identity"] = HAS_NODES,
  ["queue/jobs_under_changes"] = HAS_NODES,
  ["queue/member_workers"] = "it simulates members; client_sim_waits_spec.lua does the same with clients",
  ["queue/put_slips"] = "it puts at a member and at a client",
  ["queue/queue_deploys"] = HAS_NODES,
  ["queue/waiting_puts"] = HAS_CLIENTS,
  ["queue/worker_faults"] = HAS_NODES,
  ["schedule/cron"] = "it calculates times, and has no node",
  ["schedule/schedule"] = "it needs a leader, or no cluster; client_waits_spec.lua and client_sim_waits_spec.lua run schedules at clients",
  ["schedule/schedule_times"] = "it is about the times of one node",
  ["schedule/zone"] = "it calculates times, and has no node",
  ["txn/follow_up_keys"] = HAS_CLIENTS,
  ["txn/isolation"] = HAS_CLIENTS,
  ["txn/txn_reruns"] = HAS_NODES,
}

describe("the specs of shared objects", function()
  it("run through clients, or are left out for a reason", function()
    local runs, wrong = {}, {}
    for name in pairs(LEFT_OUT) do
      runs[name] = "is left out"
    end
    for _, file in ipairs(assert(files.list("spec/clients"))) do
      for name in (file:find("^again_") and assert(files.read("spec/clients/" .. file)) or ""):gmatch('\nagain%(_ENV, "([%w_/]+)"') do
        wrong[name] = LEFT_OUT[name] and "runs again, and is left out too"
        runs[name] = "runs again"
      end
    end
    for _, subject in ipairs(SUBJECTS) do
      for _, file in ipairs(assert(files.list("spec/" .. subject))) do
        local name = subject .. "/" .. file:gsub("_spec%.lua$", "")
        wrong[name] = wrong[name] or not runs[name] and "needs a line in a file again_*_spec.lua, or in LEFT_OUT of this one" or nil
        runs[name] = nil
      end
    end
    for name, how in pairs(runs) do
      wrong[name] = how .. ", but does not exist"
    end
    assert.same({}, wrong)
  end)
end)
