---@meta holt.postgres
-- luacheck: ignore 241
-- A client of PostgreSQL. See docs/use/postgres.md.

---@class holt
local holt = {}

---@class holt.PostgresOptions
---`postgres://user@host:5432/database?sslmode=require`, or libpq's `host=… dbname=…`. Its `connect_timeout` defaults to 10 seconds,
---or 3 with several hosts.
---@field url? string Default: the `PG…` variables.
---@field user? string Instead of the URL's.
---@field password? { file?: string, env?: string } The file or environment variable with the password; each connection reads it again.
---@field tls? boolean|holt.TlsOptions Instead of the URL's `sslmode`.
---@field timeout? number Seconds for one statement, with its wait for a connection. Default 10.
---@field name? string Its label on /metrics. Default: host, port and database.
---@field pool? integer The most connections for statements. Default 10.
---@field max_waiting? integer The most calls that wait for a connection; more fail with `busy`, unsent. Default 10,000.
---@field max_bytes? integer The most memory for one result; beyond it the statement is canceled with `too_large`. Default 64 MiB.
---@field prepare? boolean `false`: frequent statements are not prepared. Default true.
---`false`: a connection is not reset after each call. That is faster, but an advisory lock, a temporary table or `set_config` stays for the
---connection's next user.
---@field reset? boolean Default true.

---Create a client, which connects on first use.
---@param url? string|holt.PostgresOptions
---@param options? holt.PostgresOptions
---@return holt.Postgres
function holt.postgres(url, options) end

---The SQL as the first item, with options of its own: `{ "vacuum", timeout = 600 }`.
---@class holt.PostgresStatement
---@field timeout? number Default: the client's.
---@field max_bytes? integer Default: the client's.
---@field batch? integer For `tx:rows`: the rows that it fetches together. Default 1,000.

---@class holt.PostgresTransactionOptions
---@field isolation? "read committed"|"repeatable read"|"serializable" Default: the server's.
---@field read_only? boolean The server refuses writes.
---@field timeout? number Seconds for the whole transaction; each statement also keeps its own timeout. Default: no limit.

---@class holt.PostgresSessionOptions
---@field timeout? number Seconds to wait for a connection. Default: the client's.

---@class holt.PostgresListenOptions
---@field on_gap? fun() Runs when it listens again after a lost connection: notifications may be missing.
---@field timeout? number Seconds to wait until it listens. Default: the client's.

---@class holt.PostgresStatus
---@field connections integer The open connections of the pool.
---@field idle integer Connections that no task uses.
---@field waiting integer Calls that wait for a connection.
---@field listeners integer Each has a further connection.
---@field closed boolean After `close`.
---@field error? holt.Error Why the last attempt to connect failed.

---A client of a PostgreSQL server, with a pool of connections.
---@class holt.Postgres
---@field events holt.Emitter `connected`, `disconnected` (err) and `error` (err).
local Postgres = {}

---Run a statement, and return its rows: `db:query("select * from orders where id = $1", 7)`.
---@param sql string|holt.PostgresStatement
---@param ... any The values of `$1`, `$2` and so on.
---@return table<string, any>[]|nil rows Each by the names of its columns; NULL is nil.
---@return holt.Error? err unknown, timeout, exists, contended, remote_error, permission, codec, invalid, too_large, busy, closed
function Postgres:query(sql, ...) end

---Run a statement, and return the number of rows that it has changed.
---@param sql string|holt.PostgresStatement
---@param ... any The values of `$1`, `$2` and so on.
---@return integer|nil count
---@return holt.Error? err unknown, timeout, exists, contended, remote_error, permission, codec, invalid, busy, closed
function Postgres:execute(sql, ...) end

---Run `f` in a transaction. It commits, unless `f` raises, returns `false` or `nil, err`, or one of its statements fails.
---The error then comes from `f` or the statement; it is `unknown` if the answer to COMMIT is lost.
---@param f fun(tx: holt.PostgresTransaction): any, any
---@param options? holt.PostgresTransactionOptions
---@return any result The results of `f`, or true if it has none.
---@return any err
function Postgres:transaction(f, options) end

---Run `f` with one connection, whose advisory locks, settings and temporary tables last until `f` ends. Each statement commits by itself.
---See docs/use/postgres.md#sessions: The error comes from `f`, or is `connection_reset` with `has_run` if the connection was lost after the
---last statement of `f`.
---@param f fun(session: holt.PostgresSession): any, any
---@param options? holt.PostgresSessionOptions
---@return any result The results of `f`, or true if it has none.
---@return any err
function Postgres:session(f, options) end

---Call `f` for each notification of these channels, one at a time. Waits for the server; if the server is away, listening begins later.
---@param channels string|string[]
---@param f fun(payload: string, channel: string)
---@param options? holt.PostgresListenOptions
---@return holt.PostgresListener|nil
---@return holt.Error? err permission, not_found, wrong_authority, wrong_name, unsupported, closed
function Postgres:listen(channels, f, options) end

---The state of the pool.
---@return holt.PostgresStatus
function Postgres:status() end

---Close the client and its listeners, and cancel its statements. False if already closed.
---@param options? { timeout?: number } Unused: this call does not wait.
---@return boolean
function Postgres:close(options) end

---The argument of the function of `db:transaction`. Only that task may use it.
---@class holt.PostgresTransaction
local PostgresTransaction = {}

---As `db:query`, within the transaction.
---@param sql string|holt.PostgresStatement
---@param ... any
---@return table<string, any>[]|nil rows
---@return holt.Error? err connection_reset, timeout, exists, contended, remote_error, codec, too_large, closed
function PostgresTransaction:query(sql, ...) end

---As `db:execute`, within the transaction.
---@param sql string|holt.PostgresStatement
---@param ... any
---@return integer|nil count
---@return holt.Error? err connection_reset, timeout, exists, contended, remote_error, codec, closed
function PostgresTransaction:execute(sql, ...) end

---Loop over a result of any size, through a cursor. An error ends the function of the transaction, which returns it.
---@param sql string|holt.PostgresStatement
---@param ... any
---@return fun(): table<string, any>|nil
function PostgresTransaction:rows(sql, ...) end

---The argument of the function of `db:session`. Only that task may use it.
---@class holt.PostgresSession
local PostgresSession = {}

---As `db:query`, on the session's connection.
---@param sql string|holt.PostgresStatement
---@param ... any
---@return table<string, any>[]|nil rows
---@return holt.Error? err connection_reset, unknown, timeout, exists, contended, remote_error, codec, invalid, too_large, closed
function PostgresSession:query(sql, ...) end

---As `db:execute`, on the session's connection.
---@param sql string|holt.PostgresStatement
---@param ... any
---@return integer|nil count
---@return holt.Error? err connection_reset, unknown, timeout, exists, contended, remote_error, codec, invalid, closed
function PostgresSession:execute(sql, ...) end

---As `db:transaction`, on the session's connection.
---@param f fun(tx: holt.PostgresTransaction): any, any
---@param options? holt.PostgresTransactionOptions
---@return any result The results of `f`, or true if it has none.
---@return any err
function PostgresSession:transaction(f, options) end

---What `db:listen` returns. It keeps the process alive.
---@class holt.PostgresListener
local PostgresListener = {}

---Stop listening. False if already closed.
---@return boolean
function PostgresListener:close() end
