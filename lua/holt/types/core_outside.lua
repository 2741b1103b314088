---@meta
-- luacheck: ignore 241
-- The C side of files, HTTP and monitoring.

---@class holt.core
local core = {}

---One call of runtime/env/fs.h in a worker thread.
---@param op string
---@param subject string|userdata A path, or a descriptor.
---@param bytes? string
---@param offset? integer
---@param size? integer
---@return string|nil bytes
---@return any ... Kind, size, time of the last change, descriptor; or the error.
function core.fs(op, subject, bytes, offset, size) end

---Watches the descriptor of a library.
---@param descriptor integer
---@return { wait: function, wake: function }|nil
---@return holt.Error? err
function core.poller(descriptor) end

---The bytes of the script's sockets, open or closing, that have not left this machine's queues.
---@return integer bytes
---@return integer reply_count How often the peers of closing sockets have sent data since the close.
function core.unsent_bytes() end

---@class holt.CoreUdp
---@field receive fun(self: holt.CoreUdp, timeout?: number): string|nil, string|holt.Error, string? Hold it as `<close>` meanwhile.
---@field send fun(self: holt.CoreUdp, data: string, to?: string, near?: string): true|nil, holt.Error? `near` comes from `receive`.
---@field limit fun(self: holt.CoreUdp, count: integer, bytes: integer) Of its queue; both begin as 0.
---@field collect fun(self: holt.CoreUdp) The datagrams in the system's buffer enter the queue, or count as dropped.
---@field counts fun(self: holt.CoreUdp): integer, integer, integer Queued, received and dropped datagrams.
---@field close fun(self: holt.CoreUdp)

---A UDP socket that is bound to an address, or connected to it.
---@param address string An IP address with a port.
---@param is_connected boolean
---@return holt.CoreUdp|nil
---@return string|holt.Error own Its address, or the error.
function core.udp(address, is_connected) end

---The IP addresses of a host, in the order in which to try them. It waits, five seconds at most. A simulated host's is its name.
---@param host string A name or an IP address, without brackets.
---@param timeout? number
---@return string[]|nil
---@return holt.Error? err unknown_host, timeout, bad_address
function core.resolve(host, timeout) end

---Whether only this machine reaches it.
---@param address string
---@return boolean
function core.address_is_local(address) end

---Measure durations from now on; and keep the steps of events.
---@param node holt.Node
---@param is_tracing boolean
function core.probe_start(node, is_tracing) end

---The counts of each bucket, and their `sum` of seconds.
---@param node holt.Node
---@return table<string, table> histograms
---@return number[] bounds
function core.probe_histograms(node) end

---Name, kind and size of a page of objects, in one flat list. The order is by kind, then by name.
---@param node holt.Node
---@param most integer
---@param is_whole? boolean The size of a queue counts more than its ready items, as in `node:objects()`.
---@param kind? integer Of the last object of the previous page.
---@param name? string Of that object.
---@return any[] list
---@return integer count Of all.
function core.probe_objects(node, most, is_whole, kind, name) end

---The steps of one event, or the first step of each; the newest first.
---@param node holt.Node
---@param most integer
---@param boot? integer
---@param sequence? integer
---@return table[]
function core.probe_steps(node, most, boot, sequence) end

---The other nodes by boot: `name`, `is_reachable`, and the boots of their neighbours.
---@param node holt.Node
---@return table<integer, table>
function core.probe_graph(node) end
