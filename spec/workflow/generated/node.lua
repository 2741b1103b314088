--- The script of each member and client. It executes the programs of generator.lua, and leaves evidence outside the engine: it prints
-- notes, which outlive its process and its disk, and each transaction counts itself in the map `ledger`.
local generate = require("spec.workflow.generated.generator")
local holt = require("holt")

local CODE = ... or 1 -- The version of this script.
local VISIBILITY = tonumber(os.getenv("VISIBILITY") or "3")
local BACKOFF = { min = 0.1, max = 0.5 }
local STEP_OPTIONS = { attempts = 40, backoff = { min = 0.2, max = 1 }, timeout = 3600 }

local node = holt.node { cluster = { members = 3, max_state_bytes = tonumber(os.getenv("QUOTA") or "") } }
local ledger, chores = node:map("ledger"), node:queue("chores", { visibility = 3, attempts = 30, backoff = BACKOFF })
local programs, children

_G.CODE = CODE
_G.steps_ended = 0 -- Number of steps that have ended here right before another step.

-- Evidence

local clock, is_noted = require("holt.core").now, {}

-- The workflows make notes outside steps too, but never see their times. holt refuses a read only if a script's function is on the stack.
local function now()
  return coroutine.wrap(clock)()
end

local function note(what, id, value)
  print(("note|%s|%s|%.6f|%s"):format(what, id, now(), value))
end

-- Replays repeat these notes, and only a different value is news.
local function note_once(what, id, value)
  local text = ("%s|%s|%s"):format(what, id, value)
  if not is_noted[text] then
    is_noted[text] = true
    note(what, id, value)
  end
end

-- The function of a step or undo. Each execution returns another receipt.
local function effect(call)
  return function(step)
    note("began", call.id, step.key)
    if call.seconds > 0 then
      holt.sleep(call.seconds)
    end
    if call.is_flaky and math.random(2) == 1 then
      note("refused", call.id)
      return nil, "the bank is busy"
    end
    local receipt = "receipt " .. math.random(1 << 30)
    note("gave", call.id, receipt)
    if call.precedes_step then
      _G.steps_ended = _G.steps_ended + 1
    end
    return receipt
  end
end

local function booking(id, aborts)
  return function(t)
    t:set(ledger, id, (t:get(ledger, id) or 0) + 1)
    if aborts then
      t:abort("declined")
    end
    return id
  end
end

chores:work({ workers = 3 }, function(chore, job)
  note("worked", chore.id, job.number)
  holt.sleep(0.1)
  if chore.fails then
    return job:fail("declined")
  end
  return job:ack { result = chore.id }
end)

-- The calls. Each returns what it has got from `w`, as a text.

local CALLS = {}

local function call_with(w, call, f)
  if call.form == "options" then
    return w[call.kind](w, call.name, STEP_OPTIONS, f)
  end
  return w[call.kind](w, call.name, f)
end

local function input_for(child, input)
  return { seed = input.seed, epoch = input.epoch, program = child, round = 1 }
end

local function outcome(value, why)
  if value == nil then
    return tostring(why):match("declined") or why
  end
  return value
end

function CALLS.step(w, call)
  return call_with(w, call, effect(call))
end

function CALLS.txn(w, call)
  return outcome(call_with(w, call, booking(call.id, call.aborts)))
end

function CALLS.undo(w, call)
  call_with(w, call, function(step)
    if call.by == "w:txn" then
      note("undone", call.id, w:txn("book " .. call.name, booking(call.id)))
    elseif call.by == "w:job" then
      note("undone", call.id, w:job("send " .. call.name, chores, { id = call.id }))
    else
      return effect(call)(step)
    end
  end)
end

function CALLS.sleep(w, call, input)
  w:sleep(call.name, call.seconds or { at = input.epoch + call.at })
end

function CALLS.wait(w, call)
  return select(2, w:wait(call.name, { call.signal, "unsent" }))[1]
end

