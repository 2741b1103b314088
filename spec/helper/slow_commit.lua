--- A commit to the outbox that lasts as long as a spec wants, because it waits for a standby that does not exist.
local assert = require("luassert")
local defer = require("holt.util.defer")
local holt = require("holt")
local test = require("holt.test")

local M = {}

---What the server needs in its configuration.
M.SETTINGS = "synchronous_standby_names = 'absent'\nsynchronous_commit = local"

local WAITING = "from pg_stat_activity where wait_event = 'SyncRep'"
local PUT = "select holt.put('mail', '0')"

---Call `f` while a transaction is committing one row and its notification.
---@param server spec.Postgres
---@param f function
function M.during(server, f)
  local psql = test.program { server.bin .. "/psql", "-X", server.url, "-c", "set synchronous_commit = on; " .. PUT }
  server:wait_for("exists (select " .. WAITING .. ")")
  local _ <close> = defer(function()
    server:psql("select pg_cancel_backend(pid) " .. WAITING) -- The commit then ends without the standby.
    assert.equal(0, psql:wait())
  end)
  f()
end

---Commit rows beside open transactions that notify and that are silent, with a relay that does not poll.
---@param server spec.Postgres
---@param await fun(count: integer) Waits until so many rows are relayed.
function M.check_wakeups(server, await)
  local count = 0
  local function await_next()
    count = count + 1
    await(count)
  end
  local function commit_some()
    for _ = 1, 2 do
      server:psql(PUT)
      await_next()
    end
  end
  local function while_open(f)
    local db <close> = holt.postgres(server.url)
    assert(db:transaction(function(transaction)
      assert(transaction:execute("savepoint before"))
      f(transaction)
      return true
    end))
  end
  commit_some()
  while_open(function(first)
    assert(first:execute(PUT))
    commit_some()
    for _, commits in ipairs { false, true } do
      while_open(function(silent)
        M.during(server, function() assert(silent:execute(PUT)) end)
        await_next()
        commit_some()
        if not commits then
          assert(silent:execute("rollback to before"))
        end
      end)
      if commits then
        await_next()
      end
      commit_some()
    end
    assert(first:execute("rollback to before"))
  end)
  commit_some()
end

return M
