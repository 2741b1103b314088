--- holt keys renew: a new certificate for a node that has one.
local folder = require("holt.cli.keys.folder")
local grant = require("holt.cli.keys.grant")
local lists = require("holt.util.lists")
local transfer = require("holt.cli.lib.transfer")

return {
  name = "keys renew",
  usage = "holt keys renew NAME [options]",
  summary = "Replace NAME.keys with a new certificate and private key. The rules stay unless others are given. The old certificate stays "
    .. "valid until it expires. A running node needs no restart.",
  examples = {
    { "holt keys renew n2", "good for another year" },
    { "holt keys renew gauge --allow \"emit readings.>\" --days 30", "with other rules, for a month" },
  },
  flags = lists.joined(grant.FLAGS, { { "no-rules", help = "the node may do everything" } }),
  arguments = { min = 1, max = 1, names = "NAME" },
  run = function(values, arguments)
    local name, rules = arguments[1], grant.rules(values)
    if values.no_rules and rules ~= "" then
      transfer.fail("--no-rules does not go with --allow and --deny; give one or the other")
    end
    local authority <close> = folder.open(values)
    local before = folder.find(authority.issued, name, authority.path)
    if before.revoked then
      transfer.fail("%s was revoked; if the node is to return: %s", name, folder.command(authority.path, "issue " .. folder.quote(name)))
    elseif rules == "" and not values.no_rules then
      rules = before.rules or ""
    end
    grant.tell(authority:issue(name, rules, values.days or grant.DAYS))
    return 0
  end,
}
