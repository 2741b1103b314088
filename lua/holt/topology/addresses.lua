--- The addresses of a plan's nodes: which spellings mean the same one, and which of them cannot share a machine.
-- @module holt.topology.addresses
local lists = require("holt.util.lists")
local rows = require("holt.topology.rows")
local spellings = require("holt.util.addresses")

local M = {}

---One spelling for all that reach the same port of this machine, or the same path.
---@param address string
---@return string
function M.canonical(address)
  return (spellings.key(address):gsub("^%*:", "127.0.0.1:"))
end

---An option with addresses as the node gets it: a variable of its `env` wins over the file.
---@param node holt.PlannedNode
---@param option "listen"|"connect"|"advertise"
---@return string[]
function M.of(node, option)
  local variable = node.env["HOLT_" .. option:upper()]
  if variable and variable ~= "" then
    return lists.matches(tostring(variable), "[^,%s]+")
  end
  return node[option] or rows.listed(node.options[option])
end

---Each address at which the file says that a node can be reached.
---@param node holt.PlannedNode
---@return string[]
function M.all(node)
  return lists.joined(node.listen, M.of(node, "listen"), M.of(node, "advertise"))
end

---The names of the nodes, by the canonical spelling of each of their addresses.
---@param nodes holt.PlannedNode[]
---@return table<string, string>
function M.owners(nodes)
  local names = {}
  for _, node in ipairs(nodes) do
    for _, address in ipairs(M.all(node)) do
      local spelling = M.canonical(address)
      names[spelling] = names[spelling] or node.name
    end
  end
  return names
end

-- Host and port; nothing for a port that the system chooses, and for a path.
local function split(address)
  local host, port = address:match("^([^/]*):(%d+)$")
  if port and tonumber(port) ~= 0 then
    return host == "" and "127.0.0.1" or host, tonumber(port)
  end
end

-- Whether one means all addresses of IPv4, and the other is one of them.
local function covers(one, other)
  return one == "0.0.0.0" and not other:find("[", 1, true)
end

---What the file says about where a node listens with TCP: its environment wins over that.
---@param node holt.PlannedNode
---@return string[]
function M.tcp(node)
  local kind = node.options.transport or "tcp"
  local is_tcp = kind == "tcp" or kind == "tls"
  if is_tcp and not node.env.HOLT_LISTEN then
    return node.listen
  end
  return {}
end

---Two nodes that cannot both listen on one machine: what to tell, or nil. A file whose nodes run on several machines may have them.
---@param nodes holt.PlannedNode[] Those that are to run here.
---@return string|nil
function M.clash(nodes)
  local taken = {} -- by port
  for _, node in ipairs(nodes) do
    for _, address in ipairs(M.tcp(node)) do
      local host, port = split(address)
      for _, other in ipairs(port and taken[port] or {}) do
        local is_same_host = other.host == host or covers(other.host, host) or covers(host, other.host)
        if is_same_host and other.node ~= node then
          return ("the nodes '%s' and '%s' both listen at port %d; give one of them another `listen`"):format(other.node.name, node.name,
            port)
        end
      end
      if port then
        taken[port] = taken[port] or {}
        table.insert(taken[port], { node = node, host = host })
      end
    end
  end
end

return M
