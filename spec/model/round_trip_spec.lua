-- Read a drawn value, change one field, write it, and read it again: that field has changed, and no other.
-- Each codec is tried on each way in and out. The conversions that the manual states are in `through_json`.
-- Tags: schemas http
local base64 = require("holt.base64")
local carry = require("spec.helper.carry")
local holt = require("holt")
local json = require("holt.json")
local lists = require("holt.util.lists")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local values = require("spec.model.values")

local VALUE_COUNT = 6 -- For each seed, codec and way.
local SHELL_VALUE_COUNT = seeds.sample_of(VALUE_COUNT, 2) -- Each of these costs two processes.

-- The changed field is `mark`. Its two values have one length, so that a replacement in encoded bytes is valid too.
local BEFORE = "mark_0"
local AFTER = "mark_1"

local SCRIPT = [=[
  local holt = require("holt")
  local values = require("spec.model.values")
  local PROTO = [[syntax = "%s"; message Value {
    optional string mark = 1; optional int64 count = 2; optional double ratio = 3; optional bool flag = 4; optional bytes blob = 5;
    optional Value inner = 6; repeated Value items = 7; map<int64, Value> by_id = 8; oneof choice { string word = 9; } }]]
  node = holt.node { cluster = CLUSTER }
  assert(node:ready(60))
  local codecs = { msgpack = "msgpack", json = "json", raw = "raw", custom = { encode = values.text, decode = values.parse } }
  for _, syntax in ipairs({ "proto2", "proto3" }) do
    codecs[syntax] = assert(holt.schema(PROTO:format(syntax))).messages.Value
  end
  local maps = {}
  for name, codec in pairs(codecs) do
    maps[name] = assert(node:map(name, { value_codec = codec }))
  end

  function write(name, key, text)
    assert(maps[name]:set(key, holt.json.keep_lists(values.parse(text))))
  end

  function read(name, key)
    return values.text((assert(maps[name]:get(key))))
  end

  function change(name, key, before, after)
    assert(maps[name]:update(key, function(value)
      if name == "raw" then
        return (value:gsub(before, after))
      end
      value.mark = after
      return value
    end))
  end

  url = assert(node:http({ listen = "127.0.0.1:0", api = true })).url]=]

--- Drawn values ----------------------------------------------------------------------------------------------------

local INTEGERS = { 0, -1, 4711, (1 << 53) + 1, math.maxinteger, math.mininteger }
local FLOATS = { 0.0, -0.0, 9.0, 0.1 + 0.2, 1e300, 5e-324, 2.0 ^ 63 }
local TEXTS = { "", "7", "null", "größe 😀", 'a"\\/\n\0', '{"a":1}' }
local BYTES = { "\255\0", "\192" }
local KEYS = { "a", "b", "", "ü", "$bytes", "4711", 4711, "-3", -3, "0", 0 }
local SCALARS = { INTEGERS, FLOATS, TEXTS, { true, false, json.null } }

