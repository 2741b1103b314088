--- holt queue: the jobs of shared queues, from the shell.
local term = require("holt.cli.lib.term")
local texts = require("holt.cli.lib.objects.queues")
local verbs = require("holt.cli.lib.objects.verbs")

local verb = {
  name = "queue",
  usage = "holt queue VERB [QUEUE] [options]",
  summary = "Inspect and manage the jobs of shared queues. Verbs: list, put, peek, retry, purge, pause, resume, counts, jobs, get, "
    .. "result, cancel, promote, options; holt queue VERB --help says more about one.",
  examples = {
    { "holt queue list --node n1", "how many jobs are ready, leased, delayed, waiting and dead, by queue" },
    { "holt queue peek mail.dead --node n1", "dead letters with what went wrong" },
    { "holt queue jobs mail --state delayed --node n1", "jobs that wait for their time or their next attempt" },
    { "holt queue cancel mail m-17 --node n1", "the job with this id is removed" },
    { "holt queue retry mail --node n1", "all dead letters of 'mail' go back into it" },
    { "holt queue pause mail --node n1", "no worker takes a job of it until holt queue resume" },
    { "holt queue options mail --rate 10 --node n1", "its workers together take at most ten jobs a second" },
    { "holt queue purge mail.dead --node n1", "everything in it is thrown away" },
  },
  flags = {},
  arguments = { min = 0, max = 1000, names = "VERB" },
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
  term.say("queue: there is no verb '%s'; a job is put with: holt queue put QUEUE BODY", word)
  return 2
end

return verb
