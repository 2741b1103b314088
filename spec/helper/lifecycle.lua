--- The table of spec/script/lifecycle_spec.lua: each kind of resource, and what the events of its life do to it.
--
-- The node `a` opens the resource, and gets three pieces of work: the first before the event, which then meets it at work (busy only);
-- the second while the event goes on; the third afterwards. A cell says for each piece which runs of the script work on it, in order:
--
--   old    the run that the event meets      new    the run after the reload or restart      other    a run in another node
--   -      none                              cut:X  X begins it, and does not finish         A or B   both are right
local M = {}

---@class spec.LifecycleRow
---@field open string Lua in the script of `a`. It calls `work(n)` for each piece, or `poll()` to work on a piece that `a` was handed.
---@field others? string Lua in the scripts of `b` and `c`.
---@field give? string Lua in `b` that hands out the piece `n`. Default: `a` is handed it for `poll`.
---@field giver? string Another node for that.
---@field is_serial? boolean One piece at a time, over all runs.
---@field is_answered? boolean `give` returns true exactly if the piece was finished.
---@field outlives_node? boolean `node:close()` does not wait for its work.
---@field is_of_earlier_run? boolean A reload before the event begins the first piece.
---@field leads? boolean `a` is the leader, and loses that by a cut. Otherwise `c` is, and crashes.
---@field held? { probe: string, [string]: boolean[] } Lua in `b`, and by event what it returns while the event ends and after it.
---@field cells table<string, table> By event: the three pieces of the busy cell. `idle`: the last two of the idle cell, if they differ.

local UNDISTURBED = { "old", "old", "old" }

-- A row's cells: these, except for its own. `node:close()` does what SIGTERM does, unless the row says otherwise.
local function cells(own)
  local all = {
    sigterm = { "old", "-", "new" },
    reload = { "old", "old", "new" },
    refused = UNDISTURBED,
    leader = UNDISTURBED,
    stall = UNDISTURBED,
  }
  for event, cell in pairs(own) do
    all[event] = cell
  end
  all.close = all.close or all.sigterm
  return all
end

local KEPT = { "old", "new", "new" } -- what a stop does not take waits for the next start
local IN_TURN = { "old", "new", "new", idle = { "old", "new" } } -- the second piece waits for the first, and then for the new run
local BACKGROUND = { "cut:old", "-", "new", idle = { "old", "new" } } -- it runs during a stop, which does not wait for it
local DEPOSED = { "cut:old", "old or cut:old", "old" } -- it may begin the second piece before it knows that it does not lead
local CANCELED = { "cut:old", "new", "new", idle = { "old", "new" } }

local JOURNAL = 'log = assert(node:journal("pieces", { codec = "json" }))\n'
local STORE = [[
  local function nothing() end
  remote = node:remote_map("pieces", { store = {
    set = function(n) work(n) end, get = nothing, remove = nothing, clear = nothing, size = nothing, keys = nothing } })]]

