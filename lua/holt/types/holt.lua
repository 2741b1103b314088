---@meta holt
-- luacheck: ignore 241
-- What `require "holt"` gives.

---What `require "holt"` returns.
---@class holt
---@field version string
---@field null lightuserdata JSON's null, and nil inside a table that is sent.
local holt = {}

---A table for the script that survives a reload of the script (`holt reload`), and ends with the process.
---@type table
holt.stash = {}

---Suspend the calling task.
---@param seconds number
function holt.sleep(seconds) end

---Seconds on a monotonic clock, to measure durations.
---@return number seconds
function holt.now() end

---Standard input: a pipe, a file or a terminal. Only the calling task waits, and keeps the process alive meanwhile. After a reload the new
---script gets the unread bytes. A stop does not wait for a reader, and drops what was read ahead.
---@class holt.Stdin
local stdin = {}

---The next bytes, once they arrive; nil at the end.
---@param most? integer
---@param options? holt.Timeout
---@return string|nil piece
---@return holt.Error? err timeout, buffer_full
function stdin:read(most, options) end

---Wait for a line, and return it without its LF (a CR stays); nil at the end.
---@param options? holt.Timeout
---@return string|nil line
---@return holt.Error? err timeout, buffer_full
function stdin:read_line(options) end

---Iterate over the lines. Errors are raised.
---@param options? { timeout?: number } For each line.
---@return fun(): string|nil
function stdin:lines(options) end

holt.stdin = stdin

---Count that the script has reached this point. Outside a simulation it does nothing.
---@param name string
function holt.mark(name) end

---Call `f(...)` in a span of the current trace, and return its results. A raised error or a returned `nil, err` marks the span as failed.
---A table of attributes may come before `f`: `holt.span("price", { order = id }, f)`. While tracing is off, it only calls `f`.
---@param name string
---@param f fun(...: any): ...
---@param ... any
---@return any ...
---@overload fun(name: string, attributes: table<string, string|number|boolean>, f: (fun(...: any): ...), ...: any): ...
function holt.span(name, f, ...) end

---Start a task, which runs `f(...)` once the calling code waits or ends.
---@param f fun(...: any): ...
---@param ... any
---@return holt.Task
function holt.go(f, ...) end

---Run `f(...)` once, `seconds` from now, in a task of its own.
---@param seconds number
---@param f function
---@param ... any
---@return holt.Timer
function holt.after(seconds, f, ...) end

---Run `f()` every `seconds`, for the first time after `seconds`. A call is skipped while the previous one is still running.
---@param seconds number More than 0.
---@param f function
---@return holt.Timer
function holt.every(seconds, f) end

---Declare that the script has registered its handlers, although its top level keeps running. See docs/use/events.md#while-a-script-starts:
---Events that were kept for its nodes and that no handler took become a `gap`. Without this call, the script has started when its top level
---returns, or after `start_timeout`.
function holt.started() end

---Run `f(reason)` at a reload or stop, once the script's work in progress has ended. The reason is "reload", or "stop" at SIGTERM, Ctrl-C,
---the close of the last node or the program's end. The hook may wait and use the node. The newest hook runs first.
---@param f fun(reason: "stop"|"reload")
function holt.on_stop(f) end

---Whether the running code should end: "stop" during a shutdown, "reload" in the old script during a reload, otherwise nil.
---@return "stop"|"reload"|nil
function holt.stopping() end

---Run all functions of a table concurrently, and wait for them. If one raises an error or returns `nil, err`, the others are canceled, and
---the error is returned. No function may be named `n`. The option `timeout` is refused in `functions`: pass it as the second argument.
---@param functions table<any, function> A list, functions by name, or both.
---@param options? { timeout?: number } At the timeout the functions are canceled. Default: no limit.
---@return table|nil results The first result of each function, under its key. Its field `n` is the highest list index.
---@return holt.Error? err
function holt.all(functions, options) end

---Run all functions of a table concurrently, until the first returns or raises; the others are canceled. They start in the order of the
---list, and then in that of their names.
---@param functions table<any, function> As for `holt.all`.
---@param options? { timeout?: number } At the timeout the functions are canceled. Default: no limit.
---@return integer|string|nil winner The key of that function.
---@return any ... Its results, or the error.
function holt.race(functions, options) end

---Run `f(...)` in a task of its own, and cancel it after `seconds`. An error that `f` raises is raised again.
---@param seconds number
---@param f function
---@param ... any
---@return any ... All results of `f`, or nil and the error `timeout`.
function holt.timeout(seconds, f, ...) end

