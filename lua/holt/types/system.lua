---@meta holt.system
-- luacheck: ignore 241
-- Programs, files and metrics. See docs/use/libraries.md#subprocesses and docs/run/operations.md.

---@class holt
local holt = {}

---Other programs. They stay in holt's process group, so they can use the terminal and get its Ctrl-C. They get the limit of open files
---that holt was started with, and only the standard streams.
---
---A stop or reload ends the programs that the top level or its tasks started, with their descendants: SIGTERM, then SIGKILL a second later.
---A stop also ends a handler's programs, unless the script has dropped the handle and its pipes.
---
---A program gets SIGKILL when the node's process ends in any way. A daemon that has forked lives on.
---@class holt.Processes
local process = {}

---@class holt.RunOptions
---@field input? string Its standard input. Default: empty.
---@field timeout? number Seconds until it and its descendants are killed. Default: no limit.
---@field max_bytes? integer The most bytes of each output; beyond that the program is killed. Default 64 MiB.
---@field env? table<string, string|false> Variables to add; false removes one.
---@field directory? string Where it runs.

---@class holt.SpawnOptions
---@field stdin? "pipe"|"inherit" Default "pipe".
---@field stdout? "pipe"|"inherit" Default "pipe".
---@field stderr? "pipe"|"inherit" Default "inherit".
---@field env? table<string, string|false> Variables to add; false removes one.
---@field directory? string Where it runs.

---Run a program to its end. Any exit code is a result; see its `ok`. If the task is canceled, the program is killed.
---
---Like `$(…)` in a shell, it also waits for descendants that hold the program's output. A daemon lives on if its output is redirected, and
---it has called `setsid` or outlived its parent.
---@param command string[] The program and its arguments.
---@param options? holt.RunOptions
---@return holt.Exit|nil exit
---@return holt.Error? err not_found, permission, timeout, too_large
function process.run(command, options) end

---Start a program, with pipes to it.
---@param command string[] The program and its arguments.
---@param options? holt.SpawnOptions
---@return holt.Child|nil child
---@return holt.Error? err not_found, permission
function process.spawn(command, options) end

holt.process = process

---How a program ended.
---@class holt.Exit
---@field ok boolean With the code 0.
---@field code? integer Absent if a signal ended it.
---@field signal? string Such as "SIGKILL".
---@field stdout? string From `run`.
---@field stderr? string From `run`.

---What `holt.process.spawn` returns.
---@class holt.Child
---@field pid integer
---@field stdin? holt.Pipe
---@field stdout? holt.Pipe
---@field stderr? holt.Pipe
local Child = {}

---Wait for its end. Read its pipes first: a program waits while they are full.
---@param options? holt.Timeout
---@return holt.Exit|nil exit
---@return holt.Error? err timeout
function Child:wait(options) end

---Send it a signal.
---@param signal? string|integer Default "TERM".
---@return true|nil ok
---@return holt.Error? err closed
function Child:kill(signal) end

---Kill it and its descendants if it still runs, and close its pipes. `<close>` does this too.
function Child:close() end

---A pipe to or from a program.
---@class holt.Pipe
local Pipe = {}

---The next bytes, once they arrive; nil at the end.
---@param most? integer
---@param options? holt.Timeout
---@return string|nil piece
---@return holt.Error? err timeout, closed
function Pipe:read(most, options) end

---Wait for a line, and return it without its LF (a CR stays); nil at the end.
---@param options? holt.Timeout
---@return string|nil line
---@return holt.Error? err timeout, buffer_full, closed
function Pipe:read_line(options) end

---Iterate over the lines. Errors are raised.
---@param options? { timeout?: number } For each line.
---@return fun(): string|nil
function Pipe:lines(options) end

---Write, and wait while the program does not read.
---@param text string
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err timeout, closed, connection_reset
function Pipe:write(text, options) end

---Close it. `stdin` ends after all that was written.
function Pipe:close() end

---Regular files; opening a directory, pipe or device gives `invalid`. At most two calls run at a time. Writes to one path keep their order.
---A call whose task is canceled may still take effect.
---@class holt.Files
local file = {}

