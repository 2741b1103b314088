--- The numbers of docs/reference/limits.md and docs/internals/bounds.md are those of the program.
local holt = require("holt")
local shell = require("holt.test.folder").shell

local PATIENCE = require("holt.test.waiting").timeout

local UNITS = { [""] = 1, bytes = 1, s = 1000, KiB = 1 << 10, MiB = 1 << 20 } -- times in milliseconds

-- The limit of each row, by what it limits; and the rows that name an option, by the first one.
local limits, by_option = {}, {}
for _, path in ipairs({ "docs/reference/limits.md", "docs/internals/bounds.md" }) do
  for line in io.lines(path) do
    local what, number, unit, option = line:match("^| ([^|]-) | ([%d,]+) ?(%a*) ?([^|]*)|")
    if what and UNITS[unit] and (option == "" or option:find("^%(")) then
      limits[what] = tonumber((number:gsub(",", ""))) * UNITS[unit]
      option = option:match("`([%l_]+)`") or what
      by_option[option] = by_option[option] or limits[what]
    end
  end
end

-- What a row limits, where its constant is, and the name of that.
local CONSTANTS = {
  { "arguments of an event", "runtime/scripting/script", "HOLT_CODEC_VALUES_MAX" },
  { "tables within tables", "runtime/scripting/script", "HOLT_CODEC_DEPTH_MAX" },
  { "one encoded value", "runtime/scripting/script", "HOLT_CODEC_BYTES_MAX" },
  { "text of a schema", "runtime/scripting/schema", "HOLT_SCHEMA_TEXT_MAX" },
  { "window: unacknowledged bytes on a link, separately for events, calls and journals", "runtime/net/link/links.c", "[.]window_bytes" },
  { "time in which a connected peer takes nothing and reports no progress", "runtime/net/link", "HOLT_STALLED_MS" },
  { "time for which a peer with slow handlers keeps reporting progress", "runtime/bus/events/send", "SLOW_MS" },
  { "forgotten peers that get a `gap` when they return", "runtime/bus/events", "MISSED_MAX" },
  { "announcements of other nodes' subscriptions", "runtime/bus/graph", "HOLT_LSA_COST_MAX" },
  { "origins that a node remembers", "runtime/bus/events", "HOLT_ORIGINS_MAX" },
  { "holes in the events of one origin", "runtime/bus/events", "HOLT_HOLES_MAX" },
  { "nodes tried for one call", "runtime/bus/calls", "HOLT_CALL_TRIES_MAX" },
  { "replies and forwarded requests that wait for a route or for room", "runtime/bus/calls", "HOLT_HELD_MAX" },
  { "announcements of other nodes' services", "runtime/bus/graph", "HOLT_LSA_COST_MAX" },
  { "members, learners included", "runtime/consensus/raft", "HOLT_RAFT_MEMBERS_MAX" },
  { "encoded key", "runtime/objects/collections", "HOLT_KEY_MAX" },
  { "objects in a transaction", "runtime/objects/collections", "HOLT_COMMAND_OBJECTS_MAX" },
  { "writes of one member that are sent and not yet applied", "runtime/consensus/cluster/requests/outbox.c", "WINDOW_BYTES" },
  { "entries under way to one member", "runtime/consensus/cluster/peers/lane.c", "ENTRIES_WINDOW_BYTES" },
  { "a snapshot under way, to all members together", "runtime/consensus/raft/raft.c", "[.]snapshot_window_bytes" },
  { "writes whose unknown outcome can be asked for", "runtime/consensus/cluster", "ORPHANS_MAX" },
  { "sessions of clients", "runtime/consensus/cluster", "HOLT_CLUSTER_SESSIONS_MAX" },
  { "writes of clients that a member has taken and not yet applied", "runtime/consensus/server", "RELAYED_BYTES_MAX" },
  { "reads and waits of one client node without a reply", "runtime/consensus/clients", "HOLT_QUESTIONS_MAX" },
  { "changes of other objects that wait at a member for a slow client", "runtime/consensus/server/sessions/feeds.c", "HELD_BYTES" },
  { "changes that a member keeps for watches", "runtime/objects/collections", "PAST_MAX" },
  { "changes that wait for the listeners of a handle", "runtime/scripting/binding", "CHANGES_MAX" },
  { "running calls of an emitter's subscribers", "runtime/scripting/dispatch/inbox.c", "CALLS_MAX" },
  { "calls of an emitter's subscribers that are queued behind earlier calls", "runtime/scripting/dispatch/inbox.c", "WAITING_MAX" },
  { "unanswered events to one node", "lua/holt/emitter/send_queue/init.lua", "BYTES_MAX" },
  { "a burst of `notify` to three or more nodes, as bytes times nodes", "lua/holt/emitter/send_queue/progress.lua", "STEP_BYTES" },
  { "unsent bytes of a closed socket", "runtime/env/uv_stream.c", "CLOSE_MS" },
  { "operations that wait for the store of a remote map", "runtime/objects/collections", "WAITING_MAX" },
  { "journals that a node opens between two starts, closed ones included", "runtime/journal", "HOLT_JOURNALS_MAX" },
  { "one entry", "runtime/journal/dag/entry.c", "[.]entry_bytes" },
  { "authors: each start of a replica is a new author", "runtime/journal/dag/dag.c", "[.]chains_max" },
  { "branches of an author that forks", "runtime/journal/dag/dag.c", "[.]branches_max" },
  { "damaged entries under repair", "runtime/journal", "HOLT__DAMAGES_MAX" },
  { "headers of a request", "runtime/modules/http", "FIELDS_MAX" },
  { "records for `holt why`: one for each action on an event, such as forwarding it", "runtime/bus/events", "HOLT_TRACE_STEPS" },
  { "path of a control socket", "runtime/node/control", "HOLT_CONTROL_PATH_MAX" },
  { "request on the control socket", "runtime/node/control", "HOLT_CONTROL_LINE_MAX" },
}

