---@meta holt.core
-- luacheck: ignore 241
-- The C side of holt, for our own Lua modules. Scripts use `require "holt"`.

---@class holt.core
---@field version string
---@field null lightuserdata
---@field is_simulated? true In a simulated node.
---@field reserve_tasks table<any, true> The tasks whose writes may use the reserve above the quota.
---@field array_metatable table
---@field kept_metatable table The metatable of empty lists that stay distinct from {} in MessagePack.
local core = {}

-- Scheduler ---------------------------------------------------------------------------------------------------------

---@param seconds number
function core.sleep(seconds) end

---One round of a loop that looks at something every `period` seconds: wait for the shorter of the two times, or until `gate` opens.
---A quiet simulation skips the rounds before `limit`, so only time may be what such a round finds changed.
---@param period number
---@param limit number
---@param gate? holt.Gate
---@param goes_first? boolean When the gate opens, the caller is the next task to run.
---@return boolean is_woken The gate has ended the round.
function core.doze(period, limit, gate, goes_first) end

---For how long a simulation has been at rest: in a long wait of its spec, without faults, and with no timers but those of `doze`.
---@return number seconds 0 outside of a simulation.
function core.rest() end

---Wait until `gate` opens or the time is over. This wait does not keep the process alive.
---@param gate holt.Gate
---@param seconds number
---@return boolean is_open
function core.wait_as_daemon(gate, seconds) end

---Call `f`, which must not wait, after the first turn of the loop that comes so many seconds from now. It does not keep the process alive.
---There is one chore, that of holt.util.loop.
---@param seconds number
---@param f function
function core.chore(seconds, f) end

---@return number seconds Monotonic.
function core.now() end

---@return number seconds Since 1970.
function core.wall() end

---For tests: set the wall clock of this process ahead of the machine's.
---@param seconds number
function core.skew_wall(seconds) end

---@param f function
---@param ... any
---@return holt.Task
function core.go(f, ...) end

---Like go, for a task that somebody will join: what it raises is not reported.
---@param f function
---@param ... any
---@return holt.Task
function core.go_quiet(f, ...) end

---Like go_quiet, for what a member does for its clients: the task does not count against `max_tasks`.
---@param f function
---@param ... any
---@return holt.Task
function core.go_uncounted(f, ...) end

---The same as go, for scripts (holt.go): raises `limit` when there are `max_tasks` already.
---@param f function
---@param ... any
---@return holt.Task
function core.go_within(f, ...) end

---Raise `limit` unless `count` more tasks may begin.
---@param what string For the message.
---@param count integer
function core.task_room(what, count) end

---How many tasks scripts may have begun that have not ended.
---@param most? integer nil: the default.
function core.limit_tasks(most) end

---Like go, without a handle, so that the next task can reuse the coroutine at once.
---@param named function In messages the task has the place of this function.
---@param f function
---@param ... any
function core.go_detached(named, f, ...) end

---In messages the task is called "KIND at the place of f".
---@param task holt.Task
---@param kind string
---@param f function
---@return holt.Task task
function core.name_task(task, kind, f) end

---Something that tells the running task from others; nil on the main thread.
---@return lightuserdata|nil
function core.current() end

---Call `f` from C, as Lua's `require` calls a module: a traceback does not name it after a variable, and `error(text, 2)` adds no line.
---@param f function
---@param ... any
---@return any ...
function core.call(f, ...) end

---Whether the caller runs in a coroutine that the script has made itself.
---@return boolean
function core.is_in_coroutine() end

---@return boolean can_wait False where a wait would raise `cannot_block`.
function core.can_wait() end

---A function that cancels the running task from elsewhere: true; false once it has ended. nil on the main thread.
---@return (fun(): boolean)|nil
function core.canceler() end

---Raise a pending cancel of the running task now, and not at its next wait.
function core.raise_if_canceled() end

---@return boolean is_pending The running task's next wait raises a cancel.
function core.is_cancel_pending() end