function CALLS.deadline(w, call, input)
  local signal, value = w:wait(call.name, call.id, { timeout = call.seconds, at = call.at and input.epoch + call.at })
  return signal and value[1] or "timeout"
end

-- The steps are named by their number, and another process may take over during the sleep.
function CALLS.loop(w, call)
  local paid = {}
  local function pay(person)
    table.insert(paid, person)
    w:txn(call.name .. " pay " .. #paid, booking(call.id .. "." .. person))
    if #paid == 1 then
      w:sleep(call.name .. " rest", 1)
    end
  end
  if call.by == "pairs" then
    for person in pairs(call.people) do
      pay(person)
    end
  else
    for person in next, call.people do
      pay(person)
    end
  end
  return table.concat(paid, " ")
end

function CALLS.job(w, call)
  local options = call.form == "options" and STEP_OPTIONS or nil
  return outcome(w:job(call.name, chores, { id = call.id, fails = call.fails }, options))
end

local function key_of(call, number)
  return call.shape == "named" and "branch " .. number or number
end

local function outcomes(call, results, why)
  if not results then
    return outcome(nil, why)
  end
  local texts = {}
  for i in ipairs(call.branches) do
    texts[i] = tostring(results[key_of(call, i)])
  end
  return table.concat(texts, " ")
end

function CALLS.join(w, call, input)
  local handles = {}
  for i, branch in ipairs(call.branches) do
    local name = call.name .. "." .. i
    if branch.child then
      handles[key_of(call, i)] = w:start(name, children, input_for(branch.child, input))
    else
      handles[key_of(call, i)] = w:put(name, chores, branch)
    end
  end
  return outcomes(call, w:join(handles))
end

function CALLS.each(w, call, input)
  local items = {}
  for i, branch in ipairs(call.branches) do
    items[i] = branch.child and input_for(branch.child, input) or branch
  end
  local function page(cursor)
    local place = cursor or 1
    return { items[place] }, items[place + 1] and place + 1
  end
  local function collect(t, ended)
    booking(("%s=%s"):format(call.branches[ended.index].id, outcome(ended.result, ended.error)))(t)
  end
  local target = call.has_children and children or chores
  local options = { limit = call.limit, failures = call.failures, collect = collect }
  local counts, why = w:each(call.name, target, call.is_paged and page or items, options)
  return outcome(counts and ("%d done, %d failed"):format(counts.done, counts.failed), why)
end

function CALLS.detach(w, call, input)
  w:start(call.name, children, input_for(call.child, input), { id = call.form == "id" and call.child or nil })
end

-- The workflows

local function is_in_code(w, call)
  if call.edit == "guarded" then
    return CODE == 2 and w.version >= 2
  elseif call.edit == "retired" then
    return CODE == 1 or w:has(call.name)
  elseif call.edit == "removed" then
    return CODE == 1
  end
  return CODE == 2 or not call.edit
end

local function execute(w, input)
  programs = programs or generate(input.seed)
  local program = programs[input.program]
  note_once("run", program.id, w.id)
  note_once("tenant", program.id, w.tenant)
  note_once("round " .. input.round, program.id)
  for _, call in ipairs(program.rounds[input.round]) do
    if is_in_code(w, call) then
      note_once("reached", call.id)
      note_once("returned", call.id, (CALLS[call.kind](w, call, input)))
    end
  end
  if input.round < #program.rounds then
    local following = input_for(program.id, input)
    following.round = input.round + 1
    w:again(following)
  elseif program.ending == "canceled" then
    w:wait("unsent")
  elseif program.ending == "failed" then
    return nil, "declined"
  end
  return program.id
end

local function define(name, version)
  if not node.name:find(os.getenv("WORKERS") or "") then
    return node:workflow(name)
  end
  return node:workflow(name, { version = version, workers = 2, visibility = VISIBILITY, attempts = 30, backoff = BACKOFF }, execute)
end

children = define("child", 1)
define("plain", 1)
define("versioned", CODE)
