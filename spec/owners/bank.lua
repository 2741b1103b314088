--- A generator of small banks whose accounts are owners, and of the clean changes that they go through.
--
-- A seed draws the size, the distance, the permissions and the length of the calls. It stays within the limits of the page on owners:
-- two nodes own at all times, money flows from lower to higher keys, and a call is shorter than `drain_timeout`. A client's
-- call of more than a second may lose its answer when a member restarts, but no money.
local test = require("holt.test")

local M = {}

local OPENING_BALANCE = 1000

-- Each account also counts its calls in memory, and saves that number only when its owner ends.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = tonumber(os.getenv "MEMBERS") } }
  accounts, balances, visits = node:map("accounts"), node:map("balances"), node:map("visits")
  if node.name ~= "teller" then
    owners = assert(accounts:own(function(key, owner)
      local count, problem = visits:get(key, { linearizable = true, try = true })
      if problem then return nil, problem end
      local saved = count
      local _ <close> = setmetatable({}, { __close = function()
        if count ~= saved then assert(owner:txn(function(t) t:set(visits, key, count) end)) end
      end })
      owner:serve(function(order)
        count = (count or 0) + 1
        assert(owner:txn(function(t) t:set(balances, key, t:get(balances, key) + order.sum) end))
        holt.sleep(order.seconds or 0)
        if not order.to then return true end
        return accounts:call(order.to, { sum = -order.sum }, { timeout = 60 })
      end)
      holt.sleep(math.huge)
    end))
  end
]]

local OWNER_RULES = {
  "use default", "read accounts", "write balances", "write visits",
  "write holt.owners.accounts", "serve _holt.owners.accounts.*", "call _holt.owners.accounts.*",
}
local TELLER_RULES = { "use default", "read accounts", "read holt.owners.accounts", "call _holt.owners.accounts.*" }

