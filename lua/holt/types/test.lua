---@meta holt.test
-- luacheck: ignore 241
-- Specs for busted that run nodes. See docs/use/testing.md.

---The *kit* that `require "holt.test"` returns. After a spec, it stops what it has started, and [checks for
---leaks](../use/testing.md#cleanup-and-leak-detection). Start a topology with `test.up`, and one node with `test.run`.
---@class holt.Test
---@field executable string The program `holt` that the kit runs. Set it to start nodes of another release.
local test = {}

---Start the nodes of a topology on free ports, each in a process of its own. Wait until all links are up and each cluster has a leader. The
---option `env` applies to the topology file too. See docs/use/testing.md#data-directories: Each data directory of the topology is replaced
---by an empty one, unless the spec has chosen it.
---@param topology string|holt.TopologyFile Path of a topology file, or what such a file returns. A table needs no `base_port`.
---@param options? { args?: string[], env?: table<string, string>, options?: holt.NodeOptions, timeout?: number } They override `topology`.
---@return holt.TestGroup
function test.up(topology, options) end

---Start one node. Wait until it answers and has a link to each running node in `connect`. For a client, wait until a member serves it.
---@param script string Path of a Lua file.
---@param options? holt.TestRunOptions
---@return holt.TestNode
function test.run(script, options) end

---Start one node, and wait until it answers. Unlike `test.run`, it keeps holt's default timings, and `cut` and `delay` do not work on it.
---@param options holt.TestStartOptions
---@return holt.TestNode
function test.start(options) end

---Wait until every event has been handled by all nodes, the members of each cluster agree, and their clients have caught up.
---@param options? holt.Timeout Default timeout: 10.
function test.settle(options) end

---Add stricter checks, which are off by default. The setting lasts to the end of the calling spec, `describe` or file; in a busted helper,
---for all files. See docs/use/testing.md#pedantic-mode: There a service in the spec's process must not raise, `test.up` and `restart` wait
---for the top level of each script, and `cut` refuses unknown names.
---@param is_on? boolean Default true. With `false`, unexpected errors and crashes are only printed.
function test.pedantic(is_on) end

---Expect an unhandled error or a crash: it is not printed, and fails neither a spec nor a simulation. The spec fails if none matches. In a
---`describe`, this holds for all its specs together.
---@param pattern string A Lua pattern for the text of the error. For a crash, the text has "exit code N" and the last lines of stderr.
---@param options? { node?: string, optional?: boolean } `node`: only in the process of this node. `optional`: it need not happen.
function test.expect_error(pattern, options) end

---Switch tracing on, and record the spans of this process and of the nodes and programs that start later.
---This holds to the end of the spec or `describe` that calls it.
---@return holt.TestTraces
function test.trace() end

---Define a spec that runs `f` on simulated nodes, once for each seed. Inside an `it`, run `f` at once.
---@param name string
---@param options holt.SimOptions
---@param f fun(s: holt.Scenario)
---@return holt.SimReport? report Only inside an `it`.
---@overload fun(name: string, f: fun(s: holt.Scenario), options: holt.SimOptions): holt.SimReport?
function test.sim(name, options, f) end

---Like `test.sim`, but once, on real processes.
---@param name string
---@param options holt.SimOptions
---@param f fun(s: holt.Scenario)
---@return holt.SimReport? report Only inside an `it`.
---@overload fun(name: string, f: fun(s: holt.Scenario), options: holt.SimOptions): holt.SimReport?
function test.real(name, options, f) end

---Make a group of some nodes.
---@param nodes holt.TestNode[]
---@return holt.TestGroup
function test.group(nodes) end

---The directory for files of this spec. It is removed at the end of the spec.
---@return string path
function test.folder() end

---Write a file into the directory of this spec.
---@param name string
---@param text string
---@return string path
function test.write(name, text) end

---A free port of 127.0.0.1. Until the spec ends, neither another spec nor the system takes it, also while nothing listens there.
---@return integer port
function test.free_port() end

---Several ports in a row, each as from `test.free_port`. Returns the first port.
---@param count integer
---@return integer first
function test.free_ports(count) end

---Start a program that the nodes need, such as a server, without waiting.
---@param command holt.TestCommand
---@return holt.TestProgram
function test.program(command) end

---Run a command of `holt`, without waiting: `test.holt("get", "stock", "apple")`, or `test.holt { "run", "chat.lua", input = true }`.
---@param ... string|holt.TestCommand
---@return holt.TestProgram
function test.holt(...) end

---Run Lua code in plain `lua5.4`, without waiting. It finds the modules that the spec finds.
---@param code string
---@return holt.TestProgram
function test.lua(code) end

---End all nodes and programs that the kit has started, and remove the directory. A script that runs without busted calls this at its end.
---@param options? { timeout?: number } For each process.
function test.stop_all(options) end

---Wait until `check()` returns something true, and return that.
---
---A second form is `test.wait_until(check, timeout?, describe?)`, where `describe()` returns the failure's message.
---@param what string What the spec waits for. The failure names it.
---@param check fun(): any
---@param options? holt.Timeout Default timeout: 10.
---@return any value
---@overload fun(check: function, timeout?: number, describe?: fun(): string): any
function test.wait_until(what, check, options) end

---@class holt.TestRunOptions
---@field name? string Default: n1, n2 and so on.
---@field timeout? number Seconds for each stage of the start.
---@field connect? holt.TestNode|holt.TestNode[]|string|string[] Nodes or addresses that it connects to.
---@field listen? boolean `false`: the script says where the node listens. The spec cannot cut its links then. Default true.
---@field client? boolean Make the node a client of the members in `connect`, if its script does not say so.
---@field args? string[] Arguments of the script.
---@field env? table<string, string> Environment variables.
---@field input? boolean Whether the spec writes to its standard input.
---@field options? holt.NodeOptions Plain values, which win over those of the script. Write tables such as `cluster` into the script.

---@class holt.TestStartOptions
---@field name string
---@field timeout? number Seconds for each stage of the start.
---@field script? string The text of its script. Default: a script that only makes the global `node`.
---@field file? string Path of a Lua file, instead of `script`.
---@field listen? string|false Its address; `false`: none. Default: a free port of 127.0.0.1.
---@field connect? (holt.TestNode|string)[] Nodes or addresses that it connects to.
---@field flags? string[] More flags of `holt run`.
---@field args? string[] Arguments of the script.
---@field env? table<string, string|false> Environment variables; `false` removes a variable.
---@field input? boolean Whether the spec writes to its standard input.
---@field prefix? string[] Words in front of the command, such as `{ "nice" }`.
---@field options? table Options of holt.node, which win over those of the script. Tables such as `cluster` belong in the script.
---@field program? string Another `holt` executable, for this node.
---@field control? string Another name for its control socket, for two nodes of one name.

---A program with its arguments: `{ "redis-server", "--port", port }`.
---@class holt.TestCommand
---@field [integer] string|number The program and its arguments.
---@field env? table<string, string|false> Environment variables; `false` removes a variable.
---@field directory? string Where it runs.
---@field input? boolean Whether the spec writes to its standard input.
---@field terminal? boolean Whether it runs on a terminal of its own. `write` types, and all output is in "stdout". Needs script(1).
---@field name? string For messages.

---A program that a spec has started.
---@class holt.TestProgram
---@field name string
---@field lines { which: "stdout"|"stderr", text: string }[] What it has printed.
local Program = {}

---What it has printed.
---@param which? "stdout"|"stderr" Default: both.
---@return string
function Program:output(which) end

---Whether its process runs.
---@return boolean
function Program:is_running() end

---Write to its standard input. It needs `input = true`.
---@param text string
---@param options? { timeout?: number } The spec fails if the pipe stays full that long.
function Program:write(text, options) end

---Close its standard input.
function Program:close_input() end

---How it ended, in words.
---@return string
function Program:describe_end() end

---Wait until it has ended. If a signal killed it, `code` is 128 plus the signal's number, as in a shell.
---@param options? holt.Timeout Default timeout: 10.
---@return integer code
---@return string? signal
function Program:wait(options) end

---End it as a crash does (SIGKILL).
---@param options? { timeout?: number }
---@return integer code
---@return string? signal
function Program:kill(options) end

---End it cleanly, and wait for that.
---@param signal? string Default "TERM".
---@param options? { timeout?: number }
---@return integer code
---@return string? signal
function Program:stop(signal, options) end

---Freeze the process.
function Program:pause() end

---Resume a frozen process.
function Program:resume() end

---Wait until its current process prints a match.
---@param pattern string A Lua pattern.
---@param options? number|{ timeout?: number, since_restart?: boolean } `since_restart = false`: also read the output of earlier processes.
---@return string match The match, or its first capture.
function Program:wait_output(pattern, options) end

---A node in a process of its own.
---@class holt.TestNode: holt.TestProgram
---@field script string Path of its Lua file.
---@field listen string[] Where it listens.
local Node = {}

---Start it again after `kill` or `stop`, at the same address.
---@param options? { timeout?: number }
function Node:restart(options) end

---Where other nodes connect to it.
---@return string
function Node:address() end

---Where it serves HTTP by the option `http`, such as "127.0.0.1:8081". `test.up` replaces a port that is taken.
---@param options? { timeout?: number }
---@return string
function Node:http_address(options) end

---Run Lua in the node. It can use `node`, `holt` and the script's globals. `node:eval(f, ...)` runs a function, with copies of the
---arguments and of the spec's local variables that it uses. That form takes no options.
---@param code string An expression, or statements.
---@param options? holt.Timeout Default timeout: 10.
---@return any ... What the code returns.
---@overload fun(self: holt.TestNode, f: function, ...: any): ...
function Node:eval(code, options) end

---Emit an event from this node.
---@param subject string
---@param ... any
function Node:emit(subject, ...) end

---What `node:status()` returns in the node; nil while it does not answer.
---@param options? { timeout?: number }
---@return table|nil status
---@return string? problem
function Node:status(options) end

---Wait until `condition` returns something true, and return that.
---@param condition string|fun(node: holt.TestNode): any A string runs in the node, but a function runs in the spec.
---@param options? holt.Timeout Default timeout: 10.
---@return any value
function Node:wait_for(condition, options) end

---Call a function in the node until it returns a true value, and return that. The wait fails after 10 seconds, or if the function raises.
---@param f function It is copied to the node, as for `eval`.
---@param ... any
---@return any value
function Node:wait_eval(f, ...) end

---Wait until exactly this many of its links are up.
---@param count integer
---@param options? holt.Timeout Default timeout: 10.
function Node:wait_links(count, options) end

---Run a command of `holt` on this node: `ada:holt("get", "stock", "apple")`.
---@param command string
---@param ... string
---@return holt.TestProgram
function Node:holt(command, ...) end

---End the links to other nodes, and refuse new ones until `heal`. A client that is cut from one member moves to another.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { silent?: boolean, timeout?: number } `silent`: links stay, and their bytes are held up.
---@overload fun(self: holt.TestNode, options: { silent?: boolean, timeout?: number })
function Node:cut(other, options) end

---Allow links again.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { timeout?: number } Default timeout: 10.
---@overload fun(self: holt.TestNode, options: { timeout: number })
function Node:heal(other, options) end

---Delay all bytes, each way.
---@param seconds number 0 ends the delay.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { timeout?: number } Default timeout: 10.
---@overload fun(self: holt.TestNode, seconds: number, options: { timeout: number })
function Node:delay(seconds, other, options) end

---Limit the bandwidth of each link, each way.
---@param rate number Bytes a second, at least 1,000. 0 ends the limit.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { timeout?: number } Default timeout: 10.
---@overload fun(self: holt.TestNode, rate: number, options: { timeout: number })
function Node:throttle(rate, other, options) end

---The same as `test.settle`.
---@param options? holt.Timeout Default timeout: 10.
function Node:settle(options) end

---Several nodes, by name and in order: `nodes.ada`, `nodes[1]`. Each function acts on all its nodes.
---@class holt.TestGroup
---@field [integer] holt.TestNode In the order of the topology.
---@field [string] holt.TestNode By name.
local Group = {}

---End all as a crash does.
---@param options? { timeout?: number }
---@return table<string, integer> codes The exit codes by name.
function Group:kill(options) end

---End all cleanly.
---@param signal? string Default "TERM".
---@param options? { timeout?: number }
---@return table<string, integer> codes The exit codes by name.
function Group:stop(signal, options) end

---Freeze all.
function Group:pause() end

---Resume all.
function Group:resume() end

---Start all again.
---@param options? { timeout?: number }
function Group:restart(options) end

---Run Lua in each node. `group:eval(f, ...)` runs a function, as `node:eval` does.
---@param code string
---@param options? holt.Timeout Default timeout: 10.
---@return table<string, any> values The first value that each returns, by name.
---@overload fun(self: holt.TestGroup, f: function, ...: any): table<string, any>
function Group:eval(code, options) end

---Emit an event from each node.
---@param subject string
---@param ... any
function Group:emit(subject, ...) end

---Wait until the code returns something true in each node.
---@param condition string|fun(node: holt.TestNode): any
---@param options? holt.Timeout Default timeout: 10.
---@return table<string, any> values The values by name.
function Group:wait_for(condition, options) end

---Call a function in each node until it returns a true value there.
---@param f function
---@param ... any
---@return table<string, any> values The values by name.
function Group:wait_eval(f, ...) end

---Wait until each node's current process prints a match.
---@param pattern string A Lua pattern.
---@param options? number|{ timeout?: number, since_restart?: boolean } `since_restart = false`: also read the output of earlier processes.
---@return table<string, string> matches The matches by name.
function Group:wait_output(pattern, options) end

---End the links between this group and other nodes, and refuse new ones until `heal`. The links inside the group stay. If the group has all
---nodes of the spec's `test.up` and `test.run`, each node is isolated instead.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { silent?: boolean, timeout?: number } `silent`: links stay, and their bytes are held up.
---@overload fun(self: holt.TestGroup, options: { silent?: boolean, timeout?: number })
function Group:cut(other, options) end

---Allow links again.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { timeout?: number } Default timeout: 10.
---@overload fun(self: holt.TestGroup, options: { timeout: number })
function Group:heal(other, options) end

---Delay all bytes, each way.
---@param seconds number 0 ends the delay.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { timeout?: number } Default timeout: 10.
---@overload fun(self: holt.TestGroup, seconds: number, options: { timeout: number })
function Group:delay(seconds, other, options) end

---Limit the bandwidth of each link, each way.
---@param rate number Bytes a second, at least 1,000. 0 ends the limit.
---@param other? holt.TestNode|holt.TestGroup|string Default: all others.
---@param options? { timeout?: number } Default timeout: 10.
---@overload fun(self: holt.TestGroup, rate: number, options: { timeout: number })
function Group:throttle(rate, other, options) end

---The same as `test.settle`.
---@param options? holt.Timeout Default timeout: 10.
function Group:settle(options) end

---A span that has ended.
---@class holt.TestSpan
---@field name string
---@field kind "server"|"client"|"producer"|"consumer"|"internal"
---@field node? string The first node of its process. Absent in the process of the spec, and before the script has made a node.
---@field trace_id string 32 hex digits.
---@field span_id string 16 hex digits.
---@field parent_id? string The `span_id` of its parent.
---@field trace_state? string
---@field attributes table<string, any>
---@field links { trace_id: string, span_id: string }[]
---@field start_ns integer Nanoseconds since 1970.
---@field end_ns integer
---@field error? { type: string, message: string } Set if it has failed.

---The spans of a spec. A `filter` is a name, or a table with the wanted `name`, `kind`, `node`, `trace_id`, `span_id`, `parent_id` and
---some `attributes`.
---@class holt.TestTraces
local TestTraces = {}

---The spans that have ended, in the order of their starts.
---@param filter? string|table
---@return holt.TestSpan[]
function TestTraces:spans(filter) end

---Wait until `count` matching spans have ended, or fail the spec. Returns the first match, and all.
---@param filter? string|table
---@param options? { count?: integer, timeout?: number } Default count: 1. Default timeout: 10, in a simulation 120.
---@return holt.TestSpan first
---@return holt.TestSpan[] all
function TestTraces:wait(filter, options) end

---The names of the spans, one a line. A child is indented below its parent, and a failed span ends with " (failed)".
---@param filter? string|table
---@return string
function TestTraces:tree(filter) end

return test
