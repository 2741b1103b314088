---@meta
-- luacheck: ignore 241
-- The C side of holt, continued: nodes and their transports.

---@class holt.core
local core = {}

---The defaults that the C side has for options of holt.node, and further ones under `cluster` and `member`.
---@return table
function core.node_defaults() end

-- Nodes: `node` is the node's table or its userdata -------------------------------------------------------------------

---@param config table Its `readers` take the place of the readers of shared objects.
---@param self table The node's table.
---@param dispatch fun(node: table, kind: string, told: table)
---@return userdata|nil
---@return holt.Error? err
function core.node_new(config, self, dispatch) end

---@param node table
---@param id integer
---@param encode function
---@param decode function
function core.node_codec(node, id, encode, decode) end

---@param node table
---@param id integer
---@param pattern? string
function core.node_use_codec(node, id, pattern) end

---@param node table
---@param subject string
---@param ... any
---@return true|nil ok
---@return holt.Error? err
function core.node_emit(node, subject, ...) end

---The same for a bridge: the handlers of this node hear the event too, with 0 hops.
---@param node table
---@param subject string
---@param ... any
---@return true|nil ok
---@return holt.Error? err
function core.node_import(node, subject, ...) end

---The same for a codec that takes one value: `holt.event()` has `imported` and `retained`.
---@param node holt.Node
---@param subject string
---@param value any
---@param is_retained? boolean
---@return true|nil ok
---@return holt.Error? err
function core.node_import_value(node, subject, value, is_retained) end

---@param node table
---@return integer bytes Of imported events whose handlers on this node have not begun.
function core.node_backlog(node) end

---@param node table
---@param pattern string
---@param f function
---@param concurrency? integer 0: no limit.
---@param run? integer The run of the script that it ends with.
---@param group? string
---@param counters? userdata Of the record of the handler.
---@param id? integer Names the handler for `node_off`.
---@param hears_own? boolean
---@return true|nil ok
---@return holt.Error? err
function core.node_on(node, pattern, f, concurrency, run, group, counters, id, hears_own) end

---@param node table
---@param pattern string
---@param f function
---@param counters? userdata Of the record of the handler.
---@return true|nil ok
---@return holt.Error? err
function core.node_once(node, pattern, f, counters) end

---@param node table
---@param pattern string
---@param f? function|integer The handler, or its id.
---@param batch? integer With it, a handler with a group only leaves the group, and ends in `node_off_batch`.
---@return boolean found
---@return boolean is_leaving
function core.node_off(node, pattern, f, batch) end

---End the handlers that `node_off` has taken away, up to this batch.
---@param node table
---@param batch integer
---@return boolean has_more
function core.node_off_batch(node, batch) end

---The subscriptions that end with a run of the script, the oldest first.
---@param node table
---@param run? integer Without it: the subscriptions with a group, of any run.
---@return { pattern: string, id: integer, is_once: boolean, group?: string, [string]: any }[]
function core.node_subscriptions(node, run) end

---Whether the pattern of one of the node's own handlers matches the subject.
---@param node table
---@param subject string
---@return boolean
function core.node_has_handler(node, subject) end

---Give a subscription another handler: events that wait go to that one.
---@param node table
---@param pattern string
---@param former integer The id of its present handler.
---@param new function
---@param concurrency? integer
---@param run integer The run of the script that it ends with from now on.
---@param group? string The one that it is in.
---@param counters? userdata Of the record of the handler.
---@param id? integer Names the handler for `node_off`.
---@param hears_own? boolean
---@return boolean found
function core.node_resubscribe(node, pattern, former, new, concurrency, run, group, counters, id, hears_own) end

---Have origins prefer other members to the handlers with a group.
---@param node table
---@param run? integer Only those of this run of the script.
---@return boolean has_any
function core.node_leave_groups(node, run) end

---@param node table
---@param run? integer Only those of this run of the script.
---@return number seconds The age of the oldest event that waits for a leaving handler, or that a group has heard since the last call.
function core.node_group_lag(node, run) end

---@param node table
---@param subject string
---@param f function
---@param concurrency? integer
---@param is_ours? boolean For holt's own modules: not subject to max_services and max_requests.
---@param run? integer The run of the script that it ends with.
---@param counters? userdata Of the record of the handler.
---@return integer|nil number
---@return holt.Error? err
function core.node_serve(node, subject, f, concurrency, is_ours, run, counters) end

---@param node table
---@param number integer
---@return boolean found
function core.node_unserve(node, number) end

---The time-out of an operation that has none of its own: `seconds`; in the handler of a request at most so long that its caller still
---hears why it failed.
---@param seconds number
---@return number
function core.cap_timeout(seconds) end