describe("docs/reference/limits.md", function()
  it("has each limit that a node reports, with its default", function()
    local node, count = holt.node({ cluster = { members = 1 } }), 0
    finally(function() node:close() end)
    for name, limit in pairs(node:status().limits) do
      assert.equal(limit.max, by_option[limit.option or "max_" .. name], name)
      count = count + 1
    end
    assert.is_true(count >= 19)
  end)

  it("has the defaults of processes and metrics", function()
    local defaults = require("holt.util.defaults")
    assert.equal(defaults.metric.max_series, limits["sets of labels of a metric"])
    assert.equal(defaults.process_run.max_bytes, limits["each output of `holt.process.run`"])
  end)

  it("has the constants of the source", function()
    for _, row in ipairs(CONSTANTS) do
      local found = shell(("grep -rhoP '(#define %s +|(?<!\\w)%s = )\\K[0-9u(][0-9u()*< ]*' %s"):format(row[3], row[3], row[2]))
      assert.equal(assert(load("return " .. found:gsub("u", "")))(), assert(limits[row[1]], row[1]), row[1])
    end
  end)

  it("has the sizes that a node takes, and one more is refused", function()
    local node = holt.node({ cluster = { members = 1 } })
    finally(function() node:close() end)
    assert(node:ready(PATIENCE))
    for what, try in pairs({
      ["name of a node, channel or cluster"] = function(n) return holt.node({ name = ("n"):rep(n) }):close() end,
      ["members that bootstrap a cluster"] = function(n) return holt.node({ cluster = { members = n } }):close() end,
      ["subject or pattern"] = function(n) return node:emit(("s"):rep(n)) end,
      ["arguments of an event"] = function(n) return node:emit("many", ("a"):rep(n):byte(1, n)) end,
      ["name of an object"] = function(n) return node:map(("m"):rep(n)):set(1, 1) end,
      ["id or key of a job"] = function(n) return node:queue("jobs"):put(1, { id = ("i"):rep(n) }) end,
      ["name of a journal"] = function(n) return node:journal(("j"):rep(n)) end,
    }) do
      assert.is_truthy(try(limits[what]), what)
      local ok, result = pcall(try, limits[what] + 1)
      assert.is_falsy(ok and result, what)
    end
  end)
end)
