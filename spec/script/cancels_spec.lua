-- A cancel or a close leaves nothing behind. spec/helper/cancels has the rows; HOLT_ONLY=PATTERN chooses some by their names.
local annotations = require("scripts.manual.annotations")
local calls = require("spec.helper.cancels.calls")
local certificates = require("spec.helper.certificates")
local closes = require("spec.helper.cancels.closes")
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")
local trial = require("spec.helper.cancels.trial")
local untimed = require("spec.helper.untimed")

local SUBJECTS = { ["at a member"] = "n1", ["at a client"] = "c1" }

local HERE = { go = core.go, blocked = 0.02, patience = 30, tasks = core.task_count, heap = trial.heap }

local function result_of(subject, members, ...)
  local result
  test.sim("the rows", {
    script = "spec/helper/cancels/script.lua", args = { subject, tostring(members), ... },
    env = { HOLT_ONLY = os.getenv("HOLT_ONLY"), HOLT_SEEDS = os.getenv("HOLT_SEEDS") },
    nodes = members, clients = subject == "c1" and 1 or nil, seeds = 1,
    allow = { "files" }, -- Such a run is not repeated for comparison. This one follows the size of the heap, which no seed decides.
  }, function(s)
    s:stand_in("http", function() return 200, "body" end)
    s:stand_in("postgres", function() return { { one = 1 } } end)
    s:stand_in("redis", function() return "value" end)
    s:stand_in("mqtt")
    s:stand_in("nats")
    repeat
      s:run(60)
      result = s:eval(subject, "result")
    until result
  end)
  return result
end

local function simulate(...)
  assert.equal("", result_of(...))
end

local QUICK = lists.set { "locks at a member", "channels" }

local function tagged(name)
  return QUICK[name] and name or name .. " #slow"
end

teardown(certificates.remove)

describe("a cancel at any wait leaves nothing behind:", function()
  for where, subject in pairs(SUBJECTS) do
    for _, group in ipairs(lists.keys(calls.shared)) do
      it(tagged(group .. " " .. where), function() simulate(subject, 1, "cancel", "shared", group) end)
    end
  end

  for _, group in ipairs(lists.keys(calls.simulated)) do
    it(tagged(group), function() simulate("n1", 1, "cancel", "simulated", group) end)
  end

  it("membership #slow", function() simulate("n1", 3, "cancel", "members", "membership") end)

  for _, group in ipairs(lists.keys(calls.real)) do
    it(tagged(group), function()
      local rows, held = calls.real[group](test.folder())
      local _ <close> = held
      assert.equal("", trial.each(rows, function(row) trial.cancel(HERE, row) end))
    end)
  end
end)

describe("a close leaves nothing behind: #slow", function()
  for where, subject in pairs(SUBJECTS) do
    it("handlers and shared objects " .. where, function() simulate(subject, 1, "close", "shared") end)
  end

  it("nodes, timers, journals, sockets and connectors", function() simulate("n1", 1, "close", "simulated") end)

  it("the records of closed services give way to that of an open one", function()
    local node <close> = holt.node { transport = "memory" }
    local function serve(subject) return assert(node:serve(subject, function() end)) end
    for i = 1, 1000 do
      serve("room." .. i):close()
    end
    serve("room.open")
    local services = lists.filter(node:status().handlers, function(record) return record.kind == "service" end)
    assert.same({ "room.open" }, lists.pluck(services, "name"))
  end)

  it("files and programs", function()
    assert.equal("", trial.each(closes.real(test.folder()), function(open)
      trial.close(HERE, open, "the main thread", function(f) f() end)
    end))
  end)
end)

describe("the rows #slow", function()
  local NO_ROW = {
    untimed[#untimed], -- They do not wait.
    { -- They are parts of the call that runs them: of `node:txn`, or of a worker's turn at a run.
      Txn = "*", Run = "*",
    },
    { -- The main thread calls them, which cannot be canceled.
      holt = "run", Test = "*", TestProgram = "*", TestNode = "*", TestGroup = "*", Scenario = "*", StandIn = "*", TestTraces = "*",
    },
    { -- It waits only if its module does.
      holt = "require",
    },
    { -- It is not for scripts.
      Redis = "send",
    },
  }

  local NEVER_OPEN = { -- Each ends with what it is a part of: a request, or a program.
    WebSocket = "*", Pipe = "*",
  }

  local function is_listed(by_class, class, name)
    local names = by_class[class] or ""
    return names == "*" or lists.find(lists.matches(names, "%S+"), name) ~= nil
  end

  -- The names that `name_of(class, call)` gives for the public calls, and that are not among `names`.
  local function missing(names, name_of)
    local absent = {}
    for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
      for _, item in ipairs(file.is_core and {} or file.items) do
        local name = item.kind == "function" and item.class and name_of((item.class:gsub("^holt%.", "")), item)
        if name and not lists.find(names, name) then
          absent[#absent + 1] = name
        end
      end
    end
    return table.concat(absent, " ")
  end

  it("cancel every public call that waits", function()
    local names = result_of("n1", 1, "name_calls")
    for _, open_group in pairs(calls.real) do
      local rows, held = open_group(test.folder())
      local _ <close> = held
      names = lists.joined(names, lists.keys(rows))
    end
    assert.equal("", missing(names, function(class, call)
      local reasons = lists.filter(NO_ROW, function(by_class) return is_listed(by_class, class, call.name) end)
      return not reasons[1] and class .. call.sign .. call.name
    end))
  end)

  it("close every class that has `close`", function()
    local names = lists.joined(result_of("n1", 1, "name_closes"), lists.keys(closes.real(test.folder())))
    assert.equal("", missing(names, function(class, call)
      return call.name == "close" and not is_listed(NEVER_OPEN, class, call.name) and class
    end))
  end)
end)
