-- No call of an emitter, a map or a queue, and no reload, costs more than spec/helper/costs/rows.lua declares. HOLT_ONLY=TEXT chooses the
-- rows with that text, and HOLT_SPEC_TELL=1 prints all counts.
local annotations = require("scripts.manual.annotations")
local lists = require("holt.util.lists")
local rows = require("spec.helper.costs.rows")
local tables = require("holt.util.tables")
local test = require("holt.test")

local GROWTH, TOLERANCE = 100, 3
local NOISE = { instructions = 400, bytes = 6144 } -- A smaller cost counts as this much, which one more wait or stack may take.
local TRIES = 3 -- The cheapest try counts, since any one may meet a periodic task, load a module, or double a table.

-- A dimension grows from SMALL, while the others stay at LEAST, so that their costs hide nothing.
local LEAST = { subscribers = 1, listeners = 1, names = 1, entries = 1, payload = 10 }
local SMALL = { subscribers = 3, listeners = 3, names = 3, entries = 3, payload = 500 }
local RELOAD_SMALL = 10 -- At smaller sizes, a scan of all resources would be lost in the cost of one.

local CALLERS = { ["at a member"] = { "n1" }, ["at a client"] = { "c1", "n1" } } -- The caller, and all nodes whose costs count.

-- One simulation, which runs rows at two sizes.
local Trial = {}
Trial.__index = Trial

function Trial:at_caller(name, ...)
  return self.s:eval(self.nodes[1], "costs." .. name .. "(...)", ...)
end

function Trial:resize(sizes)
  self.sizes, self.is_spoiled = sizes, true
  self:at_caller("surround", self.kind, "beside " .. self.built, sizes)
end

function Trial:build()
  self.built = self.built + 1
  local name = "fixture " .. self.built
  for i = 1, self.kind == "emitter" and self.sizes.subscribers or 0 do
    self.s:go(self.crowd[i], "costs.subscribe(...)", name)
  end
  self.s:run(1)
  self:at_caller("build", name)
  self.s:run(1)
end

-- Returns the cost of one call, by node.
function Trial:try(row, is_by_line)
  if self.is_spoiled then
    self:build()
  end
  self:at_caller("prepare", row)
  local caller, member = table.unpack(self.nodes)
  if member then
    self.s:eval(member, "costs.start(...)", is_by_line)
  end
  local spent = { [caller] = self:at_caller("measure", row, is_by_line) }
  if member then
    spent[member] = self.s:eval(member, "costs.stop()")
  end
  self.is_spoiled = row.spoils
  return spent
end

-- A trial whose rows say what a script opens. It measures the reload of that script.
local ReloadTrial = setmetatable({}, Trial)
ReloadTrial.__index = ReloadTrial

function ReloadTrial:resize(sizes)
  self.sizes = sizes
end

function ReloadTrial:reload()
  assert(self.s:reload(self.nodes[1]))
  self.s:run(1)
end

function ReloadTrial:measure(row, sizes, is_by_line)
  self:at_caller("plan", row, sizes)
  self:reload()
  self:at_caller("start", is_by_line)
  self:reload()
  return self:at_caller("stop")
end

-- The instructions of a reload without resources are left out, since they would hide the growth.
function ReloadTrial:try(row, is_by_line)
  self.fixed = self.fixed or self:measure(row, { names = 0, entries = 0 })
  local spent = self:measure(row, self.sizes, is_by_line)
  spent.instructions = spent.instructions - self.fixed.instructions
  return { [self.nodes[1]] = spent }
end

local function cheaper(best, spent)
  for node, cost in pairs(best or {}) do
    for unit in pairs(NOISE) do
      spent[node][unit] = math.min(spent[node][unit], cost[unit])
    end
  end
  return spent
end

-- By how much a declared cost such as "subscribers + listeners * payload" grows with these dimensions.
local function factor_of(declared, grown)
  local greatest = 1
  for term in declared:gmatch("[^+]+") do
    local factor = 1
    for dimension in term:gmatch("%a+") do
      assert(SMALL[dimension], "no such dimension: " .. dimension)
      factor = factor * (lists.find(grown, dimension) and GROWTH or 1)
    end
    greatest = math.max(greatest, factor)
  end
  return greatest
end

