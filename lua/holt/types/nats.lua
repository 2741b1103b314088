---@meta holt.nats
-- luacheck: ignore 241
-- A client of NATS, and journals that feed JetStream. See docs/use/nats.md.

---@class holt
local holt = {}

---@class holt.NatsOptions
---@field url? string|string[] `nats://` or `tls://`; several as a list, or with commas. Default "nats://127.0.0.1:4222".
---@field user? string Default: the URL's.
---@field password? { file?: string, env?: string } The file or environment variable with the password.
---@field token? { file?: string, env?: string } The file or environment variable with the token.
---@field credentials? string Path of a `.creds` file, with a user's JWT and seed.
---@field tls? boolean|holt.TlsOptions Default: as the URL and the server ask.
---@field timeout? number Seconds for a login, a request, a flush, or room in the buffer. Default 5.
---@field keepalive? number Seconds of silence until it pings the server; after twice as many it reconnects. Default 10.
---@field buffer_bytes? integer Bytes of messages that wait to be sent. Default 8 MiB.
---@field inbox? string The first words of the subjects of replies. Default "_INBOX".
---@field echo? boolean `false`: its subscriptions do not get its own messages. Default true.
---@field name? string For metrics and the server's list of connections. Default: the first server's address.

---Create a client, which connects on first use.
---@param url? string|holt.NatsOptions
---@param options? holt.NatsOptions
---@return holt.Nats
function holt.nats(url, options) end

---@class holt.NatsPublishOptions
---@field headers? table<string, string|string[]> A list repeats the header.
---@field reply? string The subject for replies.
---@field confirm? boolean Wait until the server has received the message.
---@field timeout? number Seconds. Default: the client's.

---@class holt.NatsRequestOptions
---@field headers? table<string, string|string[]> A list repeats the header.
---@field timeout? number Seconds. Default: the client's.

---@class holt.NatsSubscribeOptions
---@field queue? string A queue group: each message goes to one of its subscribers.
---@field concurrency? integer Handlers that run at once. Default 1, which keeps the order.
---@field buffer_bytes? integer Bytes of messages that wait for the handler; further messages are dropped. Default 16 MiB.

---@class holt.NatsFeedOptions
---@field stream string The name of a stream that exists.
---A string is followed by a dot and the entry's name. A function gets the payload as bytes.
---@field subject string|fun(entry: holt.Entry): string
---@field cursor? string The journal's cursor that keeps its position. Default "nats." and the stream's name.
---@field from? "start"|"now"|string|integer|table Where a new cursor begins. Default "start".
---@field filter? string|string[] Only messages of these names. Default: all but `EventPeer`.
---@field window? integer The most entries in flight; one for a replicated stream. Default 256.

---@class holt.NatsStatus
---@field connected boolean
---@field closed boolean
---@field server? string Its address, while connected.
---@field problem? holt.Error Why it is not connected.
---@field waiting integer Messages that the server has not confirmed.
---@field subscriptions integer
---@field dropped integer Messages, of all clients of this name.

---A client of NATS.
---@class holt.Nats
---@field events holt.Emitter `connected`, `disconnected` (err, messages in doubt) and `error` (err).
local Nats = {}

---Put a message into the client's buffer. It waits only for room there. With `confirm` it waits for the server, and may also return a
---connection error.
---@param subject string
---@param payload string
---@param options? holt.NatsPublishOptions
---@return true|nil ok
---@return holt.Error? err buffer_full, too_large, permission, closed, unknown
function Nats:publish(subject, payload, options) end

---Send a request, and wait for the first reply. It may also return a connection error.
---@param subject string
---@param payload? string
---@param options? holt.NatsRequestOptions
---@return string|nil payload
---@return holt.NatsMessage|holt.Error reply Or the error: no_responder, remote_error, unknown, too_large, closed.
function Nats:request(subject, payload, options) end

---Run `f` for each message whose subject the pattern covers. It returns at once; after `flush` the server knows the subscription.
---@param pattern string `*` is one word, `>` one or more at the end.
---@param f fun(payload: string, message: holt.NatsMessage)
---@param options? holt.NatsSubscribeOptions
---@return holt.NatsSubscription|nil
---@return holt.Error? err closed, limit
function Nats:subscribe(pattern, f, options) end

---Wait until the server has received all messages and subscriptions of this client. It may also return a connection error.
---`unknown` means that a connection broke after carrying messages since the last flush.
---@param options? holt.Timeout Default timeout: the client's.
---@return true|nil ok
---@return holt.Error? err unknown, permission, limit, timeout, closed
function Nats:flush(options) end

---Send the entries of a journal to a JetStream stream: in order, each once, even across restarts.
---@param log holt.Log
---@param options holt.NatsFeedOptions
---@return holt.NatsFeed|nil
---@return holt.Error? err closed, not_found
function Nats:feed(log, options) end

---For `node:bridge`.
---@package
---@return table
function Nats:broker() end

---The state of the client.
---@return holt.NatsStatus
function Nats:status() end

---End its subscriptions and feeds, send what waits within `timeout`, and close. False if already closed.
---`unknown` means that the server has not confirmed all messages.
---@param options? { timeout?: number } Default: the client's.
---@return boolean|nil ok
---@return holt.Error? err unknown
function Nats:close(options) end

---A message of NATS.
---@class holt.NatsMessage
---@field subject string
---@field payload string
---@field reply? string The subject for a request's reply.
---@field headers? table<string, string|string[]> A header that is repeated has a list.
local NatsMessage = {}

---Answer a request.
---@param payload string
---@param options? holt.NatsPublishOptions
---@return true|nil ok
---@return holt.Error? err buffer_full, too_large, closed, unknown
function NatsMessage:respond(payload, options) end

---What `nats:subscribe` returns.
---@class holt.NatsSubscription
---@field subject string
---@field dropped integer Messages that its handler has missed because it was too slow.
local NatsSubscription = {}

---Run the handler for no further message. False if already closed.
---@return boolean
function NatsSubscription:close() end

---What `nats:feed` returns.
---@class holt.NatsFeed
local NatsFeed = {}

---The position of the next entry that the stream needs, how many entries remain, and what blocks the feed.
---@return { position: integer, behind?: integer, problem?: holt.Error, closed: boolean }
function NatsFeed:status() end

---Stop feeding; the cursor stays. False if already closed.
---@return boolean
function NatsFeed:close() end
