--- Looks up the address of a node in a table, however it is spelled.
-- @module holt.util.addresses
local core = require("holt.core")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")

local M = {}

local IS_LOOPBACK = lists.set({ "", "localhost", "[::1]" })
local IS_WILDCARD = lists.set({ "0.0.0.0", "[::]" })

local function is_this_machine(host)
  if host:find("^127%.") or host .. "\n" == (paths.read("/proc/sys/kernel/hostname") or ""):lower() then
    return true
  end
  local routes = paths.read("/proc/net/fib_trie") or ""
  return routes:find(" " .. host:gsub("%p", "%%%0") .. "\n%s+/32 host LOCAL") ~= nil
end

---One text for all spellings of an address: "127.0.0.1:7001", "*:7001" for all interfaces, or the absolute path of a Unix socket.
---@param address string
---@return string
function M.key(address)
  local host, port = address:lower():match("^([^/]*):0*(%d+)$")
  if IS_LOOPBACK[host] then
    return "127.0.0.1:" .. port
  elseif host then
    return (IS_WILDCARD[host] and "*" or host) .. ":" .. port
  end
  local folder, name = address:gsub("^unix:", ""):match("^(.-)([^/]*)$")
  return (core.real_path(folder .. ".") or folder) .. "/" .. name
end

---The entry for the listener that a dial of `address` reaches.
---@generic T
---@param by_key table<string, T> By `M.key` of the addresses of listeners.
---@param address string
---@return T|nil
function M.find(by_key, address)
  local key = M.key(address)
  local host, port = key:match("^([^/]*):(%d+)$")
  if by_key[key] or not host then
    return by_key[key]
  elseif host == "*" then
    return by_key["127.0.0.1:" .. port]
  elseif by_key["*:" .. port] and is_this_machine(host) then
    return by_key["*:" .. port]
  end
end

return M
