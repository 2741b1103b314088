---@meta
-- luacheck: ignore 241
-- Nodes on a virtual clock, network and disk. See docs/use/simulation.md.

---Options of `test.sim`, `test.sim.run` and `test.real`.
---
---See the [faults](../use/simulation.md#fault-injection) and [changes](../use/simulation.md#deploys-and-operational-changes). In `faults`,
---the groups are:
---
--- - "outside": slow, unreachable, lost_request and lost_answer, which hit the fakes of `s:stand_in`.
--- - "network": cut, delay, drop, and the group "outside".
--- - "deploy": stop, reload and bad_reload.
--- - "all": these three groups, crash, pause and skew. It leaves out throttle.
---
---In `changes`, the groups are:
---
--- - "members": add, remove and replace.
--- - "disk": slow_disk and hung_disk.
--- - "all": both groups, deploy, rollback, away and clock. It leaves out stranger and one_off.
---
---The options are:
---@class holt.SimOptions
---@field script? string Path of the Lua file that the nodes run.
---@field nodes? integer|table A count up to 100 (n1, n2, …) or names, all linked; or nodes as in a topology file. Default 3.
---@field clients? integer The number of additional clients (c1, c2, …), up to 100. They run `script` too.
---@field topology? string Path of a topology file, instead of `script` and `nodes`.
---@field args? string[] Arguments of the script.
---@field env? table<string, string> All that `os.getenv` finds.
---@field options? holt.NodeOptions Win over those of the script.
---@field data? boolean Whether each node gets a data directory. Default true.
---@field listen? boolean `false`: the script sets names and addresses, instead of the simulation.
---@field seeds? integer Number of runs. Default 20; with `seed`, 1.
---@field seed? integer The first seed. Default 1.
---The faults to inject at random: one name, or a list such as `{ "cut", "deploy", every = 5 }`.
---`every` defaults to 2, and is the average number of seconds between faults.
---@field faults? string|table Default "none".
---The changes to make at random, written like `faults`. `every`
---defaults to 2, and the average gap is 0.5 to 10 times `every`, depending on the kind.
---@field changes? string|table Default "none".
---Path of the script that the change "deploy" installs. If the nodes run several scripts, a table from old paths to new paths.
---@field next_script? string|table<string, string> Without it, each node gets its own script again.
---@field marks? string[] `holt.mark` must reach each in at least one seed.
---@field setup? function|string Runs in each node before the script, at every start.
---@field allow? string[] What may reach the real machine: "files", "shell", "loadlib", names of C modules.
---@field errors? "fail"|"ignore" What an error of a script, or an exit code other than 0, does to the run. Default "fail".
---@field strict? boolean Run every seed twice, and fail if the runs differ.

---What `test.sim.run(options, f)` returns, and `holt sim --json` prints.
---@class holt.SimReport
---@field seeds integer The seeds that were run, including a failed seed.
---@field simulated number Simulated seconds of all seeds.
---@field took number Real seconds, with repeated and shrunk runs.
---@field events integer Timers, messages and writes to disks.
---@field errors integer Errors of scripts that failed no run.
---@field hash string Over all runs.
---@field faults table<string, integer> How many of each kind.
---@field changes table<string, integer> How many of each kind.
---@field marks table<string, { count: integer, seeds: integer }> How often each was met, and in how many seeds.
---@field warning? string Why a long wait could not [skip idle time](../use/simulation.md#quiet-time). It is also printed at once.
---@field failure? { seed?: integer, message: string, faults?: integer, story?: string[], text: string } The first failure, shrunk.

---The argument of `f` in [`test.sim(name, options, f)`](test.md). A node is given by its name, or by its index in
---`nodes`. Times are seconds. `a` and `b` are the two sides of a network fault.
---
---Sockets of `holt.net` reach other nodes as `NAME:PORT`, and suffer the faults: a cut loses all datagrams, and a delay reorders them. Unix
---sockets stay within their node. TLS reads no certificates and reports no names. There are no keep-alive probes.
---@class holt.Scenario
---@field seed integer The seed of this run.
---@field nodes string[] Names.
local Scenario = {}

---The time since the start.
---@return number
function Scenario:now() end

---Let time pass.
---@param seconds number
function Scenario:run(seconds) end

---Call `f(s)` at that time, concurrently with the scenario. The run lasts until `f` has returned.
---@param time number
---@param f function
function Scenario:at(time, f) end

---Wait until each running node is ready, and has announced its subscriptions.
---@param options? { timeout?: number } The run fails if a node takes longer.
function Scenario:ready(options) end

---As `math.random`, from the seed.
---@param low? integer
---@param high? integer
---@return number
function Scenario:random(low, high) end

---Add a line to the story that a failure prints. With more arguments, it uses `string.format`.
---@param text string
---@param ... any
function Scenario:note(text, ...) end

---Run code in a node, and return copies of its results; waits 120 s at most. A node that is down gives `nil, err` (`unreachable`).
---@param node string|integer
---@param code function|string
---@param ... any
---@return any ...
function Scenario:eval(node, code, ...) end

---Start code in a node, without waiting.
---@param node string|integer
---@param code function|string
---@param ... any
---@return true|nil ok
---@return holt.Error? err unreachable
function Scenario:go(node, code, ...) end

---The first result of `eval` at each running node, by name.
---@param code function|string
---@param ... any
---@return table<string, any>
function Scenario:each(code, ...) end

---The number of running nodes at which the code returns a true value.
---@param code function|string
---@param ... any
---@return integer
function Scenario:count(code, ...) end

---All that the node has printed and logged.
---@param node string|integer
---@return string
function Scenario:output(node) end

---The state of a node, and its exit code if it has one.
---@param node string|integer
---@return "running"|"paused"|"down" state
---@return integer? code
function Scenario:state(node) end

---Where other nodes connect to it.
---@param node string|integer
---@return string
function Scenario:address(node) end

---Fail as soon as the predicate is not true. Its second result is shown.
---@param name string
---@param predicate fun(): any, string?
function Scenario:always(name, predicate) end

---Fail unless the predicate becomes true before the timeout. Does not wait.
---@param name string
---@param predicate fun(): any, string?
---@param options? holt.Timeout Default timeout: 120.
function Scenario:eventually(name, predicate, options) end

---Like `eventually`, but waits, and returns the predicate's result.
---@param name string
---@param predicate fun(): any, string?
---@param options? holt.Timeout Default timeout: 120.
---@return any
function Scenario:wait_until(name, predicate, options) end

---Wait until the output of the node matches, and return the match. It reads from the last `s:restart` or `s:replace` of that node on.
---@param node string|integer
---@param pattern string
---@param options? number|{ timeout?: number, since_restart?: boolean } Default timeout: 120. `since_restart = false`: read all output.
---@return string
function Scenario:wait_output(node, pattern, options) end

---Record the calls on a map, record or queue, with transactions and jobs, and [check them](../use/simulation.md#histories) at the end. Call
---it before the nodes run.
---@param name string
---@param options? { reads?: "linearizable"|"all" } Only "all" checks local reads.
---@return holt.History
function Scenario:history(name, options) end

---Switch tracing on in all nodes, and record their spans. Call it before the nodes run. Times are virtual, and ids follow the seed.
---@return holt.TestTraces
function Scenario:trace() end

---Fake an outside server. [Mocks](../use/stand-ins.md#define-a-mock) describes `server` and `f`. Call it before the nodes run. `cut`,
---`heal`, `delay` and `drop` take the result like a node.
---@param server string A URL, or a kind such as "http".
---@param f? function
---@return holt.StandIn
function Scenario:stand_in(server, f) end

---Send an HTTP request from the machine "outside" to a node, and wait for the response.
---@param node string|integer
---@param path string "/orders" for its first server, or ":8080/orders".
---@param options? holt.HttpRequestOptions Without `stream`.
---@return holt.HttpResponse|nil response
---@return holt.Error? err connection_refused, connection_reset, timeout, unknown
function Scenario:request(node, path, options) end

---Let no bytes pass between these nodes, in either direction. With `one_way`, only the bytes from `a` to `b` are held: open connections
---still carry the other direction, but neither side can open a new one. `one_way` needs `a` or `b`.
---@param a? string|string[] Default all.
---@param b? string|string[] Default all others.
---@param options? { one_way?: boolean }
---@overload fun(self: holt.Scenario, a: string|string[], options: { one_way: boolean })
function Scenario:cut(a, b, options) end

---End a cut, in both directions.
---@param a? string|string[] Default all.
---@param b? string|string[] Default all others.
function Scenario:heal(a, b) end

---Delay all bytes, each way; 0 ends the delay.
---@param seconds number
---@param a? string|string[] Default all.
---@param b? string|string[] Default all others.
function Scenario:delay(seconds, a, b) end

---Limit the bandwidth of each link between these nodes, each way. Bytes wait in a bounded send buffer, and then the sender waits.
---@param rate number Bytes a second, at least 1,000: `30e6 / 8` is 30 Mbit/s. 0 ends the limit.
---@param a? string|string[] Default all.
---@param b? string|string[] Default all others.
function Scenario:throttle(rate, a, b) end

---Limit the sum of what a node sends to all others. Its connections share that evenly.
---@param rate number Bytes a second, at least 1,000. 0 ends the limit.
---@param nodes? string|string[] Each has an uplink of its own. Default all.
function Scenario:throttle_uplink(rate, nodes) end

---The bytes that `from` has sent to `to` since the start.
---@param from? string|string[] Default all.
---@param to? string|string[] Default all others.
---@return integer
function Scenario:bytes(from, to) end

---Reset the connections; bytes in flight are lost. For five seconds, about one datagram in four is lost, one in four is repeated, and each
---is up to 0.2 s late.
---@param a? string|string[] Default all.
---@param b? string|string[] Default all others.
function Scenario:drop(a, b) end

---End all random faults, wait for a random change in progress, and inject no more.
---@param options? { timeout?: number } The run fails if the wait takes longer.
function Scenario:calm(options) end

---Cut the power of a node: writes that were not synced are lost, torn or kept, as the seed decides.
---@param node string|integer
function Scenario:crash(node) end

---End a node as SIGTERM does, and wait for that.
---@param node string|integer
---@param options? { timeout?: number } A node that has not ended within `timeout`, or else 120 s, is crashed.
function Scenario:stop(node, options) end

---Start a node again with its disk; a running node is stopped first.
---@param node string|integer
---@param options? { args?: string[], timeout?: number } `timeout` is as for `s:stop`.
function Scenario:restart(node, options) end

---Reload the script of a node as `holt reload` does, and wait until its top level has ended.
---
--- - `script`: this file replaces the script, also at later starts.
--- - `fail`: the top level raises an error at its end, so the node refuses the script.
--- - `force`: as `holt reload --force`.
---@param node string|integer
---@param options? { script?: string, fail?: boolean, force?: boolean, timeout?: number } The reload continues after a timeout.
---@return string[]|nil notes What the reload could not change.
---@return holt.Error? err script_error, unsupported, timeout, limit, closed, unreachable
function Scenario:reload(node, options) end

---Freeze a node, for that time or until `resume`.
---@param node string|integer
---@param seconds? number
function Scenario:pause(node, seconds) end

---Resume a paused node.
---@param node string|integer
function Scenario:resume(node) end

---Set the wall clock of a node ahead, or behind; 0 corrects it. Timers and `holt.now` are not affected.
---@param node string|integer
---@param seconds number
function Scenario:skew(node, seconds) end

---Set the wall clock of a node to a time, from which it runs on. `s:skew(node, 0)` corrects it.
---@param node string|integer
---@param time number Seconds since 1970.
function Scenario:set_clock(node, time) end

---Slow each sync of the node's disk by that much, also after a restart. Not under `test.real`.
---@param node string|integer
---@param seconds number
function Scenario:slow_disk(node, seconds) end

---Make all writes to the node's disk hang, also after a restart. Not under `test.real`.
---@param node string|integer
function Scenario:hang_disk(node) end

---End `slow_disk` or `hang_disk`. The writes that have waited end now.
---@param node string|integer
function Scenario:heal_disk(node) end

---Give the node's disk a size, which all its files share, also after a restart. A write beyond it fails as on a full disk. Files that are
---larger already stay. Not under `test.real`.
---@param node string|integer
---@param bytes? integer Without it the disk has no limit.
function Scenario:limit_disk(node, bytes) end

---The size of all files on the node's disk. Not under `test.real`.
---@param node string|integer
---@return integer bytes
function Scenario:disk_usage(node) end

---The files of a node at one instant.
---@class holt.DiskCopy
---@field node string The name of that node.
---@field time number As `s:now()`.

---Copy the node's data directory at one instant, as a snapshot of the file system does. Under `test.real`, stop or pause the node first.
---@param node string|integer
---@return holt.DiskCopy
function Scenario:copy_disk(node) end

---Crash a node, and replace its data directory by a copy, which may be that of another node. The node stays down until `s:restart`.
---@param node string|integer
---@param copy holt.DiskCopy It can be restored more than once.
function Scenario:restore_disk(node, copy) end

---Crash a node, and start it again under its name with an empty disk. To find its cluster, it connects to the nodes whose `connect` lists
---it.
---@param node string|integer
function Scenario:replace(node) end

---Start another node, which by default connects to all others. With a topology file it has the options of the first node.
---@param node? string|table A name, or a node as in a topology file.
---@return string name
function Scenario:add(node) end

---Let a node leave its cluster, and stop it for good.
---@param node string|integer
---@param options? { timeout?: number } As for `s:stop`.
function Scenario:remove(node, options) end

---Options of `s:deploy` and `s:rollback`.
---@class holt.RolloutOptions
---@field by? "reload"|"restart" Default "reload".
---@field nodes? string|string[] In this order. Default all.
---@field pause? number Seconds between two nodes. Default 1.
---@field timeout? number Seconds for the reload or stop of each node, and again until it is ready, instead of 120.

---Deploy a script, with the modules in its directory, to one node at a time, waiting until each is ready. A node that is down gets the
---script at its next start. The deploy stops at a node that refuses the reload, exits, or is not ready within 120 s; `err.node` names it.
---@param script string Its path.
---@param options? holt.RolloutOptions
---@return true|nil ok
---@return holt.Error? err script_error, stuck, unsupported, limit, timeout, unreachable
function Scenario:deploy(script, options) end

---Like `deploy`, with the script that each node had before its latest deploy. Nodes without a deploy are left alone.
---@param options? holt.RolloutOptions
---@return true|nil ok
---@return holt.Error? err script_error, stuck, unsupported, limit, timeout, unreachable
function Scenario:rollback(options) end

---Stop `nodes`, let that time pass, and start them again.
---@param seconds number
---@param nodes? string|string[] Default all clients.
function Scenario:away(seconds, nodes) end

---The calls of all nodes on one shared object.
---@class holt.History
---@field count integer Recorded calls so far.
local History = {}

---Check the calls so far. Returns true, or nil and the reason.
---@return true|nil ok
---@return string? why
function History:check() end

---A message that a node has published to the fake for a broker.
---@class holt.StandInMessage
---@field topic string The topic or subject.
---@field payload string
---@field node? string Its sender; a reply to `request` has none.
---@field qos? integer MQTT.
---@field retain? boolean MQTT.
---@field reply? string NATS: the subject for the reply.
---@field headers? table NATS.

---A fake of an outside server.
---@class holt.StandIn
---@field name string As it was given.
---@field count integer Requests that it has carried out.
---@field messages? holt.StandInMessage[] The messages that a broker has received, the oldest first.
local StandIn = {}

---Reset the connection at the next request: before the server acts, or after it.
---@param what "request"|"answer"
---@param pattern? string Only a request that matches: its method and path, its SQL, its words, or its topic.
function StandIn:lose(what, pattern) end

---Reset all connections, and refuse new ones.
function StandIn:stop() end

---Take connections again.
function StandIn:start() end

---Publish at a broker, as another client would.
---@param topic string
---@param payload string|number|table A table becomes JSON.
---@param options? { qos?: integer, retain?: boolean, headers?: table } `qos` defaults to 1.
---@return boolean has_subscribers
function StandIn:publish(topic, payload, options) end

---Send a NATS request, and wait for the reply.
---@param subject string
---@param payload string|number|table
---@param options? { timeout?: number, headers?: table } `timeout` defaults to 5.
---@return holt.StandInMessage|nil reply
---@return holt.Error? err no_responder, timeout
function StandIn:request(subject, payload, options) end

---Notify the PostgreSQL connections that listen.
---@param channel string
---@param payload? string
function StandIn:notify(channel, payload) end

---Commit rows into the outbox of PostgreSQL, as one transaction of an application. `f` may wait; the relay sees the rows when it returns.
---@param f fun(outbox: holt.StandInOutbox)
function StandIn:commit(f) end

---The committed rows that the outbox of PostgreSQL keeps, in the order of relaying.
---@return holt.StandInRow[]
function StandIn:outbox() end

---The SQL functions of the outbox. Their further parameters are options here, with times in seconds. Each returns the id of its row.
---@class holt.StandInOutbox
local StandInOutbox = {}

---As `holt.put` in SQL. The options of this method and the next two also take `traceparent` and `tracestate`.
---@param queue string
---@param body any
---@param options? { id?: string, key?: string, tenant?: string, priority?: integer, delay?: number, at?: number, expires?: number }
---@return string id
function StandInOutbox:put(queue, body, options) end

---As `holt.start` in SQL.
---@param workflow string
---@param id string
---@param input? any
---@param options? { key?: string, tenant?: string, priority?: integer, delay?: number, at?: number, key_seed?: string }
---@return string id
function StandInOutbox:start(workflow, id, input, options) end

---As `holt.signal` in SQL.
---@param workflow string
---@param run string
---@param name string
---@param value? any
---@param options? { id?: string, expires?: number }
---@return string id
function StandInOutbox:signal(workflow, run, name, value, options) end

---A row of the table `holt.outbox`. It also has the other arguments of its call.
---@class holt.StandInRow
---@field id string
---@field kind "put"|"start"|"signal"
---@field target string The queue or workflow.
---@field body? string JSON.
---@field number? integer The order of relaying. Absent until the relay has seen the row.
---@field dated? number The cluster's time when the row got its number.
---@field has_started? boolean It has started a run.
---@field error? string Why the row is not relayed.
