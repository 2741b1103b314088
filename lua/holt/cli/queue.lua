--- holt queue: the jobs of shared queues, from the shell.
local term = require("holt.cli.lib.term")
local texts = require("holt.cli.lib.objects.queues")
local verbs = require("holt.cli.lib.objects.verbs")

local verb = {
  name = "queue",
  usage = "holt queue COMMAND [QUEUE] [options]",
  summary = "Inspect and manage job queues.",
  examples = {
    { "holt queue list --node n1", "count the ready, leased, delayed, waiting and dead jobs in each queue" },
    { "holt queue peek mail.dead --node n1", "show the dead letters and their errors" },
    { "holt queue jobs mail --state delayed --node n1", "list the jobs that are scheduled for later or waiting for a retry" },
    { "holt queue cancel mail m-17 --node n1", "cancel the job with this id" },
    { "holt queue retry mail --node n1", "move all dead letters of the queue mail back into it" },
    { "holt queue pause mail --node n1", "stop workers from taking jobs until holt queue resume" },
    { "holt queue options mail --rate 10 --node n1", "limit all workers together to ten jobs per second" },
    { "holt queue purge mail.dead --node n1", "delete all dead letters of the queue mail" },
  },
  flags = {},
  arguments = { min = 0, max = 1000, names = "COMMAND" },
  verbs = { "list", "put", "peek", "retry", "purge", "pause", "resume", "counts", "jobs", "get", "result", "cancel", "promote",
    "options" },
}

for _, operation in ipairs(require("holt.api").list) do
  local word = (operation.verb or ""):match("^queue (%l+)")
  verb.verbs[#verb.verbs + 1] = word and not texts[word] and word or nil
end

---@param word string
---@return holt.Verb
function verb.inner(word)
  return verbs.new("queue " .. word, texts[word])
end

function verb.run(_, arguments)
  local word = arguments[1]
  if word ~= "push" and word ~= "add" then
    return verbs.refuse("queue", word, verb.verbs)
  end
  term.say("queue: there is no command '%s'; enqueue a job with: holt queue put QUEUE BODY", word)
  return 2
end

return verb