---@type table<string, spec.LifecycleRow>
M.ROWS = {
  node = { -- what it has emitted arrives, also during its drain
    open = 'holt.stash.boot = holt.stash.boot or node.boot assert(holt.stash.boot == node.boot, "a reload has made another node")',
    others = 'if node.name == "b" then node:on("piece", work) end',
    give = 'node:emit("piece", n)', giver = "a", is_serial = true,
    cells = cells { sigterm = { "other", "other", "other" }, reload = { "other", "other", "other" },
      refused = { "other", "other", "other" }, leader = { "other", "other", "other" }, stall = { "other", "other", "other" } },
  },
  server = {
    open = [[
      holt.net.listen("0.0.0.0:8080", { insecure = true }, function(connection)
        work(tonumber((assert(connection:read_line()))))
        connection:write("done\n")
      end)]],
    others = [[
      function ask(n)
        local connection <close> = holt.net.connect("a:8080")
        return connection and connection:write(n .. "\n") and connection:read_line() == "done"
      end]],
    give = "ask(n)", is_answered = true, outlives_node = true,
    cells = cells { close = { "old", "old", "new" } },
  },
  connection = { -- one of the top level stays open for work under way, and for the hooks
    open = [[
      local connection
      repeat holt.sleep(0.1) connection = holt.net.connect("b:8080") until connection
      holt.every(0.1, function() poll() assert(connection:write("\n")) end)]],
    others = 'server = holt.net.listen("0.0.0.0:8080", { insecure = true }, function(connection) connection:read_all() end)',
    held = { probe = "server:connections() > 0", sigterm = { true, false } }, outlives_node = true,
    cells = cells { close = { "old", "old", "new" }, reload = IN_TURN },
  },
  handler = {
    open = 'node:on("piece", work)',
    give = 'node:emit("piece", n)', is_serial = true,
    cells = cells { sigterm = KEPT, reload = IN_TURN },
  },
  service = {
    open = 'node:serve("piece", function(n) work(n) return true end)',
    give = 'node:call("piece", n)', is_answered = true,
    cells = cells {},
  },
  owner = { -- a call waits for the next owner of its key
    open = [[
      node:map("pieces", { initial = { key = true } }):own(function(_, owner)
        owner:serve(function(n) work(n) return true end)
      end, { ttl = LEASE })]],
    give = 'node:map("pieces"):call("key", n, { timeout = 60 })', is_answered = true, is_serial = true,
    cells = cells { sigterm = KEPT, reload = IN_TURN, stall = { "cut:old", "old", "old" } },
  },
  listener = { -- it hears to the end, because work under way may wait for a change
    open = 'assert(node:barrier()) node:map("pieces"):on("insert", work)', -- behind what a restart replays
    give = 'node:map("pieces"):set(n, true)',
    cells = cells { sigterm = { "old", "old", "new" } },
  },
  subscriber = {
    open = 'assert(node:emitter("pieces"):subscribe("piece", work))',
    give = '(node:emitter("pieces"):publish("piece", n) or {})[1] == "a"', is_answered = true,
    cells = cells { sigterm = { "old", "- or new", "new" } },
  },
  worker = {
    open = 'node:queue("pieces", { visibility = LEASE }):work({ workers = 1 }, work)',
    give = 'node:queue("pieces", { visibility = LEASE }):put(n)', is_serial = true,
    cells = cells { sigterm = KEPT, reload = IN_TURN, stall = { "cut:old old", "old", "old" } },
  },
  job = { -- reserved by hand, with a lease that outlasts the cell
    open = [[
      holt.go(function()
        while node:is_open() do
          local job = node:queue("pieces"):reserve { wait = 1, visibility = 100 }
          if job then
            work(job.body)
            assert(job:ack())
          end
        end
      end)]],
    give = 'node:queue("pieces"):put(n)',
    cells = cells { sigterm = KEPT, reload = IN_TURN },
  },
  schedule = {
    open = 'node:every({ id = "pieces", interval = 1 }, poll)', is_serial = true,
    cells = cells { reload = IN_TURN },
  },
  on_leader = {
    open = "node:on_leader(keep_polling)", leads = true, is_serial = true,
    cells = cells { sigterm = BACKGROUND, reload = CANCELED, leader = DEPOSED, stall = DEPOSED },
  },
  lock = { -- one of the top level, and one for each piece
    open = [[
      top = assert(node:lock("top", { ttl = LEASE }))
      node:serve("piece", function(n)
        local lock <close> = assert(node:lock("piece " .. n, { ttl = LEASE, cancel = true }))
        work(n)
        return assert(lock:is_held(), "the lock has ended before its work")
      end)]],
    give = 'node:call("piece", n)', is_answered = true,
    held = { probe = 'node:holders("top")[1] == "a"', sigterm = { true, false }, close = { true, false }, stall = { false, false } },
    cells = cells { stall = { "cut:old", "old", "old" } },
  },
  watch = { -- its loop is a background task; the new run's watch begins where the new top level opens it
    open = [[
      local changes = node:map("pieces"):watch()
      holt.go(function() for change in changes do work(change.key) end end)]],
    give = 'node:map("pieces"):set(n, true)', outlives_node = true,
    cells = cells { sigterm = BACKGROUND,
      close = { "old", "- or old", "new" }, reload = { "old", "new", "new", idle = { "old or old new", "new" } } },
  },
  ["journal handler"] = {
    open = JOURNAL .. 'log:on("Piece", work, { cursor = "pieces" })',
    others = JOURNAL, give = 'log:emit("Piece", n)', is_serial = true,
    cells = cells { sigterm = KEPT, reload = IN_TURN },
  },
  codec = {
    open = JOURNAL .. [[
      log:register_codec("Piece", { encode = tostring, decode = function(text) return { n = tonumber(text), by = RUN } end })
      log:on("Piece", function(piece)
        assert(piece.by == RUN, "the codec is that of another run")
        work(piece.n)
      end, { cursor = "pieces" })]],
    others = JOURNAL .. 'log:register_codec("Piece", { encode = tostring, decode = tonumber })', give = 'log:emit("Piece", n)',
    cells = cells { sigterm = KEPT, reload = IN_TURN },
  },
  ["remote map"] = { -- the leader runs the store; without `atomic` the next leader repeats what was not answered
    open = STORE, others = STORE, give = "remote:set(n, true)", leads = true, is_answered = true,
    cells = cells { sigterm = { "old", "old or other", "new" }, reload = IN_TURN,
      leader = { "cut:old other or old other", "other", "old" }, stall = { "cut:old other or old other", "other", "old" } },
  },
  route = {
    open = [[
      node:http { listen = "0.0.0.0:8080", insecure = true }:get("/:n", function(request)
        work(tonumber(request.params.n))
        return "done"
      end)]],
    others = [[
      function get(path)
        local socket = require("holt.core").connect("a:8080")
        return socket and socket:write(("GET /%s HTTP/1.0\r\nHost: a:8080\r\n\r\n"):format(path)) and (socket:read() or ""):find(" 200 ")
      end]],
    give = "get(n)", is_answered = true,
    cells = cells {},
  },
  udp = { -- a stop drops what comes later; the port belongs to no node
    open = 'assert(require("holt.net.udp").listen("0.0.0.0:9000", { insecure = true }, function(n) work(tonumber(n)) end))',
    give = 'require("holt.net.udp").connect("a:9000"):send(tostring(n))', is_serial = true, outlives_node = true,
    cells = cells { close = { "old", "old", "new" }, reload = IN_TURN },
  },
  timer = {
    open = "holt.every(0.1, poll)", outlives_node = true,
    cells = cells { close = { "old", "old", "new" }, reload = IN_TURN },
  },
  task = {
    open = "holt.go(function() repeat holt.sleep(0.1) until is_ready holt.sleep(0.1) keep_polling() end)", outlives_node = true,
    cells = cells { sigterm = BACKGROUND, close = { "old", "old", "new" }, reload = CANCELED },
  },
  mqtt = { -- the connection is a stand-in, which takes its messages from the inbox
    open = [[
      local connection = require "holt.mqtt.connection"
      local function nothing() end
      local handle = { read = nothing, write = nothing, subscribe = function() return 1 end, unsubscribe = nothing, take = function()
        local n = table.remove(holt.stash.inbox, 1)
        return { connection.MESSAGE, 0, 1, "piece", n, false }, n and connection.NEWS_SIZE or 0
      end }
      connection.library, connection.new = nothing, function()
        return { handle = handle, connect = function() return true end, wait = function() holt.sleep(0.05) end, wake = nothing,
          failure = nothing, close = nothing, error = function(_, code, text) return holt.errors.new(code, text) end,
          keep_alive = nothing }
      end
      require("holt.mqtt").new({ timeout = 0.001 }):subscribe("piece", work)]],
    give = "table.insert(holt.stash.inbox, n)", giver = "a", is_serial = true, outlives_node = true,
    cells = cells { close = { "old", "old", "new" }, reload = IN_TURN },
  },
  bridge = { -- an export to a stand-in, whose `publish` is the work
    open = [[
      local client = { subscribe = error, publish = function(_, _, payload) work(tonumber(payload)) return true end }
      assert(node:bridge(client, { export = "piece" }))]],
    give = 'node:emit("piece", n)', is_serial = true,
    cells = cells { sigterm = KEPT, reload = IN_TURN },
  },
  hook = { -- busy: the event meets the hook of an earlier run, which a reload has begun
    open = "if RUN == 'earlier' then holt.on_stop(function() work(1) end) end", is_of_earlier_run = true,
    give = "true",
    cells = cells { sigterm = { "earlier", "-", "-" }, reload = { "earlier", "-", "-" }, refused = { "earlier", "-", "-" },
      leader = { "earlier", "-", "-" }, stall = { "earlier", "-", "-" } },
  },
}

