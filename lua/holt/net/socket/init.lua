--- `holt.net.socket`: the interface of LuaSocket 3, on `holt.net`. A call that waits parks only its task.
-- All of it is Lua, so a task may wait inside `protect`.
-- @module holt.net.socket
local common = require("holt.net.socket.common")
local core = require("holt.core")
local defer = require("holt.util.defer")
local options = require("holt.util.options")
local tcp = require("holt.net.socket.tcp")

---@type table<string, any>
local M = { _VERSION = "LuaSocket 3.0.0", _SETSIZE = 1024, _SOCKETINVALID = -1, _DATAGRAMSIZE = 8192, BLOCKSIZE = 2048, dns = {} }

---Make `require "socket"` return this module. Call it before a library that uses LuaSocket is loaded.
---@param given? { insecure?: boolean }
---@return table socket
function M.install(given)
  local insecure = options.check("holt.net.socket.install", given, { insecure = { "boolean" } }).insecure
  common.is_insecure = insecure == nil and common.is_insecure or insecure == true
  package.loaded.socket, package.loaded["socket.core"] = M, M
  return M
end

--- Sockets -------------------------------------------------------------------------------------------------------------

---@param object table
---@param ok any
---@param problem? string
---@return table|nil
---@return string?
local function opened(object, ok, problem)
  if not ok then
    object:close()
    return nil, problem
  end
  return object
end

for name, family in pairs({ tcp = "inet4", tcp4 = "inet4", tcp6 = "inet6" }) do
  M[name] = function()
    return tcp.new(family)
  end
end
for name, family in pairs({ udp = "inet4", udp4 = "inet4", udp6 = "inet6" }) do
  M[name] = function()
    return require("holt.net.socket.udp").new(family)
  end
end
for name, family in pairs({ connect = "inet4", connect4 = "inet4", connect6 = "inet6" }) do
  M[name] = function(host, port, own_host)
    if own_host then
      return nil, "holt cannot connect from a bound address"
    end
    local client = tcp.new(family)
    return opened(client, client:connect(host, port))
  end
end

---@param host string
---@param port integer|string
---@return table|nil
---@return string?
function M.bind(host, port)
  local server = tcp.new()
  local ok, problem = server:bind(host, port)
  return opened(server, ok and server:listen(), problem)
end

-- Calls `visit` for each open socket. As in LuaSocket, an object with the `getfd` of a socket stands for it.
---@param lists table[] Of readers and of writers.
---@param visit fun(socket: table, is_writing: boolean, given: table)
local function each_socket(lists, visit)
  for i, list in ipairs(lists) do
    for _, given in ipairs(list) do
      local socket = given.getfd and common.by_number[given:getfd()]
      if socket then
        visit(socket, i == 2, given)
      end
    end
  end
end

