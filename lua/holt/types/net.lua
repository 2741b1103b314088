---@meta holt.types.net
-- luacheck: ignore 241
-- TCP, TLS and Unix sockets. See docs/use/sockets.md.

---@class holt
local holt = {}

---Sockets. A call that waits parks only its task.
---@class holt.Net
---@field socket table The interface of LuaSocket. `holt.net.socket.install()` makes `require "socket"` return it.
local net = {}

---@class holt.ConnectOptions
---@field tls? boolean|{ authority?: string, keys?: string, name?: string, verify?: boolean } `true`: the defaults.
---@field timeout? number Seconds for connecting and for the TLS handshake. Default 10.
---@field read_timeout? number Seconds that a read waits. Default: no limit.
---@field write_timeout? number Seconds that a write waits for the other side to take more. Default 30.
---@field keepalive? integer Seconds of silence until TCP probes the other side; 0: never. Default 60.
---@field max_bytes? integer The most that one read returns. Default 1 MiB.

---Open a connection.
---@param address string "host:port" or "unix:PATH".
---@param options? holt.ConnectOptions
---@return holt.Connection|nil connection
---@return holt.Error? err connection_refused, timeout, unknown_host, bad_address, no_tls, wrong_authority, wrong_name, expired
function net.connect(address, options) end

---The PEM files of a server.
---@class holt.ServerTls
---@field keys? string Its certificate, intermediate certificates and private key.
---@field certificate? string With `key`, in the place of `keys`.
---@field key? string The private key of `certificate`.
---@field authority? string Clients must show a certificate of one of these authorities.

---@class holt.ListenOptions
---@field tls? string|holt.ServerTls A string is the file `keys`.
---@field insecure? boolean May listen outside this machine without TLS.
---@field max_connections? integer Handlers at a time, or connections that wait for `accept`; further ones are reset. Default 1024.
---@field timeout? number Seconds for the TLS handshake. Default 10.
---@field read_timeout? number Seconds that a read waits. Default: no limit.
---@field write_timeout? number Seconds that a write waits for the other side to take more. Default 30.
---@field keepalive? integer Seconds of silence until TCP probes the other side; 0: never. Default 60.
---@field max_bytes? integer The most that one read returns. Default 1 MiB.

---Listen. The handler runs in a task for each connection, which closes when it returns. Without a handler call `accept`.
---@param address string "host:port" or "unix:PATH"; ":port" is 127.0.0.1, and the port 0 is a free one.
---@param options? holt.ListenOptions|fun(connection: holt.Connection) May be left out.
---@param handler? fun(connection: holt.Connection)
---@return holt.Server|nil server
---@return holt.Error? err bad_address, address_in_use, insecure, permission, not_found, invalid, corrupt
function net.listen(address, options, handler) end

holt.net = net

---A listening socket.
---@class holt.Server
---@field address string With the real port.
local Server = {}

---Wait for a connection, on a server without a handler.
---@param timeout? number
---@return holt.Connection|nil connection
---@return holt.Error? err timeout, closed
function Server:accept(timeout) end

---How many connections its handlers have now.
---@return integer
function Server:connections() end

---Close the port, and let the handlers end as at a stop. Does not wait.
function Server:close() end

---@class holt.TlsInfo
---@field version string "TLSv1.2" or "TLSv1.3"; in a simulation "simulated".
---@field names string[] Common name and DNS names of the other side's certificate; empty unless it was verified.

---A connection. A read that fails takes no bytes.
---@class holt.Connection
local Connection = {}

---The next bytes, once they arrive.
---@param most? integer
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err end_of_stream, timeout, connection_reset, closed
function Connection:read(most, timeout) end

---Wait for `count` bytes.
---@param count integer
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err end_of_stream, timeout, too_large, connection_reset, closed
function Connection:read_exactly(count, timeout) end

---Wait for a whole line, and return it without its "\n" or "\r\n".
---@param timeout? number
---@return string|nil line
---@return holt.Error? err end_of_stream, timeout, too_large, connection_reset, closed
function Connection:read_line(timeout) end

---Wait for a delimiter, and return the bytes in front of it.
---@param delimiter string
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err end_of_stream, timeout, too_large, connection_reset, closed
function Connection:read_until(delimiter, timeout) end

---Wait for the end of the stream, and return all bytes.
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err timeout, too_large, connection_reset, closed
function Connection:read_all(timeout) end

---Iterate over the lines. The loop ends at `end_of_stream` and `closed`, and raises other errors.
---@return fun(): string|nil
function Connection:lines() end

---Send bytes, and wait until the system has taken them. A time-out resets the connection.
---@param bytes string
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err timeout, connection_reset, closed
function Connection:write(bytes, timeout) end

---Close the sending half: the other side reads the end of the stream, and can still answer.
---@return true|nil ok
---@return holt.Error? err connection_reset, closed
function Connection:shutdown() end

---Begin TLS: as the client if this side has connected, else as the server. A failure closes the connection.
---@param options? table The option `tls` of `connect` or of `listen`.
---@return true|nil ok
---@return holt.Error? err timeout, no_tls, wrong_authority, wrong_name, expired, no_certificate
function Connection:start_tls(options) end

---What the TLS handshake has settled; nil without TLS.
---@return holt.TlsInfo|nil
function Connection:tls() end

---The address of the other side.
---@return string
function Connection:peer() end

---Whether a stop, a reload or `server:close()` has ended the server of this handler.
---@return boolean
function Connection:is_draining() end

---Close the connection.
---@param abort? boolean Reset it: what has not arrived yet is lost.
function Connection:close(abort) end