---A generator of its own, since the set-up must be known before the simulation starts.
local function new_dice(seed)
  local state = seed
  return function(choices)
    state = state * 6364136223846793005 + 1442695040888963407
    local mixed = (state ~ (state >> 29)) * 0x9E3779B97F4A7C15
    return choices[(mixed >> 33) % #choices + 1]
  end
end

---What a seed draws before its run.
function M.draw(seed)
  local pick = new_dice(seed)
  return {
    seed = seed,
    members = pick { 1, 3 },
    owning_clients = pick { 2, 3, 5 },
    idle_keys = pick { 0, 0, 50, 1000 },
    distance = pick { "none", 0.01, 0.05, "64 kbit/s" },
    has_rules = pick { false, true },
    call_seconds = pick { 0, 0.1, 0.5 },
  }
end

local function write_topology(plan)
  local nodes = {}
  for i = 1, plan.members do
    table.insert(nodes, ("{ name = 'n%d', connect = { %s } }"):format(i, table.concat({ "'n1'", "'n2'" }, ", ", 1, i - 1)))
  end
  local function add_client(name, rules)
    local allow = plan.has_rules and ("{ '%s' }"):format(table.concat(rules, "', '")) or "nil"
    table.insert(nodes, ("{ name = '%s', client = true, allow = %s }"):format(name, allow))
  end
  for i = 1, plan.owning_clients do
    add_client("c" .. i, OWNER_RULES)
  end
  add_client("teller", TELLER_RULES)
  local text = "return { base_port = 7301, authority = %s, script = %q, nodes = { %s } }"
  local authority = plan.has_rules and "'keys'" or "nil"
  return test.write("topology.lua", text:format(authority, test.write("bank.lua", SCRIPT), table.concat(nodes, ", ")))
end

---Nine keys in three partitions, in their order, so that many transfers stay within a partition.
local function busy_keys()
  local keys = {}
  local found = { 0, 0, 0 }
  local number = 0
  while #keys < 9 do
    number = number + 1
    local key = ("a%05d"):format(number)
    local partition = require("holt.core").digest("sha256", "\xA6" .. key):byte() + 1
    if found[partition] and found[partition] < 3 then
      found[partition] = found[partition] + 1
      table.insert(keys, key)
    end
  end
  return keys
end

local BUSY_KEYS = busy_keys()

-- luacheck: globals holt node accounts balances visits owners outcomes is_open

local function open_accounts(s, plan)
  s:eval("n1", function(keys, idle_count, balance)
    local all, money = {}, {}
    for _, key in ipairs(keys) do
      all[key] = true
      money[key] = balance
    end
    for key = 1, idle_count do
      all[key] = true
    end
    assert(balances:set_all(money))
    assert(accounts:set_all(all))
  end, BUSY_KEYS, plan.idle_keys, OPENING_BALANCE)
end

local function add_distance(s, plan)
  if plan.distance == "64 kbit/s" then
    s:throttle(8000, "c1")
  elseif plan.distance ~= "none" then
    s:delay(plan.distance)
  end
end

---Two tasks, each of which makes one transfer after the other.
local function start_transfers(s, plan)
  s:eval("teller", function(keys, seconds, members_restart)
    outcomes = { answered = 0, cut_off = 0, running = 2, errors = {} }
    is_open = true
    for _ = 1, outcomes.running do
      holt.go(function()
        while is_open do
          local from = math.random(#keys - 1)
          local order = { sum = -math.random(9), to = keys[math.random(from + 1, #keys)], seconds = seconds * math.random() }
          local began = holt.now()
          local ok, err = accounts:call(keys[from], order, { timeout = 60 })
          if ok then
            outcomes.answered = outcomes.answered + 1
          elseif members_restart and err.code == "unreachable" and holt.now() - began > 1 then
            outcomes.cut_off = outcomes.cut_off + 1
          else
            table.insert(outcomes.errors, tostring(err))
          end
          holt.sleep(0.05)
        end
        outcomes.running = outcomes.running - 1
      end)
    end
  end, BUSY_KEYS, plan.call_seconds, plan.members > 1)
end

---A reload in the middle of a call that is longer than `drain_timeout`.
local function reload_in_long_call(s)
  local place = s:eval("teller", function(from, to)
    outcomes.long = holt.go(function() return assert(accounts:call(from, { sum = -1, to = to, seconds = 7 }, { timeout = 60 })) end)
    return assert(accounts:owner(from))
  end, BUSY_KEYS[1], BUSY_KEYS[#BUSY_KEYS])
  s:run(1.5)
  assert(s:reload(place))
  s:eval("teller", "assert(outcomes.long:join()) outcomes.long = nil outcomes.answered = outcomes.answered + 1")
end

local function make_change(s, plan)
  local name = "c" .. s:random(plan.owning_clients)
  local kind = s:random(8)
  if plan.members > 1 and s:random(2) == 1 then
    name = "n" .. s:random(plan.members)
  end
  if kind <= 3 then
    assert(s:reload(name))
  else
    s:stop(name)
    s:run(s:random() * 2)
    s:restart(name)
    s:ready()
  end
end

local function check(s)
  s:eval("teller", "is_open = false")
  s:wait_until("the transfers have ended", function() return s:eval("teller", "outcomes.running == 0") end)
  local outcomes = s:eval("teller", "outcomes")
  s:each("owners and owners:close()")
  local total, visit_count = s:eval("n1", function()
    local function sum(map)
      local result = 0
      for value in map:values { linearizable = true } do
        result = result + value
      end
      return result
    end
    return sum(balances), sum(visits)
  end)
  assert(total == #BUSY_KEYS * OPENING_BALANCE, ("the total has changed by %d"):format(total - #BUSY_KEYS * OPENING_BALANCE))
  assert(not outcomes.errors[1], ("a transfer has failed: %s"):format(outcomes.errors[1]))
  assert(outcomes.answered > 0, "no transfer was made")
  local call_count = 2 * (outcomes.answered + outcomes.cut_off)
  assert(visit_count == call_count, ("the last saves count %d of %d calls"):format(visit_count, call_count))
end

---Run a bank. Returns the text of its failure, or nil.
function M.run(plan)
  local env = { MEMBERS = tostring(plan.members) }
  local report = test.sim.run({ topology = write_topology(plan), seed = plan.seed, env = env }, function(s)
    s:ready()
    open_accounts(s, plan)
    add_distance(s, plan)
    s:run(3)
    start_transfers(s, plan)
    for _ = 1, 5 do
      s:run(0.5 + s:random() * 2)
      make_change(s, plan)
    end
    s:run(10)
    reload_in_long_call(s)
    check(s)
  end)
  return report.failure and report.failure.text
end

return M
