---@meta holt.http
-- luacheck: ignore 241 631
-- HTTP in both directions. See docs/use/http.md.

---@class holt
local holt = {}
---@class holt.Node
local Node = {}

---The HTTP client.
---@class holt.Http
local http = {}

---@class holt.HttpRequestOptions
---@field method? string Default "GET"; "POST" with a body.
---@field headers? table<string, string|string[]> By name; a list repeats the header.
---@field query? table<string, any> Encoded like `form`, and added to the URL.
---@field body? string|table|function A text; a table, sent as JSON; or a stream: a function, or an object with `read`.
---A body of the type application/x-www-form-urlencoded. A list repeats its name; other tables take brackets: `items[0][price]=3`.
---@field form? table<string, any>
---@field timeout? number Seconds for the whole request; with `stream`, for the headers and for each read. Default 30.
---@field redirects? integer How many are [followed](../use/http.md#redirects); with 0 the redirect is the response. Default 10.
---@field proxy? string Its URL; "" for none. Default: what `http_proxy`, `https_proxy` and `no_proxy` say.
---With it, a URL or a redirect with `http://` fails with `no_tls`. `tls.name` also applies to `no_proxy`, but not to the header `Host`. A
---redirect to another site keeps all fields but `name`.
---@field tls? boolean|holt.TlsOptions
---@field authority? string Like `tls.authority`, but allows `http://`. Changes to either file take effect within 10 s.
---@field keys? string Like `tls.keys`, but allows `http://`.
---@field stream? boolean Return after the headers; `response:read()` gives the body.
---@field max_bytes? integer The largest body of a response, unpacked, unless it is streamed. Default 64 MiB.

---Send a request and wait for the response. Any status is a response; see its `ok`. A POST or PATCH whose connection ends before the
---response fails with `unknown`, and is not sent again. GET, HEAD, PUT and DELETE are sent again if a reused connection ends without a
---response. libcurl provides HTTP/2, compression and the reuse of connections.
---@param url string
---@param options? holt.HttpRequestOptions
---@return holt.HttpResponse|nil response
---@return holt.Error? err bad_address, unknown_host, connection_refused, connection_reset, wrong_authority, wrong_name, timeout, unknown, too_large, limit, no_tls, protocol
function http.request(url, options) end

---@class holt.WebSocketOptions
---@field headers? table<string, string|string[]> For the handshake, by name; a list repeats the header.
---@field protocols? string[] The subprotocols to offer. `socket.protocol` is the server's choice.
---@field timeout? number Seconds until the socket is open. Default 30.
---@field proxy? string The URL of an HTTP proxy; "" for none. Default: what `http_proxy`, `https_proxy` and `no_proxy` say.
---@field tls? boolean|holt.TlsOptions With it, a URL with `ws://` fails with `no_tls`.
---@field max_bytes? integer The largest message; a larger one closes the socket with 1009. Default 64 MiB.
---@field idle_timeout? number Seconds of silence until the socket is closed. The server is pinged first. Default 60.

---Open a WebSocket at `ws://` or `wss://`. It keeps the process alive until it is closed, and closes when the script ends. An answer other
---than 101 is an error with its `status`. No redirect is followed.
---@param url string
---@param options? holt.WebSocketOptions
---@return holt.WebSocket|nil socket
---@return holt.Error? err bad_address, unknown_host, connection_refused, wrong_authority, wrong_name, timeout, denied, not_found, unreachable, protocol
function http.websocket(url, options) end

---Percent-encode a text, so that it can be a part of a URL.
---@param text string
---@return string
function http.escape(text) end

holt.http = http

---What `holt.http.request` returns.
---@class holt.HttpResponse
---@field status integer
---@field ok boolean The status is from 200 to 299.
---@field headers table<string, string> By names in lower case. Repeated ones are joined with commas, `set-cookie` with newlines.
---@field body? string Absent with the option `stream`.
---@field url string After all redirects.
---@field version string "1.0", "1.1" or "2".
local Response = {}

---The body, decoded as by `holt.json.decode`.
---@return any value
---@return holt.Error? err codec
function Response:json() end

---The next piece of a streamed body, or nil at its end.
---@param options? { timeout?: number } Default: that of the request. A timeout closes the response.
---@return string|nil piece
---@return holt.Error? err timeout, connection_reset, closed
function Response:read(options) end

---Give up the rest of a streamed body. `<close>` does this too.
function Response:close() end

---@class holt.WebOptions
---@field listen? string host:port, :port or unix:PATH; port 0 takes a free one. Default "127.0.0.1:8080".
---@field tls? boolean|string|{ certificate: string, key?: string } true: the node's keys. Else PEM files; changes take effect within 10 s.
---@field reuse_port? boolean Share the port with other nodes of this machine that set it too: [HTTP](../use/http.md#one-port-for-several-nodes).
---May listen outside this machine without TLS. The [rules for tokens](../use/http.md#who-may-see-what) still apply.
---@field insecure? boolean
---@field monitor? boolean Serve /metrics, /health, /live, /ready and /status. Default: true on this machine, false outside.
---@field dashboard? boolean Serve the paths of `monitor`, and /dashboard, which shows the contents of shared objects.
---@field api? boolean Serve the API for other languages under /v1. With routes, or outside this machine, it needs `api_tokens`.
---@field api_tokens? string The file with the bearer tokens of the API. Implies `api`.
---@field dashboard_actions? boolean Let [the dashboard](../run/dashboard.md#actions) steer runs and jobs. Needs `api_tokens`.
---@field token? string The token for /metrics, /status and /dashboard. With routes they need one. Default: `HOLT_HTTP_TOKEN`.
---Other sites whose pages may post forms, and use WebSockets and server-sent events, such as "https://example.org"; "*": all.
---@field origins? string[]
---@field links? boolean|string Take [links of other nodes](../use/transports.md#through-https) at `/holt`, or at this path. The node needs keys.
---@field trusted_proxies? string[] Addresses or networks whose `X-Forwarded-For` names the origin of links, besides this machine.
---Connections with a request in progress. Beyond that, the oldest incomplete request is closed, or else the answer is 503. Default 1024.
---@field max_connections? integer
---Long polls, server-sent events and WebSockets; more get 503 and `Retry-After`. Default 10000, or `max_connections` if that is more.
---@field max_waiting? integer
---@field max_header_bytes? integer URL and headers of a request; more get 414 or 431. Default 16384.
---@field max_body_bytes? integer The body of a request (413), or a message of a WebSocket (close code 1009). Default 1 MiB.
---@field read_timeout? number Seconds for the headers of a request, and for each 256 bytes of its body; then 408. Default 10.
---@field handler_timeout? number Seconds until a handler is canceled with 504. Default 30.
---@field write_timeout? number Seconds that a client has for each 256 KiB of a response; then the connection is reset. Default 30.
---@field idle_timeout? number Seconds of silence until a connection is closed. A WebSocket is pinged first. Default 60.

---Start an HTTP server, which closes with the node. Raises if the address or the keys cannot be used.
---
---It speaks HTTP/1.1, with TLS 1.2 or 1.3, and asks for no client certificate. It warns 14 days before its certificate expires. Malformed
---requests get 400, and so do paths with `..`, except in a key of the API.
---@param options? holt.WebOptions
---@return holt.Web
function Node:http(options) end

---What `node:http` returns. A handler gets the request, and returns `status, body, headers`.
---
---A streamed body is a function that returns the next string, and nil at the end; or an object with `read`, which is closed afterwards.
---A response of `holt.http.request`, streamed or not, also works as a body. Streams go out in chunks, or with HTTP/1.0 until the connection
---ends. Their header `X-Accel-Buffering: no` stops the buffering of nginx.
---@class holt.Web
---@field address string With the real port.
---@field url string Such as "http://127.0.0.1:8080".
local Web = {}

---Answer GET and HEAD. In the path, `:name` is one segment and `*name` the rest.
---@param path string
---@param handler fun(request: holt.HttpRequest): ...
---@return holt.Web self
function Web:get(path, handler) end

---Answer POST. A cross-site form gets 403 before any filter runs, unless `origins` admits its `Origin`. Such a request has `Sec-Fetch-Site:
---cross-site`, no bearer token, and a content type that is absent, `text/plain` or a form's.
---@param path string
---@param handler fun(request: holt.HttpRequest): ...
---@param options? { origins?: string[] } Replaces the server's `origins` for forms posted to this route.
---@return holt.Web self
function Web:post(path, handler, options) end

---Answer PUT.
---@param path string
---@param handler fun(request: holt.HttpRequest): ...
---@return holt.Web self
function Web:put(path, handler) end

---Answer PATCH.
---@param path string
---@param handler fun(request: holt.HttpRequest): ...
---@return holt.Web self
function Web:patch(path, handler) end

---Answer DELETE.
---@param path string
---@param handler fun(request: holt.HttpRequest): ...
---@return holt.Web self
function Web:delete(path, handler) end

---Answer every method that has no route of its own.
---@param path string
---@param handler fun(request: holt.HttpRequest): ...
---@param options? { origins?: string[] } Replaces the server's `origins` for forms posted to this route.
---@return holt.Web self
function Web:any(path, handler, options) end

---Run `f` before every route. With `true` or no value the request continues. `false` and `nil` give 403; anything else is the response.
---@param f fun(request: holt.HttpRequest): ...
---@return holt.Web self
function Web:before(f) end

---Serve the files of a directory below a path, with `index.html`, ETags and ranges. It serves no name that begins with a dot, except
---`.well-known`, and follows no link out of the directory. The directory itself may be a symbolic link that each deploy changes.
---@param path string
---@param folder string
---@return holt.Web self
function Web:files(path, folder) end

---Accept WebSockets. `handler` is a function `(socket, request)`, whose return closes the socket; or it names subjects to hear and emit, or
---one key of a map.
---@param path string
---@param handler function|{ hear?: string|string[], emit?: string|string[] }|holt.FeedOptions
---@param options? { protocols?: string[] } Its subprotocols, the preferred one first. A client that asks only for others gets 400.
---@return holt.Web self
function Web:websocket(path, handler, options) end

---Send server-sent events. `handler` is a function `(stream, request)`, which is canceled when the client leaves; or it names subjects, or
---one key of a map. An idle stream gets a comment every 15 seconds.
---@param path string
---@param handler function|string|{ hear: string|string[] }|holt.FeedOptions
---@return holt.Web self
function Web:events(path, handler) end

---Take no more connections, and wait up to the node's `drain_timeout` for requests in progress.
---@param options? { timeout?: number } Instead of `drain_timeout`. Requests that take longer are canceled.
function Web:close(options) end

---One key of a map, for `web:websocket` and `web:events`. A client gets its value as JSON (`null` if absent), and again when it changes.
---@class holt.FeedOptions
---@field map holt.Map
---@field key any A parameter of the path such as ":id", a fixed key, or a function of the request. Its `nil` or `false` gives 404.

---What the handler of a route gets.
---@class holt.HttpRequest
---@field method string
---@field path string Decoded, without the query.
---@field target string Path and query as they were sent.
---@field params table<string, string> What `:name` and `*name` stand for, decoded.
---@field query table<string, string> The first value of each name.
---@field headers table<string, string> By names in lower case; repeated ones are joined.
---@field body string The whole body, in memory; empty if there is none.
---@field peer string The client's address.
---@field version string "1.0" or "1.1".
local Request = {}

---The body, decoded as by `holt.json.decode`. A malformed body, or a whole number that Lua would round, ends the handler, and the
---client gets 400.
---@return any
function Request:json() end

---The fields of a form; for GET, of the query. A malformed body ends the handler, and the client gets 400 or 415.
---@return table<string, string|holt.Upload> first The first value of each name.
---@return table<string, table> all The list of all values of each name.
function Request:form() end

---A file in a form.
---@class holt.Upload
---As the client says it: not a path to trust. A name that begins with `/` or has a segment `..` is cut to its last segment, and `..` to "".
---@field filename string
---@field type? string
---@field body string

---A WebSocket, as a handler of the server and `holt.http.websocket` get it.
---@class holt.WebSocket
---@field code? integer The close code, once the socket is closed.
---@field reason? string The reason that the other side has given, if it closed first.
---@field protocol? string The agreed subprotocol; nil if the client asked for none.
local Socket = {}

---Wait for the next message.
---@param options? holt.Timeout
---@return string|nil message
---@return boolean|holt.Error is_binary Or the error: closed, timeout.
function Socket:receive(options) end

---Iterate over the messages, until the socket is closed.
---@param options? { timeout?: number } For each message; the loop raises `timeout`.
---@return fun(): string|nil
function Socket:messages(options) end

---Send a text, or any other value as JSON. Bytes that are not UTF-8 go as a binary message. Waits for a slow client.
---@param value any
---@param is_binary? boolean
---@param options? { timeout?: number } Replaces the server's `write_timeout`. Waiting behind another task's message gives `timeout`.
---@return true|nil ok
---@return holt.Error? err closed, codec, timeout
function Socket:send(value, is_binary, options) end

---Close it, without waiting for the answer. The connection stays open until the other side confirms, for `idle_timeout` at most.
---@param code? integer Default 1000.
---@param reason? string
---@param options? { timeout?: number } After this time the connection is cut.
function Socket:close(code, reason, options) end

---Server-sent events to one client.
---@class holt.EventStream
local Stream = {}

---Send a text, or any other value as JSON. Waits for a slow client.
---@param value any
---@param options? { event?: string, id?: string|integer, timeout?: number } `timeout` replaces the server's `write_timeout`.
---@return true|nil ok
---@return holt.Error? err closed, codec
function Stream:send(value, options) end
