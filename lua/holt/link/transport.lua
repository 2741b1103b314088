--- Transports written in Lua: a table { listen, connect } whose streams are tables { read, write, close }.
-- Every function but `listen` may wait. The C side queues what the links want; the tasks here carry it out.
-- They go on while an exit waits for acknowledgements, and so do the tasks that the transport's functions start.
-- @module holt.link.transport
local core = require("holt.core")
local scope = require("holt.script.scope")

local M = {}

-- How long a stream that is closed may go on writing what it still has.
local LINGER = 5

---Call a function that starts tasks of the transport.
---@param f function
---@param ... any
local function start_tasks(f, ...)
  local ok, err = core.as_transport(f, ...)
  if not ok then
    error(err, 0)
  end
end

-- What went wrong as a word and a sentence.
local function words(err, otherwise)
  if type(err) == "table" and err.message then
    return err.code, tostring(err.message)
  end
  return nil, err ~= nil and tostring(err) or otherwise
end

local function raised(what, err)
  local _, message = words(err)
  return "script_error", ("%s raised: %s"):format(what, message)
end

local function problem_of_stream(stream)
  for _, name in ipairs({ "read", "write", "close" }) do
    local kind = type(stream)
    if (kind ~= "table" and kind ~= "userdata") or type(stream[name]) ~= "function" then
      return ("a stream needs the functions read, write and close; this %s has no %s"):format(kind, name)
    end
  end
  return nil
end

local function write_all(box, stream)
  for bytes in core.transport_take, box do
    local ok, err = stream:write(bytes)
    if ok == nil and err ~= nil then
      return words(err)
    end
  end
end

local function read_all(box, stream)
  local wants_more = true
  while wants_more do
    local bytes, err = stream:read()
    if type(bytes) ~= "string" then
      if bytes == nil and (err == nil or (type(err) == "table" and err.code == "end_of_stream")) then
        return core.transport_end(box)
      end
      return words(err, ("read gave a %s, not a string"):format(type(bytes)))
    end
    wants_more = core.transport_data(box, bytes)
  end
end

-- Run one direction of a stream; what goes wrong ends the connection, in words.
local function run(direction, name, box, stream)
  return core.go_quiet(function()
    local ok, code, message = pcall(direction, box, stream)
    if not ok then
      code, message = raised("the transport's " .. name, code)
    end
    if message then
      core.transport_end(box, code, message)
    end
  end)
end

-- Carry bytes between the links and the script's stream until the links let go.
local function attach(box, stream)
  local writer = run(write_all, "write", box, stream)
  local reader = run(read_all, "read", box, stream)
  core.go(function()
    local is_abort = core.transport_closed(box)
    if not is_abort then
      writer:join(LINGER)
    end
    writer:cancel()
    local ok, err = pcall(stream.close, stream)
    reader:cancel()
    if not ok then
      error(err, 0)
    end
  end)
end

local function accept(listener, stream)
  local problem = problem_of_stream(stream)
  if problem then
    error("on_stream: " .. problem, 3)
  end
  local peer = type(stream) == "table" and stream.peer or nil
  if type(peer) == "function" then -- A connection of holt.net has a method of this name.
    peer = peer(stream)
  end
  local box = core.transport_accept(listener, peer)
  if box then
    start_tasks(attach, box, stream)
  else
    core.go(stream.close, stream)
  end
end

-- What the transport opens belongs to the process: the node outlives the run that made it.
local function listen(impl, listener, address)
  local ok, handle, err = core.as_transport(scope.within, nil, impl.listen, address, function(stream)
    accept(listener, stream)
  end)
  if not ok then
    return nil, raised("the transport's listen", handle)
  elseif not handle then
    return nil, words(err, "the transport's listen gave nothing")
  elseif type(handle) ~= "table" or type(handle.close) ~= "function" then
    return nil, nil, "the transport's listen must give a table with a function close"
  end
  core.go(function()
    core.transport_closed(listener)
    handle:close()
  end)
  return type(handle.address) == "string" and handle.address or address
end

local function dial(impl, box, address)
  local ok, stream, err = pcall(impl.connect, address)
  if not ok then
    return core.transport_dial_failed(box, raised("the transport's connect", stream))
  elseif not stream then
    return core.transport_dial_failed(box, words(err, "the transport's connect gave nothing"))
  end
  local problem = problem_of_stream(stream)
  if problem then
    return core.transport_dial_failed(box, nil, problem)
  end
  local taken = core.transport_dialled(box)
  if taken then
    attach(taken, stream)
  else
    stream:close()
  end
end

---What is wrong with a table given as `transport`, or nil.
---@param impl table
---@return string|nil
function M.problem(impl)
  for _, name in ipairs({ "listen", "connect" }) do
    if type(impl[name]) ~= "function" then
      return ("option 'transport' needs the functions listen and connect; it has no %s"):format(name)
    end
  end
  return nil
end

-- For core.transport_new: a task for each dial, which is canceled when the dial is answered or given up.
local function dialler(answer)
  local function begin(box, address)
    local dialling = core.go(answer, box, address)
    core.go(function()
      core.transport_closed(box)
      dialling:cancel()
    end)
  end
  return function(box, address)
    start_tasks(begin, box, address)
  end
end

---The runtime's side of a transport; for core.node_new.
---@param impl holt.Transport
---@return userdata
function M.new(impl)
  local function answer(box, address)
    dial(impl, box, address)
  end
  return core.transport_new(dialler(answer), function(listener, address)
    return listen(impl, listener, address)
  end)
end

---The same for the transport that dials URLs.
---@param dial_url fun(box: userdata, address: string): holt.Error|nil It answers the dial, or returns why it cannot.
---@return userdata
function M.for_urls(dial_url)
  return core.transport_new(dialler(function(box, address)
    local ok, err = pcall(dial_url, box, address)
    if not ok then
      core.transport_dial_failed(box, raised("the dial", err))
    elseif err then
      core.transport_dial_failed(box, words(err))
    end
  end))
end

return M