---Make a channel, which passes values between the tasks of this process.
---@param capacity integer How many values it holds before a sender waits; at least 1.
---@return holt.Channel
function holt.channel(capacity) end

---The origin of the event or request in a handler of `node:on` or `node:serve`; nil elsewhere.
---@return holt.Event event
function holt.event() end

---Make a node. A wrong option raises an error at the line of the call. An unusable address raises an error table.
---@param options? holt.NodeOptions
---@return holt.Node
function holt.node(options) end

---Mark and return a table as an array: JSON writes it as `[]` even if it is empty.
---@generic T: table
---@param t? T
---@return T
function holt.array(t) end

---Lua's `require`, for modules that wait at their top level. It returns what `require` does, and replaces it under `holt run`.
---@param name string
---@return any module
---@return any? data
function holt.require(name) end

---End the process without a graceful shutdown. With tracing on, it first sends the queued spans, for at most two seconds. See
---docs/run/reload.md#events-at-an-exit: It waits up to two seconds until the events of `node:emit` and `emitter:notify` are acknowledged,
---and no code of the script runs meanwhile. If some remain, the code 0 becomes 1.
---@param code? integer 0 to 255. Default 0.
function holt.exit(code) end

---Run until nothing is left to do: the last line of a script for plain `lua5.4`. `holt run` does this by itself.
---
---In plain Lua the host program handles signals. Require holt before any module that saves `coroutine.resume` or `coroutine.wrap`:
---otherwise links and heartbeats stand still while the coroutines of that module compute.
---@param options? { timeout?: number } After a timeout, the next `holt.run` continues the work. `on_stop` hooks have their own 5 s.
---@return true|nil ok
---@return holt.Error? err timeout
function holt.run(options) end

---Where an event or a request came from. A request has no `id`, `sequence`, `age` or `late`.
---@class holt.Event
---@field id? string An event's id, the same on all nodes, for `holt why`.
---@field subject string
---@field origin string Name of the node that emitted it.
---@field boot string Changes at each start of the origin.
---@field sequence integer Counts the events of that node since its start, from 1.
---@field age number Seconds since it was emitted, as estimated by the nodes on its path.
---@field hops integer Links it came over; 1 from a neighbour.
---A bridge imported the event. Set only if the subject's codec takes one value; otherwise the handler's second argument says so.
---@field imported? true
---@field retained? boolean With `imported`: it was a retained message of MQTT.
---@field late boolean It arrived after events that were emitted later.
---@field left? number Seconds until a request's caller gives up.

---What `holt.go` returns.
---@class holt.Task
local Task = {}

---Wait for a task to end. An error that the task raised is returned, with `traceback`.
---@param options? holt.Timeout Default timeout: no limit.
---@return true|nil ok
---@return any ... Its results; or the error: timeout, canceled.
function Task:join(options) end

---Raise the error `canceled` in the task, where it waits or at its next wait. False if it has ended.
---@return boolean
function Task:cancel() end

---What the task does, or how it ended.
---@return "new"|"running"|"waiting"|"done"|"failed"|"canceled"
function Task:status() end

---What `holt.after` and `holt.every` return.
---@class holt.Timer
local Timer = {}

---Stop the timer. A run in progress continues. False if the timer was already over.
---@return boolean
function Timer:cancel() end

---Whether the function will run again.
---@return boolean
function Timer:is_active() end

---What `holt.channel` returns. `#channel` is the number of values in it. A call that times out or is canceled has moved no value.
---@class holt.Channel
---@operator len: integer
local Channel = {}

---Add a value, by reference. While the channel is full, senders wait in order.
---@param value any Not nil.
---@param options? holt.Timeout Default: no limit. With 0 it does not wait.
---@return true|nil ok
---@return holt.Error? err closed, timeout.
function Channel:send(value, options) end

---Take the oldest value. While the channel is empty, receivers wait in order.
---@param options? holt.Timeout Default: no limit. With 0 it does not wait.
---@return any value
---@return holt.Error? err closed, timeout.
function Channel:receive(options) end

---Receive values in a loop, until the channel is closed and empty. See docs/use/tasks.md#channels-in-a-shutdown-or-reload: A reload lets
---the round in progress end before the new script's loop receives, and works off a channel outside `holt.stash` that a handler has sent to.
---A stop waits until the loop is idle and the channel is empty.
---@param options? holt.Timeout For each round; the loop raises `timeout`. Default: no limit.
---@return fun(): any
function Channel:values(options) end