local function excesses(factor, small, large)
  local found = {}
  for _, node in ipairs(lists.keys(large)) do
    for _, unit in ipairs(lists.keys(NOISE)) do
      local from, to = small[node][unit], large[node][unit]
      if to > TOLERANCE * factor * math.max(from, NOISE[unit]) then
        found[#found + 1] = { node = node, unit = unit, from = from, to = to }
      end
    end
  end
  return found
end

local function print_counts(row, small, large)
  for _, node in ipairs(os.getenv("HOLT_SPEC_TELL") and lists.keys(large) or {}) do
    local from, to = small[node], large[node]
    local text = "%-50s %s %8d to %8d instructions, %8d to %8d bytes: %s"
    print(text:format(row[1], node, from.instructions, to.instructions, from.bytes, to.bytes, row[2]))
  end
end

function Trial:judge(chosen, grown, small_sizes, large_sizes)
  local small, faults = {}, {}
  self:resize(small_sizes)
  for _, row in ipairs(chosen) do
    small[row] = cheaper(self:try(row), self:try(row))
  end
  self:resize(large_sizes)
  for _, row in ipairs(chosen) do
    local large, found
    for _ = 1, TRIES do
      large = cheaper(large, self:try(row))
      found = excesses(factor_of(row[2], grown), small[row], large)
      if not found[1] then
        break
      end
    end
    print_counts(row, small[row], large)
    local by_line = found[1] and self:try(row, true)
    for _, excess in ipairs(found) do
      local text = "%s declares '%s', but its %s at %s grow from %d to %d; the busiest line is %s"
      faults[#faults + 1] = text:format(row[1], row[2], excess.unit, excess.node, excess.from, excess.to, by_line[excess.node].line)
    end
  end
  return faults
end

-- Returns a line for each cost that grows faster than its row declares.
local function faults_of(kind, chosen, nodes, grown)
  local small, large = tables.merged(LEAST), tables.merged(LEAST)
  for _, dimension in ipairs(grown) do
    local is_machines = kind == "emitter" and dimension == "subscribers" -- Each is a simulated node, which is costly.
    small[dimension] = is_machines and 1 or SMALL[dimension]
    if kind == "reload" then
      small[dimension] = chosen[1].small or RELOAD_SMALL
    end
    large[dimension] = small[dimension] * GROWTH
  end
  local faults
  test.sim("the rows", {
    script = kind == "reload" and "spec/helper/costs/reload.lua" or "spec/helper/costs/script.lua", nodes = 1, clients = 1, seeds = 1,
    allow = { "files" }, -- Such a run is not repeated for comparison. The counts of bytes differ a little, as no seed decides them.
  }, function(s)
    local trial = setmetatable({ s = s, kind = kind, nodes = nodes, built = 0, crowd = {} }, kind == "reload" and ReloadTrial or Trial)
    for i = 1, kind == "emitter" and large.subscribers or 0 do
      trial.crowd[i] = s:add({ name = "s" .. i, client = true, connect = { "n1" } })
    end
    s:ready()
    faults = trial:judge(chosen, grown, small, large)
  end)
  return faults
end

-- The dimensions that grow together. A copy of the payload for each subscriber shows only if both do.
local GROWN = {
  emitter = { { "subscribers", "payload" }, { "listeners" }, { "names" }, { "payload" } },
  map = { { "subscribers" }, { "listeners" }, { "names" }, { "entries" }, { "payload" } },
  queue = { { "subscribers" }, { "listeners" }, { "names" }, { "entries" }, { "payload" } },
}

local QUICK = lists.set { "emitter at a member, listeners", "map at a client, entries", "queue at a member, payload" }

local function is_chosen(row)
  return row[1]:find(os.getenv("HOLT_ONLY") or "", 1, true)
end

describe("no call costs over three times what it declares, at 100 times the size:", function()
  for _, kind in ipairs(lists.keys(GROWN)) do
    for _, where in ipairs(lists.keys(CALLERS)) do
      for _, grown in ipairs(GROWN[kind]) do
        local name = ("%s %s, %s"):format(kind, where, table.concat(grown, " and "))
        it(QUICK[name] and name or name .. " #slow", function()
          local faults = faults_of(kind, lists.filter(rows[kind], is_chosen), CALLERS[where], grown)
          assert.equal("", table.concat(faults, "\n"))
        end)
      end
    end
  end

  for _, row in ipairs(lists.filter(rows.reload, is_chosen)) do
    it(("a reload of %s #slow"):format(row[1]), function()
      assert.equal("", table.concat(faults_of("reload", { row }, { "n1" }, { "names", "entries" }), "\n"))
    end)
  end
end)

describe("the table of costs", function()
  local CLASSES = { -- By the variables of the rows.
    emitter = "holt.SharedEmitter", subscriptions = "holt.Subscriptions", map = "holt.Map", offline = "holt.Map", watch = "holt.Watch",
    queue = "holt.Queue", idle = "holt.Queue", job = "holt.Job", workers = "holt.Workers",
  }

  -- The methods of each class in the annotations. Emitters, maps and queues also have those of a container.
  local function public_methods()
    local methods = {}
    for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
      for _, item in ipairs(file.items) do
        if item.kind == "function" and item.class then
          methods[item.class] = lists.joined(methods[item.class] or {}, { item.name })
        end
      end
    end
    for _, class in ipairs({ CLASSES.emitter, CLASSES.map, CLASSES.queue }) do
      methods[class] = lists.joined(lists.joined(methods[class], methods["holt.Container"]), methods["holt.Shared"])
    end
    return methods
  end

  it("has a row for each public method", function()
    local methods, missing = public_methods(), {}
    for _, class in pairs(CLASSES) do
      missing[class] = lists.set(assert(methods[class], class))
    end
    for _, its_rows in pairs(rows) do
      for _, row in ipairs(its_rows) do
        local variable, method = row[1]:match("(%w+):([%w_]+)%(")
        if CLASSES[variable] then
          missing[CLASSES[variable]][method] = nil
        end
      end
    end
    for class, names in pairs(missing) do
      assert.same({}, lists.keys(names), class)
    end
  end)

  it("refuses a row that declares too little, also for work in other tasks or at the member", function()
    local function refused(row, nodes, dimension)
      return lists.matches(table.concat(faults_of("map", { row }, nodes, { dimension }), "\n"), "its (%a+ at %w+) grow")
    end
    assert.same({ "bytes at n1", "instructions at n1" }, refused({ "map:set(key, other)", "payload" }, { "n1" }, "listeners"))
    assert.same({ "bytes at c1", "bytes at n1" }, refused({ "map:page { prefix = key, limit = 1 }", "entries" }, { "c1", "n1" }, "payload"))
  end)
end)
