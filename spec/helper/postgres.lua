--- A PostgreSQL server of a spec's own, on loopback, in a temporary folder. It outlives a test: share one within a file, and call
-- `stop_all` in `teardown`. User `holt` needs no password; user `guarded` has PASSWORD.
-- HOLT_TEST_POSTGRES may name the folder of another version's programs.
local assert = require("luassert")
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local M = { PASSWORD = "open sesame" }

local PATIENCE = waiting.scaled(60)
local running = {}

local function shell(code, ...)
  local result = assert(holt.process.run({ "bash", "-ec", "unset LD_PRELOAD\n" .. code, "bash", ... }, { timeout = PATIENCE }))
  assert(result.ok, result.stderr)
  return (result.stdout:gsub("\n$", ""))
end

-- Debian keeps the programs out of PATH; scripts/setup unpacks them into build/tools.
local BIN = os.getenv("HOLT_TEST_POSTGRES") or shell([[
  ls -d /usr/lib/postgresql/*/bin/initdb "$PWD"/build/tools/postgresql/usr/lib/postgresql/*/bin/initdb 2>/dev/null |
  sort -V | tail -n 1]]):match("^(.*)/initdb$")
local IS_ROOT = shell("id -u") == "0"

-- The server refuses to run as root. It gets a copy of unpacked programs, because its user may not reach the checkout.
-- What initdb makes is saved in build/ for later servers.
local AS_USER = IS_ROOT and "setpriv --reuid nobody --regid nogroup --clear-groups --pdeathsig QUIT" or "setpriv --pdeathsig QUIT"
local PREPARE = [[
  folder=$(mktemp -d /tmp/holt-postgres.XXXXXX) bin=$1 options='-U holt -A trust -E UTF8 --locale C --no-sync --wal-segsize 1'
  saved=$PWD/build/postgres-$({ echo "$options $TZ"; stat -c '%n %s %Y' "$bin/postgres"; } | cksum | cut -d ' ' -f 1).tar
  cd "$folder"
  if [ "${bin#*/build/tools/postgresql/}" != "$bin" ]; then cp -a "${bin%/usr/lib/*}/usr" . && bin=$folder/usr/lib/${bin##*/usr/lib/}; fi
  ln -s "$bin" bin
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days 2 -keyout key.pem -out cert.pem
  [ "$(id -u)" != 0 ] || chown -R nobody .
  if [ -n "$4" ]; then
    $2 bin/pg_basebackup -h "$4" -p "$5" -U holt -D data -R -c fast --no-sync
    echo "unix_socket_directories = '$folder'" >>data/postgresql.conf && echo "$folder" && exit
  fi
  if [ -e "$saved" ]; then
    $2 tar -x <"$saved"
  else
    $2 bin/initdb -D data $options >/dev/null
    tar -cf "$saved.$$" data && mv "$saved.$$" "$saved"
  fi
  printf 'host all guarded all scram-sha-256\nhost all holt all trust\nlocal all,replication holt trust\n' >data/pg_hba.conf
  printf "%s\n" "listen_addresses = '127.0.0.1'" "unix_socket_directories = '$folder'" "ssl = on" "ssl_cert_file = '$folder/cert.pem'" \
    "ssl_key_file = '$folder/key.pem'" "fsync = $3" "shared_buffers = 32MB" "jit = off" "dynamic_shared_memory_type = mmap" \
    "include_if_exists = 'situation.conf'" >>data/postgresql.conf
  echo "$folder"]]

---@class spec.Postgres
---@field port integer
---@field url string Without TLS.
---@field folder string It has the Unix socket.
---@field authority string PEM file; the certificate is for "localhost".
---@field bin string The folder of psql and pgbench.
local Postgres = {}
Postgres.__index = Postgres

---@param opts? { fsync?: boolean, standby_of?: spec.Postgres }
---@return spec.Postgres
function M.start(opts)
  assert(BIN, "PostgreSQL's server is not installed: run scripts/setup")
  local self = setmetatable({ port = test.free_port() }, Postgres)
  local primary = opts and opts.standby_of
  self.folder = shell(PREPARE, BIN, AS_USER, opts and opts.fsync and "on" or "off", primary and primary.folder or "",
    primary and tostring(primary.port) or "")
  self.authority, self.bin = self.folder .. "/cert.pem", self.folder .. "/bin"
  self.url = ("postgres://holt@127.0.0.1:%d/postgres?sslmode=disable"):format(self.port)
  running[self] = true
  self:restart()
  if not primary then
    self:psql(("create user guarded password '%s'"):format(M.PASSWORD))
  end
  return self
end

---What psql prints: a line for each row, with | between the values.
---@param sql string
---@return string
function Postgres:psql(sql)
  return shell('PGCLIENTENCODING=UTF8 exec "$1/psql" -XAtq -v ON_ERROR_STOP=1 -h "$2" -p "$3" -U holt postgres -c "$4"', self.bin,
    self.folder, tostring(self.port), sql)
end

local WAIT = [[
  do $wait$ begin
    while (%s) is not true loop
      assert clock_timestamp() < statement_timestamp() + interval '%g s', 'the condition has not come true';
      commit;
      perform pg_sleep(0.02);
    end loop;
  end $wait$]]

---Wait until a condition is true. One session polls for it, which costs much less than a psql for each look.
---@param condition string An expression of SQL.
function Postgres:wait_for(condition)
  self:psql(WAIT:format(condition, waiting.timeout))
end

---Write a file that only the server's user may read.
---@param name string Within the server's folder.
---@param text string
---@return string path
function Postgres:write(name, text)
  shell([[umask 077; printf '%s\n' "$3" >"$1/$2"; chown --reference "$1" "$1/$2"]], self.folder, name, text)
  return self.folder .. "/" .. name
end

---Start a PgBouncer in front of the server; it ends with the test. Its database `postgres` is in transaction mode, `whole` in session mode.
---@param config? string Further lines of its configuration.
---@return { port: integer, url: string, kill: function, restart: function }
function Postgres:bouncer(config)
  local bouncer = { port = test.free_port() }
  bouncer.url = ("postgres://holt@127.0.0.1:%d/postgres"):format(bouncer.port)
  local behind = ("host=%s port=%d dbname=postgres user=holt"):format(self.folder, self.port)
  local users = self:write("users", ('"holt" "unknown"\n"guarded" "%s"'):format(M.PASSWORD))
  local file = self:write("bouncer.ini", table.concat({ "[databases]", "postgres = " .. behind, "whole = pool_mode=session " .. behind,
    "[pgbouncer]", "listen_addr = 127.0.0.1", "listen_port = " .. bouncer.port, "unix_socket_dir =", "pool_mode = transaction",
    "auth_type = trust", "auth_file = " .. users, config or "" }, "\n"))
  shell('cp -u "$(PATH=$PATH:/usr/sbin command -v pgbouncer)" "$1"', self.folder)
  function bouncer.restart()
    bouncer.program = test.program({ "bash", "-c", ('unset LD_PRELOAD; exec %s "$0/pgbouncer" "$1"'):format(AS_USER), self.folder, file })
    bouncer.program:wait_output("process up")
  end
  function bouncer.kill()
    bouncer.program:kill()
  end
  bouncer.restart()
  return bouncer
end

---Start it again on the same port, after kill().
function Postgres:restart()
  local command = ('cd "$0" && unset LD_PRELOAD && exec %s bin/postgres -D data -p %d >>log 2>&1'):format(AS_USER, self.port)
  self.process = assert(core.spawn({ "bash", "-c", command, self.folder }))
  test.wait_until(function() -- pg_ctl reads the same file.
    local status <close> = io.open(self.folder .. "/data/postmaster.pid")
    return status and status:read("a"):find("^" .. self.process:pid() .. "\n.*\nready")
  end, PATIENCE, function()
    return "PostgreSQL has not started:\n" .. shell('cat "$1/log"', self.folder)
  end)
end

-- Each process of the server is a session of its own. The first signal keeps it from starting more.
local function signal(self, name)
  shell('kill -STOP "$1"; kill -"$2" $(ps -o pid= --ppid "$1") "$1" || true', tostring(self.process:pid()), name)
end

---SIGKILL to all its processes, and wait.
function Postgres:kill()
  signal(self, "KILL")
  assert(self.process:wait(PATIENCE))
  self.process = nil
  shell([[id=$(awk 'NR == 7 { print $2 }' "$1/data/postmaster.pid"); ipcrm -m "$id" || true; rm -f "$1"/data/*.pid "$1"/.s.*]], self.folder)
end

function Postgres:pause()
  signal(self, "STOP")
end

function Postgres:resume()
  signal(self, "CONT")
end

---End all that were started, and remove their folders.
function M.stop_all()
  for server in pairs(running) do
    if server.process then
      server:kill()
    end
    shell('rm -rf "$1"', server.folder)
  end
  running = {}
end

return M