local function pick(list)
  return list[math.random(#list)]
end

local function draw_tree(depth, scalars)
  local shape = depth > 0 and pick({ "list", "object", "scalar" }) or "scalar"
  if shape == "scalar" then
    return pick(pick(scalars))
  end
  local tree = shape == "list" and json.array() or {}
  for i = 1, math.random(0, 5) do
    tree[shape == "list" and i or pick(KEYS)] = draw_tree(depth - 1, scalars)
  end
  return tree
end

local function draw_table(scalars)
  return { mark = BEFORE, first = draw_tree(3, scalars), second = draw_tree(2, scalars), third = draw_tree(1, scalars) }
end

local function draw_message(depth, blobs)
  local message = { items = json.array(), by_id = {} }
  local choices = { count = INTEGERS, ratio = FLOATS, flag = { true, false }, blob = blobs, word = TEXTS }
  for _, name in ipairs(lists.keys(choices)) do
    if math.random(2) == 1 then
      message[name] = pick(choices[name])
    end
  end
  for i = 1, math.random(0, depth) do
    message.inner = draw_message(depth - 1, blobs)
    message.items[i] = draw_message(depth - 1, blobs)
    message.by_id[pick(INTEGERS)] = draw_message(depth - 1, blobs)
  end
  return message
end

-- With `is_printable`, the value has nothing that `holt get` would replace by a description.
local function draw(codec, is_printable)
  if codec == "raw" then
    return BEFORE .. pick(is_printable and TEXTS or BYTES)
  elseif codec:find("^proto") then
    local message = draw_message(2, is_printable and TEXTS or BYTES)
    message.mark = BEFORE
    return message
  elseif is_printable then
    return draw_table(SCALARS)
  end
  return draw_table(lists.joined(SCALARS, codec == "json" and { BYTES } or { BYTES, { math.huge, -math.huge } }))
end

-- The integer keys of an object become strings, and a number wins over its text.
local function through_json(value)
  if type(value) ~= "table" or next(value) == nil then
    return value
  end
  local copy = {}
  for key, item in pairs(value) do
    if #value > 0 then
      copy[key] = through_json(item)
    elseif math.type(key) or value[tonumber(key)] == nil then
      copy[tostring(key)] = through_json(item)
    end
  end
  return copy
end

--- Ways in and out -------------------------------------------------------------------------------------------------

local function changed(text)
  return (text:gsub(BEFORE, AFTER))
end

-- Change the mark in a JSON text, also where it is in base64.
local function changed_json(text)
  for _, name in ipairs({ "value64", "%$bytes" }) do
    text = text:gsub('("' .. name .. '":")([%w+/=]+)"', function(head, encoded)
      local bytes = base64.decode(encoded)
      if bytes and bytes:find(BEFORE, 1, true) then
        return head .. base64.encode(changed(bytes)) .. '"'
      end
    end)
  end
  return changed(text)
end

local function run(node, ...)
  return (carry.must(carry.on(node, ...)))
end

local function by_script(role)
  return function(nodes, codec, keys)
    for _, key in ipairs(keys) do
      nodes[role]:eval(("change(%q, %q, %q, %q)"):format(codec, key, BEFORE, AFTER))
    end
  end
end

local function by_api(nodes, codec, keys)
  for _, key in ipairs(keys) do
    local url = ("%s/v1/maps/%s/entries/%s"):format(pick({ nodes.member, nodes.client }):eval("url"):gsub("/$", ""), codec, key)
    local entry = assert(holt.http.request(url)):json()
    local field = entry.value_exact and "value_exact" or "value"
    local response = assert(holt.http.request(url, { method = "PUT", body = changed_json(json.encode({ [field] = entry[field] })) }))
    assert.equal(200, response.status, response.body)
  end
end

local function by_shell(nodes, codec, keys)
  for _, key in ipairs(keys) do
    run(nodes.member, "set", codec, key, changed(run(nodes.member, "get", codec, key, "--json")))
  end
end

local function by_export(nodes, codec)
  run(nodes.member, "import", test.write("changed.ndjson", changed_json(run(nodes.member, "export", codec))))
end

local WAYS = { member = by_script("member"), client = by_script("client"), api = by_api, shell = by_shell, export = by_export }

local function start(name, cluster, connect)
  local node = test.start({ name = name, script = SCRIPT:gsub("CLUSTER", cluster), connect = connect, listen = not connect and ":0",
    env = { LUA_PATH = "./?.lua;;" } })
  node:wait_for("url")
  return node
end

local function check(nodes, seed, codec, way)
  local keys = {}
  local expected = {}
  for i = 1, way == "shell" and SHELL_VALUE_COUNT or VALUE_COUNT do
    local value = draw(codec, way == "shell")
    if codec == "json" then
      value = through_json(value) -- A map with this codec refuses integer keys.
    end
    keys[i] = "key" .. i
    nodes.member:eval(("write(%q, %q, %q)"):format(codec, keys[i], values.text(value)))
    local has_typed_keys = codec:find("^proto") ~= nil
    if way == "shell" and not has_typed_keys then
      value = through_json(value)
    end
    expected[i] = changed(values.text(value))
  end
  WAYS[way](nodes, codec, keys)
  for i, key in ipairs(keys) do
    local found = pick({ nodes.member, nodes.client }):eval(("read(%q, %q)"):format(codec, key))
    assert.equal(expected[i], found, ("HOLT_SEED=%d, codec %s, way %s"):format(seed, codec, way))
  end
end

describe("a value that is read, changed in one field and written", function()
  it("keeps its other fields, with every codec and on every way #slow", function()
    local nodes = { member = start("member", "{ members = 1 }") }
    nodes.client = start("client", "{ client = true }", { nodes.member })
    for seed = seeds.first, seeds.first + seeds.count(10) - 1 do
      math.randomseed(seed)
      for _, codec in ipairs({ "msgpack", "json", "raw", "custom", "proto2", "proto3" }) do
        for _, way in ipairs(lists.keys(WAYS)) do
          check(nodes, seed, codec, way)
        end
      end
    end
  end)
end)

describe("holt get and holt export", function()
  it("print the fields of a value in the order of their names", function()
    local SORTED = '{"a":1,"b":[{"w":1,"x":{},"y":[],"z":9.0}],"c":null,"d":4,"e":5,"f":6}'
    local node = carry.start("a")
    for _, codec in ipairs({ "json", "msgpack" }) do
      node:eval(("assert(node:map(%q, { value_codec = %q }):size())"):format(codec, codec))
      run(node, "set", codec, "k", SORTED)
      assert.matches(SORTED, run(node, "get", codec, "k"), 1, true)
      assert.matches(SORTED, run(node, "export", codec), 1, true)
    end
  end)
end)
