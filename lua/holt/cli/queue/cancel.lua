--- holt queue cancel: removes one job.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue cancel",
  usage = "holt queue cancel QUEUE ID [options]",
  summary = "Remove one job, in any state, and forget its id. A worker that has it cannot acknowledge it. Exit code 1 when there is none.",
  examples = {
    { "holt queue cancel mail m-17 --node n1", "it does not run; the next job of its key may" },
  },
  flags = asking.remote_flags({ "json", help = "print the job as it was before" }),
  arguments = { min = 2, max = 2, names = "QUEUE ID" },
}

---@param values table
---@param arguments string[]
---@return integer? exit_code
function verb.run(values, arguments)
  local job, code = common.ask_job(values, "queue_cancel", arguments, true)
  if job and values.json then
    term.print(assert(json.encode(job)))
  end
  return job and 0 or code
end

return verb
