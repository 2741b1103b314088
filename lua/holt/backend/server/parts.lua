--- The module that answers each question of a client, loaded on first use. Higher layers register their questions here.
-- @module holt.backend.server.parts
local M = {}

local modules = {
  copies = "holt.backend.server.copies",
  graph = "holt.backend.server.graph",
  locks = "holt.backend.server.locks",
  producers = "holt.backend.server.producers",
  reads = "holt.backend.server.reads",
  subjects = "holt.backend.server.subjects",
  turns = "holt.backend.server.turns",
  views = "holt.backend.server.views",
  watches = "holt.backend.server.watches",
}

---@param name string A whole part, such as "queues", or one question of a part, such as "producers.start".
---@param module string
function M.register(name, module)
  assert(not modules[name], "internal error: a module is already registered for this request name")
  modules[name] = module
end

---@param part string|nil Nil if the question is malformed.
---@param question string
---@return { now?: table<string, function>, later?: table<string, function> }|nil
function M.of(part, question)
  local module = part and (modules[question] or modules[part])
  return module and require(module)
end

return M