---Raise `canceled` in a task's wait, even if that has been answered. A task that is in no wait runs up to its next wait or take.
---@param task holt.Task
---@return boolean is_canceled False if the task has ended.
function core.force_cancel(task) end

---Cancel the running task at its next wait.
---@param observer fun() It is called just before that error is raised.
function core.cancel_at_next_wait(observer) end

---Whether the running task has ever been suspended.
---@return boolean
function core.has_waited() end

---The outermost coroutine of the running task, or the main thread.
---@return thread
function core.task_thread() end

---Call this before a take that may need no wait. It raises a forced cancel.
function core.before_take() end

---Whether a task that is ready to run has been canceled.
---@return boolean
function core.has_undelivered_cancel() end

---As `gate:wait`. When the gate opens, the caller is the next task to run.
---@param gate holt.Gate
---@param timeout? number
---@return true|nil is_open
---@return holt.Error? err
function core.wait_first(gate, timeout) end

---A function that tells whether the running task has not ended. nil on the main thread.
---@return (fun(): boolean)|nil
function core.lifetime() end

---@return integer tasks That have not ended.
function core.task_count() end

---@class holt.TaskSample
---@field id integer
---@field task? lightuserdata Its `core.current()`.
---@field age number
---@field state "running"|"ready"|"waiting"
---@field record? integer The id of its handler's record, or 0.
---@field where? string "KIND at FILE:LINE"
---@field coroutines thread[] The task's own, then those that it has resumed.

---@class holt.TaskGroup
---@field count integer
---@field youngest number
---@field oldest number
---@field [integer] holt.TaskSample The first tasks.

---A slice of the tasks whose id is above `after`, without the running one.
---@param after integer
---@return table<integer, holt.TaskGroup> groups By the hash of their stack.
---@return integer|nil after For the next slice, if there is one.
function core.task_scan(after) end

---@return holt.TaskSample|nil running
function core.task_sample() end

---Have the watchdog call `f` at each tick while Lua has held the loop for long.
---@param f fun(seconds: number, running: thread)
function core.on_held(f) end

---A gate: who waits goes on once it is open.
---@return holt.Gate
function core.gate() end

---Let the task through that has waited longest; the gate stays as it is.
---@param gate holt.Gate
function core.gate_wake(gate) end

---Wait until that task has run again, up to its next wait or its end, or until the time is over.
---@param task lightuserdata|nil Its `core.current()`.
---@param seconds number
function core.await_step(task, seconds) end

---@class holt.Gate
local Gate = {}

---@param timeout? number
---@return true|nil ok
---@return holt.Error? err timeout
function Gate:wait(timeout) end

---Let everybody through, from now on.
function Gate:open() end

---Make them wait again.
function Gate:shut() end

---One turn of the loop, on the main thread of plain Lua. True while something is left that could happen.
---@param wait? boolean Default true.
---@return boolean
function core.turn(wait) end

---@param code? integer
---@param halts? boolean No other task of the script runs, even in this turn.
function core.exit(code, halts) end

---The code that core.exit was called with, nil before.
---@return integer|nil
function core.exit_code() end

---Run `f` in a lasting task. An exit waits for that task, and only lasting tasks run meanwhile.
---@param f fun(): boolean? With true, an exit code of 0 becomes 1.
function core.linger(f) end

---Like `pcall`, but `f` cannot wait. The tasks that it starts are lasting ones, and so are all that these start.
---@param f function
---@param ... any
---@return boolean ok
---@return any ...
function core.as_transport(f, ...) end

---Run `f` in a lasting task, which goes on while an exit waits. It must call no code of the script.
---@param f function
---@param ... any Seven at most.
function core.go_lasting(f, ...) end

-- Errors, log, system -----------------------------------------------------------------------------------------------

---Make an error table of a table with code and message.
---@generic T: table
---@param err T
---@return T
function core.mark_err(err) end