---The bytes of a file, of at most `max_bytes` (default 256 MiB).
---@param path string
---@param options? { max_bytes?: integer, timeout?: number }
---@return string|nil text
---@return holt.Error? err not_found, permission, too_large
function file.read(path, options) end

---Make or replace a file, and sync it. After a crash it has the old text or the new one. Its directory must be writable. The file keeps its
---permissions, and its owner, group and access list if the process may set them. Other hard links keep the old text.
---@param path string
---@param text string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, permission, disk_full, timeout, unknown
function file.write(path, text, options) end

---Add to the end of a file, which is made if needed. It is not synced.
---@param path string
---@param text string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, permission, disk_full, timeout, unknown
function file.append(path, text, options) end

---Open a file to read it, to write it from empty, or to append.
---@param path string
---@param mode? "r"|"w"|"a" Default "r".
---@param options? { timeout?: number }
---@return holt.File|nil file
---@return holt.Error? err not_found, permission, timeout, unknown
function file.open(path, mode, options) end

---What is at a path, following symbolic links.
---@param path string
---@param options? { timeout?: number }
---@return holt.FileStatus|nil status
---@return holt.Error? err not_found, permission, timeout
function file.stat(path, options) end

---The names in a directory, sorted.
---@param path string
---@param options? { timeout?: number }
---@return string[]|nil names
---@return holt.Error? err not_found, permission, timeout
function file.list(path, options) end

---Make a directory and those above it, unless they exist.
---@param path string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err exists, permission, timeout, unknown
function file.mkdir(path, options) end

---Remove a file, or an empty directory.
---@param path string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, permission, exists, timeout, unknown
function file.remove(path, options) end

---Rename within one file system; a file at `to` is replaced.
---@param from string
---@param to string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, permission, timeout, unknown
function file.rename(from, to, options) end

holt.file = file

---What `holt.file.stat` returns.
---@class holt.FileStatus
---@field kind "file"|"folder"|"other"
---@field size integer
---@field modified number Seconds since 1970.
---@field path string Absolute, without links.

---What `holt.file.open` returns. It can be the body of a request or a response.
---@class holt.File
---@field size integer When it was opened.
local File = {}

---The next bytes; nil at the end.
---@param most? integer Default 65536.
---@param options? { timeout?: number }
---@return string|nil piece
---@return holt.Error? err closed, io, timeout
function File:read(most, options) end

---The next line without its LF or CR LF; nil at the end.
---@param options? { timeout?: number }
---@return string|nil line
---@return holt.Error? err closed, io, too_large, timeout
function File:read_line(options) end

---Iterate over the lines. Errors are raised.
---@param options? { timeout?: number } For each line.
---@return fun(): string|nil
function File:lines(options) end

---Continue reading at this offset.
---@param offset integer
function File:seek(offset) end

---Write all of a text.
---@param text string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err closed, disk_full, timeout, unknown
function File:write(text, options) end

---Wait until what was written is on the disk.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err closed, disk_full, io, timeout, unknown
function File:sync(options) end

---Close it. `<close>` does this too.
function File:close() end

---@class holt.MetricOptions
---@field help? string A sentence about it.
---@field buckets? number[] Upper bounds of a histogram; other bounds reset it. Default: 0.005 to 10.
---@field max_series? integer Sets of labels; further ones are dropped with a warning. Default 1000.

---Get or make a metric of this process, for /metrics. The name of a counter gets `_total`.
---@param name string
---@param kind "counter"|"gauge"|"histogram"
---@param options? holt.MetricOptions
---@return holt.Metric
function holt.metric(name, kind, options) end

---What `holt.metric` returns.
---@class holt.Metric
local Metric = {}

---Add to a counter or a gauge.
---@param amount? number Default 1.
---@param labels? table<string, any>
---@return true|nil ok
---@return holt.Error? err limit
function Metric:add(amount, labels) end

---Set a gauge.
---@param value number
---@param labels? table<string, any>
---@return true|nil ok
---@return holt.Error? err limit
function Metric:set(value, labels) end

---Count a value in a histogram.
---@param value number
---@param labels? table<string, any>
---@return true|nil ok
---@return holt.Error? err limit
function Metric:observe(value, labels) end

---The current value; of a histogram, the sum.
---@param labels? table<string, any>
---@return number
function Metric:get(labels) end