---@param lists table[]
---@return table readable
---@return table writable
local function ready_of(lists)
  local readable, writable = {}, {}
  each_socket(lists, function(socket, is_writing, given)
    local ready = is_writing and writable or readable
    if socket:is_ready(is_writing) or not is_writing and given.dirty and given:dirty() then
      ready[#ready + 1], ready[given] = given, #ready + 1
    end
  end)
  return readable, writable
end

---@param readers? table[]
---@param writers? table[]
---@param timeout? number
---@return table readable
---@return table writable
---@return "timeout"?
function M.select(readers, writers, timeout)
  local lists, gate = { readers or {}, writers or {} }, core.gate()
  do
    local watchers = {}
    local _ <close> = defer(function()
      for _, task in ipairs(watchers) do
        task:cancel()
      end
    end)
    each_socket(lists, function(socket, is_writing)
      watchers[#watchers + 1] = core.go(function()
        if not socket:is_ready(is_writing) then
          socket:await(is_writing)
        end
        if socket:is_ready(is_writing) then
          gate:open()
        end
      end)
    end)
    core.sleep(0) -- in which each takes what is there, so that a busy socket hides no other
    gate:wait(timeout and timeout >= 0 and timeout or nil)
  end
  core.sleep(0) -- in which the watchers end
  local readable, writable = ready_of(lists)
  return readable, writable, not (readable[1] or writable[1]) and "timeout" or nil
end

--- Time and names ------------------------------------------------------------------------------------------------------

---@return number
function M.gettime()
  return core.wall()
end

---@param seconds number
function M.sleep(seconds)
  core.sleep(math.max(0, seconds))
end

---@param host string
---@return { family: string, addr: string }[]|nil
---@return string?
function M.dns.getaddrinfo(host)
  local ips, err = core.resolve(host)
  if not ips then
    return nil, common.word(err)
  end
  local list = {}
  for i, ip in ipairs(ips) do
    list[i] = { family = ip:find(":", 1, true) and "inet6" or "inet", addr = ip }
  end
  return list
end

---@param host string
---@return string|nil ip The first of IPv4.
---@return table|string|nil resolved
function M.dns.toip(host)
  local list, problem = M.dns.getaddrinfo(host)
  local ips = {}
  for _, found in ipairs(list or {}) do
    ips[#ips + 1] = found.family == "inet" and found.addr or nil
  end
  return ips[1], ips[1] and { name = host, alias = {}, ip = ips } or problem or "host not found"
end

---@return string
function M.dns.gethostname()
  local file <close> = not core.is_simulated and io.open("/proc/sys/kernel/hostname") or nil
  return file and file:read("l") or "localhost"
end

---@return nil
---@return string
function M.dns.tohostname()
  return nil, "holt does not look up the names of addresses"
end

M.dns.getnameinfo = M.dns.tohostname

--- Exceptions ----------------------------------------------------------------------------------------------------------

-- What `try` raises: its message is at [1].
local Failure = {
  __tostring = function(failure)
    return tostring(failure[1])
  end,
}

---@param finalize? function
---@return function try
function M.newtry(finalize)
  return function(ok, ...)
    if ok then
      return ok, ...
    elseif finalize then
      finalize()
    end
    error(setmetatable({ (...) }, Failure), 0)
  end
end

M.try = M.newtry()

---@param ok boolean
---@param ... any
---@return any ...
local function unwrap(ok, ...)
  if ok then
    return ...
  elseif getmetatable((...)) == Failure then
    return nil, (...)[1]
  end
  error((...), 0)
end

---@param f function
---@return function
function M.protect(f)
  return function(...)
    return unwrap(pcall(f, ...))
  end
end

---@param count integer
---@param ... any
---@return any ...
function M.skip(count, ...)
  return select(count + 1, ...)
end

--- Sinks and sources of LTN12 ------------------------------------------------------------------------------------------

---@param makers table<string, function>
---@return function
function M.choose(makers)
  return function(name, first, second)
    if type(name) ~= "string" then
      name, first, second = "default", name, first
    end
    return (makers[name] or error(("unknown key (%s)"):format(name), 2))(first, second)
  end
end

---@param socket table
---@param step function
---@return table callable `select` takes it, too.
local function stage(socket, step)
  return setmetatable({ getfd = function() return socket:getfd() end, dirty = function() return socket:dirty() end }, { __call = step })
end

M.sinkt, M.sourcet = {}, {}

for name, closes in pairs({ ["close-when-done"] = true, ["keep-open"] = false, default = false }) do
  M.sinkt[name] = function(socket)
    return stage(socket, function(_, chunk)
      if chunk then
        return socket:send(chunk)
      end
      return closes and socket:close() or 1
    end)
  end
end

M.sourcet["by-length"] = function(socket, length)
  return stage(socket, function()
    if length <= 0 then
      return nil
    end
    local chunk, problem = socket:receive(math.min(M.BLOCKSIZE, length))
    length = length - #(chunk or "")
    return chunk, problem
  end)
end

M.sourcet["until-closed"] = function(socket)
  local is_done = false
  return stage(socket, function()
    if is_done then
      return nil
    end
    local chunk, problem, partial = socket:receive(M.BLOCKSIZE)
    if problem ~= "closed" then
      return chunk, problem
    end
    is_done = true
    socket:close()
    return partial
  end)
end

M.sourcet.default = M.sourcet["until-closed"]
M.sink, M.source = M.choose(M.sinkt), M.choose(M.sourcet)

return M
