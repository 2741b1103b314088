-- The steps that a store keeps for a remote map, while leaders of the previous release and of this one take turns.
-- Tags: server release
local postgres = require("spec.helper.postgres")
local redis = require("spec.helper.redis")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, request_timeout = 20 }
  users = node:remote_map("users", { store = %s })

  function insert_all(round)
    local tasks, count = {}, 0
    for i = 1, 8 do
      tasks[i] = holt.go(function()
        local is_new = users:insert(round .. "/" .. i, i)
        count = count + (is_new and 1 or 0)
      end)
    end
    for i = 1, 8 do tasks[i]:join() end
    return count
  end

  -- Ask the store as a leader does that has none of the answers up to this step.
  function run_steps(last)
    local list = {}
    for step = 1, last do
      list[step] = { verb = "insert", nonce = -step, texts = { tostring(step), "1" }, step = step, is_write = true }
    end
    return (users.store:run({ name = "users", id = 7, sure = 0 }, list))
  end
]]

local IN_A_FILE = [[(function()
  local codec, path = require "holt.codec".msgpack, %q
  local bytes = holt.file.read(path)
  local state = bytes and select(2, codec.decode(bytes)) or { entries = {} }
  return { remove = error, size = error, keys = error, clear = error,
    get = function(key) return state.entries[key] end,
    set = function(key, value) state.entries[key] = value end,
    atomic = function(change)
      state.kept = change(state.kept)
      assert(holt.file.write(path, codec.encode(state)))
    end }
end)()]]

-- Each returns the store as text for the script, and a function that limits its permissions once its tables exist.
local STORES = {}

function STORES.Redis()
  local server = redis.start()
  return server:store("timeout = 30"), function()
    assert(server.client:call("ACL", "SETUSER", "default", "resetkeys", "~holt:*", "-@all", "+@connection", "+@hash", "+script|load",
      "+eval", "+evalsha", "+exists", "+del", "+unlink"))
  end
end

local function escape(character)
  return ("%%%02x"):format(character:byte())
end

function STORES.PostgreSQL()
  local server = postgres.start()
  server:psql("grant create on schema public to guarded")
  local url = ("postgres://guarded:%s@127.0.0.1:%d/postgres"):format(postgres.PASSWORD:gsub("%W", escape), server.port)
  return ("holt.postgres(%q)"):format(url), function()
    server:psql([[
      reassign owned by guarded to holt;
      revoke create on schema public from guarded;
      grant select, insert, update, delete on holt_steps, holt_entries to guarded]])
  end
end

STORES["a table of functions"] = function()
  return IN_A_FILE:format(test.folder() .. "/store"), function() end
end

describe("the store of a remote map", function()
  after_each(function()
    test.stop_all()
    redis.stop_all()
    postgres.stop_all()
  end)

  for name, make in pairs(STORES) do
    releases.one("HOLT_0_4", "in " .. name .. " serves both releases in turn, and runs no step twice", function(OLD, NEW)
      local store, limit_permissions = make()
      local function start(program)
        local flags = { "--data", test.folder() .. "/data", program == NEW and "--hold-version" or nil }
        local node = test.start({ name = "n1", program = program, flags = flags, script = SCRIPT:format(store) })
        node:wait_for("run_steps ~= nil")
        return node
      end
      local turns = { OLD, NEW, OLD, NEW }
      for round, program in ipairs(turns) do
        local node = start(program)
        assert.equal(8, node:eval(("insert_all(%d)"):format(round)))
        assert.equal(8, node:eval("users:get('1/8')"))
        assert.is_nil(node:output():find("has lost"))
        node:stop()
        if round == 1 then
          limit_permissions()
        end
      end
      for round, program in ipairs(turns) do
        local node = start(program)
        local inserted = "\1\0" -- It is done, and there was no value. An insert that ran twice would find one.
        assert.equal(inserted:rep(2 * round), node:eval(("table.concat(run_steps(%d))"):format(2 * round)))
        node:stop()
      end
    end)
  end
end)
