-- No call of the shared objects drops an option or an argument in silence. The calls are those of lua/holt/types.
-- Tags: sample=3
local annotations = require("scripts.manual.annotations")
local cluster = require("spec.helper.cluster")
local core = require("holt.core")

local PATIENCE = require("holt.test.waiting").timeout

local functions, parents = {}, {}
for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
  for _, item in ipairs(file.items) do
    if item.kind == "class" and item.parents[1] then
      parents[item.name] = item.parents[1]
    elseif item.kind == "function" and item.class then
      functions[item.class] = functions[item.class] or {}
      table.insert(functions[item.class], item)
    end
  end
end

local function calls_of(class, calls)
  for _, item in ipairs(functions[class] or {}) do
    calls[item.name] = calls[item.name] or item
  end
  return parents[class] and calls_of(parents[class], calls) or calls
end

local function nothing() end

describe("a call of the shared objects", function()
  cluster.guard(before_each, after_each)

  local log, lines, node, serial = core.log, nil, nil, 0
  before_each(function()
    node, lines = cluster.start(1)[1], {}
    core.log = function(_, text)
      lines[#lines + 1] = text:find(":%d+: ") and text or nil
    end
  end)
  after_each(function()
    core.log = log
  end)

  local function fresh()
    serial = serial + 1
    return "o" .. serial
  end

  local function new_job()
    local queue = node:queue(fresh())
    assert(queue:put(1))
    return assert(queue:reserve({ wait = PATIENCE }))
  end

  local function new_workflow()
    local workflow = node:workflow(fresh())
    assert(workflow:start("1"))
    return workflow
  end

  local store = { get = nothing, set = nothing, remove = nothing, clear = nothing, size = function() return 0 end,
    keys = function() return {} end }

  -- An object of each class, and the event that it tells.
  local OBJECTS = {
    Node = function() return node end,
    Map = function(call) return node:map(fresh(), { offline = call == "copy" or nil }), "clear" end,
    Queue = function() return node:queue(fresh()), "add" end,
    Record = function() return node:record(fresh()), "clear" end,
    Counter = function() return node:counter(fresh()), "update" end,
    RemoteMap = function() return node:remote_map(fresh(), { store = store }), "clear" end,
    SharedEmitter = function() return node:emitter(fresh()), "close" end,
    Subscriptions = function() return node:emitter(fresh()).subscriptions, "added" end,
    Job = new_job,
    Workers = function() return node:queue(fresh()):work(nothing) end,
    Lock = function() return assert(node:lock(fresh())), "lost" end,
    Watch = function() return node:map(fresh()):watch() end,
    Schedule = function() return node:every("0 3 * * *", { id = fresh() }, nothing) end,
    Txn = nothing,
    Workflow = function() return new_workflow() end,
  }

  -- Arguments that fit the call, by the names of its parameters.
  local function arguments_for(item, object, event)
    local held = item.name == "attach" and new_job() or item.name:find("_lock$") and node:lock(fresh())
    local by_name = { f = nothing, body = nothing, name = event or fresh(), text = "0 3 * * *", event = "e", node = "n1", key = "k",
      field = "k", keys = {}, changes = {}, entries = {}, fields = {}, new = { k = 1 }, timeout = PATIENCE, err = "no",
      options = { id = item.name == "every" and fresh() or nil }, more = {},
      id = "1", ids = { "1" }, lease = held and held:detach(),
      db = item.name == "outbox" and require("holt").postgres("host=/nonexistent dbname=shop"),
      object = node:map("m"), queue = node:queue("q"), counter = node:counter("c"),
      workflow = item.class == "holt.Txn" and new_workflow(), expected = item.name == "update_all_if" and { k = 1 } or 1,
      job = item.class == "holt.Txn" and new_job(), given = item.name == "import" and object:export() }
    local list, options_at = {}, nil
    for i, param in ipairs(item.params) do
      list[i], options_at = by_name[param.name] or 1, param.name == "options" and i or options_at
    end
    return list, options_at
  end

  -- What the call raises and logs. Each call is on a line of its own, since a line is warned once.
  local function words_of(class, name, change)
    local object, event = OBJECTS[class](name)
    local list, options_at = arguments_for(calls_of("holt." .. class, {})[name], object, event)
    if not change(list, options_at) then
      return nil
    end
    local call = load("local object, name = ... object[name](object, select(3, ...))", "=" .. fresh())
    lines = {}
    local ok, err = pcall(function()
      if object then
        return call(object, name, table.unpack(list))
      end
      node:txn(function(t)
        call(t, name, table.unpack(list))
      end)
    end)
    return table.concat(lines, "\n") .. (ok and "" or tostring(err))
  end

  for class in pairs(OBJECTS) do
    it("of " .. class .. " tells of an unknown option, and of an argument too many", function()
      local sample, count = OBJECTS[class](), 0
      for name, item in pairs(calls_of("holt." .. class, {})) do
        local is_there
        if class == "Node" then
          is_there = require("holt.node.layers").methods[name]
        else
          is_there = not sample or sample[name]
        end
        if is_there and (item.params[#item.params] or {}).name ~= "..." then
          count = count + 1
          assert.equal("", words_of(class, name, function()
            return true
          end), name)
          assert.matches("no further argument", words_of(class, name, function(list)
            list[#list + 1] = { bogus = 1 }
            return true
          end), name)
          assert.matches("bogus", words_of(class, name, function(list, options_at)
            list[options_at or 0] = { bogus = 1 }
            return options_at
          end) or "bogus", name)
        end
      end
      assert.is_true(count > 0)
    end)
  end

  for words, call in pairs({
    ["t:add: it takes no"] = function() node:txn(function(t) t:add(node:counter("c"), 1, {}) end) end,
    ["t:set: it takes no"] = function() node:txn(function(t) t:set(node:counter("c"), 1, {}) end) end,
    ["node:every: it takes no"] = function() node:every({ interval = 3600, id = "early" }, nothing, nil, 2):close() end,
    ["call update_meta"] = function()
      for meta = 1, 2 do node:emitter("e"):subscribe("fire", function() end, { meta = meta }) end
    end,
  }) do
    it("is warned once, with its line: " .. words, function()
      call()
      call()
      local own = {}
      for _, line in ipairs(lines) do
        own[#own + 1] = line:find(words, 1, true) and line or nil
      end
      assert.equal(1, #own)
      assert.matches("arguments_spec%.lua:%d+: ", own[1])
    end)
  end

  for words, call in pairs({
    ["nil and the reason to abort"] = function() node:txn(function(t) t:set(node:map("m"), 1, 1) return false, "sold out" end) end,
    ["give them to node:txn"] = function() node:txn(function(t) t:put(node:queue("q"), 1, { fence = 1 }) end) end,
    ["unknown option 'ttl'"] = function() node:txn(function(t) t:set(node:record("r"), "k", 1, { ttl = 1 }) end) end,
    ["'codec' or 'value_codec', not both"] = function() node:map(fresh(), { codec = "json", value_codec = "raw" }) end,
    ["unknown option 'factor'"] = function() node:queue(fresh(), { backoff = { min = 1, factor = 3 } }) end,
  }) do
    it("raises, with its line: " .. words, function()
      assert.matches("arguments_spec%.lua:%d+: .*" .. words, select(2, pcall(call)))
    end)
  end
end)
