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
A running node answers the commands of `holt`, and other programs, at a Unix socket. The socket is in `$XDG_RUNTIME_DIR/holt` or
`/tmp/holt-UID`, which only the node's user and root can enter. Commands search both directories, and also find the user's nodes that run
with another `XDG_RUNTIME_DIR` or `TMPDIR`. `--control PATH` sets another path, which must be one where no other user can replace the
socket. A removed socket is created again within two seconds.

Each request and each answer is a JSON object on one line:

    {"id": 1, "op": "call", "subject": "add", "value": [1, 2]}
    {"id": 1, "ok": true, "value": [3]}

After a failure `ok` is false, and `error` has a [`code`](errors.md) and a `message`. Answers can arrive in any order, and
repeat the `id` of their request.

## Requests

These are the values of `op`, with their further fields. The operations of [the API](../use/api.md) are values of `op`, too. The field `own`
selects the socket's own node instead of the newest node of the process.]],

  objects = [[
## Shared objects

With the op `object`, the field `method` names one of these methods. All take `timeout`. With `is_local`, a read does not ask the other
members. `job` is the id or the number of a job; `id64` is its id in base64. Keys, values and bodies also have an
[exact form](../use/api.md#exact-values).
]],

  api_methods = [[
These methods run the [operation of the API](api-operations.md) of the same name, with its fields and its answer: %s.

These methods run an operation of another name:
]],

  sessions = [[
## Prompts

With the op `session`, `method` names one of these methods. A session ends with its connection.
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
