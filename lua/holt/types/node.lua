---@meta holt.node
-- luacheck: ignore 241
-- Nodes, peers and what they tell.

---What `holt.node` takes. A flag of `holt run` wins over an environment variable, that over a topology file, and that over the script.
---Times are seconds.
---@class holt.NodeOptions
---The name that others know the node by. Default: a random one, or with `keys` the certificate's first name. With `keys`, "#" appends a
---random suffix to that name, as in `worker#1`.
---@field name? string
---@field listen? string|string[] Accept links at these addresses: "127.0.0.1:7001", ":7001", "[::1]:7001"; port 0 takes a free one.
---@field connect? string|string[] Link to the nodes at these addresses, and again after each loss.
---The address at which other nodes reach this node, for example behind a router.
---@field advertise? string|string[] Default: where it listens; for all interfaces (0.0.0.0) the local address of a link.
---@field channel? string Only nodes of the same channel link with each other. Default "holt".
---@field insecure? boolean Listen outside this machine without encryption.
---Use TLS over TCP, with this PEM file: the node's certificate and private key, and the certificate of its authority. Or a directory that
---has them as `tls.crt`, `tls.key` and `ca.crt`. New keys apply to new connections; a link stays unless its certificate is revoked or its
---authority is removed. If the new certificate has other rules, the node's links reconnect, and a client may move to another member.
---@field keys? string
---With `keys`: the certificates that may use the remote commands at this node: docs/run/shell.md#remote-commands.
---@field admin? string|string[]
---@field accept_plain? boolean With `keys`: also link without TLS to nodes that have no keys, while nodes change over.
---How bytes travel. With "unix" addresses are paths of sockets; "memory" joins nodes of one process; a table is a transport of your own.
---@field transport? "tcp"|"tls"|"unix"|"memory"|holt.Transport Default "tcp", with `keys` "tls".
---@field timeout? number Close a link after this much silence. Default 60.
---@field ack_interval? number Acknowledge received events at least this often. Default 1.
---@field buffer_timeout? number Drop events that a peer has not acknowledged for this long. Default 900.
---@field buffer_max? integer Keep only so many events for a peer that is away. Without it, `buffer_bytes` is the only bound.
---@field buffer_bytes? integer Memory for the events of a peer that is away; each takes 128 bytes more than its size. Default 16 MiB.
---@field overflow? "drop_oldest"|"wait"|"error" What `emit` does if a peer's buffer is full. Default "drop_oldest".
---How the events of this node cross a graph with loops: by one path to each listener (tree), or by every path (flood), so that a dead link
---delays nothing.
---@field routing? "tree"|"flood" Default "tree".
---@field max_peers? integer Links that are up, without clients. Default 1000.
---Absent peers for which events are kept. Only peers that connected to this node count.
---@field max_away? integer Default 1000.
---Clients that are linked to this member.
---@field max_clients? integer Default 10000.
---@field max_calls? integer Calls that wait for an answer. Default 100000.
---Requests whose handlers are running.
---@field max_requests? integer Default 100000.
---@field max_subscriptions? integer Handlers of events, and listeners and watches of shared objects. Default 100000.
---@field max_services? integer Subjects that the node serves. Default 4096.
---Running tasks and timers of the process. The same limit applies separately to running event handlers. Of several nodes in a process the
---smallest value counts.
---@field max_tasks? integer Default 250000.
---Shared objects of the cluster, with held locks. Give all members the same value.
---@field max_objects? integer Default 1000000.
---Open incoming connections, with unfinished handshakes.
---@field max_connections? integer Default: `max_peers`, `max_handshakes` and, at a member, `max_clients` together.
---Open connections from one address (of IPv6: from one /64).
---@field max_connections_per_host? integer Default: `max_connections`.
---@field max_handshakes? integer Connections with an unfinished handshake; at a member 1600 unless set. Default 800.
---@field max_handshakes_per_host? integer Unfinished handshakes from one address or IPv6 /64; at a member 1000 unless set. Default 500.
---@field handshake_rate? integer New connections in a second; at a member 4000 unless set. Default 1000.
---@field handshake_rate_per_host? integer New connections in a second from one address; at a member 2000 unless set. Default 500.
---@field flood_rate? integer The most frames a second to read from a peer whose frames carry nothing or ignore flow control. Default 2000.
---@field handshake_timeout? number The time that a connecting node has for the handshake; at most `timeout`. Default 10.
---Bytes that all links hold together. At least four times `frame_max`, and by default at least four times `buffer_bytes`.
---@field max_link_memory? integer Default 256 MiB.
---@field frame_max? integer Bytes of the largest event, request or reply that is accepted. Default 8 MiB.
---@field backoff_min? number First wait before reconnecting to an address; it doubles each time. Default 0.1.
---@field backoff_max? number Longest wait before reconnecting; 20 times this at most while TLS keys are refused. Default 30.
---The longest time from `holt.node` until the script [counts as started](../use/events.md#while-a-script-starts). Until then, events wait
---for their handlers.
---@field start_timeout? number Default 10.
---How long a stop or `node:close` waits for work in progress, for acknowledgements, and for peers that are connecting or briefly away.
---@field drain_timeout? number Each later step of the stop still gets a second: docs/run/reload.md. Default 5.
---Warn, and report `slow_handler`, if Lua code blocks the event loop this long; 0: never. Of several nodes in a process the smallest value
---counts.
---@field handler_warning? number Default 0.1.
---@field request_timeout? number The default timeout of `node:call` and of shared objects. Default 5.
---@field schema? holt.Schema|string For the codec "protobuf": a schema, the text of a .proto file, or its path.
---How values become bytes: "msgpack", "json", "raw", "protobuf", a name from `codecs`, or functions of your own.
---@field codec? string|holt.CustomCodec Default "msgpack".
---@field codecs? table<string, holt.CustomCodec> Codecs of your own, by name. Each node that receives their events needs them.
---@field subjects? table<string, string> Codecs of emitted events, by pattern: `{ ["sensor.>"] = "raw" }`.
---A text of at least 16 bytes that each neighbour must know. Prefer `--secret-file`.
---@field secret? string
---@field cluster? holt.ClusterOptions Share objects with other nodes: docs/use/objects.md.
---@field client? boolean Be a client, whatever `cluster` says; its options for members are dropped. It is meant for `--client`.
---@field join_only? boolean Never bootstrap a cluster, whatever `cluster.members` says. It is meant for `--join-only`.
---@field begin_alone? boolean It overrides `cluster.begin_alone`, and is meant for `--begin-alone`.
---Pin the cluster's version and the data directory's format until `node:lift_hold`, so that you can return to the previous release. It has
---no effect in this release, which adds no version and serves no earlier one. See docs/run/upgrade.md.
---@field hold_version? boolean
---@field cluster_name? string Replaces the name in `cluster`. A client without a cluster name uses the first cluster it reaches.
---@field http? string Serve the dashboard, /metrics, /health, /live, /ready and /status at this address. Implies `trace`.
---@field http_keys? string Serve HTTPS at the `http` port with [these keys](../run/operations.md#from-other-machines) instead of `keys`.
---@field http_reuse_port? boolean Share the `http` port with other nodes of this machine that set it too.
---@field http_links? boolean Take [links through HTTPS](../use/transports.md#through-https) at `/holt` of the `http` port. It needs `keys`.
---@field trusted_proxies? string|string[] Addresses or networks, besides this machine, whose `X-Forwarded-For` counts for `http_links`.
---The HTTP proxy for links to `wss://` and `ws://`; "" for none. Default: what `https_proxy`, `http_proxy` and `no_proxy` say.
---@field proxy? string
---@field https_authority? string PEM file with the authorities to trust for the server of `wss://`. Default: those of the system.
---@field api? boolean Serve the API for other languages at the address `http`, under /v1.
---@field api_tokens? string The file with the bearer tokens of the API. Implies `api`.
---@field dashboard_actions? boolean Let [the dashboard](../run/dashboard.md#actions) steer runs and jobs. Needs `api_tokens`.
---@field trace? boolean Keep the latest 32,768 steps of events (4 MB), for `holt why`.
---The [data directory](../use/objects.md#where-the-state-is-kept), for the cluster's state, journals and offline maps. `false` keeps them
---in memory. A member of the topology file `FILE.lua` has `data/FILE/NAME` beside that file by default.
---@field data? string|false
---@field log_level? "trace"|"debug"|"info"|"warn"|"error"|"silent" The lowest level that the process logs. Default "warn".
---@field app_data? table Any table of yours, available as `node.app_data`.

---@alias holt.NotResumed "no_checkpoint"|"incomplete"|"no_witness"|"no_link"

---What [`holt.node(options)`](settings.md) returns. See also [its cluster methods](cluster.md).
---@class holt.Node
---@field name string The option `name`, or a random one.
---@field id string Random, and new for each node that is made.
---@field boot string A second random id, by which peers recognise this start.
---@field app_data? table The option `app_data`.
---@field events holt.NodeEvents Events about this node.
local Node = {}

---Wait until this node and all connected nodes know each other's subscriptions. It waits neither for events in flight nor for
---nodes that are away.
---@param options? holt.Timeout Default timeout: `request_timeout`.
---@return true|nil ok
---@return holt.Error? err timeout, closed
function Node:flush(options) end

---Whether the node [continues with the events where it stopped](../use/reconnects.md#restart-a-listener). If so, each subscribed event is
---handled once or counted by a `gap`. If not, reload the state that you derive from events.
---
---It waits for the first link, and for a round trip through all hubs. A client, an unnamed node, and a node that neither listens nor
---connects get `false` at once. Only the answer `"no_link"` can change later. Fails with `closed`.
---@param options? holt.Timeout Default timeout: 30.
---@return boolean|nil has_resumed
---@return holt.NotResumed|holt.Error|nil reason [The reason for `false`](../use/reconnects.md#why-a-start-has-not-resumed).
function Node:resumed(options) end

---Send an event to all other nodes that listen to its subject. This node's handlers get it only with `own = true`. Waits while such a
---handler or a linked peer is busy. See docs/use/events.md#backpressure: If one (`err.node`) takes nothing for 30 s, the error is
---`stalled`, and the others got the event. For a client, a frozen peer and an own handler, that time is one second.
---
---An event needs a peer, even a disconnected one, or an `own` handler. Otherwise it is discarded and counted in `stats().no_peer`, and a
---node that listens or connects fires `dropped`.
---@param subject string Words joined by dots: "order.new".
---@param ... any What the handlers get; nil is kept.
---@return true|nil ok
---@return holt.Error? err codec, too_large, buffer_full, stalled, closed
function Node:emit(subject, ...) end

---Run `f(...)` for each event of another node whose subject the pattern covers. Events of one origin are handled one at a time, in order,
---unless `concurrency` (default 1) allows more.
---
---Handlers with the same `group` form a [queue group](../use/events.md#queue-groups): only one node handles each event. The emitting node
---is never chosen, except for events that its [bridge](../use/bridges.md) imports. A group saves no traffic: each node of the group,
---except a client, receives all its events, and decodes only those it handles.
---
---With `own = true` the handler also gets the events that this node emits: later, in order, and as copies. `own` excludes `group`.
---@param pattern string A subject; `*` is any one word, `>` at the end one or more: `order.*`, `sensor.>`.
---@param f function
---@param options? { concurrency?: integer, group?: string, own?: boolean }
---@return holt.Node|nil self
---@return holt.Error? err limit, closed
function Node:on(pattern, f, options) end

---Like `on`, but returns a subscription, which ends when it is closed or its `<close>` variable goes out of scope.
---@param pattern string
---@param f function
---@param options? { concurrency?: integer, group?: string, own?: boolean }
---@return holt.Subscription|nil
---@return holt.Error? err limit, closed
function Node:subscribe(pattern, f, options) end

---Like `on`, for the next event only.
---@param pattern string
---@param f function
---@param options? { own?: boolean }
---@return holt.Node|nil self
---@return holt.Error? err limit, closed
function Node:once(pattern, f, options) end

---Remove a handler; without `f`, all handlers of that pattern. False if none existed.
---A handler with a `group` still handles its events in flight.
---@param pattern string
---@param f? function
---@return boolean found
function Node:off(pattern, f) end

---Answer requests for a subject. The result of `f(request)` is the answer, also nil. If `f` raises an error, the caller gets
---`remote_error`, and this node an `error` event. Several nodes can serve one subject.
---@param subject string Without wildcards.
---@param f fun(request: any): ...
---@param options? { concurrency?: integer } `concurrency` is unlimited by default.
---@return holt.Service|nil service
---@return holt.Error? err exists, limit, closed
function Node:serve(subject, f, options) end

---Ask the nearest node that serves the subject, this node first, and wait for what its handler returns. A second node is asked only if the
---request certainly did not reach the first. See docs/use/events.md#calls: Equally near nodes take turns. After an error, `err.node` names
---the node that was asked, and `err.may_have_run` says whether its handler has run or still can.
---
---With `wait`, a request that certainly has not run is retried for that many seconds.
---@param subject string
---@param request? any One value; put several into a table.
---@param options? { timeout?: number, wait?: number } `timeout` bounds each attempt. Default: the node's `request_timeout`.
---@return any ... What the handler returned.
---@return holt.Error? err no_responder, timeout, unreachable, remote_error, too_large, buffer_full, limit, codec, closed
function Node:call(subject, request, options) end

---Accept links at a further address. `:port` means 127.0.0.1, `localhost` adds ::1, and any other host name means all its addresses on this
---machine. A Unix socket of a dead process is replaced; anything else at its path gives `address_in_use`.
---@param address string
---@return true|nil ok
---@return string|holt.Error address The address with its real port.
function Node:listen(address) end

---Link to the node at this address, and again after each loss. The same address gives the same peer.
---
---Each attempt resolves the name again, tries all its addresses, and fails after five seconds. While no name server answers, the last
---answer is used. `:port` and `localhost` are 127.0.0.1 and ::1.
---
---If the name in `host:port` is no longer found, the node tries its last IP address for `buffer_timeout`. There it accepts only a peer
---with the same node name as before.
---
---The log level `info` shows each link that goes up or down.
---@param address string
---@param options? { attempts?: integer } `attempts` limits the failures in a row. Default: unlimited.
---@return holt.Peer|nil peer
---@return holt.Error? err bad_address, closed
function Node:connect(address, options) end

---Close all links, and connect to none of these addresses again. The node still listens.
---Unlike `peer:close()`, it keeps the buffered events.
---@return true|nil ok
---@return holt.Error? err closed
function Node:disconnect() end

---Close the node gracefully: docs/run/reload.md. A second call closes at once. The error `unreachable` means that the node has closed with
---unacknowledged events. `err.undelivered` is their sum over all peers, and `dropped` reports them too.
---
---While the node closes, raising the error `closed`, `unknown` or `no_quorum` does not fail the script.
---@param options? { timeout?: number } After this time the call returns, and the node continues to close.
---@return true|nil ok
---@return holt.Error? err unreachable, timeout
function Node:close(options) end

---Open a journal. The same name gives the same journal.
---@param name string
---@param options? holt.JournalOptions
---@return holt.Log|nil log
---@return holt.Error? err schema, schema_conflict, option_conflict, locked, wrong_version, corrupt, io, disk_full, permission, closed
function Node:journal(name, options) end

---Whether the node has not been closed.
---@return boolean
function Node:is_open() end

---All peers, also those whose link is still being set up.
---@return holt.Peer[]
function Node:peers() end

---Counters: `emitted`, `received`, `delivered`, `forwarded`, `duplicates`, `repaired`, `lost`, `dropped`, `denied`, `expired`, `no_peer`,
---`queued`, `unacknowledged`, `slow_handlers`, `slowest_handler`, `missed_changes`; in a cluster also `members`, `pending`, `in_progress`,
---`log_bytes`.
---@return table<string, integer>|nil
---@return holt.Error? err closed
function Node:stats() end

---Everything about the node, as `holt status --json` shows it: a table with the fields of [NodeStatus](#nodestatus).
---@return table
function Node:status() end

---Each setting that was given, and its origin: "flags", "environment", "file" or "script".
---@return table<string, { value: any, origin: string }>
function Node:settings() end

---What a node tells on `node.events`.
---@alias holt.NodeEvent
---| "listening" # (address) The node accepts links at this address.
---| "peer_connected" # (peer) A link is up.
---| "peer_disconnected" # (peer, err) A link is down. This node reconnects if it made the connection.
---| "gap" # (origin, missed) This node or its queue group lost events of `origin`, or they found no handler during startup.
---| "dropped" # (peer, count, err) Events were given up. `peer` is nil only for `no_peer`; `peer.name` is nil until the peer has answered.
---| "error" # (err) A handler or task raised an error, or another node was refused. If nothing listens, it is logged.
---| "slow_handler" # (where, seconds) Lua code blocked the event loop longer than `handler_warning`.
---| "closed" # () The node is closed.
---| "joined" # () This node is a member.
---| "left" # () This node has left by `node:leave`.
---| "rejoining" # () This node was removed, and joins again.
---| "follower" # () This node is a follower. To get the initial event, listen before the script first waits.
---| "candidate" # () This node stands for election.
---| "leader" # () This node leads.
---| "state_changed" # (new, old) The result of `node:role` has changed.
---| "leader_changed" # (new, old) The leader's name; nil while none is known.
---| "member_joined" # (name, id) A node has become a member.
---| "member_left" # (name, id) A member has left.
---| "no_heartbeat_from" # (name) At the leader: a member is silent. It stays a member.
---| "unsynced_member" # (name) At the leader: a member lags behind. It stays a member.
---| "commit" # (index) Entries of the log up to this index are committed.
---| "heartbeat" # () Once every `cluster.heartbeat` seconds.
---| "term" # (number) A new term has begun.
---| "quorum_lost" # () No majority is in touch, and writes fail.
---| "quorum_regained" # () A majority is in touch again.
---| "lease_lost" # () The entries that this node wrote with `lease = node` have expired, or are about to. Write them again.
---| "snapshot" # (index) The log up to this index was replaced by a snapshot.
---| "conf_changed" # () The members or their votes have changed.
---| "disk_error" # (err) The data directory cannot be written, or is damaged.
---| "changes_missed" # (object, missed) Listeners of a shared object were too slow, and missed changes.

---`node.events`. `joined` and the events listed after it occur only in a cluster.
---
---A `gap` normally fires before the events that follow the missed ones. It can fire later if the missed events could still arrive over
---another path, or if no node has reported their loss.
---@class holt.NodeEvents: holt.Emitter
local NodeEvents = {}

---Run `f` at each event `name`.
---@param name holt.NodeEvent
---@param f function
---@return self
function NodeEvents:on(name, f) end

---What `node:subscribe` returns.
---@class holt.Subscription
---@field node holt.Node
---@field pattern string
local Subscription = {}

---Remove this handler, as `node:off` does. False if it is gone already.
---@return boolean
function Subscription:close() end

---What `node:serve` returns.
---@class holt.Service
---@field node holt.Node
---@field subject string
local Service = {}

---Take no further requests, and answer the received requests. False if already closed.
---@return boolean
function Service:close() end

---A node that this node is linked to, or connects to.
---@class holt.Peer
---@field name string|nil Known after the event `peerid`.
---@field id string|nil Known after the event `peerid`.
---@field address string The address that this node connects to; "" if the other side connected. At a client it changes with the member.
---@field is_client boolean Whether the other node is a client of this member.
---@field node holt.Node
---@field events holt.Emitter The same events as `peer:on`.
local Peer = {}

---What a peer tells.
---@alias holt.PeerEvent
---| "connect" # () A connection is open; the handshake begins.
---| "peerid" # (name, id) The other node has said who it is.
---| "initialized" # () The link is up.
---| "acknowledge" # (sequence) The other node has all events up to this number.
---| "disconnect" # (err) The connection is closed.
---| "backoff" # (attempt, delay, err) Connecting failed; the next attempt begins in `delay` seconds.
---| "reconnect" # (attempt, delay) The next attempt begins.
---| "gap" # (missed) Events of this peer never arrived.
---| "dropped" # (count, err) Events for this peer were given up.
---| "close" # () The peer is closed, and does not reconnect.

---Run `f` at each event `name`.
---@param name holt.PeerEvent
---@param f function
---@return holt.Peer self
function Peer:on(name, f) end

---Like `on`, for the next event only.
---@param name holt.PeerEvent
---@param f function
---@return holt.Peer self
function Peer:once(name, f) end

---Remove a handler; without `f`, all handlers of this name. False if none existed.
---@param name holt.PeerEvent
---@param f? function
---@return boolean found
function Peer:off(name, f) end

---Close the link, stop reconnecting, and drop the peer's kept events. False if already closed.
---@return boolean
function Peer:close() end

---The state of the link: `up`, `address`, `name`, `id`, `boot`, `buffered`, `buffered_bytes`, `acknowledged`, `received`, `dropped`,
---`attempts`, `connects`, `encrypted`, and:
---
--- - `certificate_until`: the earliest expiry in the peer's certificate chain, in seconds since 1970.
--- - `self`: the address is this node's own.
--- - `probing`: further addresses of the host name are getting their first try.
--- - `silent`: the link is up, but a ping is unanswered.
---@return table|nil
---@return holt.Error? err closed
function Peer:status() end

---Named events of an object, such as `node.events`; unrelated to `node:emitter`. Each handler runs in a task of its own. An unknown name
---raises an error.
---@class holt.Emitter
local Emitter = {}

---Run `f` at each event `name`.
---@param name string
---@param f function
---@return self
function Emitter:on(name, f) end

---Like `on`, for the next event only.
---@param name string
---@param f function
---@return self
function Emitter:once(name, f) end

---Remove a handler; without `f`, all handlers of this name. False if none existed. It is never called afterwards, even for an earlier
---event.
---@param name string
---@param f? function
---@return boolean found
function Emitter:off(name, f) end

---Whether there is a handler for this name.
---@param name string
---@return boolean
function Emitter:has(name) end

---Run the handlers of `name`, each in a task of its own; for the runtime.
---@package
---@param name string
---@param ... any
---@return boolean heard
function Emitter:fire(name, ...) end

---Bound what `fire_bounded` lets run and wait; for the runtime.
---@package
---@param limits { tasks: integer, count: integer, bytes: integer, on_missed: fun(missed: integer|nil) }
function Emitter:bound(limits) end

---As `fire`, within that bound; for the runtime.
---@package
---@param bytes integer What the event weighs.
---@param name string
---@param ... any
function Emitter:fire_bounded(bytes, name, ...) end

---As `fire_bounded`, with values that `decode(...)` makes for each handler; for the runtime.
---@package
---@param bytes integer
---@param name string
---@param decode function
---@param ... any
function Emitter:fire_encoded(bytes, name, decode, ...) end

---Events were left out already; for the runtime.
---@package
---@param missed integer|nil
function Emitter:miss(missed) end

---A way to reach other nodes, written in Lua, for the option `transport`: docs/use/transports.md. All its functions but `listen` may wait.
---An error that they raise or return ends the connection. The transport decides who may connect, so it needs no `insecure`.
---@class holt.Transport
---Call `on_stream` with each stream that comes in. Returns a table with `close()`, and optionally the `address` for the event `listening`.
---@field listen fun(address: string, on_stream: fun(stream: holt.TransportStream)): { close: function, address?: string }|nil, any
---@field connect fun(address: string): holt.TransportStream|nil, any Open a stream to another node.

---What a transport of your own returns and gets.
---@class holt.TransportStream
---@field read fun(self: holt.TransportStream): string|nil, any Wait for bytes; nil at the end.
---@field write fun(self: holt.TransportStream, bytes: string): any, any Send all bytes; while it waits, the link waits too.
---@field close fun(self: holt.TransportStream) End it; its `read` and `write` return.
---@field peer? string Where the other end is, for messages.

---What `node:status()` returns. A field that does not apply to the node is absent. `holt status --json` adds
---[the process id and the state of the script's start](control-socket.md).
---@class holt.NodeStatus
---@field name string
---@field id string The node's id, in 16 hexadecimal digits.
---@field boot string Identifies this start of the node.
---@field open boolean False once the node is closed.
---@field script? { digest: string } The digest identifies the running script with its modules and schemas.
---@field resumed? string At a node that has subscribed to events: `"yes"`, or the reason that `node:resumed` gives.
---@field listen string[] The addresses at which it listens.
---@field advertise string[] The addresses that it advertises.
---Its links, each with the fields of [`peer:status()`](#peerstatus). A member's clients are not among them.
---`problem` says why a link is down. `removed` is true if the link is down and the peer has left the cluster. `place` is the peer's new
---address, if it has reconnected from an IP address other than the one this node connected to.
---@field peers table[]
---@field slow { name: string, lag: number }[] The receivers that hold up its events, and by how many seconds.
---@field groups { name: string, patterns: string[] }[] The queue groups of its handlers.
---@field stats? table<string, integer> The counters of [`node:stats()`](#nodestats), without those of the cluster.
---@field memory integer The bytes that Lua uses in this process.
---@field tasks integer The number of tasks in this process.
---Up to 200 [records of handlers](../run/debugging.md#find-a-slow-or-failing-handler), those with problems first, then the busiest.
---@field handlers table[]
---@field handler_count integer The number of all such records.
---@field drain_timeout number The seconds for which a shutdown waits for work in progress.
---@field data? string|false The data directory, or false if the node has `data = false`.
---@field data_is_new? boolean With a data directory: whether this start is the first to use it.
---@field data_deleted? boolean True while the node knows that files of its data directory are missing.
---With TLS: when the certificate expires, in seconds since 1970, and what is wrong with it or with the key files.
---@field certificate? { expires: integer, problem?: string, file_problem?: string }
---@field limits table<string, table> For each [limit](limits.md) by name: `max`, how often it was `reached`, and usually `used`.
---@field copies holt.CopyStatus[] A client's offline copies of maps.
---@field journals table[] For each open journal, its `name`, the fields of `log:stats()`, `stall_count` and `stall_backlog`.
---@field outboxes? holt.OutboxStatus[] The outboxes that the node knows of.
---At a member: the workflows whose timeouts [wait for a journal's group](../use/journal-signals.md#timeouts-wait-for-the-group). Each has
---`workflow`, `journal`, `group`, `is_restored` (suspended until `log:release`) and `delay` (otherwise at least a minute).
---@field held_timeouts? table[]
---One item for each `map:own` of this node. `map` is the map's name, and `keys` the number of keys that this node owns. If owners are
---failing, `failing` counts their keys, and `failing_keys` lists the first ten as `{ key, error, is_string }`. `key` is always text, so
---`is_string` tells `"42"` from `42`.
---@field owners? table[]
---While spans are exported: `endpoint`, `exported`, `queued`, `dropped`, `dropped_by` (by reason) and the latest `problem`.
---@field tracing? table
---@field cluster? holt.ClusterStatus At a member or a client.
---@field members? table[] At a member or a client: the list of [`node:members()`](cluster.md#nodemembers).
---@field queues? holt.JobCounts[] At a member: the number of jobs in each queue.
---@field duplicate_clients? holt.DuplicateClient[] At a member: the names that several live clients use.
---@field role? string The same as in `cluster`.
---@field leader? string The same as in `cluster`.
---@field term? integer The same as in `cluster`.
---@field commit? integer The same as in `cluster`.
---@field applied? integer The same as in `cluster`.
---@field state_hash? string The same as in `cluster`.

---The field `cluster` of `node:status()`.
---@class holt.ClusterStatus
---@field name? string The cluster's name.
---@field id? string The cluster's id, once it is known.
---@field member? string This node's id in the cluster, once it has one.
---@field state "empty"|"forming"|"joining"|"member"|"left"|"failed"|"connecting"|"client" The last two are the states of a client.
---@field role "follower"|"candidate"|"leader"|"learner"|"none"|"client"
---@field problem? string Why the node is in no cluster or cannot write, or which connected node does not belong to it.
---A client shows the [health](../run/failures.md#a-slow-or-stalled-member) of its member.
---@field health? "healthy"|"slow"|"stalled"|"failed"
---@field health_reason? string Why it is not healthy.
---@field disk "none"|"ok"|"full"|"failed" The state of the disk that has the Raft log; "none" if the node stores no log.
---@field leader? string The leader's name, if it is known.
---@field quorum boolean Whether the node is in contact with a majority of the voters.
---@field no_quorum number The seconds for which it has had no quorum.
---@field term integer The current Raft term.
---@field commit integer The index of the last committed log entry.
---@field applied integer The index of the last applied log entry.
---@field first integer The index of the first log entry in memory.
---@field last integer The index of the last log entry.
---@field snapshot integer The index of the last log entry that the latest snapshot covers.
---@field log_bytes integer The size of the log in memory.
---@field state_hash? string At a member: a hash of the replicated state.
---@field pending integer This node's writes and reads in flight.
---@field objects? integer At a member: the number of shared objects.
---@field clients integer The number of clients that are connected to this member.
---@field client_sessions integer At a member: the number of client sessions in the whole cluster.
---@field via? string At a client: the member that serves it.
---@field session? integer At a client: the id of its session, while it has one.
---The seconds by which this node's clock differs from [the cluster's](../run/failures.md#a-wrong-clock), once that is measured.
---@field clock_offset? number
---@field clock_wrong? boolean Whether that difference is too large.
---@field version? integer At a member: the cluster's [version](../run/upgrade.md#the-hold).
---@field newest_version? integer At a member: the newest version that its release supports.
---@field version_held? boolean At a member: whether an upgrade hold pins the version.
---@field state_bytes? integer At a member: the size of the shared objects, as [the quota](limits.md#the-quota) counts it.
---@field max_state_bytes? integer At a member: the quota.
---@field own_max_state_bytes? integer At a member: the quota that its own option or memory allows.
---@field quota_source? "voters"|"set"|"member" At a member: where the quota comes from.
---@field refused_writes? integer At a member: the number of its writes that ended in `full`.
