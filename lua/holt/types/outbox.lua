---@meta holt.outbox
-- luacheck: ignore 241
-- The outbox in PostgreSQL. See docs/use/outbox.md.

---@class holt.Node
local Node = {}

---@class holt.OutboxOptions
---@field name? string The same on every node, and different for each database. Default "main".
---@field keep? number Seconds for which a relayed row stays in the table. Default 604800, which is 7 days.
---@field poll? number Seconds between reads of the table without a notification. Default 0.5.
---@field ttl? number Seconds of the lease of the relay. After a crash, another node takes over when it has expired. Default 5.
---Workflows that get signals from this outbox. They [wait for the relay](../use/outbox.md#the-workflows-that-an-outbox-feeds) before a wait
---times out, and after a restore.
---@field feeds? string[] Default: none.
---@field batch? integer The most rows in one entry of the log. Default 1,000.

---Relay the rows of the table `holt.outbox`. Of the nodes that call this, one relays at a time.
---@param db holt.Postgres
---@param options? holt.OutboxOptions
---@return holt.Outbox
function Node:outbox(db, options) end

---@class holt.OutboxStatus
---@field name string
---@field is_relaying boolean Whether this node is the relay. Only the relay has `lag` and the counts of rows that are set aside.
---@field relayed integer Rows that this handle has relayed.
---@field lag? number Seconds: the age of the oldest row that the relay has not reached, or the time since it last read the table.
---@field waiting? integer Signals that wait for their run or for room in its inbox, and replayed starts whose id is still taken.
---@field oldest_waiting? number Seconds for which the oldest of them has waited.
---@field failed? integer Rows that cannot be relayed as they are.
---@field blocked? integer Rows behind a waiting or failed row of their run or key.
---@field problem? string Why nothing is relayed.
---@field problem_code? string The code of that error: `compacted` if the database lacks rows, or has rows that another cluster relayed.

---What `node:outbox` returns.
---@class holt.Outbox
---@field name string
local Outbox = {}

---Create the table and its functions, as the SQL of `holt outbox sql` does. It is safe to call at each start, on each node.
---If nothing is missing, it needs only the permissions of the relay.
---@param options? { timeout?: number } Default timeout: the client's.
---@return true|nil ok
---@return holt.Error? err unknown, timeout, remote_error, permission, closed
function Outbox:install(options) end

---The state of the relay, as this node knows it.
---@return holt.OutboxStatus
function Outbox:status() end

---Stop relaying at this node; another node takes over. False if already closed.
---@return boolean
function Outbox:close() end