---What a task or handler raised goes to `sink(err, traceback, what, node)`, which returns whether the error is unhandled.
---@param sink fun(err: any, traceback: string, what: string, node: table|nil): boolean?
function core.set_error_sink(sink) end

---Count a failure that nothing has handled. A script that ends by itself then exits with 1.
function core.count_failure() end

---What the runtime calls for the failures that are no `error` event. None of them may wait.
---@class holt.FailureHooks
---@field for_caller fun(err: any): any Gives the error that the caller of a service gets for the returned one.
---@field returned fun(err: any, what: string|nil) A function without a caller has returned `nil, err`. Without `what` it has a record.
---@field joined fun(value: any, traceback: string, what: string) A task has raised an error, which its joiner gets.
---@field unsendable fun(err: any) A value could not be sent or stored.
---@field inner_traceback? string While an error is raised again, its new traceback continues this one.

---@param hooks holt.FailureHooks
function core.set_failure_hooks(hooks) end

---As `debug.traceback`, but it searches the loaded modules only once for the name of each function.
---@param level integer
---@param head? string It replaces the line "stack traceback:".
---@return string
function core.traceback(level, head) end

---Whether a word is one of holt's error codes.
---@param word string
---@return boolean
function core.is_error_code(word) end

---Every error code with its text.
---@return table
function core.error_list() end

---@param level string
---@param text string
---@param is_from_script? boolean Only such a line keeps its colours.
---@param ... any The names and values of fields, in turn.
function core.log(level, text, is_from_script, ...) end

---@param level? string
---@return string before
function core.log_level(level) end

---@param level string
---@return boolean
function core.log_enabled(level) end

---What a line of this level begins with on stderr: its priority, such as "<4>", if stderr is systemd's journal, and else "".
---@param level string
---@return string
function core.log_priority(level) end

---Set the format of log lines on stderr; returns the previous format.
---@param format? "text"|"json"
---@return "text"|"json"
function core.log_format(format) end

---@return { bytes: integer, peak_bytes: integer, limit_bytes: integer }
function core.memory() end

---@return integer bits 64 random ones.
function core.random() end

---Run `f(name)` in a task at each SIGINT, SIGTERM, SIGHUP, SIGUSR1, SIGUSR2, SIGWINCH or SIGCONT; nil takes it away.
---With `is_final` f is to end the process: code that holds the loop a second after the signal (at once after the second
---one) is ended by an error; code that catches that again and again is cut off after five seconds, with code 1. So is what
---holds the loop for a second later on, until the end; with "now" only what held it when the signal came, for f does not end it.
---@param name string
---@param f? fun(name: string)
---@param is_final? boolean|"now"
---@return true|nil ok
---@return holt.Error? err
function core.on_signal(name, f, is_final) end

---Whether code that held the loop was ended by an error for the sake of a final signal.
---@return boolean
function core.was_interrupted() end

---Whether the running task has got that error since it last asked.
---@return boolean
function core.take_interruption() end

---CRC-32C of what has the checksum `before` and of `text` behind it; begin with 0.
---@param before integer
---@param text string
---@return integer
function core.checksum(before, text) end

---How often the watchdog looks (0: every 50 ms), and from when on it warns of what holds the loop (0: never). Seconds.
---@param tick number
---@param limit number
function core.watch(tick, limit) end

---Ask `f(seconds since the signal)` for how many seconds after a final signal the running task may compute; f must not wait.
---@param f fun(waited: number): number
function core.on_grace(f) end

---Call `f` once, in the middle of a task that computes after the process was asked to stop. It must not wait.
---@param f fun()
function core.on_ending(f) end

---Raise `canceled` in the running task if it computes after `deadline`.
---@param deadline? number By `core.now`; nil: there is none.
---@return boolean was_overdue The former deadline has raised that error.
function core.limit_run(deadline) end

