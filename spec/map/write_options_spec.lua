-- The rows of holt.objects.write_options decide which writes take a fast path. A new row is tried here without a change.
local cluster = require("spec.helper.cluster")
local lists = require("holt.util.lists")
local object = require("holt.objects.object")
local tables = require("holt.util.tables")
local write_options = require("holt.objects.write_options")

local SAMPLES = { seconds = { 600 }, integer = { 1 }, number = { 1 }, boolean = { true, false }, string = { "a" } }

-- Each write succeeds on a map whose only entry is `k = "old"`. `general` is the function of `object` that a fast path avoids.
local WRITES = {
  { method = "set", column = "is_direct", general = "write_more", arguments = { "k", "new" } },
  { method = "insert", column = "is_direct", general = "write_more", arguments = { "other", "new" } },
  { method = "remove", column = "is_direct", general = "write_more", arguments = { "k" } },
  { method = "update_if", column = "is_plain", general = "compare_and", arguments = { "k", "new", "old" } },
  { method = "remove_if", column = "is_plain", general = "compare_and", arguments = { "k", "old" } },
}

describe("an option of a map's write", function()
  cluster.guard(before_each, after_each)

  local function samples_of(row, node)
    if row.name == "lease" then
      return { node }
    elseif row.name == "ttl" then
      return { 600, 0 }
    end
    return assert(SAMPLES[row[1]], "add a sample for the option " .. row.name)
  end

  -- Returns what the write has done, and the arguments of its call of the general path, if there was one.
  local function try(map, write, opts)
    assert(map:clear({ fence = 1 }))
    assert(map:set("k", "old"))
    local general, passed = object[write.general], nil
    object[write.general] = function(...)
      passed = { ... }
      return general(...)
    end
    local arguments = lists.joined(write.arguments, { opts })
    local ok, done, old, revision = pcall(map[write.method], map, table.unpack(arguments))
    object[write.general] = general
    assert(ok, done)
    assert(done, old)
    local key = write.arguments[1]
    return { old = old, has_revision = revision ~= nil, value = map:get(key), expires = map:ttl_of(key) ~= nil }, passed
  end

  local function each_sample(write, visit)
    local node = cluster.start(1)[1]
    for _, row in ipairs(write_options.of(write.method)) do
      for _, value in ipairs(samples_of(row, node)) do
        visit(node:map("m"), row, value)
      end
    end
  end

  for _, write in ipairs(WRITES) do
    it(("keeps %s on its fast path only if its row says so, also when it is inherited"):format(write.method), function()
      each_sample(write, function(map, row, value)
        local opts = { [row.name] = value }
        local is_fast = row[write.column] or false
        if write.column == "is_plain" and opts.ttl then
          is_fast = opts.ttl == 0
        end
        for _, given in ipairs({ opts, setmetatable({}, { __index = opts }) }) do
          local _, passed = try(map, write, given)
          assert.same({ [row.name] = is_fast }, { [row.name] = passed == nil })
        end
      end)
    end)

    it(("has the same effect on the fast path of %s as on the general path"):format(write.method), function()
      each_sample(write, function(map, row, value)
        local opts = { [row.name] = value }
        local with_fence = try(map, write, tables.merged(opts, { fence = 1 }))
        assert.same({ [row.name] = with_fence }, { [row.name] = (try(map, write, opts)) })
      end)
    end)
  end

  it("reaches the general path of a write with a lease", function()
    local set = WRITES[1]
    each_sample(set, function(map, row, value)
      if row.name ~= "ttl" then -- It excludes a lease.
        local _, passed = try(map, set, { [row.name] = value, lease = map.node })
        local opts = assert(passed)[4]
        assert(opts[row.name] ~= nil, row.name .. " is lost")
      end
    end)
  end)
end)