---What outlasts a call, and is no resource of its own.
---@type table<string, spec.LifecycleRow>
M.USES = {
  ["waiting for a result"] = { -- `b` does the job, and the piece is the wait
    open = [[
      local queue = node:queue("pieces", { keep = 600 })
      node:serve("piece", function(n)
        note("begins", n)
        assert(queue:put(n, { id = "piece " .. n }))
        assert(select(2, queue:result("piece " .. n, { wait = 100 })) == -n)
        note("ends", n)
        return true
      end)]],
    others = [[
      if node.name == "b" then
        node:queue("pieces"):work({ workers = 3 }, function(n) holt.sleep(n == 1 and 5 or 0.1) return -n end)
      end]],
    give = 'node:call("piece", n)', is_answered = true,
    cells = cells {},
  },
  ["stored options"] = { -- a run works only while its own options are the stored ones
    open = [[
      local keep = RUN == "old" and 100 or 200
      local queue = node:queue("pieces", { visibility = LEASE, keep = keep })
      queue:work(function(n)
        if queue:options().keep == keep then work(n) end
      end)]],
    give = 'node:queue("pieces"):put(n)', is_serial = true,
    cells = M.ROWS.worker.cells,
  },
}

---PostgreSQL is real, too: spec/outside/postgres_spec.lua plays these. Each event meets a listener's handler within its transaction,
---while another notification waits. The numbers are the runs of the script that commit the two; the second run is refused.
M.POSTGRES = {
  { event = "refused", busy = 1, waiting = 1 },
  { event = "stall", busy = 1, waiting = 1 },
  { event = "leader", busy = 1, waiting = 1 },
  { event = "reload", busy = 1, waiting = 3 },
  { event = "sigterm", busy = 3 },
  { event = "close", busy = 1, waiting = 1 }, -- in a new process
}