---Ask `f` while a task holds the loop. If it returns true, the task ends with `canceled`, even if it catches errors.
---@param f fun(where: string): boolean
function core.abort_if(f) end

---The running task is the top level of the script: a hook that it sets with `debug.sethook` holds for all tasks.
function core.mark_top_level() end

---Run `f(where, seconds)` for each piece of Lua that held the loop beyond the limit, once it is over; f must not wait.
---@param f fun(where: string, seconds: number)
function core.on_slow(f) end

---@return integer slow Pieces of Lua that held the loop beyond the limit.
---@return number longest Seconds the longest of them took.
---@return integer turns Times the loop was turned from within a piece of Lua.
function core.watch_counts() end

---@param value any The raised value.
---@return string
function core.error_text(value) end

---@return integer
function core.pid() end

---Whether garbage is collected in steps, as that of a large heap is. Always false under plain Lua.
---@return boolean
function core.is_collector_incremental() end

---Start or stop sampling Lua's stacks, and take the samples so far.
---@param is_on boolean
---@return table<string, integer> samples By stack; runtime/scripting/script/sampler.h has the form.
---@return number interval Seconds that a sample stands for.
function core.sample(is_on) end

---A function that gives an object's size, without its contents, the first time it sees the object. Otherwise it gives 0.
---@return fun(value: any): integer
function core.heap_marker() end

---The file that defines `f`, or "[C]". Unlike debug.getinfo, it makes no table.
---@param f function
---@return string
function core.function_file(f) end

---The function at this level of a stack. Unlike debug.getinfo, it makes no table.
---@param thread thread
---@param level integer
---@return function|nil
function core.frame_function(thread, level) end

---Send one datagram to a Unix socket, without waiting; code `again` when the receiver's queue is full.
---@param path string "@NAME" is the abstract socket NAME.
---@param text string
---@return true|nil
---@return holt.Error?
function core.datagram(path, text) end

---Send WATCHDOG=1 to this socket at each interval while the loop turns. It does not keep the process alive.
---@param path string
---@param seconds number
function core.feed_watchdog(path, seconds) end

---@return string path That this program was started from; after an upgrade the new program is there.
function core.executable() end

---@return string path The current target of the path by which this process was started; or else `executable()`.
---@return boolean is_path_broken That path now leads to no file.
function core.command_target() end

---@param path string
---@return string|nil path Absolute, of the file behind all links.
---@return holt.Error? err
function core.real_path(path) end

---@param path string
---@return string? target Nothing if the path is no symbolic link.
function core.read_link(path) end

---Whether a symbolic link in the directory has this target. False also if the directory cannot be read.
---@param directory string
---@param target string
---@return boolean
function core.has_link_to(directory, target) end

---@param number integer 0, 1 or 2.
---@return boolean
function core.is_terminal(number) end

-- Codecs ------------------------------------------------------------------------------------------------------------

---@param ... any
---@return string|nil bytes
---@return holt.Error? err codec, too_large
function core.msgpack_encode(...) end

---@param bytes string
---@return true|nil ok
---@return any ... The values, or the error.
function core.msgpack_decode(bytes) end

---@param value any
---@param number? integer Its place among the arguments, for the message. Default: 1.
---@param depth_max? integer Tables within tables. Default: 100.
---@param keeps_keys? boolean Refuse a table that would be read back with other keys.
---@return string|nil text
---@return string problem Only without a text.
function core.json_encode(value, number, depth_max, keeps_keys) end

---The same with the fields of each object in the order of their names, so that equal values give equal texts in every process.
---@param value any
---@return string|nil text
---@return string problem Only without a text.
function core.json_encode_sorted(value) end

---The sorted JSON of one value in MessagePack.
---@param bytes string
---@return string|nil text Nil unless reading it as a field of an object is sure to give these bytes again.
function core.msgpack_to_json(bytes) end

---@param parse function The `decode` of lua-cjson.
---@param text string
---@param keeps_lists? boolean Mark the empty lists as `holt.json.keep_lists` does.
---@return any value
---@return any problem
function core.json_decode(parse, text, keeps_lists) end

