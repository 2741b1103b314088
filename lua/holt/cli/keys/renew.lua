--- holt keys renew: a new certificate for a node that has one.
local folder = require("holt.cli.keys.folder")
local grant = require("holt.cli.keys.grant")
local transfer = require("holt.cli.lib.transfer")

return {
  name = "keys renew",
  usage = "holt keys renew NAME [options]",
  summary = "Renew a node's certificate. The command replaces NAME.keys with a new certificate and private key. The permission rules carry "
    .. "over unless you give --allow or --no-rules, and the hosts unless you give --host. The old certificate stays valid until it "
    .. "expires. A running node does not need a restart.",
  examples = {
    { "holt keys renew n2", "renew the certificate for another year" },
    { "holt keys renew gauge --allow \"emit readings.>\" --days 30", "renew it for 30 days, with different permissions" },
    { "holt keys renew gauge --deny \"emit readings.test\"", "keep its rules, and add a deny rule" },
  },
  flags = grant.FLAGS,
  arguments = { min = 1, max = 1, names = "NAME" },
  run = function(values, arguments)
    local name, rules = arguments[1], grant.rules(values)
    local authority <close> = folder.open(values)
    local before = folder.find(authority.issued, name, authority.path)
    if before.revoked then
      transfer.fail("%s was revoked; to let the node connect again, run: %s",
        name, folder.command(authority.path, "issue " .. folder.quote(name)))
    end
    grant.issue(authority, name, rules, values)
    return 0
  end,
}
