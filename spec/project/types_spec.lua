local annotations = require("scripts.manual.annotations")
local config = require("holt.node.config")
local core = require("holt.core")
local holt = require("holt")
local pages = require("scripts.manual.pages")

local files, problems = annotations.read_folder("lua/holt/types")

-- All that the files for editors say about a class: its fields, its functions, and the parents they come from.
local classes, aliases = {}, {}
local function class_of(name)
  classes[name] = classes[name] or { fields = {}, functions = {}, parents = {} }
  return classes[name]
end
for _, file in ipairs(files) do
  for _, item in ipairs(file.items) do
    if item.kind == "class" then
      local class = class_of(item.name)
      class.is_defined = true
      class.description = item.description or class.description
      for _, field in ipairs(item.fields) do
        class.fields[field.name] = field
      end
      table.move(item.parents, 1, #item.parents, #class.parents + 1, class.parents)
    elseif item.kind == "function" and item.class then
      class_of(item.class).functions[item.name] = item
    elseif item.kind == "alias" then
      aliases[item.name] = item
    end
  end
end

-- A function or field of a class or of a parent.
local function find(name, kind, key)
  local class = classes[name]
  if not class or class[kind][key] then
    return class and class[kind][key]
  end
  for _, parent in ipairs(class.parents) do
    local found = find(parent, kind, key)
    if found then
      return found
    end
  end
end

-- The functions of a class and its parents, by name.
local function all_functions(name, set)
  set = set or {}
  for key in pairs(classes[name].functions) do
    set[key] = true
  end
  for _, parent in ipairs(classes[name].parents) do
    all_functions(parent, set)
  end
  return set
end

local function keys(set)
  local list = {}
  for key in pairs(set) do
    list[#list + 1] = key
  end
  table.sort(list)
  return list
end

describe("descriptions for editors", function()
  it("are Lua, and annotations as the language server reads them", function()
    assert.same({}, problems)
    for _, file in ipairs(files) do
      assert(loadfile("lua/holt/types/" .. file.name .. ".lua"))
    end
  end)

  it("name only error codes that there are", function()
    local codes, wrong = {}, {}
    for _, item in ipairs(core.error_list()) do
      codes[item[1]] = true
    end
    for _, file in ipairs(files) do
      for _, item in ipairs(file.is_core and {} or file.items) do
        for _, result in ipairs(item.returns or {}) do
          for code in (result.name == "err" and result.description or ""):gmatch("[%w_]+") do
            wrong[#wrong + 1] = not codes[code] and ("%s: %s: %s"):format(file.name, item.name, code) or nil
          end
        end
      end
    end
    assert.same({}, wrong)
  end)

  it("name only classes that they describe", function()
    local missing = {}
    local function look(where, type)
      for name in annotations.names(type or "") do
        if not aliases[name] and not (classes[name] and classes[name].is_defined) then
          missing[#missing + 1] = where .. ": " .. name
        end
      end
    end
    for _, file in ipairs(files) do
      for _, item in ipairs(file.is_core and {} or file.items) do
        for _, list in ipairs({ item.fields or {}, item.params or {}, item.returns or {} }) do
          for _, part in ipairs(list) do
            look(file.name .. ": " .. item.name, part.type)
          end
        end
        for _, parent in ipairs(item.parents or {}) do
          look(file.name .. ": " .. item.name, parent)
        end
      end
    end
    assert.same({}, missing)
  end)
end)

describe("what the editor shows is what there is:", function()
  local node, task, timer, peer
  setup(function()
    node = holt.node({ transport = "memory", cluster = { name = "types", members = 1 } })
    peer = node:connect("nowhere")
    task = holt.go(function() end)
    timer = holt.after(0, function() end)
    task:join()
  end)
  teardown(function()
    node:close()
  end)

  -- Functions of a table, or the methods behind an object.
  local function functions(object)
    local set = {}
    if type(object) ~= "table" or getmetatable(object) then
      object = getmetatable(object).__methods or getmetatable(object).__index
    end
    for name, value in pairs(object) do
      if type(value) == "function" and type(name) == "string" and not name:find("^__") then
        set[name] = true
      end
    end
    assert.is_truthy(next(set))
    return set
  end

  local is_internal = { ["holt.core"] = true, ["holt.Gate"] = true }
  local objects = {
    ["holt"] = function() return holt end,
    ["holt.core"] = function() return core end,
    ["holt.Logger"] = function() return holt.log end,
    ["holt.Errors"] = function() return holt.errors end,
    ["holt.Json"] = function() return holt.json end,
    ["holt.Crypto"] = function() return holt.crypto end,
    ["holt.Hash"] = function() return holt.crypto.hash("sha256") end,
    ["holt.Uuids"] = function() return holt.uuid end,
    ["holt.Base64"] = function() return holt.base64 end,
    ["holt.Hex"] = function() return holt.hex end,
    ["holt.Time"] = function() return holt.time end,
    ["holt.Stdin"] = function() return holt.stdin end,
    ["holt.Schemas"] = function() return { new = holt.schema.new, load = holt.schema.load, is_message = holt.schema.is_message } end,
    ["holt.Schema"] = function() return assert(holt.schema("message A {}")) end,
    ["holt.Codecs"] = function() return holt.codec end,
    ["holt.Shapes"] = function()
      local topology = require("holt.topology")
      return { chain = topology.chain, ring = topology.ring, star = topology.star, mesh = topology.mesh, tree = topology.tree }
    end,
    ["holt.Node"] = function() return node end,
    ["holt.Peer"] = function() return peer end,
    ["holt.Service"] = function() return node:serve("spec", print) end,
    ["holt.NodeEvents"] = function() return node.events end,
    ["holt.Task"] = function() return task end,
    ["holt.Timer"] = function() return timer end,
    ["holt.Channel"] = function() return holt.channel(1) end,
    ["holt.ChannelWorkers"] = function() return holt.channel(1):work(print) end,
    ["holt.Map"] = function() return node:map("m") end,
    ["holt.Queue"] = function() return node:queue("q") end,
    ["holt.Record"] = function() return node:record("r") end,
    ["holt.SharedEmitter"] = function() return node:emitter("e") end,
    ["holt.Subscriptions"] = function() return node:emitter("e").subscriptions end,
    ["holt.Txn"] = function()
      local seen
      assert(node:txn(function(t)
        seen = t
      end))
      return seen
    end,
    ["holt.Log"] = function() return assert(node:journal("j")) end,
    ["holt.JournalEvents"] = function() return assert(node:journal("j")).events end,
    ["holt.Reader"] = function() return assert(node:journal("j")):read() end,
    ["holt.Office"] = function() return node:on_leader(function() end) end,
    ["holt.Schedule"] = function() return node:every("@daily", { id = "spec" }, print) end,
    ["holt.Counter"] = function() return node:counter("c") end,
    ["holt.RemoteMap"] = function()
      local store = { get = print, set = print, remove = print, clear = print, size = print, keys = print }
      return node:remote_map("remote", { store = store })
    end,
    ["holt.Redis"] = function() return holt.redis() end, -- connects on first use
    ["holt.Mqtt"] = function() return holt.mqtt() end,
    ["holt.MqttSubscription"] = function()
      local client <close> = holt.mqtt("mqtt://" .. node:http({ listen = "127.0.0.1:0" }).url:match("//(.*)"), { timeout = 0.01 })
      return assert(client:subscribe("a", print))
    end,
    ["holt.Bridge"] = function() return assert(node:bridge(holt.mqtt(), { export = "a" })) end,
    ["holt.Postgres"] = function() return holt.postgres() end,
    ["holt.Nats"] = function() return holt.nats() end,
    ["holt.Lock"] = function() return assert(node:lock("l")) end,
    ["holt.Watch"] = function() return (node:map("m"):watch()) end,
    ["holt.Job"] = function()
      assert(node:queue("q"):put(1))
      return assert(node:queue("q"):reserve())
    end,
    ["holt.Owner"] = function() return (require("spec.helper.owner_of")(node:map("owned"))) end,
    ["holt.Owners"] = function() return node:map("empty"):own(print) end,
    ["holt.Workers"] = function() return node:queue("w"):work(print) end,
    ["holt.Http"] = function() return holt.http end,
    ["holt.Server"] = function()
      local server <close> = require("holt.net").listen(":0")
      return server
    end,
    ["holt.Connection"] = function()
      local server <close> = require("holt.net").listen(":0")
      return assert(require("holt.net").connect(server.address))
    end,
    ["holt.Web"] = function() return node:http({ listen = ":0" }) end,
    ["holt.HttpResponse"] = function() return assert(holt.http.request(node:http({ listen = ":0" }).url, { proxy = "" })) end,
    ["holt.Processes"] = function() return holt.process end,
    ["holt.Child"] = function() return assert(holt.process.spawn({ "true" })) end,
    ["holt.Pipe"] = function() return assert(holt.process.spawn({ "true" })).stdout end,
    ["holt.Files"] = function() return holt.file end,
    ["holt.File"] = function() return assert(holt.file.open("README.md")) end,
    ["holt.Metric"] = function() return holt.metric("described", "gauge") end,
    ["holt.Gate"] = function() return core.gate() end,
  }

  for class, object in pairs(objects) do
    it("the functions of " .. class, function()
      local there, wrong = functions(object()), {}
      for _, name in ipairs(keys(there)) do
        local item = find(class, "functions", name)
        if not item then
          wrong[#wrong + 1] = name .. " is not described"
        elseif not item.description and not is_internal[class] then
          wrong[#wrong + 1] = name .. " has no sentence above it that says what it does"
        end
      end
      for _, name in ipairs(keys(all_functions(class))) do
        local is_excepted = name == "edit_open" or name == "screen_new" -- These are in the program only
          or (classes[class].description or ""):find("lacks [^.]*`" .. name .. "`")
        if not there[name] and not is_excepted then
          wrong[#wrong + 1] = name .. " is described, and does not exist"
        end
      end
      assert.same({}, wrong)
    end)
  end

  for alias, emitter in pairs({
    ["holt.NodeEvent"] = function() return node.events end,
    ["holt.PeerEvent"] = function() return peer.events end,
    ["holt.MapEvent"] = function() return node:map("m").events end,
    ["holt.QueueEvent"] = function() return node:queue("q").events end,
    ["holt.RecordEvent"] = function() return node:record("r").events end,
    ["holt.CounterEvent"] = function() return node:counter("c").events end,
    ["holt.SharedEmitterEvent"] = function() return node:emitter("e").events end,
    ["holt.SubscriptionsEvent"] = function() return node:emitter("e").subscriptions.handlers end,
    ["holt.JournalEvent"] = function() return assert(node:journal("j")).events end,
    ["holt.LockEvent"] = function() return assert(node:lock("events")).events end,
  }) do
    it("the events of " .. alias, function()
      local there, described = {}, {}
      for _, name in ipairs(emitter().names) do
        there[name] = true
      end
      for _, value in ipairs(aliases[alias].values) do
        described[value.value] = value.description and value.description:find("^%b() .") and true or nil
      end
      assert.same(keys(there), keys(described))
    end)
  end

  -- An option that no rule knows is refused by a message with all that there are.
  local function options_by_message(f)
    local ok, problem = pcall(f)
    assert.is_false(ok)
    local set = {}
    for name in assert(tostring(problem):match("there are: (.+)"), tostring(problem)):gmatch("%w[%w_]*") do
      set[name] = true
    end
    return set
  end

  for class, try in pairs({
    ["holt.NodeOptions"] = function() holt.node({ ["?"] = 1 }) end,
    ["holt.ClusterOptions"] = function() holt.node({ cluster = { ["?"] = 1 } }) end,
    ["holt.MapOptions"] = function() node:map("o", { ["?"] = 1 }) end,
    ["holt.QueueOptions"] = function() node:queue("o", { ["?"] = 1 }) end,
    ["holt.RecordOptions"] = function() node:record("o", { ["?"] = 1 }) end,
    ["holt.EmitterOptions"] = function() node:emitter("o", { ["?"] = 1 }) end,
    ["holt.RemoteMapOptions"] = function() node:remote_map("o", { ["?"] = 1 }) end,
    ["holt.OwnOptions"] = function() node:map("owned"):own(print, { ["?"] = 1 }) end,
    ["holt.LockOptions"] = function() node:lock("o", { ["?"] = 1 }) end,
    ["holt.ScheduleOptions"] = function() node:every("@daily", { ["?"] = 1 }, print) end,
    ["holt.JournalOptions"] = function() node:journal("o", { ["?"] = 1 }) end,
    ["holt.EmitOptions"] = function() node:journal("j"):emit("a", "b", { ["?"] = 1 }) end,
    ["holt.JournalReadOptions"] = function() node:journal("j"):read({ ["?"] = 1 }) end,
    ["holt.HandlerOptions"] = function() node:journal("j"):on("a", print, { ["?"] = 1 }) end,
    ["holt.ConnectOptions"] = function() require("holt.net").connect(":1", { ["?"] = 1 }) end,
    ["holt.ListenOptions"] = function() require("holt.net").listen(":0", { ["?"] = 1 }) end,
    ["holt.WebOptions"] = function() node:http({ ["?"] = 1 }) end,
    ["holt.HttpRequestOptions"] = function() holt.http.request("", { ["?"] = 1 }) end,
    ["holt.WebSocketOptions"] = function() holt.http.websocket("", { ["?"] = 1 }) end,
    ["holt.RunOptions"] = function() holt.process.run({ "true" }, { ["?"] = 1 }) end,
    ["holt.SpawnOptions"] = function() holt.process.spawn({ "true" }, { ["?"] = 1 }) end,
    ["holt.MetricOptions"] = function() holt.metric("o", "gauge", { ["?"] = 1 }) end,
    ["holt.NatsOptions"] = function() holt.nats({ ["?"] = 1 }) end,
    ["holt.NatsPublishOptions"] = function() holt.nats():publish("a", "", { ["?"] = 1 }) end,
    ["holt.NatsSubscribeOptions"] = function() holt.nats():subscribe("a", print, { ["?"] = 1 }) end,
    ["holt.NatsFeedOptions"] = function() holt.nats():feed(node:journal("j"), { ["?"] = 1 }) end,
    ["holt.RedisOptions"] = function() holt.redis({ ["?"] = 1 }) end,
    ["holt.MqttOptions"] = function() holt.mqtt({ ["?"] = 1 }) end,
    ["holt.MqttPublishOptions"] = function() holt.mqtt():publish("a", "", { ["?"] = 1 }) end,
    ["holt.MqttSubscribeOptions"] = function() holt.mqtt():subscribe("a", print, { ["?"] = 1 }) end,
    ["holt.BridgeOptions"] = function() -- those of both kinds of clients
      local broker = holt.mqtt():broker()
      for name, rule in pairs(holt.nats():broker().rules) do
        broker.rules[name] = rule
      end
      node:bridge({ broker = function() return broker end }, { ["?"] = 1 })
    end,
    ["holt.PostgresOptions"] = function() holt.postgres({ ["?"] = 1 }) end,
    ["holt.PostgresTransactionOptions"] = function() holt.postgres():transaction(print, { ["?"] = 1 }) end,
    ["holt.PostgresSessionOptions"] = function() holt.postgres():session(print, { ["?"] = 1 }) end,
    ["holt.PostgresListenOptions"] = function() holt.postgres():listen("a", print, { ["?"] = 1 }) end,
  }) do
    it("the options of " .. class, function()
      local there, described = options_by_message(try), {}
      for name, field in pairs(classes[class].fields) do
        if field.description or name == "secret" then
          described[name] = true
        end
      end
      assert.same(keys(there), keys(described))
    end)
  end

  it("the fields of a topology file", function()
    for class, known in pairs(pages.topology_fields()) do
      for name in pairs(known) do
        assert.is_truthy(classes[class].fields[name], class .. "." .. name .. " is not described")
      end
    end
  end)

  -- "16 MiB", "0.5", "100000" as a number; nil: the default is no number.
  local function number(description)
    local figure, unit = ((description or "") .. "."):match("Default (%d[%d%.]*) ?(M?i?B?)%.")
    return tonumber(figure and figure:gsub("%.$", "") or nil) and tonumber((figure:gsub("%.$", ""))) * (unit == "MiB" and 1 << 20 or 1)
  end

  it("the defaults of options, also where a flag tells them", function()
    local defaults = core.node_defaults()
    for name, limit in pairs(node:status().limits) do
      local option = limit.option or "max_" .. name
      defaults[option] = defaults[option] or limit.max
    end
    local count = 0
    local function compare(class, actual)
      for name, value in pairs(actual) do
        local field = classes[class].fields[name]
        if type(value) == "number" and field and not name:find("^max_connections") then
          assert.equal(value, number(field.description), name)
          count = count + 1
        end
      end
    end
    compare("holt.NodeOptions", defaults)
    compare("holt.ClusterOptions", defaults.cluster)
    assert.is_true(count >= 25)
    for name, rule in pairs(config.rules) do
      local description = rule.default and classes["holt.NodeOptions"].fields[name].description
      assert.equal(rule.default, description and (description:match('Default "(.-)"') or number(description)), name)
    end
    for _, flag in ipairs(require("holt.cli.run").flags) do
      local name, told = flag[1]:gsub("-", "_"), flag.help:match("%(default: (%d[%d%.]* ?M?i?B?)[;)]")
      if config.rules[name] and told then
        assert.equal(number(classes["holt.NodeOptions"].fields[name].description), number("Default " .. told), "--" .. flag[1])
      end
    end
  end)
end)
