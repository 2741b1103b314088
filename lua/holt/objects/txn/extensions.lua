--- What higher layers add to the `t` of a transaction. They register by the name of a module, which is loaded on first use.
-- @module holt.objects.txn.extensions
local M = {}

---The class of `t`, to which methods.lua adds the methods of this layer.
---@type table<string, any>
M.class = {}

local acknowledgers = {} ---@type { field: string|integer, module: string }[]

---The first call of one of these methods replaces it by that of the module.
---@param module string It has the table `methods`.
---@param names string[]
function M.register(module, names)
  for _, name in ipairs(names) do
    assert(not M.class[name], "internal error: the method is registered already")
    M.class[name] = function(...)
      local method = require(module).methods[name]
      M.class[name] = method
      return method(...)
    end
  end
end

---Let `t:ack` take another kind of message, which is a table with this field.
---@param field string|integer
---@param module string It has the function `acknowledge(t, message, opts)`.
function M.register_ack(field, module)
  acknowledgers[#acknowledgers + 1] = { field = field, module = module }
end

local puts_module ---@type string
local puts ---@type table|nil

---@param module string It has the function `conclude(t, body)`.
function M.register_puts(module)
  puts_module = module
end

---Finish the puts of a body that has returned, while `t` is still open. This may abort the transaction.
---@param t holt.TxnRun
---@param body function
---@return string|nil misuse The error to raise.
function M.conclude_puts(t, body)
  puts = puts or require(puts_module)
  return puts.conclude(t, body)
end

local tracer_module ---@type string
local tracer ---@type table|nil

---@param module string It has the function `begin_commit(draft)`, which may return a list of spans.
function M.register_tracer(module)
  tracer_module = module
end

---Begin the spans of a draft that is about to be sent. Call it only while tracing is on.
---@param draft holt.Draft
---@return holt.InnerSpan[]|nil
function M.begin_spans(draft)
  tracer = tracer or require(tracer_module)
  return tracer.begin_commit(draft)
end

---@param message any
---@return (fun(t: holt.TxnRun, message: any, opts: any))|nil acknowledge
function M.acknowledger_of(message)
  if type(message) ~= "table" then
    return nil
  end
  for _, known in ipairs(acknowledgers) do
    if rawget(message, known.field) then
      return require(known.module).acknowledge
    end
  end
  return nil
end

return M