---Runs f with a decimal point in numbers, whatever the locale. f must not wait.
---@param f function
---@param ... any
---@return any ...
function core.json_call(f, ...) end

---Whether a value is its own plain form, and needs no exact form: see holt.util.jsonable.
---@param value any
---@return boolean
function core.json_is_exact(value) end

---Mark a table as a map of another language. It stays one in MessagePack and in the exact form, even with the keys 1 to n.
---@param value table
---@return table value
function core.keep_map(value) end

---@param value table
---@return boolean
function core.is_kept_map(value) end

---@param value table
---@param names string[]
---@return table copy It has those of the named fields for which `json_is_exact` holds.
---@return boolean are_all_exact
function core.json_pick(value, names) end

---Whether a value is a string in UTF-8 without a zero byte.
---@param value any
---@return boolean
function core.is_text(value) end

---Whether a text has so many digits in a row.
---@param text string
---@param count integer
---@return boolean
function core.has_digits(text, count) end

---The positions of the next number in a JSON text that has at least `size` characters.
---@param json string
---@param from integer A position outside any string.
---@param size integer
---@return integer|nil first
---@return integer last
function core.next_long_number(json, from, size) end

---Whether a text has one of these bytes, or a zero byte.
---@param text string
---@param bytes string
---@return boolean
function core.has_any(text, bytes) end

---@param path string
---@return string[] segments The text behind each slash.
---@return boolean has_escapes
function core.path_segments(path) end

---@param high integer The first 64 bits.
---@param low integer
---@return string
function core.uuid_text(high, low) end

---@param cluster string
---@param kind string
---@param name string
---@param number integer
---@param fence integer
---@return string
function core.lease_write(cluster, kind, name, number, fence) end

---@param cluster string
---@param kind string
---@param name string
---@param text any
---@return integer|nil number Nil unless `lease_write` has made the text for this object.
---@return integer fence
function core.lease_read(cluster, kind, name, text) end

-- The outside world: for the command line, specs and tools -------------------------------------------------------------

---Start a program.
---@param options table
---@return table|nil process
---@return holt.Error? err
function core.spawn(options) end

---Replace the program of this process. Returns only if that fails.
---@param command table The path of the program and its arguments, and `env` as for `spawn`.
---@return nil
---@return string why
function core.exec(command) end

---@param name string
function core.unsetenv(name) end

---@param address string
---@param timeout? number
---@param is_redis_cluster? boolean Only a simulation reads it, for its fake of Redis.
---@return holt.Stream|nil
---@return holt.Error? err
function core.connect(address, timeout, is_redis_cluster) end

---@param address string
---@param is_shared? boolean Other listeners that ask for it may have the same TCP port.
---@return holt.Listener|nil
---@return holt.Error? err
function core.listen(address, is_shared) end

---@param number integer 0, 1 or 2.
---@return holt.Stream|nil
---@return holt.Error? err
function core.stdio(number) end

---@param path string
---@return table|nil control
---@return holt.Error? err
function core.control_open(path) end

---@param name string
---@return string|nil path
---@return holt.Error? err
function core.control_path(name) end

---The process that listens at a control socket, even if it is frozen.
---@param path string
---@return integer|nil
function core.control_pid(path) end

---Control sockets in the default folders, including dead ones.
---@param name? string Only sockets of this node.
---@param folder? string Only sockets in this folder. Default: `HOLT_SOCKETS`.
---@return { name: string, path: string }[]
function core.control_find(name, folder) end

---@return table counts Streams, listeners and processes that Lua holds open.
function core.handles() end

---@return integer count How many folders this program has opened until now.
function core.folders_opened() end

---@param path string
---@param up_to integer Of the first so many that were opened.
---@return boolean is_open This program has that folder, or one in it, open, or is about to close it.
function core.has_folder(path, up_to) end

