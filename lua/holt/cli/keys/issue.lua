--- holt keys issue: certificate and private key for a node, in one file.
local core = require("holt.core")
local folder = require("holt.cli.keys.folder")
local grant = require("holt.cli.keys.grant")
local index = require("holt.cli.keys.index")
local transfer = require("holt.cli.lib.transfer")

return {
  name = "keys issue",
  usage = "holt keys issue NAME [options]",
  summary = "Make NAME.keys, the one file that a node of that name needs. After a revoked or expired certificate, the rules stay unless "
    .. "others are given.",
  examples = {
    { "holt keys issue n2", "keys/n2.keys, good for a year" },
    { "holt keys issue gauge --allow \"emit readings.>\"", "a node that may emit readings, and nothing else" },
    { "scp $(holt keys issue n3) n3.example.org:", "standard output is the path of the file" },
  },
  flags = grant.FLAGS,
  arguments = { min = 1, max = 1, names = "NAME" },
  run = function(values, arguments)
    local name, rules = arguments[1], grant.rules(values)
    local authority <close> = folder.open(values)
    local before = index.newest(authority.issued, name)
    if before and index.is_good(before, core.wall()) then
      transfer.fail("%s has a certificate, good until %s; %s makes a new one", name, index.date(before.expires):sub(1, 10),
        folder.command(authority.path, "renew " .. folder.quote(name)))
    end
    grant.tell(authority:issue(name, grant.inherit(rules, before), values.days or grant.DAYS))
    return 0
  end,
}
