--- holt queue promote: ends the delay of one job.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue promote",
  usage = "holt queue promote QUEUE ID [options]",
  summary = "Make a delayed job ready now. It stays behind earlier jobs of its key. Exit code 1 when there is none, or it has no delay.",
  examples = {
    { "holt queue promote mail m-17 --node n1", "try it again now, without the rest of its back-off" },
  },
  flags = asking.remote_flags({ "json", help = "print the job as it was before" }),
  arguments = { min = 2, max = 2, names = "QUEUE ID" },
}

---@param values table
---@param arguments string[]
---@return integer? exit_code
function verb.run(values, arguments)
  local job, code = common.ask_job(values, "queue_promote", arguments, true)
  if job and values.json then
    term.print(assert(json.encode(job)))
  end
  if job and job.behind then
    term.say("job '%s' still waits behind job '%s' of key '%s'", common.text(job.id), common.text(job.behind), common.text(job.key))
  end
  return job and 0 or code
end

return verb