---@class holt.ChannelWorkOptions
---@field workers? integer How many calls run at once. Default: 1.
---@field batch? integer The handler gets a list of up to this many values.
---@field linger? number Seconds to wait, with `batch`, for the batch or the channel to fill. Default: 0.

---Call a handler for each value, or for each batch. A later `work` replaces this one. See docs/use/tasks.md#work-off-a-channel: A call that
---fails is reported, and not repeated. A shutdown or reload works off the channel.
---@param handler fun(value: any): any, any
---@param options? holt.ChannelWorkOptions
---@return holt.ChannelWorkers
---@overload fun(self: holt.Channel, options: holt.ChannelWorkOptions, handler: function): holt.ChannelWorkers
function Channel:work(handler, options) end

---Refuse further values; waiting senders get `closed`. Receivers get `closed` after the remaining values. False if already closed.
---@return boolean
function Channel:close() end

---What `channel:work` returns.
---@class holt.ChannelWorkers
local ChannelWorkers = {}

---Wait until the channel is empty and no handler runs, and then stop. False if already closed. Calling it from the handler raises an error.
---@param options? holt.Timeout The close goes on after a timeout. Default: no limit.
---@return boolean|nil
---@return holt.Error? err timeout
function ChannelWorkers:close(options) end

---Log lines, on stderr: `2026-12-18T04:17:53.123Z holt: warning: …`. A member logs changes of the members and the leader at `info`, and
---the loss of the majority at `warn`.
---@class holt.Logger
local log = {}

---Log the finest detail.
---@param format string As for string.format.
---@param ... any
function log.trace(format, ...) end

---Log a detail that helps to find a fault.
---@param format string
---@param ... any
function log.debug(format, ...) end

---Log what the program does.
---@param format string
---@param ... any
function log.info(format, ...) end

---Log a problem that the program survives.
---@param format string
---@param ... any
function log.warn(format, ...) end

---Log a failure.
---@param format string
---@param ... any
function log.error(format, ...) end

---Write no lines below this level. Returns the previous level.
---@param level? "trace"|"debug"|"info"|"warn"|"error"|"silent" Default: the level stays.
---@return string previous
function log.level(level) end

---Write each line as text, or as a JSON object with `time`, `level` and `message`. `holt up --log-format json` adds the field `node`, and
---makes any other output of a node the `message` of such an object.
---@param format? "text"|"json" Default: the format stays.
---@return "text"|"json" previous
function log.format(format) end

holt.log = log

---An expected failure, which a call returns after nil. `tostring(err)` is readable, so `assert(f())` works.
---@class holt.Error
---@field code string One word that stays the same in all versions, such as "timeout": docs/reference/errors.md.
---@field message string What happened, and what to do.
---@field hint? string What to try next, if the message does not say it.
---@field node? string The other node that failed.
---@field cause? any The underlying error or value.
---@field is_lost? boolean The lease of a job or lock has ended, so a repeat cannot succeed. A mere timeout lacks this field.
---@field traceback? string Where a task or handler raised it.
---@field handler? string In an `error` event: the handler or task that raised it.
---@field full_queue? string With `full`: the queue whose `max_jobs` has refused the write. A refusal by the quota lacks this field.
---@field is_misfit? boolean With `schema`: the message is well formed, but a value does not fit the type of its field.
---From `node:call`, `emitter:publish` and `redis:call`: the handler or command has run, or can still run. From `log:emit`: the entry is
---written, or may yet be.
---@field may_have_run? boolean
---@field replies? any[] From an EXEC of `redis:call` with a failed command: each command's reply or error.
---@field remote? { code: string, message: string } With `remote_error`: the error that the other handler raised, if it has a code.
---@field status? integer From the HTTP client: the status of a redirect that it refuses, or of a failed WebSocket handshake.
---@field location? string From `holt.http.request`: the URL of a redirect that it refuses.
---@field done? integer How many entries a bulk write wrote before it failed.
---@field undelivered? integer From `node:close`: events that were not acknowledged, counted for each peer.
---@field hash? string From `log:emit`: the entry's hash, if the entry is on this disk.
---@field pending_hash? string From `log:emit`: the hash of an entry that is not on disk yet, and that a crash may lose.
---@field outcome? fun(self: holt.Error, options?: holt.Timeout): any, any With `unknown`: wait for the result of the write.

---The options of a call that waits: `{ timeout = seconds }`. The seconds alone mean the same.
---@alias holt.Timeout { timeout?: number }|number

---Functions to make and read error tables.
---@class holt.Errors
local errors = {}

