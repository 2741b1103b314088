---@meta holt.topology
-- luacheck: ignore 241
-- Topology files, and the functions that make their shapes. See docs/run/topology.md.

---What a topology file returns. Its paths are relative to the file.
---@class holt.TopologyFile
---@field nodes (string|holt.TopologyNode)[] Names, nodes, or what a shape function returns.
---@field script? string The script of each node without its own.
---@field base_port? integer The first node listens at this port, the next one port higher, and so on. Needed unless each node has `listen`.
---@field host? string Where the nodes listen. Other machines reach them only with `insecure` or `keys` in `options`. Default "127.0.0.1".
---A directory for keys. Each node gets `NAME.keys` from there; `holt up` issues a file that is missing, or whose `allow` or `deny` has
---changed.
---@field authority? string
---@field args? string[] Arguments of the scripts.
---@field env? table<string, string> Environment variables, added to the environment of `holt up`.
---@field options? holt.NodeOptions Options of `holt.node`. In `data` and `keys`, `{name}` stands for the name of the node.
---@field restart? "always"|"on-failure"|"never" Whether `holt up` restarts a node that has ended. Default "never".

---A node of a topology file.
---@class holt.TopologyNode
---@field name string Unique, and without spaces.
---The nodes that it connects to: names from this file, or addresses. A shape adds to them.
---By default a client connects to all nodes that are not clients.
---`holt up` starts a client once those nodes listen, and spreads the clients over the members.
---@field connect? string[]
---@field client? boolean Make the node a client, whatever its script says. A client takes no port, and no place in a shape.
---@field allow? string[] With `authority`: the node's only permissions, such as "read prices". `{name}` stands for its name.
---@field deny? string[] With `authority`: what it may not do. A nil in this list is skipped.
---@field count? integer Make up to 1000 such nodes: the name `w` gives `w1`, `w2`, …
---@field listen? string|string[]|false `false`: the node does not listen. Default: `host`, and the port that `base_port` gives it.
---@field script? string Default: the file's.
---@field args? string[] Default: the file's.
---@field env? table<string, string> Merged over the file's.
---@field options? holt.NodeOptions Merged over the file's. A `cluster` with `members`, `join` or `client` replaces the file's instead.
---@field restart? "always"|"on-failure"|"never" Default: the file's.

---What `require "holt.topology"` returns: functions that say which node connects to which.
---@class holt.Shapes
local shape = {}

---Each node connects to the next.
---@param names (string|holt.TopologyNode)[]
---@return holt.TopologyNode[]
function shape.chain(names) end

---Each node connects to the next, and the last to the first.
---@param names (string|holt.TopologyNode)[]
---@return holt.TopologyNode[]
function shape.ring(names) end

---All others connect to the first.
---@param names (string|holt.TopologyNode)[]
---@return holt.TopologyNode[]
function shape.star(names) end

---Every two nodes have a link.
---@param names (string|holt.TopologyNode)[]
---@return holt.TopologyNode[]
function shape.mesh(names) end

---The first node is the root; each other node connects to its parent.
---@param names (string|holt.TopologyNode)[]
---@param options? { branches?: integer } Each node has `branches` (default 2) children.
---@return holt.TopologyNode[]
function shape.tree(names, options) end

return shape