---Child programs are real, so their row is another: whether the program of the top level (idle), and that of a handler in the middle of its
---work (busy), run after the event. Until the handler has ended both run.
M.CHILD = {
  { event = "refused", idle = true, busy = true },
  { event = "stall", idle = true, busy = true },
  { event = "leader", idle = true, busy = true },
  { event = "reload", idle = false, busy = true },
  { event = "close", idle = true, busy = true },
  { event = "sigterm", idle = false, busy = false },
}

---A job that computes is real too. Its process is a client, with this `drain_timeout`. `ends`: the spec lets the job end after the event.
---`code`: the exit code, if the event ends the process. `next`: the attempt that the next worker gets, unless the job is done.
M.COMPUTING = {
  { event = "sigterm", drain_timeout = 600, ends = true, code = 0 },
  { event = "sigterm", drain_timeout = 1.5, code = 1, next = 1 },
  { event = "two signals", drain_timeout = 600, code = 1, next = 1 },
  { event = "reload", drain_timeout = 600, ends = true },
  { event = "stall", drain_timeout = 600, visibility = 1, ends = true, next = 2 },
}

---A client of Redis is real too: whether the open transaction of a background task (idle) outlasts the event. That of a handler in the
---middle of its work always commits, and that of a refused run never does.
M.REDIS = {
  { event = "refused", idle = true },
  { event = "stall", idle = true },
  { event = "leader", idle = true },
  { event = "reload", idle = false },
  { event = "close", idle = true },
  { event = "sigterm", idle = false },
}

---A subscription of a real NATS client: the runs that answer the piece under way, the one that waits behind it, and one after the event.
M.NATS = {
  { event = "refused", "old", "old", "old" },
  { event = "stall", "old", "old", "old" },
  { event = "leader", "old", "old", "old" },
  { event = "reload", "old", "new", "new" },
  { event = "close", "old", "old", "old" },
  { event = "sigterm", "old", "old" },
}

return M