---As `cap_timeout`, but nil if the key is a table.
---@param seconds number
---@param key any
---@return number|nil
function core.plain_key_timeout(seconds, key) end

---The seconds that the running handler of a request may still wait; nothing if no caller waits for it.
---@return number|nil
function core.caller_time_left() end

---Let `cap_timeout` and `caller_time_left` answer in a task as they do in the running one, until that task is canceled by force.
---@param task holt.Task
function core.share_deadline(task) end

---False if the node knows the subscriptions behind all its links, and none takes an event that it emits with this subject.
---@param node table
---@param subject string
---@param is_of_client? boolean A client emits the event, so the node's own listeners count too.
---@return boolean
function core.node_may_be_heard(node, subject, is_of_client) end

---Subjects and patterns that this node listens to, serves or emitted lately, and what others serve; some more than once.
---@param node table
---@param only_served? boolean
---@return string[]
function core.node_subjects(node, only_served) end

---Give a served subject another handler, without a gap.
---@param node table
---@param number integer
---@param f function
---@param concurrency? integer
---@param run? integer
---@param counters? userdata Of the record of the handler.
---@return integer|false number The new one.
function core.node_reserve(node, number, f, concurrency, run, counters) end

---Take away all subscriptions of one run of the script.
---@param node table
---@param run integer
---@param spares_awaited? boolean Handlers stay if they have a group, or if a member has held events for them.
function core.node_off_run(node, run, spares_awaited) end

---The handlers of one run of the script that are under way: for each its task (false: a request that waits) and its subject.
---@param node table
---@param run integer
---@param are_requests boolean
---@param only_earlier? boolean Only the handlers that began before the running task.
---@return any[]
function core.node_work(node, run, are_requests, only_earlier) end

---Cancel those handlers.
---@param node table
---@param run integer
---@param are_requests boolean
---@param spared table<lightuserdata, true>
function core.node_cancel_work(node, run, are_requests, spared) end

---While a node is held, events wait unhandled and unacknowledged.
---@param node table
---@param is_held boolean
function core.node_hold(node, is_held) end

---Whether events wait for a peer that is linked or may connect soon. If so, the peers are asked to acknowledge at once.
---@param node table
---@param ... table Nodes of this process that do not count as peers.
---@return boolean
function core.node_hurry_events(node, ...) end

---Whether a peer has yet to acknowledge an event.
---@param node table
---@param only_absent boolean Connected peers do not count.
---@return boolean
function core.node_has_events(node, only_absent) end

---Drop the events that peers have not acknowledged.
---@param node table
---@return integer count
---@return string whom The names of the peers, for a message.
function core.node_give_up_events(node) end

---Until `node_end_start` or the time-out, events that were kept for the node wait for its handlers. Call it before the first link.
---@param node table
---@param timeout number
---@param max_bytes integer
---@param has_top_level boolean Without one, an event waits only until its first handler.
function core.node_begin_start(node, timeout, max_bytes, has_top_level) end

---@param node table
function core.node_end_start(node) end

---Whether this start has resumed, as far as that is known now. A node that is closed, or has had no subscription, gives nothing.
---@param node table
---@return "yes"|holt.NotResumed|nil answer
function core.node_resumed(node) end

---The same, but it waits for a neighbour.
---@param node table
---@param timeout number
---@return "yes"|holt.NotResumed|nil answer
---@return holt.Error? err
function core.node_await_resumed(node, timeout) end

---Work that an event or a gap may have caused has not come to its end, so the next start of this node does not resume.
---@param node table
function core.node_note_unfinished(node) end

---A close waits for the confirmation of the node's checkpoint only until so long after this call.
---@param node table
---@param seconds number
function core.node_confirm_within(node, seconds) end

---Tell of a gap again, ahead of the events that new handlers get.
---@param node table
---@param origin string
---@param count integer
function core.node_repeat_gap(node, origin, count) end

---This client dials again as a plain node if it finds no member, so a node without a cluster does not report its refusal.
---@param node table
function core.node_fall_back(node) end

---From now on the node serves only its own calls.
---@param node table
function core.node_withdraw(node) end

---Whether the running task handles an event or a request.
---@return boolean
function core.is_handler() end

---@param node table
---@param subject string
---@param timeout number
---@param ... any The arguments of the handler.
---@return any ...
function core.node_call(node, subject, timeout, ...) end

---The same for holt's own modules: always in MessagePack. Without a responder, a route or room it waits until the deadline
---instead of failing at once.
---@param node table
---@param subject string
---@param timeout number
---@param request? any
---@param absence_max? number See node_expire_calls.
---@return any ...
function core.node_call_patiently(node, subject, timeout, request, absence_max) end

