---@meta holt.redis
-- luacheck: ignore 241
-- A client of Redis, and maps whose entries live there. See docs/use/redis.md and docs/use/remote-map.md.

---@class holt
local holt = {}
---@class holt.Node
local Node = {}

---@class holt.RedisOptions
---`redis://user:password@host:port/database`, or `rediss://` for TLS. The other options override its parts. With `cluster`, a list names
---several servers to start from.
---@field url? string|string[]
---@field host? string Default "127.0.0.1".
---@field port? integer Default 6379.
---@field user? string A user of the server's access list. Default: the user `default`.
---@field password? { file?: string, env?: string } The file or environment variable with the password.
---@field database? integer Default 0.
---@field cluster? boolean The server is one of a Redis Cluster: send each command to the server of its first key. Default false.
---@field tls? boolean|holt.TlsOptions Default: only with `rediss://`.
---@field timeout? number Seconds until a command that is not answered fails. Default 5.
---@field name? string Its label in metrics. Default: the address.
---@field prefix? string The prefix of the Redis keys of remote maps. Default "holt:".

---Create a client, which connects on first use.
---@param url? string|holt.RedisOptions
---@param options? holt.RedisOptions
---@return holt.Redis
function holt.redis(url, options) end

---@class holt.RedisStatus
---@field connected boolean Also false after an idle second, which closes the connections.
---@field closed boolean
---@field server string Its address.
---@field connections integer
---@field waiting integer Commands that wait for their reply.
---@field problem? holt.Error The last failure of a connection, until the next login.

---A client of a Redis server, or of a Redis Cluster.
---@class holt.Redis
---@field events holt.Emitter `connected`, `disconnected` (err) and `error` (err).
local Redis = {}

---Run a command and wait for its reply: `redis:call("SET", "key", 1)`. See docs/use/redis.md#transactions: WATCH and MULTI
---belong to the calling task. An EXEC with a failed command gives `remote_error`, although its other commands have run: `err.replies` has
---all replies.
---@param ... string|number
---@return any reply The reply; null is nil, or `holt.null` within lists.
---@return holt.Error? err unknown, connection_refused, connection_reset, timeout, permission, again, busy, remote_error, closed
function Redis:call(...) end

---Send commands together; for the runtime.
---@package
---@param commands string[][]
---@param database? integer
---@return table[]|nil requests
---@return holt.Error? err
function Redis:send(commands, database) end

---The state of its connections. It does not ask the server.
---@return holt.RedisStatus
function Redis:status() end

---Close the client. False if already closed.
---@param options? { timeout?: number } Unused: this call does not wait.
---@return boolean
function Redis:close(options) end

---A [custom store](../use/remote-map.md#custom-stores) for remote maps.
---@class holt.StoreFunctions
---@field get fun(key: any): any
---@field set fun(key: any, value: any)
---@field remove fun(key: any)
---@field clear fun()
---@field size fun(): integer
---@field keys fun(): any[]
---Optional; makes each operation run exactly once. In one transaction, call `change` with the saved progress marker (nil at first), and
---save the marker that it returns.
---@field atomic? fun(change: fun(kept: string|nil): string)

---Other [map options](maps.md#mapoptions) do not apply.
---@class holt.RemoteMapOptions
---@field store? holt.Redis|holt.Postgres|holt.StoreFunctions Where the entries live. Every member that can lead needs it.
---@field codec? string|table As for a map.
---@field key_codec? string|table As for a map.
---@field value_codec? string|table As for a map.
---@field equal? fun(a: any, b: any): boolean As for a map.
---@field no_events? boolean This handle's writes cause no events, which saves reads of the store.
---@field request_timeout? number Default: the node's.
---@field max_batch_bytes? integer As for a map.
---@field events_max? integer As for a map.
---@field stale? boolean No effect: reads are always linearizable.

---Open a map whose entries live in a store outside of the cluster.
---@param name string
---@param options? holt.RemoteMapOptions
---@return holt.RemoteMap
function Node:remote_map(name, options) end

---A map whose entries live in a store outside of the cluster. It lacks `entry`, `page`, `touch`, `ttl_of`, `watch`, `export`,
---`copy`, `own`, `call`, `owner` and `import`, and has no event `expire`.
---@class holt.RemoteMap: holt.Map
local RemoteMap = {}

---Wait until all earlier operations of all members are done.
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, closed
function RemoteMap:sync(options) end

---Clear the error `store_lost` (the store has lost writes): continue with the remaining entries, and send listeners `resync`. Or clear
---`foreign` (another cluster wrote this map): take the store over.
---@param options? { timeout?: number, fence?: integer }
---@return true|nil ok
---@return holt.Error? err unknown, no_quorum, timeout, closed
function RemoteMap:resume(options) end
