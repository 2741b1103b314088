---@meta holt.types.net
-- luacheck: ignore 241
-- TCP, TLS and Unix sockets. See docs/use/sockets.md.

---@class holt
local holt = {}

---Sockets. A call that waits blocks only its task. A connection or server that the top level, a task or a timer opened closes with that
---script, unless it is in `holt.stash`. An idle connection keeps no process alive.
---@class holt.Net
---@field socket table The interface of LuaSocket: docs/use/libraries.md#libraries-for-luasocket.
local net = {}

---The option `tls` of sockets, HTTP requests, and the clients of databases and brokers. With `true`, the server's certificate is checked
---against the host name and the system's authorities, or those in `SSL_CERT_FILE`.
---@class holt.TlsOptions
---@field authority? string A PEM file with the only authorities to trust.
---@field keys? string A PEM file with the client's certificate, followed by its private key.
---@field name? string The name that the client sends (SNI) and that the certificate must have, instead of the host name.
---@field verify? boolean `false` accepts any certificate.

---@class holt.ConnectOptions
---@field tls? boolean|holt.TlsOptions `true`: the defaults.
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

---The PEM files of a server. They are read for each handshake, so renewed files count at once. With TLS 1.3 a client learns only at its
---first read that its certificate was refused.
---@class holt.ServerTls
---@field keys? string Its certificate, intermediate certificates and private key.
---@field certificate? string With `key`, instead of `keys`.
---@field key? string The private key of `certificate`. Both may name the same file.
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

---Listen, and run the handler in a task for each connection. The connection closes when the handler returns. Without a handler, call
---`accept`. An error that the handler raises is reported, except an error of its own connection.
---
---At a shutdown, the port closes, and each handler has `drain_timeout` to return. Writes still work, but reads fail with `closed`. A read
---fails at once if the handler has answered everything that it has read, and otherwise after half a second without input.
---
---At a reload, the new script takes over the port if it listens on the same address. Open connections keep their old handlers. Once all
---those handlers wait in a read, holt closes the sockets that the old script opened itself. A handler that uses such a socket should
---therefore return when `connection:is_draining()` is true.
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
---@param options? holt.Timeout
---@return holt.Connection|nil connection
---@return holt.Error? err timeout, closed
function Server:accept(options) end

---How many connections its handlers have now.
---@return integer
function Server:connections() end

---Close the port, and let the handlers end as at a stop. Does not wait.
function Server:close() end

---@class holt.TlsInfo
---@field version string "TLSv1.2" or "TLSv1.3"; in a simulation "simulated".
---@field names string[] Common name and DNS names of the other side's certificate; empty unless it was verified.

---A connection. A failed read consumes no bytes: if `read_line` fails with `end_of_stream`, `read` still returns the unfinished line. That
---code does not prove that the other side has sent everything: let your protocol mark its end.
---
---If the other side vanishes, a read gives `connection_reset` after about twice `keepalive`. While written bytes are unacknowledged, the
---system's limit applies instead: about 15 minutes.
---@class holt.Connection
local Connection = {}

---The next bytes, once they arrive.
---@param most? integer
---@param options? holt.Timeout
---@return string|nil bytes
---@return holt.Error? err end_of_stream, timeout, connection_reset, closed
function Connection:read(most, options) end

---Wait for `count` bytes.
---@param count integer
---@param options? holt.Timeout
---@return string|nil bytes
---@return holt.Error? err end_of_stream, timeout, too_large, connection_reset, closed
function Connection:read_exactly(count, options) end

---Wait for a whole line, and return it without its "\n" or "\r\n".
---@param options? holt.Timeout
---@return string|nil line
---@return holt.Error? err end_of_stream, timeout, too_large, connection_reset, closed
function Connection:read_line(options) end

---Wait for a delimiter, and return the bytes in front of it.
---@param delimiter string
---@param options? holt.Timeout
---@return string|nil bytes
---@return holt.Error? err end_of_stream, timeout, too_large, connection_reset, closed
function Connection:read_until(delimiter, options) end

---Wait for the end of the stream, and return all bytes.
---@param options? holt.Timeout
---@return string|nil bytes
---@return holt.Error? err timeout, too_large, connection_reset, closed
function Connection:read_all(options) end

---Iterate over the lines. The loop ends at `end_of_stream` and `closed`, and raises other errors. If the stream ends within a line, it
---raises `end_of_stream`, and `read_all` returns the bytes of that line.
---@param options? { timeout?: number } For each line.
---@return fun(): string|nil
function Connection:lines(options) end

---Send bytes, and wait until the system has taken them. A timeout resets the connection. Writes of several tasks are not interleaved.
---@param bytes string
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err timeout, connection_reset, closed
function Connection:write(bytes, options) end

---Close the sending half after earlier writes: the other side reads the end of the stream, and can still answer.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err connection_reset, closed, timeout
function Connection:shutdown(options) end

---Begin TLS: as the client if this side has connected, else as the server. A failure closes the connection.
---@param tls? table The option `tls` of `connect` or of `listen`.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_tls, wrong_authority, wrong_name, expired, no_certificate
function Connection:start_tls(tls, options) end

---What the TLS handshake has settled; nil without TLS.
---@return holt.TlsInfo|nil
function Connection:tls() end

---The address of the other side.
---@return string
function Connection:peer() end

---Whether a shutdown, a reload or `server:close()` has ended this connection's server.
---@return boolean
function Connection:is_draining() end

---Close the connection, without waiting. holt discards input while it delivers the written bytes, so no reset destroys them.
---@param abort? boolean Reset it: what has not arrived yet is lost.
function Connection:close(abort) end
