--- What the pages of docs/reference say besides their tables.
return {
  settings = [[
A flag wins over an environment variable, that over a topology file, and that over the script. They apply to the first node that a process
makes; a further one has only what the script says. `node:settings()` tells each value and its origin. An unknown option is refused, and the
message names the nearest one.

## Options of holt.node

Times are seconds. An option `buffer_max` is the flag `--buffer-max`, if it has one, and the variable `HOLT_BUFFER_MAX`.

| option | type | default | | flag |
|---|---|---|---|---|]],

  variables = [[

## Environment variables

Lists are separated by commas or spaces; `1`, `true` and `yes` are true, `0`, `false` and `no` are false. An empty variable counts as
unset.
]],

  commands = [[
A flag can be written `--name n1`, `--name=n1`, and if it has a short form `-n n1`.]],

  errors = [[
A call that can fail returns nil and an error: a table with `code`, `message` and [more](holt.md#error). The message tells the cause and
what to do. A wrong argument or option raises an error at the line of the call instead. `holt explain CODE` shows what this table says.

| code | meaning | what to do |
|---|---|---|]],

  control = [[
The socket is a Unix socket; `holt run --control PATH` chooses its place. A request is a JSON object on a line, and so is the answer:

    {"id": 1, "op": "call", "subject": "add", "value": [1, 2]}
    {"id": 1, "ok": true, "value": [3]}

If it fails, `ok` is false, and `error` has `code` and `message`: [Errors](errors.md). `id` is yours, and comes back with the answer.
Answers can come in another order than requests. The operations of [the API](../use/api.md#operations) are ops, too. They and the methods
below are one table, which HTTP, this socket and the shell's verbs all use.

## Requests
]],

  objects = [[
## Shared objects

With `"op": "object"` the field `method` says what to do. All take `timeout`, in seconds; reads take `is_local`: do not ask the other
members. `job` is the id or the number of a job; `id64` is its id in base64. Keys, values and bodies have
[exact twins](../use/api.md#exact-values).
]],

  sessions = [[
## Prompts

With `"op": "session"`. A session belongs to one connection, and ends with it.
]],

  written = [[
| [Guarantees](guarantees.md) | What holds after which failure. |
| [Limits](limits.md) | Sizes and counts, and what happens beyond them. |]],

  editors = [[

**In an editor.** The same descriptions come with holt for the Lua language server, which VS Code, Neovim and other editors use. Write a
file `.luarc.json` beside your scripts:

```json
{
  "workspace.library": ["/usr/share/lua/5.4/holt/types"]
}
```

| holt comes from | the folder is |
|---|---|
| the Debian package | `/usr/share/lua/5.4/holt/types` |
| LuaRocks | `/usr/local/share/lua/5.4/holt/types` |
| LuaRocks with `--local` | `~/.luarocks/share/lua/5.4/holt/types` |
| LuaRocks with `--tree FOLDER`, `cmake --install` with `--prefix FOLDER` | `FOLDER/share/lua/5.4/holt/types` |
| a copy of the sources | `lua/holt/types` |

The editor then completes functions, options and names of events, and marks unknown functions and values of a wrong type.
`holt types shop.proto` writes such descriptions for the messages of a schema.]],
}
