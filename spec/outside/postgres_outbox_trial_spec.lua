-- Billing through the outbox, on real processes. Transactions commit, roll back or commit late, while the relay and PostgreSQL are killed
-- and the cluster is restored from a backup. The payment provider honours idempotency keys, and its ledger is the judge.
-- HOLT_TRIAL=full makes 10,000 transactions and a backup that lacks 30 s.
-- Tags: server postgres
local holt = require "holt"
local postgres = require "spec.helper.postgres"
local shape = require "holt.topology"
local test = require "holt.test"

local SIZE = { transactions = 400, customers = 10, kills = 1, lacks = 0, timeout = 30 }
if os.getenv("HOLT_TRIAL") == "full" then
  SIZE = { transactions = 10000, customers = 100, kills = 4, lacks = 30, timeout = 120 }
end
local CONNECTIONS, LATE = 4, 3 -- Each round has this many connections that commit at once, and this many late transactions.

local BILLING = [[
  local holt = require "holt"
  node = holt.node { cluster = { name = "billing", members = 3 } }
  outbox = node:outbox(holt.postgres(os.getenv("DATABASE_URL"), { timeout = 5 }), { ttl = 2 })

  local function charge(what, key)
    local response, err = holt.http.request(os.getenv("PROVIDER_URL") .. "/charges", { body = { what = what, key = key }, timeout = 5 })
    return response and response.ok or nil, err
  end

  local RETRYING = { visibility = 2, backoff = 0.2 }
  node:queue("fees", RETRYING):work({ workers = 8 }, function(fee, job)
    return charge(fee.id, job.unique_key)
  end)
  node:workflow("invoice", RETRYING, function(w)
    w:step("charge", function(step) return charge(w.id, step.key) end)
  end)
  subscription = node:workflow("subscription", RETRYING, function(w)
    local _, due = w:wait("month", "due")
    if w:wait("notice", "quit", { at = due }) then
      return "quit"
    end
    w:step("charge", function(step) return charge(w.id, step.key) end)
    return "billed"
  end)
]]

