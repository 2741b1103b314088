--- What operators do to outboxes. There are no routes, because holt's own names are closed to tokens.
-- @module holt.api.operations.outboxes
local schema = require("holt.api.schema")

local OUTBOX = schema.text("The option `name` of `node:outbox`. Default: main.")

---@param call holt.api.Call
---@return table states The module, which only these operations load.
local function reach(call)
  local states = require("holt.outbox.state")
  call:reach("outbox", states.MAP)
  return states
end

---@type table<string, table>
return {
  outbox_list = {
    method = "outboxes", verb = "outbox list", rights = { outbox = "read" },
    audit = "never",
    summary = "List the outboxes, each with `relay` (the node that reads its rows), `position`, `problem`, counts of rows set aside, "
      .. "and `feeds` (its workflows).",
    request = schema.object({}),
    answer = schema.list("In the order of their names.", schema.object({
      name = schema.text(""), relay = schema.text("Absent if no node relays it."), position = schema.integer("The last row that was read."),
      problem = schema.text("Why the relay does not go on."), waiting = schema.integer(""), failed = schema.integer(""),
      blocked = schema.integer(""), feeds = schema.list("The workflows that it feeds.", schema.text("")),
      held = schema.list("Those of them that are held.", schema.text("")),
    }, "name", "position", "waiting", "failed", "blocked", "feeds", "held")),
    run = function(call)
      return reach(call).list(call:cluster())
    end,
  },
  outbox_release = {
    method = "outbox_release", verb = "outbox release [OUTBOX]", rights = { outbox = "write" }, errors = { "not_found" },
    audit = "always",
    summary = "Let the overdue waits of an outbox's workflows time out, although its relay has not caught up. With `forget`, timeouts "
      .. "ignore the outbox until its next row for them.",
    request = schema.object({ outbox = OUTBOX, forget = schema.boolean("Do not hold them again, until a row is relayed to them.") }),
    answer = schema.object({ workflows = schema.list("", schema.text("")) }, "workflows"),
    run = function(call, request)
      local workflows = reach(call).release(call:cluster(), request.outbox or "main", request.forget)
      call.has_changed_nothing = not (workflows[1] or request.forget)
      return { workflows = workflows }
    end,
  },
  outbox_resume = {
    method = "outbox_resume", verb = "outbox resume [OUTBOX]", rights = { outbox = "write" }, errors = { "not_found" },
    audit = "always",
    summary = "Resume an outbox that stopped because its database lacks rows, or has rows that a former cluster relayed. `again` relays "
      .. "those rows again.",
    request = schema.object({ outbox = OUTBOX, again = schema.boolean("In a new cluster: relay the rows of the former one again.") }),
    answer = schema.object({
      was_stopped = schema.boolean(""),
      given_up = schema.integer("In a new cluster, without `again`: the waiting, failed and blocked rows of the former one."),
    }, "was_stopped"),
    run = function(call, request)
      local was_stopped, given_up = reach(call).resume(call:cluster(), request.outbox or "main", request.again)
      call.has_changed_nothing = not was_stopped
      return { was_stopped = was_stopped, given_up = given_up }
    end,
  },
}
