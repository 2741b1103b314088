--- holt keys: certificates of nodes, each verb in a file of holt/cli/keys; and the keys of shared objects, see holt.cli.lib.objects.
local lists = require("holt.util.lists")
local objects = require("holt.cli.lib.objects").keys
local options = require("holt.util.options")
local term = require("holt.cli.lib.term")

local MODULES = { init = "holt.cli.keys.create", issue = "holt.cli.keys.issue", renew = "holt.cli.keys.renew",
  revoke = "holt.cli.keys.revoke", show = "holt.cli.keys.show" }
local GUESSES = { list = "show", ls = "show" } -- Other tools have these words for a verb.

local examples = {
  { "holt keys init", "create a certificate authority in the directory keys" },
  { "holt keys issue n2", "create keys/n2.keys, the only file that node n2 needs for holt run … --keys n2.keys" },
  { "holt keys show", "list the certificates and when they expire" },
}
for i, example in ipairs(objects.examples) do
  examples[#examples + 1] = { example[1], example[2], group = i == 1 and "To list the keys of shared objects on a running node:" or nil }
end

local verb = {
  name = "keys",
  usage = "holt keys init | issue NAME | renew NAME | revoke NAME | show [NAME | FILE]\n       " .. objects.usage,
  summary = "Manage TLS certificates, or list the keys of a shared object. The subcommands init, issue, renew, revoke and show manage "
    .. "certificates; see holt keys COMMAND --help. Any other word names a shared object, and the command lists a map's keys, a record's "
    .. "fields or an emitter's events. Without a name, it lists all objects. With --node, those five words are object names too.",
  examples = examples,
  flags = objects.flags,
  arguments = objects.arguments,
}

---The verb for certificates that the arguments mean; nil: they are about objects.
---@param argv string[] Without the program's name.
---@return holt.Verb|nil
function verb.find(argv)
  local module = MODULES[argv[2]]
  for i = 3, #argv do
    if argv[i] == "--node" or argv[i] == "--control" or argv[i]:find("^%-%-node=") or argv[i]:find("^%-%-control=")
      or argv[i]:find("^%-n") then
      return nil
    end
  end
  return module and require(module)
end

function verb.run(values, arguments)
  local code = objects.run(values, arguments)
  local word = code ~= 0 and not values.node and arguments[1]
  local near = word and (GUESSES[word] or options.nearest(word, lists.keys(MODULES)))
  if near then
    term.say("for certificates, did you mean: holt keys %s", near)
  end
  return code
end

return verb
