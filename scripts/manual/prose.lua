--- What the pages of docs/reference say besides their lists.
return {
  settings = [[
A flag of [`holt run`](command-line.md#holt-run) overrides an environment variable, which overrides a topology file, which overrides the
script. If a process creates several nodes, only the first is overridden. `node:settings()` shows where each value came from. An unknown
option raises an error.

## Options of holt.node

Times are seconds. Counts, sizes and rates are at least 1.]],

  variables = [[

## Environment variables

These variables set the option of the same name: %s.

Separate the items of a list by commas or spaces. `1`, `true` and `yes` are true; `0`, `false` and `no` are false. An empty variable counts
as unset. holt also reads these variables:
]],

  commands = [[
Run `holt COMMAND --help` for examples. Data goes to standard output, and messages go to standard error. You can write a flag as
`--name n1`, `--name=n1` or `-n n1`. `holt call` and `holt eval` print each value of a result on its own line.

An argument `VALUE`, `ITEM`, `BODY` or `INPUT` is JSON, or a string if it is not valid JSON. Unless a command says otherwise, these flags
mean the same wherever it takes them:

- `--text`: treat such an argument as a string even if it is valid JSON
- `--json`: print JSON; for a list, one object per line
- `--limit N`: print at most N rows (default: all)
- `--tenant NAME`: apply only to the jobs or runs of this tenant]],

  shared_errors = [[

A write can also fail with `busy`, `full`, `fenced`, `too_large` and others: see [Shared objects](../use/objects.md).
A call that takes the option `try` [raises its errors](../use/objects.md#reads-that-fail), and returns them only with `try = true`.
]],

  errors = [[
A call that fails returns nil and [an error table](holt.md#error), whose `message` names the cause. A wrong argument or option raises an
error instead, at the line of the call. `holt explain CODE` prints the advice below.

An option that a call would ignore raises an error too. A surplus argument is ignored, at most with a warning.]],

  statuses = [[
## Statuses of errors

When a handler returns `nil, err`, the code decides the status. Any other code, or an `err` that is a string, counts as a raised error: the
client gets 500 without details. `may_have_run` in the answer means that the handler was entered, even if the call that failed in it did
nothing.

For an error that holt has made, `error` in the answer is only the status's standard phrase, except with `schema`. The log has the text: as
a warning once a minute for each route with 5xx, and at the level `debug` with 4xx. The script's own errors keep their text.

| status | `err.code` |
|---|---|]],

  api = [[
Manual: [The API for other languages](../use/api.md). A node's `/v1/openapi.json`
describes each field, and lists the permissions of each operation in `x-rights`.

The name in parentheses is the route's `operationId`. Except for streams, that name is also an `op` of the
[control socket](control-socket.md), with all fields in the request: `{"op": "map_get", "name": "conf", "key": "mode"}`.

A field with `?` is optional. The fields of objects that occur in several places are listed under [Types](#types).]],

  audit_names = [[
## Names in the audit log

The field `operation` of an [audit line](../run/audit.md) has one of these names. Some belong to commands that have no route.

- Always audited: %s.
- Audited if a `holt` command or the header `Holt-Audit: 1` asks for the write: %s.]],

  control = [[
Each node listens at a Unix socket, through which `holt` commands and your own programs control it. The socket of the node `n1` is
`n1.sock`, in `$XDG_RUNTIME_DIR/holt` or else in `/tmp/holt-UID`. Only the node's user and root can enter these directories.

Each request and each answer is one line of JSON. `op` names the operation:

    {"id": 1, "op": "call", "subject": "add", "value": [1, 2]}
    {"id": 1, "ok": true, "value": [3]}

Answers can arrive in any order, so each repeats the `id` of its request. `value` is what the operation *gives*. After a failure `ok` is
false, and `error` has a [`code`](errors.md) and a `message`.

- `--control PATH` moves the socket. Choose a directory in which no other user can replace it.
- Commands also find your nodes that run with another `XDG_RUNTIME_DIR` or `TMPDIR`.
- The node recreates a removed socket within two seconds.

## Requests

For maps, jobs and workflows, set `op` to the name of an [operation of the API](api-operations.md), such as `map_get`. The socket adds
the ops below.

If a process has several nodes, the newest one answers. With `"own": true`, the socket's node answers instead. The API's operations
take `own`, as do the ops that list it.]],

  objects = [[
### Checks of emit

With `own`, `emit` also fails with `no_peer` if the node has no peer, and with `denied` if its certificate forbids the subject. A forbidden
event is emitted anyway if a local handler, a bridge or a link without TLS can receive it.

With `check_listeners`, `emit` gives two flags:

- `is_unheard`: the node knows that nobody listens.
- `is_denied` (needs `own`): the event was emitted although it is forbidden.

## Shared objects

`holt` commands reach shared objects through the op `object`. Its `method` is the action, and `name` is the object:

    {"id": 2, "op": "object", "method": "get", "name": "conf", "key": "mode"}
    {"id": 2, "ok": true, "value": {"found": true, "value": "fast"}}

Every method takes `timeout`. Reads take `is_local`, to answer without asking other members. `job` is a job's id or number; `id64`, the id
in base64, can replace it. Keys, values and bodies also have an [exact form](../use/api.md#exact-values).
]],

  api_methods = [[
### Methods that the API also has

Names in parentheses are aliases that older commands send.

These methods have the name, fields and answer of an [operation of the API](api-operations.md): %s.

These methods run an operation of another name:
]],

  sessions = [[
## Prompts

The op `session` drives a REPL. A session lasts as long as its connection. It queues its output as *items*, which the method `next` fetches:

    {"id": 3, "op": "session", "method": "run", "code": "1+1"}
    {"id": 3, "ok": true, "value": true}
    {"id": 4, "op": "session", "method": "next"}
    {"id": 4, "ok": true, "value": [{"type": "done", "lines": ["2"]}]}

An item's `type` is:

- `print`: the code printed `text`.
- `done`: the code ended, with its results in `lines` or its error in `failed`.
- `event`, `change`: from `watch`.
- `missed`: `count` items overflowed the queue.

With `"form": {"is_json": true}`, items have JSON `values` instead of text `lines`.
The methods are:
]],

  index = [[
[The index](../README.md#reference) lists the pages.

## How to read these pages

- `?` marks an optional argument or field. Types are written as for the Lua language server: `string|integer` is either type.
- A call with "Errors" or "Can fail" returns nil and an [error](errors.md) when it fails. On success, a call without another result
  returns `true`.
- An argument in a heading links to its class. `{timeout}` is a table of options with only that field, and `{timeout}|seconds` also takes
  the number alone.
- These names have a usual type, which the pages leave out:
%s

## In an editor

holt comes with the same descriptions for the Lua language server. With this `.luarc.json` beside your scripts, an editor completes
functions, options and events, and marks wrong types. `holt new` writes such a file, with the path of your installation:

```json
{
  "workspace.library": ["/usr/share/lua/5.4/holt/types"]
}
```

This path is for the Debian package. Replace `/usr` by `/usr/local` for LuaRocks, by `~/.luarocks` for `luarocks --local`, or by your
`--tree` or `--prefix`. In the sources the directory is `lua/holt/types`. `holt types shop.proto` describes the messages of a schema.]],
}
