--- PostgreSQL and Redis for the scripts KIND/write.lua. Each stops when its handle is closed.
local holt = require "holt"
local writer = require "writer"

local M = {}

local function shell(code, ...)
  return (writer.run("sh", "-ec", code, "sh", ...):gsub("\n$", ""))
end

-- The server refuses to run as root.
local AS_USER = shell("id -u") == "0" and "setpriv --reuid nobody --regid nogroup --clear-groups" or ""

function M.postgres()
  local bin = os.getenv("HOLT_TEST_POSTGRES") or shell("ls -d /usr/lib/postgresql/*/bin | sort -V | tail -n 1")
  local folder = shell(AS_USER .. " mktemp -d")
  local function run(command, ...)
    return shell(('cd "$1" && shift && %s %s/%s'):format(AS_USER, bin, command), folder, ...)
  end
  run("initdb -D data -U holt -A trust -E UTF8 --locale C --no-sync")
  run([[pg_ctl start -w -D data -l log -o "-k $PWD -c listen_addresses="]])

  local server = { url = "postgres://holt@/postgres?host=" .. folder }

  function server.psql(sql)
    return run('psql -XAtq -v ON_ERROR_STOP=1 -h "$PWD" -U holt postgres -c "$1"', sql)
  end

  ---Write the database as plain SQL, without commands of psql.
  function server.dump(path)
    local sql = run('pg_dump --inserts --no-owner -h "$PWD" -U holt postgres')
    writer.save(path, (sql:gsub("\n\\%a*restrict %w+", "")))
  end

  return setmetatable(server, { __close = function()
    run("pg_ctl stop -w -D data -m immediate")
    writer.run("rm", "-r", folder)
  end })
end

function M.redis()
  local port = require("holt.test").free_port()
  local process = assert(holt.process.spawn({ "redis-server", "--bind", "127.0.0.1", "--port", tostring(port), "--save", "" }))
  local server = { client = holt.redis({ port = port }) }
  writer.await("Redis answers", function() return server.client:call("PING") end)

  ---Write a Lua file that returns the commands which store all hashes again.
  function server.dump(path)
    local lines = { "return {" }
    for _, key in ipairs(assert(server.client:call("KEYS", "*"))) do
      for _, field in ipairs(assert(server.client:call("HKEYS", key))) do
        lines[#lines + 1] = ('{ "HSET", %q, %q, %q },'):format(key, field, assert(server.client:call("HGET", key, field)))
      end
    end
    writer.save(path, table.concat(lines, "\n") .. "\n}\n")
  end

  return setmetatable(server, { __close = function()
    server.client:close()
    process:kill("KILL")
  end })
end

return M
