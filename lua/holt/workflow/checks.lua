--- Arguments that the calls of workflows and of their runs share. A wrong one raises at the script's line.
-- @module holt.workflow.checks
local arguments = require("holt.util.arguments")
local fields = require("holt.jobs.fields")
local options = require("holt.util.options")
local puts = require("holt.jobs.put")
local slips = require("holt.jobs.slips")
local tables = require("holt.util.tables")

local M = {}

local NAME_MAX = 200
local JOB = fields.by_name(fields.JOB)
local PUT_RULES = { delay = JOB.delay, at = JOB.at, priority = JOB.priority, key = JOB.key, tenant = JOB.tenant }
local TXN_START_RULES = tables.merged(PUT_RULES, { key_seed = { "string" }, entry = { "table" } })
local START_RULES = tables.merged(PUT_RULES, { key_seed = { "string" }, timeout = { "seconds" } })

M.PUT_RULES, M.NEW_ID_MAX = PUT_RULES, 255

---@param what string The function, for the message.
---@param words string What the text is.
---@param text any
---@param most? integer Bytes.
---@return string text
function M.name(what, words, text, most)
  most = most or NAME_MAX
  if type(text) ~= "string" or text == "" or #text > most or text:find("\0", 1, true) then
    local given = type(text) ~= "string" and type(text) or ("one of %d bytes"):format(#text)
    arguments.refuse(what, "%s is a string of 1 to %d bytes without a zero byte, got %s", words, most, given)
  end
  return text
end

---@param what string
---@param handle any
---@param kind "workflow"|"queue"
---@param node holt.Node
function M.handle(what, handle, kind, node)
  if type(handle) ~= "table" or handle.kind ~= kind then
    arguments.refuse(what, "expected an object created by node:%s, got %s", kind, type(handle) == "table" and handle.kind or type(handle))
  elseif handle.node ~= node then
    arguments.refuse(what, "%s '%s' is a handle of node '%s', not of '%s'", kind, handle.name, handle.node.name, node.name)
  end
end

---@param what string
---@param opts any
---@param has_timeout boolean The call is a write of its own.
---@return holt.StartOptions
function M.start_options(what, opts, has_timeout)
  opts = options.check(what, opts, has_timeout and START_RULES or TXN_START_RULES)
  puts.check_start_time(what, opts)
  slips.check(what, opts)
  if opts.key_seed == "" then
    arguments.refuse(what, "option 'key_seed' is empty; give a text that tells this run from all others, such as an invoice number")
  end
  return opts
end

return M