---Make an error table.
---@param code string
---@param message string
---@param fields? table Further fields, such as `hint`, `node`, `cause`.
---@return holt.Error
function errors.new(code, message, fields) end

---Make nil and an error table, for `return errors.fail(...)`.
---@param code string
---@param message string
---@param fields? table
---@return nil, holt.Error
function errors.fail(code, message, fields) end

---Whether a value is an error table.
---@param value any
---@return boolean
function errors.is(value) end

---Whether a value is a transient error: `again`, `busy`, `no_quorum`, `timeout` or `unknown`. After `unknown` the call may have taken
---effect, so retry only idempotent calls.
---@param value any
---@param ... string Further codes that count.
---@return boolean
function errors.is_transient(value, ...) end

---A readable text for any raised value.
---@param value any
---@return string
function errors.text(value) end

holt.errors = errors

---JSON, in any locale.
---
--- - Integers and floats come back exactly, and `9.0` stays a float.
--- - `decode` fails with `codec` rather than round a whole number beyond 64 bits. It accepts the digits that JavaScript and PostgreSQL
---   print for a large float.
--- - `null` becomes `holt.null`, but nil when it is an event's argument.
--- - A decoded list stays a list, even when it is emptied. Small gaps in a list become `null`; a list with wide gaps becomes an object.
--- - The integer keys of an object are read back as strings. A table with both `7` and `"7"` gives `codec`.
--- - Strings are written unchanged, though other programs expect UTF-8.
--- - NaN, infinity, cycles, functions, threads, userdata, and keys other than strings and whole numbers give the error `codec`, which names
---   their path.
---@class holt.Json
---@field null lightuserdata The same as `holt.null`.
local json = {}

---@class holt.JsonDecodeOptions
---@field wide? "text"|"float" Read each whole number beyond 64 bits as a string of its digits, or as the nearest float.

---A value as JSON.
---@param value any
---@return string|nil text
---@return holt.Error? err codec
function json.encode(value) end

---The value of a JSON text.
---@param text string
---@param options? holt.JsonDecodeOptions
---@return any value
---@return holt.Error? err codec
function json.decode(text, options) end

---A JSON array of the arguments; nil becomes null.
---@param ... any
---@return string|nil text
---@return holt.Error? err codec
function json.encode_values(...) end

---Decode a JSON array, as the codec of events does: null becomes nil, and a whole number beyond 64 bits the nearest float.
---@param text string
---@return true|nil ok
---@return any ... The values; or the error: codec.
function json.decode_values(text) end

---The same as `holt.array`.
---@generic T: table
---@param t? T
---@return T
function json.array(t) end

---Mark a value's empty lists in place, and return the value. MessagePack then delivers them as lists instead of empty tables. Such a list
---is written as the bytes dc 00 00. `request:json()`, `response:json()`, `holt set` and `holt push` keep lists by themselves.
---@generic T
---@param value T From `decode`.
---@return T value
function json.keep_lists(value) end

holt.json = json

---@class holt.SchemaOptions
---@field name? string The file name that errors show for a text. Default "schema.proto".
---@field folders? string[] Look for imports here too, after the directory of the file and before the directories above it.
---@field files? table<string, string> Texts by name: imports are looked for here first.

---A message type of a schema. Call its functions with a dot. Fields have these values in Lua:
---
--- - Integer types: an integer in their range; `7.0` counts as 7. Fields of 64 bits also take decimal digits as a string, and unsigned
---   values from 2^63 on are read as such a string.
--- - `double`, `float`: a float, which `float` rounds to 32 bits. An integer that a double cannot hold is refused.
--- - `string`: UTF-8. `bytes`: any string.
--- - An enum: the value's name, or its number. A number without a name passes unchanged.
--- - A message or a map: a table. Keys that are numbers or booleans may be given as texts (`"7"`, `"true"`).
--- - `repeated`: a list without holes. `oneof`: at most one of its fields. An extension: the key `"[package.name]"`.
---
---`holt.null` is written as an absent field. An absent list or map is read as empty, and a scalar as its default. An absent message, field
---of a `oneof`, or `optional` of proto3 is nil. A wrong field gives the error `schema` with its path, in which items count from 1.
---@class holt.Message
---@field name string Without its package: "Order.Item".
---@field full_name string
---@field schema holt.Schema
---@field encode fun(value: table): string|nil, holt.Error? A table as bytes; the same table gives the same bytes.
---`defaults = false` leaves absent fields out. `defaults = true` stores their defaults in the table, where `pairs` sees them.
---@field decode fun(bytes: string, options?: { defaults?: boolean }): table|nil, holt.Error?
---Whether stored bytes fit this schema. It refuses unknown fields, fields of another type, and numbers outside their enum or range.
---@field check fun(bytes: string): true|nil, holt.Error?