---@class holt.Stream
local Stream = {}

---@param most? integer
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err
function Stream:read(most, timeout) end

---@param timeout? number
---@return string|nil line
---@return holt.Error? err
function Stream:read_line(timeout) end

---@param text string
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err
function Stream:write(text, timeout) end

---@param abort? boolean
function Stream:close(abort) end

---@return string
function Stream:peer() end

---@return integer|nil pid Of the process at the other end of a Unix socket.
function Stream:peer_pid() end

---Wait for `least` bytes, and take up to `most`.
---@param least integer
---@param most integer
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err
function Stream:read_between(least, most, timeout) end

---@param delimiter string
---@param most integer
---@param timeout? number
---@return string|nil bytes
---@return holt.Error? err
function Stream:read_until(delimiter, most, timeout) end

---From now on a read that would wait fails with `closed`.
function Stream:hurry() end

---Nothing more arrives, and the stream keeps no process alive, until a read has to wait.
function Stream:hold() end

---Make the other side wait while 64 KiB are unread.
function Stream:pace() end

---From this call on the stream keeps the process alive only while a read waits.
---@return integer unread
---@return integer received
---@return boolean is_waiting A read waits.
---@return boolean has_ended
---@return boolean is_choked A write would wait.
function Stream:state() end

---Wait until the system has taken what was written, or the TLS handshake is finished.
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err
function Stream:flush(timeout) end

---@return boolean is_delivering The other side's system has yet to confirm bytes that were written.
function Stream:is_delivering() end

---@return true|nil ok
---@return holt.Error? err
function Stream:shutdown() end

---@return string host
---@return integer port
function Stream:near() end

---Later connections to its host name try the other addresses first.
function Stream:shun() end

---Switch on keep-alive probes, and a close that waits for the other side to have all.
---@param keepalive integer Seconds; 0: no probes.
function Stream:tune(keepalive) end

---@param context userdata
---@param name? string The server's; nil: this side is the server.
---@return true|nil ok
---@return holt.Error? err
function Stream:start_tls(context, name) end

---@return string|nil version
---@return string[]? names
function Stream:tls() end

---@param keys? string PEM.
---@param authority? string PEM.
---@param bundle? string A file of authorities.
---@return userdata|nil context
---@return holt.Error? err
function core.tls_context(keys, authority, bundle) end

---@class holt.Listener
local Listener = {}

---Its streams are paced from their first byte on.
---@param backlog? integer So many may wait for `accept`; 1,024 always may.
function Listener:pace(backlog) end

---Give up the port. `accept` still returns the connections that the system has made.
function Listener:stop() end

---Further connections speak TLS with these keys.
---@param pem string
---@return true|nil ok
---@return holt.Error? err
function Listener:secure(pem) end

---@param timeout? number
---@return holt.Stream|nil
---@return holt.Error? err
function Listener:accept(timeout) end

function Listener:close() end

---@return string
function Listener:address() end

-- Schemas ------------------------------------------------------------------------------------------------------------

---A schema to be read: add, missing, build; then find, describe, encode and their like. See lua/holt/schema.lua.
---@return userdata|nil
---@return holt.Error? err unsupported: the library is missing
function core.schema_new() end

-- Certificates: see holt.cli.keys.folder --------------------------------------------------------------------------------

---Make a certificate authority. All of these are PEM texts.
---@return string certificate
---@return string key
function core.keys_authority() end

---@param authority string Its certificate and key.
---@param name string
---@param rules string
---@param days integer
---@param hosts? string[] IP addresses and DNS names.
---@return string|nil pem The node's certificate and key.
---@return holt.Error? err invalid, corrupt, expired
function core.keys_issue(authority, name, rules, days, hosts) end

---@param authority string
---@param revoked { serial: string, at: integer }[]
---@param number integer Larger than that of the last list.
---@return string|nil list
---@return holt.Error? err invalid, corrupt, expired
function core.keys_revoke(authority, revoked, number) end

