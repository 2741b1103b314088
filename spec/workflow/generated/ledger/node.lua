--- The script of each node. It executes the orders of generator.lua, which their runs get as input. The node c2 only starts runs,
-- and so does a node with the argument "idle".
local RECIPES = require("spec.workflow.generated.ledger.recipes")
local holt = require("holt")
local tables = require("holt.util.tables")

local CODE = ... or 1 -- The number of this script: 2 is the deploy, and 3 its rollback.
local ROLE = select(2, ...)
local OPTIONS = { workers = 4, visibility = 2, attempts = 30, backoff = { min = 0.3, max = 0.8 } }

local node = holt.node { cluster = { members = tonumber(os.getenv("MEMBERS")) } }

if node.name == "c2" or ROLE == "idle" then
  _G.workflows = { plain = node:workflow("plain"), lenient = node:workflow("lenient"), versioned = node:workflow("versioned") }
  _G.CODE = CODE
  return
end

local function post(path, payment, key)
  local url = ("http://pay.example/%s"):format(path)
  local response, err = holt.http.request(url, { body = { payment = payment, key = key, worker = node.name } })
  if not response or response.status ~= 200 then
    return nil, ("the provider has failed: %s"):format(err or response.status)
  end
  return true
end

local function define(name, options, f)
  return node:workflow(name, tables.merged(OPTIONS, options, { keep = tonumber(os.getenv("KEEP") or "") }), f)
end

local charges = node:queue("charges", { visibility = OPTIONS.visibility, attempts = OPTIONS.attempts, backoff = OPTIONS.backoff })
charges:work({ workers = 4 }, function(payment, job)
  return post("charges", payment, job.unique_key)
end)

local cashier = define("cashier", {}, function(w, payment)
  w:step("charge", function(step) return post("charges", payment, step.key) end)
end)

local CHARGES = {}

function CHARGES.step(w, call, name, own_key)
  local options = { attempts = call.fate == "stuck" and 1 or nil }
  w:step(name, options, function(step) return post("charges", call.id, own_key or step.key) end)
end

function CHARGES.job(w, call, name)
  assert(w:job(name, charges, call.id))
end

function CHARGES.child(w, call, name)
  assert(w:join(w:start(name, cashier, call.id)))
end

local function perform(w, call)
  local function pay(name, own_key)
    w:undo("refund " .. name, function(step) return post("refunds", call.id, step.key) end)
    CHARGES[call.kind](w, call, name, own_key)
  end
  if call.kind == "sleep" then
    w:sleep(call.name, call.seconds)
  elseif call.recipe then
    RECIPES[call.recipe][CODE](w, call, pay)
  else
    pay(call.name)
  end
end

local function execute(w, input)
  local order = input.order
  for _, call in ipairs(order.rounds[input.round]) do
    perform(w, call)
  end
  if input.round < #order.rounds then
    w:again { order = order, round = input.round + 1 }
  elseif order.ending == "failed" then
    return nil, "declined"
  end
end

_G.workflows = {
  cashier = cashier,
  plain = define("plain", {}, execute),
  lenient = define("lenient", { strict = false }, execute),
  versioned = define("versioned", { version = math.min(CODE, 2) }, execute), -- A rollback keeps the higher version.
}
_G.CODE = CODE