---Protobuf messages: what `holt.schema` returns. See docs/use/codecs.md.
---@class holt.Schema
---@field name string The file it came from.
---@field messages table<string, holt.Message> By name, as for `schema:message`. `pairs` goes over the outermost ones.
local Schema = {}

---A message type, by its full name ("shop.Order.Item") or a unique ending ("Item"). The file's own messages take priority over imported
---ones.
---@param name string
---@return holt.Message|nil message
---@return holt.Error? err schema
function Schema:message(name) end

---The names of the outermost messages, the file's own first, except those in `google/protobuf/`.
---@return string[]
function Schema:names() end

---The schema as a table: files, messages with their fields, enums with their values.
---@return table
function Schema:describe() end

---The schema with all imports as bytes, for `holt.schema.load`. Equal schemas have equal bytes.
---@return string
function Schema:bytes() end

---The schema as the text of a .proto file. Its imports come first, each after a comment with its name. `holt.schema` reads the whole text
---again; other tools need it split into files.
---@return string
function Schema:text() end

---Read schemas. `holt.schema(source, options)` is the same as `holt.schema.new`.
---@class holt.Schemas
---@overload fun(source: string, options?: holt.SchemaOptions): holt.Schema|nil, holt.Error?
local schema = {}

---Read protobuf messages from a text, or from a .proto file and what it imports; `google/protobuf/…` needs no file. The error `schema`
---names line and column.
---
---The first schema loads the protobuf library, which doubles the memory of an idle node.
---@param source string The text, or the path of a file.
---@param options? holt.SchemaOptions
---@return holt.Schema|nil schema
---@return holt.Error? err schema, not_found, unsupported
function schema.new(source, options) end

---Read the bytes of `schema:bytes`.
---@param bytes string
---@return holt.Schema|nil schema
---@return holt.Error? err schema, unsupported
function schema.load(bytes) end

---Whether a value is a message type of a schema.
---@param value any
---@return boolean
function schema.is_message(value) end

holt.schema = schema

---A built-in codec.
---@class holt.Codec
---@field encode fun(...: any): string|nil, holt.Error?
---@field decode fun(bytes: string): true|nil, ... `true` and the values, or nil and an error.
---@field id integer Its number on the wire.

---A codec of your own. Both functions raise an error if they fail.
---@class holt.CustomCodec
---@field encode fun(...: any): string The arguments of `emit` as bytes.
---@field decode fun(bytes: string): ... The arguments of the handlers.
---@field id? integer Its number on the wire, the same on every node: 16 to 255. Default 16.

---The built-in codecs, for direct use. `msgpack` writes its arguments one after the other:
---
--- - nil and `holt.null` become MessagePack's nil, which is decoded as nil for an argument, and as `holt.null` in a table or as a shared
---   object's value.
--- - An integer takes its shortest form. A float takes 32 bits where that is exact, and stays a float: 9.0 is not 9, and -0.0 is not 0.0.
--- - A string is `str` if it is UTF-8, and otherwise `bin`.
--- - `{}` and a table with the keys 1…n are arrays. Any other table is a map, sorted by its encoded keys. A table that is referenced twice
---   is sent twice.
---
---It does not encode functions, threads, userdata, tables as keys, or cycles. It does not decode extension types, nil or NaN as a key, or
---whole numbers from 2^63 on. For sizes see docs/reference/limits.md#names-and-values.
---@class holt.Codecs
---@field msgpack holt.Codec
---@field json holt.Codec
---@field raw holt.Codec
---@field ids table<string, integer> Numbers on the wire, by name.
---@field first_custom_id integer The least number of a codec of your own.
---@field null lightuserdata The same as `holt.null`.
local codec = {}

---The same as `holt.array`.
---@generic T: table
---@param t? T
---@return T
function codec.array(t) end

---The codec of a schema's messages. It takes two values: the name of a message, and a table.
---@param schema_of_node holt.Schema
---@return holt.Codec
function codec.protobuf(schema_of_node) end

---What the options `codec`, `codecs` and `subjects` of a node come to; for the runtime.
---@package
---@param settings table
---@return table
function codec.plan(settings) end

---The two functions of a user's codec, guarded; for the runtime.
---@package
function codec.wrap(label, given) end

holt.codec = codec

return holt
