--- The script of each node. RELAYS and WORKERS are patterns for the names of the nodes that relay, and that execute trials.
-- FEEDS is the workflow that the option `feeds` lists.
local holt = require("holt")

local OPTIONS = { workers = 4, visibility = 2, backoff = { min = 0.3, max = 0.8 } }

local node = holt.node { cluster = { members = tonumber(os.getenv("MEMBERS")) } }

local function post(path, payment)
  return function(step)
    local body = { payment = payment, key = step.key, worker = node.name }
    local response, err = holt.http.request("http://pay.example/" .. path, { body = body })
    return response and true, err
  end
end

local function execute(w, trial)
  w:undo("refund", post("refunds", w.id .. "/charge"))
  w:step("charge", post("charges", w.id .. "/charge"))
  if trial.lead > 0 then
    w:sleep("lead", trial.lead)
  end
  if w:wait("cooling off", "quit", trial.wait) then
    return nil, "has quit"
  end
  w:step("deliver", post("charges", w.id .. "/delivery"))
end

local function execute_parent(w, plan)
  w:sleep("until the trial", { at = plan.at })
  w:step("price", function() holt.sleep(plan.pricing) end)
  w:join(w:start("trial", _G.trials, plan.trial, { id = w.id }))
end

if node.name:find(os.getenv("RELAYS")) then
  node:outbox(holt.postgres("postgres://db/shop"), { feeds = { os.getenv("FEEDS") } })
end

if node.name:find(os.getenv("WORKERS")) then
  _G.trials = node:workflow("trial", OPTIONS, execute)
  _G.plans = node:workflow("plan", OPTIONS, execute_parent)
else
  _G.trials = node:workflow("trial")
  _G.plans = node:workflow("plan")
end