---The same for each subject, without waiting. After `true`, the callback gets the place and the results of each call on a later turn.
---@param node table
---@param subjects string[] They have one length.
---@param timeout number
---@param callback fun(...) It must not wait.
---@param context string|false|nil Of its trace.
---@param payload userdata|table Or the request itself.
---@param absence_max? number See node_expire_calls.
---@param client? string The calls are made for this client, under its name.
---@return true|nil ok
---@return holt.Error? err
function core.node_post(node, subjects, timeout, callback, context, payload, absence_max, client) end

---A request in MessagePack, which posted calls share.
---@param node table
---@param request any
---@return userdata payload
function core.payload_new(node, request) end

---@param payload userdata
---@return string
function core.payload_bytes(payload) end

---Calls that were posted keep their bytes.
---@param payload userdata
function core.payload_close(payload) end

---End the calls of this subject with `stalled`.
---@param node table
---@param subject string
function core.node_stall_calls(node, subject) end

---End the calls of these subjects with `timeout`, if they have an `absence_max` that the absence has reached.
---@param node table
---@param absences table<string, number> By subject, the seconds for which its responder has been absent.
---@param client? string Only the calls for the client of this name end; with "", only those for no client.
function core.node_expire_calls(node, absences, client) end

---By subject, the bytes of the requests that wait for their answers.
---@param node table
---@return table<string, integer>
function core.node_request_bytes(node) end

---What a member knows of the nearest responder of a subject.
---@param node table
---@param subject string
---@return "heard"|"silent"|"none"|"unknown"
function core.node_route_state(node, subject) end

---Whether a request for the subject is at a node that may still answer it.
---@param node table
---@param subject string
---@return boolean
function core.node_expects_reply(node, subject) end

---Run the callbacks of the posted calls that have ended.
---@param node table
function core.node_take_answers(node) end

---@param node table
---@param timeout number
---@param asks_to_keep? boolean Nodes whose scripts are starting keep all later events for their handlers.
---@return true|nil ok
---@return holt.Error? err
function core.node_flush(node, timeout, asks_to_keep) end

---A simulated machine room; runtime/scripting/binding/sim/room.c has its methods.
---@param seed integer
---@param network_us integer Longest delay of a message.
---@param disk_us integer Longest time of a write.
---@param trace? boolean|string Whether to keep one, or the one to expect.
---@return userdata
function core.sim_room(seed, network_us, disk_us, trace) end

---@param history string As in runtime/scripting/history/history_file.h.
---@return string|nil verdict
---@return string|holt.Error why
function core.sim_judge(history) end

---Bytes of the largest frame body; nil once the node is closed.
---@param node table
---@return integer?
function core.node_frame_max(node) end

---@param node table
---@param address string
---@return true|nil ok
---@return string|holt.Error actual
function core.node_listen(node, address) end

---@param node table
---@param address string
---@return integer|nil peer Its number.
---@return holt.Error? err
function core.node_connect(node, address) end

---@param node table
---@return true|nil ok
---@return holt.Error? err
function core.node_disconnect(node) end

---@param node table
---@param wait? boolean Default true.
---@param seconds? number What is left of drain_timeout.
---@return true|nil ok
---@return holt.Error? err unreachable, with err.undelivered: events that were not acknowledged
function core.node_close(node, wait, seconds) end

---@param node table
---@return boolean
function core.node_is_open(node) end

---@param node table
---@param without_clients? boolean
---@return table[] status
function core.node_peers(node, without_clients) end

---@param node table
---@param peer integer
---@return table|nil status
---@return holt.Error? err
function core.node_peer_status(node, peer) end

---@param node table
---@param peer integer
---@return boolean
function core.node_peer_close(node, peer) end

---Cut the connection as a fault would: for tests.
---@param node table
---@param peer integer
---@return boolean
function core.node_peer_reset(node, peer) end

---False if the certificate of the peer forbids it to serve the subject.
---@param node holt.Node
---@param peer integer
---@param subject string
---@return boolean
function core.node_peer_may_serve(node, peer, subject) end

---Nothing if the peer has no connection.
---@param node holt.Node
---@param peer integer
---@return number|nil silence Seconds since its last sign of life.
---@return boolean|nil is_served It is a client that this member has welcomed.
function core.node_peer_contact(node, peer) end

---@param node table
---@param wants boolean
function core.node_wants_acks(node, wants) end

---New connections use these keys, a PEM text; links that they do not vouch for end.
---@param node table
---@param text string
---@return true|nil
---@return holt.Error? err
function core.node_renew_keys(node, text) end

