---@meta holt.types.udp
-- luacheck: ignore 241
-- Datagrams. See docs/use/sockets.md.

---@class holt.Net
local net = {}

---UDP, as client and as server, without broadcast or multicast. A host name resolves to one address: its first IPv4 address, if any.
---@class holt.Udp
local udp = {}

---@class holt.UdpOptions
---@field timeout? number Seconds for the look-up of a name, and for a `send` while the system's buffer is full. Default 10.
---@field name? string The label of its metrics. Default: the address.
---@field max_queue? integer Received datagrams that may wait; further ones are dropped. Default 16384.
---@field max_queue_bytes? integer The same in bytes. Default 8 MiB.

---@class holt.UdpListenOptions: holt.UdpOptions
---@field insecure? boolean Allow an address that other machines reach.

---Take the datagrams that come to an address. A handler gets them one at a time, in order; without one call `receive`. A handler keeps the
---process alive until its socket is closed.
---
---A reload keeps the port and its queue if the new top level listens on the same address. At a stop the handler empties the queue within
---`drain_timeout`. A socket on `0.0.0.0` or `[::]` answers a peer from the address at which that peer's last datagram arrived.
---@param address string "host:port"; ":port" is 127.0.0.1, and the port 0 is a free one.
---@param options? holt.UdpListenOptions|function May be left out.
---@param handler? fun(data: string, from: string, socket: holt.UdpSocket)
---@return holt.UdpSocket|nil socket
---@return holt.Error? err bad_address, unknown_host, timeout, insecure, address_in_use, permission
---@overload fun(address: string, handler: function, options: holt.UdpListenOptions): holt.UdpSocket|nil, holt.Error?
function udp.listen(address, options, handler) end

---A socket that sends to one address, and receives only from there. A name is looked up once.
---@param address string "host:port"
---@param options? holt.UdpOptions
---@return holt.UdpSocket|nil socket
---@return holt.Error? err bad_address, unknown_host, timeout, unreachable
function udp.connect(address, options) end

net.udp = udp

---What `holt.net.udp.listen` and `holt.net.udp.connect` return.
---@class holt.UdpSocket
---@field address string Its own, with the real port.
---@field peer? string The address that it is connected to.
local UdpSocket = {}

---@class holt.UdpStatus
---@field is_open boolean
---@field sent integer Datagrams that the system has taken.
---@field received integer Datagrams that entered the queue.
---@field waiting integer Datagrams in the queue.
---@field dropped integer By the queue, by the system's buffer, and by a close; also in `holt_connector_dropped_total`.

---Send one datagram. `true` says that the system has taken it, not that it arrives.
---@param data string Up to 65507 bytes.
---@param to? string The address, for a socket that listens.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err too_large, bad_address, unknown_host, unreachable, timeout, closed
function UdpSocket:send(data, to, options) end

---Wait for a datagram.
---@param options? holt.Timeout Default timeout: no limit.
---@return string|nil data
---@return string|holt.Error from The sender's address; or the error: timeout, connection_refused, closed.
function UdpSocket:receive(options) end

---Its counters. They last through a reload.
---@return holt.UdpStatus
function UdpSocket:status() end

---Free the port, and drop what waits. `<close>` does this too.
function UdpSocket:close() end
