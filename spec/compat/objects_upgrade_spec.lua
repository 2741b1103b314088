-- What a client and a shell of the previous release need from a member of this one, for locks, runs and imports.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = [[node = require("holt").node { cluster = { members = 1 } }]]
local CLIENT = [[node = require("holt").node {}]]

local function start_member(program)
  test.executable = program
  local member = test.start { name = "m", script = MEMBER }
  member:eval("assert(node:ready(30))", 40)
  return member
end

local function start_client(program, member)
  test.executable = program
  local client = test.run(test.write("client.lua", CLIENT), { name = "c", client = true, connect = member })
  client:eval("assert(node:ready(30))", 40)
  return client
end

describe("a client of the previous release", function()
  releases.previous("is told that waiters for a lock have leases", function(old, new)
    local client = start_client(old, start_member(new))
    assert.is_true(client:eval("require('holt.backend.client.ask').call(node, 10, 'locks.has_leases')"))
  end)

  releases.previous("finishes a run that was split before its first wait", function(old, new)
    local member = start_member(new)
    member:eval([[
      flow = node:workflow("poll")
      assert(flow:start("r", ("x"):rep(5000)))
      assert(flow:signal("r", "vote", "yes"))]])
    assert.equal(3, member:eval("#flow.store.runs:page({ prefix = 'open:' }).entries")) -- The head, the input and the signal.
    start_client(old, member):eval([[
      node:workflow("poll", function(w, input)
        local size = w:step("measure", function() return #input end)
        w:sleep("rest", 0.1)
        return { size, select(2, w:wait("vote")) }
      end)]])
    assert.same({ true, { 5000, "yes" } }, { member:eval("flow:result('r', { wait = 30 })", 40) })
  end)
end)

describe("an update of an entry that expires", function()
  -- For each method and expiry: whether the write has returned, the value, and whether the entry is left without its lease.
  local UPDATES = [[
    local map, lock, seen = node:map("m"), assert(node:lock("l")), {}
    local writes = { update = { function() return 2 end }, update_if = { 2, 1 } }
    for method, arguments in pairs(writes) do
      for expiry, opts in pairs { ttl = { ttl = 600 }, lease = { lease = lock }, none = {} } do
        local key = method .. " " .. expiry
        assert(map:set(key, 1, opts))
        seen[key] = { (pcall(map[method], map, key, table.unpack(arguments))) }
      end
    end
    assert(map:set("last", 1, { lease = lock }))
    lock:close()
    repeat require("holt").sleep(0.02) until not map:get("last")
    for key, result in pairs(seen) do
      result[2] = map:get(key)
    end
    return seen]]

  local function expected(with_ttl)
    local WRITTEN = { true, 2 }
    return { ["update ttl"] = with_ttl, ["update lease"] = WRITTEN, ["update none"] = WRITTEN,
      ["update_if ttl"] = with_ttl, ["update_if lease"] = WRITTEN, ["update_if none"] = WRITTEN }
  end

  releases.previous("removes the expiry at a client of the previous release", function(old, new)
    assert.same(expected({ true, 2 }), start_client(old, start_member(new)):eval(UPDATES, 40))
  end)

  releases.previous("raises for a TTL at a member of the previous release, which reports no lease", function(old, new)
    local client = start_client(new, start_member(old))
    assert.same(expected({ false, 1 }), client:eval(UPDATES, 40))
    assert.same({ true, { false, 3 }, true }, client:eval([[
      local map, KEEP = node:map("m"), { keep_ttl = true }
      return { map:update_if("update_if ttl", 3, 1, KEEP), { map:update_if("update_if ttl", 4, 1, KEEP) }, map:ttl_of("update_if ttl") > 0 }
    ]]))
  end)
end)

describe("the check for deleted options of a queue", function()
  releases.previous("logs nothing at a member of the previous release", function(old, new)
    local member = start_member(old)
    local client = start_client(new, member)
    assert.same({ "wrong_version", false }, client:eval([[
      local _, err = node.backend.declared_options(node, "q")
      return { err.code, require("holt.errors").is_transient(err) }]]))
    assert.not_matches("warning", member:output() .. client:output())
  end)
end)

describe("an export and an import", function()
  for _, shell_release in ipairs({ "previous", "present" }) do
    releases.previous(("by the %s shell at a node of the other release keep a queue's options and tenants"):format(shell_release),
      function(old, new)
        local is_shell_old = shell_release == "previous"
        local member = start_member(is_shell_old and new or old)
        member:eval("assert(node:queue('q', { max_jobs = 5, attempts = 3 }):put('job', { id = 'a', tenant = 'acme' }))")
        test.executable = is_shell_old and old or new
        local export = test.holt("export", "q", "--control", member.control)
        assert.equal(0, export:wait(), export:output())
        local file = test.write("copy.ndjson", (export:output("stdout"):gsub('"object":"q"', '"object":"copy"')))
        local import = test.holt("import", file, "--strict", "--control", member.control)
        assert.equal(0, import:wait(), import:output())
        assert.same({ { max_jobs = 5, attempts = 3 }, "acme" },
          { member:eval("node:queue('copy'):options(), node:queue('copy'):get('a').tenant") })
      end)
  end
end)