---@param pem string
---@return { certificates: table[], lists: { issuer: string, number: integer, is_vouched: boolean }[], has_key: boolean }|nil
---@return holt.Error? err invalid, corrupt, too_large
function core.keys_read(pem) end

---@class holt.Rules See runtime/net/access/rules.h.
---@field allow fun(self: holt.Rules, right: string, name: string): boolean
---@field allow_all fun(self: holt.Rules, right: string): boolean With every name.
---@field allow_some fun(self: holt.Rules, right: string, pattern: string): boolean With at least one subject of the pattern.

---@param text string The rules of a token or a certificate.
---@return holt.Rules|nil
---@return holt.Error? err invalid; it quotes the rule
function core.rules_read(text) end

---A TLS session with a node's keys, whose bytes the caller carries.
---@class holt.Tunnel
---@field step fun(self: holt.Tunnel, sealed: string, plain: string): string, string|nil, holt.Error? Records to send, and what was read.
---@field peer fun(self: holt.Tunnel): string|nil The name in the other end's certificate, after the handshake.
---@field peer_is fun(self: holt.Tunnel, name: string): boolean Whether that certificate is good for the name.

---@param node holt.Node
---@param is_server boolean
---@return holt.Tunnel|nil tunnel Nothing if the node is closed or has no keys.
function core.node_tunnel(node, is_server) end

---SHA-256 in hex digits, without the memory that OpenSSL takes.
---@param text string
---@return string
function core.sha256_hex(text) end

---@class holt.LockedFolder
---@field write fun(self: holt.LockedFolder, name: string, text: string): true|nil, holt.Error?
---@field remove fun(self: holt.LockedFolder, name: string): true|nil, holt.Error?
---@field close fun(self: holt.LockedFolder)

---A folder, made where it is missing, and locked until it is closed.
---@param path string
---@return holt.LockedFolder|nil
---@return holt.Error? err locked, permission, disk_full, io
function core.keys_folder(path) end

---@param path string
---@return boolean is_shared Other users of this machine may use the file or folder.
function core.path_is_shared(path) end

---A file that is only in memory.
---@param bytes string
---@return any file An open file of Lua, or nil.
---@return string path Valid in this process while the file is open. Or the problem.
function core.memory_file(bytes) end

-- Terminals ---------------------------------------------------------------------------------------------------------

---@param number 0|1|2
---@return "terminal"|"pipe"|"file"|"none"
function core.stdio_kind(number) end

---In the program `holt` only: a line of input on this terminal, drawn with `prompt`.
---@param prompt string
---@param history_file? string
---@return holt.LineEdit
function core.edit_open(prompt, history_file) end

---@class holt.Screen
---@field enter fun(self: holt.Screen) Take the whole terminal, and get each key at once.
---@field leave fun(self: holt.Screen) Restore the terminal.
---@field suspend fun(self: holt.Screen) Stop as with Ctrl-Z, until the shell continues the job.
---@field size fun(self: holt.Screen): integer, integer Columns and rows.
---@field width fun(self: holt.Screen, code: integer): integer The columns of a character.

---In the program `holt` only: the terminal, for a verb that redraws it.
---@return holt.Screen
function core.screen_new() end

---@class holt.LineEdit
local LineEdit = {}

---@param bytes string What was typed.
---@return string|false|nil line false: the end of the input; nil: nothing yet.
function LineEdit:feed(bytes) end

---Take the line off the screen, to print something.
function LineEdit:hide() end

---@param prompt? string
function LineEdit:show(prompt) end

function LineEdit:resize() end

---After Ctrl-Z and `fg`: take the terminal anew, and draw an empty line.
function LineEdit:resume() end

---@return boolean is_empty Whether nothing is typed on the line.
function LineEdit:is_empty() end

---@param words string[] What Tab knows.
function LineEdit:words(words) end

function LineEdit:close() end

return core