---@param node table
---@return integer|nil until The earliest end in the chain of its certificate, in seconds since 1970; nil without TLS.
---@return string? problem Why the certificate is not valid by this node's clock.
---@return boolean? is_of_authority An authority ends before the node's own certificate.
---@return string? name The name in the certificate.
function core.node_certificate(node) end

---Sign a statement with the key of the node's certificate. The proof holds for this purpose only.
---@param node holt.Node
---@param purpose string
---@param statement string
---@return string|nil proof
---@return holt.Error? err
function core.node_prove(node, purpose, statement) end

---Check a proof against the node's authorities and revocation lists. The caller judges the dates, in seconds since 1970.
---@param node holt.Node
---@param purpose string
---@param statement string
---@param proof string
---@return { names: string[], rules: string|nil, starts: integer, ends: integer }|nil signatory
---@return holt.Error? err
function core.node_check_proof(node, purpose, statement, proof) end

---@param node table
---@return { name: string, id: string, boot: string }|nil
---@return holt.Error? err
function core.node_identity(node) end

---@param node table
---@return table<string, integer>|nil
---@return holt.Error? err
function core.node_stats(node) end

---The number of the node's own events that its certificate has forbidden. It is 0 once the node is closed.
---@param node table
---@return integer
function core.node_forbidden_emits(node) end

---The receivers that have held up events in the last five seconds, and how many seconds each was behind.
---@param node table
---@return { name: string, lag: number }[]
function core.node_slow(node) end

---What is in use of everything that has a limit, by name: see lua/holt/monitor/limits.lua.
---@param node table
---@return table<string, holt.Limit>
function core.node_limits(node) end

---Whether the node may have one more subscription.
---@param node table
---@return true|nil ok
---@return holt.Error? err limit
function core.subscription_room(node) end

---Count subscriptions that Lua keeps: listeners and watches of shared objects.
---@param node table
---@param count integer Below 0 when they end.
function core.subscriptions_add(node, count) end

---The same for its links.
---@param node table
---@return table<string, holt.Limit>
function core.node_link_limits(node) end

---@param subject string
---@param is_pattern? boolean
---@return string|nil problem
function core.subject_problem(subject, is_pattern) end

---@param node table
---@param address string Where it listens.
---@return string|nil address The same address; if it means all interfaces, the local address of a link, nil before the first link.
function core.node_reachable(node, address) end

---@param address string host:port
---@return string|nil problem
function core.address_problem(address) end

---@param surplus? any A table of options gets a warning.
---@return holt.Event|nil
function core.event(surplus) end

-- Transports written in Lua; for lua/holt/link/transport.lua ----------------------------------------------------------------

---@param dial fun(dial: userdata, address: string) It is called between turns, and must not wait.
---@param listen? fun(listener: userdata, address: string): string|nil, string?, string? Without it, the transport dials URLs.
---@return userdata transport
function core.transport_new(dial, listen) end

---The timeout of the links for this dial of a URL begins.
---@param dial userdata
function core.transport_dial_asked(dial) end

---Answer a dial with the socket of `stream`, on which a WebSocket has begun.
---@param dial userdata
---@param stream holt.Stream
---@param framing userdata Of holt.http.wire.
---@return true|nil ok
---@return holt.Error? err
function core.transport_dialled_websocket(dial, stream, framing) end

---Give the socket of `stream`, on which a WebSocket has begun, to the links of the node.
---@param node holt.Node
---@param stream holt.Stream
---@param framing userdata Of holt.http.wire.
---@param peer string Its address, for limits and messages.
---@return true|nil ok
---@return holt.Error? err
function core.node_accept_websocket(node, stream, framing, peer) end

---@param dial userdata
---@return userdata|nil stream
function core.transport_dialled(dial) end

---@param dial userdata
---@param code string|nil
---@param message string
function core.transport_dial_failed(dial, code, message) end

---@param listener userdata
---@param peer? string
---@return userdata|nil stream
function core.transport_accept(listener, peer) end

---@param stream userdata
---@return string|nil bytes
function core.transport_take(stream) end

---@param stream userdata
---@param bytes string
---@return boolean wants_more
function core.transport_data(stream, bytes) end

---@param stream userdata
---@param code? string
---@param message? string
function core.transport_end(stream, code, message) end

---@param object userdata A listener, dial or stream.
---@return boolean is_abort
function core.transport_closed(object) end

---@class holt.Limit
---@field used? integer In use now; not where nothing is held, as for a rate.
---@field max integer The most there may be.
---@field reached integer How often that was not enough.
---@field option? string The option of holt.node that sets it, where it is not `max_` and the name.
