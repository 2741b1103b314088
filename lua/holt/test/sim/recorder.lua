--- Within a node: reports the calls on the shared objects of `s:history`, and their answers.
-- @module holt.test.sim.recorder
local core = require("holt.core")

local KEYED = "get set insert update_if remove remove_if"
local KINDS = {
  map = { KEYED, "set_all insert_all remove_all clear import touch" },
  record = { KEYED, "set_all insert_all update_all_if clear import" },
  queue = { "push pop", "put reserve work clear import purge" },
}
local OPTIONS_AT = { get = 2, set = 3, insert = 3, update_if = 4 }

---@param histories table<string, { reads: string }> By the name of the object.
---@param tell fun(kind: string, ...: any)
return function(histories, tell)
  local names, count = setmetatable({}, { __mode = "k" }), 0

  local function answered(name, id, ...)
    tell("answered", name, id, core.now(), ...)
    return ...
  end

  local function record(handle, name, method)
    local own = handle[method]
    handle[method] = own and function(self, ...)
      local options = OPTIONS_AT[method] and select(OPTIONS_AT[method], ...)
      options = type(options) == "table" and options or {}
      if method == "get" and not options.linearizable and histories[name].reads ~= "all" then
        return own(self, ...)
      elseif options.ttl then
        tell("unrecordable", name, "ttl")
      end
      count = count + 1
      local id = count
      tell("called", name, id, core.now(), method, ...)
      return answered(name, id, own(self, ...))
    end
  end

  local function refuse(handle, name, method)
    local own = handle[method]
    handle[method] = own and function(...)
      tell("unrecordable", name, method)
      return own(...)
    end
  end

  local function watch(handle, kind, name, given)
    if not (handle and histories[name]) or names[handle] then
      return handle
    end
    names[handle] = name
    tell("opened", name, core.now(), given and given.initial)
    if given and given.ttl then
      tell("unrecordable", name, "ttl")
    end
    for i, wrap in ipairs { record, refuse } do
      for method in KINDS[kind][i]:gmatch("%S+") do
        wrap(handle, name, method)
      end
    end
    return handle
  end

  local function watch_txn(t)
    return setmetatable({}, { __index = function(_, method)
      return function(_, handle, ...)
        if names[handle] and method ~= "get" then
          tell("unrecordable", names[handle], "txn")
        end
        return t[method](t, handle, ...)
      end
    end })
  end

  local nodes = require("holt.node")
  local on_new = nodes.on_new
  function nodes.on_new(node)
    local class = getmetatable(node)
    for kind in pairs(KINDS) do
      node[kind] = function(self, name, given) return watch(class[kind](self, name, given), kind, name, given) end
    end
    function node:txn(f, ...)
      return class.txn(self, function(t) return f(watch_txn(t)) end, ...)
    end
    on_new(node)
  end
end