describe("billing through the outbox", function()
  local server, db, members, provider
  local charges, repeats, expected, begun

  local function wait_until(what, check)
    return test.wait_until(what, check, { timeout = SIZE.timeout })
  end

  local function start_provider()
    local is_known = {}
    provider = holt.node { name = "provider" }
    local web = provider:http { listen = "127.0.0.1:0" }
    web:post("/charges", function(request)
      local body = request:json()
      if is_known[body.key] then
        repeats[body.what] = true
      else
        is_known[body.key], charges[body.what] = true, (charges[body.what] or 0) + 1
      end
      return 201
    end)
    return web.url
  end

  local function folder_of(name)
    return test.folder() .. "/" .. name
  end

  before_each(function()
    charges, repeats, expected, begun = {}, {}, {}, 0
    server = postgres.start()
    server:psql(require("holt.outbox.sql").SCHEMA .. "create table bills (id text primary key)")
    db = holt.postgres(server.url, { pool = CONNECTIONS + LATE, timeout = SIZE.timeout })
    local nodes = {}
    for i = 1, 3 do
      nodes[i] = { name = "n" .. i, options = { data = folder_of("n" .. i) } }
    end
    members = test.up({ script = test.write("billing.lua", BILLING), nodes = shape.mesh(nodes) },
      { env = { DATABASE_URL = server.url, PROVIDER_URL = start_provider() } })
  end)

  after_each(function()
    db:close()
    provider:close()
    postgres.stop_all()
  end)

  -- --- The application ----------------------------------------------------------------------------------------------

  -- The next transaction: a job or a run, in turn. It is repeated until its outcome is known, which the primary key makes harmless.
  local function bill(before_commit)
    begun = begun + 1
    local id, is_regretted = "bill-" .. begun, begun % 7 == 0
    local call = "select holt.start('invoice', $1)"
    if begun % 2 == 0 then
      call = "select holt.put('fees', jsonb_build_object('id', $1::text))"
    end
    wait_until(id .. " has an outcome", function()
      local is_committed, why = db:transaction(function(tx)
        local count, err = tx:execute("insert into bills values ($1) on conflict do nothing", id)
        if count == 1 then
          count, err = tx:execute(call, id)
        end
        if not count then
          return nil, err
        elseif before_commit then
          before_commit()
        end
        if is_regretted then
          return nil, "regretted"
        end
        return true
      end)
      return is_committed or why == "regretted"
    end)
    if not is_regretted then
      expected[id] = 1
      return id
    end
  end

  -- Some transactions, with a fault in their middle. The first ones stay open until the last one is charged.
  local function round(count, fault)
    local first, open, last_id, may_commit = begun, 0, nil, false
    local late, prompt = {}, {}
    for i = 1, LATE do
      late[i] = holt.go(bill, function()
        open = open + 1
        wait_until("the late transactions may commit", function() return may_commit end)
      end)
    end
    wait_until("the late transactions are open", function() return open >= LATE end)
    local function go_on_until(last)
      for i = 1, CONNECTIONS do
        prompt[i] = function()
          while begun < last do
            last_id = bill() or last_id
          end
        end
      end
      assert(holt.all(prompt))
    end
    go_on_until(first + count // 2)
    local rest = holt.go(go_on_until, first + count)
    fault()
    assert(rest:join())
    wait_until(last_id .. " is charged", function() return charges[last_id] end)
    may_commit = true
    for _, task in ipairs(late) do
      assert(task:join())
    end
  end

  local function for_customers(step, statement)
    assert(db:execute(("select %s from generate_series(%d, %d, %d) i"):format(statement, step, SIZE.customers, step)))
  end

  -- --- The faults ---------------------------------------------------------------------------------------------------

  local function kill_relay()
    local relay = wait_until("a member relays", function()
      for name, is_relaying in pairs(members:eval("outbox:status().is_relaying")) do
        if is_relaying then
          return members[name]
        end
      end
    end)
    relay:kill()
    relay:restart()
  end

  local function kill_database()
    server:kill()
    server:restart()
  end

  -- The month ends while the restored cluster has forgotten who has quit, and cannot ask the database.
  local function restore(backup)
    members:kill()
    server:kill()
    for _, member in ipairs(members) do
      assert(os.rename(folder_of(member.name), folder_of(member.name .. ".lost")))
    end
    assert.equal(0, test.holt("restore", backup, "--data", folder_of("n1")):wait())
    members:restart()
    members:wait_for("node:ready { timeout = 1 } and #node:members() == 3", SIZE.timeout)
    for i = 1, SIZE.customers do
      members.n1:wait_for(("subscription:signal('customer-%d', 'due', holt.time.now(), { id = 'due' }) ~= nil"):format(i))
    end
    members.n1:wait_for("(subscription:get('customer-2').held_by or {}).kind == 'outbox'")
    server:restart()
  end

  it("charges each committed transaction once, and neither a rolled back one nor a customer who has quit", function()
    local share = SIZE.transactions // (2 * SIZE.kills + 2)
    for _ = 1, SIZE.kills do
      round(share, kill_relay)
      round(share, kill_database)
    end

    for_customers(1, "holt.start('subscription', 'customer-' || i)")
    members.n1:wait_for(("subscription:counts().waiting == %d"):format(SIZE.customers), SIZE.timeout)
    local backup = folder_of("backup")
    assert.equal(0, members.n1:holt("backup", backup):wait(SIZE.timeout))
    local backed_up, first_forgotten = holt.now(), begun + 1
    for_customers(2, "holt.signal('subscription', 'customer-' || i, 'quit')")
    round(share, function()
      wait_until("the backup is old enough", function() return holt.now() - backed_up >= SIZE.lacks end)
    end)
    round(SIZE.transactions - begun, function() restore(backup) end)

    for i = 1, SIZE.customers do
      local id, has_quit = "customer-" .. i, i % 2 == 0
      local result = members.n1:wait_for(("select(2, assert(subscription:result(%q, { wait = 1 })))"):format(id), SIZE.timeout)
      assert.equal(has_quit and "quit" or "billed", result, id)
      if not has_quit then
        expected[id] = 1
      end
    end
    local rows = tonumber(server:psql("select count(*) from holt.outbox"))
    members.n1:wait_for(([[
      local invoices, relay = node:workflow("invoice"):counts(), require("holt.outbox.state").read(node, "main")
      return relay.position == %d and invoices.running + invoices.waiting == 0 and not node:queue("fees"):jobs()()]]):format(rows),
      SIZE.timeout)

    assert.equal(SIZE.transactions, begun)
    assert.equal(SIZE.transactions - SIZE.transactions // 7, tonumber(server:psql("select count(*) from bills")))
    assert.same(expected, charges)
    for i = first_forgotten + LATE, first_forgotten + share // 2 do
      assert.equal(expected["bill-" .. i] ~= nil, repeats["bill-" .. i] == true, "the restored cluster repeats bill-" .. i)
    end
  end)
end)
