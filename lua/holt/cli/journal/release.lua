--- holt journal release: let the waits time out that a journal's groups hold.
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

return verbs.new("journal release", {
  summary = "After a restore, release the workflow timeouts that the journal's consumer groups hold back. Run it when the nodes "
    .. "that write the journal are back. Exits with 1 if no group of the journal has signaled a workflow.",
  examples = {
    { "holt journal release scans --node n1", "end the hold after a restore" },
    { "holt journal release scans --forget --node n1", "stop workflows from waiting for a group that you have removed or renamed" },
  },
  flags = { { "forget", help = "do not make timeouts wait for any group of this journal, until that group's next signal" } },
  show = function(answer, _, request)
    if not answer.workflows[1] then
      term.stop(1, "nothing to release: no group of a journal '%s' has signaled a workflow", request.name)
    end
    local text = request.forget and "these workflows wait for no group of the journal, until its next signal: %s"
      or "the waits of these workflows time out as soon as the journal's groups have caught up: %s"
    term.say(text, table.concat(answer.workflows, ", "))
  end,
})
