--- holt keys issue: certificate and private key for a node, in one file.
local core = require("holt.core")
local folder = require("holt.cli.keys.folder")
local grant = require("holt.cli.keys.grant")
local index = require("holt.cli.keys.index")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

return {
  name = "keys issue",
  usage = "holt keys issue NAME [options]\n       holt keys issue --topology FILE [--dir DIR] [--days N]",
  summary = "Issue a certificate for a node. The command writes NAME.keys, the only file that a node with that name needs. If the node's "
    .. "previous certificate was revoked or has expired, its permission rules carry over unless you give --allow or --no-rules.",
  examples = {
    { "holt keys issue n2", "create keys/n2.keys, valid for a year" },
    { "holt keys issue gauge --allow \"emit readings.>\"", "issue a certificate that only permits publishing readings" },
    { "holt keys issue --topology topology.lua", "create the CA and the keys that the nodes of this file still lack" },
    { "scp $(holt keys issue n3) n3.example.org:", "copy the new file to its node; the command prints the file's path" },
  },
  flags = lists.joined(grant.FLAGS, {
    { "topology", value = "FILE", help = "issue the missing keys of all nodes of this topology file, and create the CA if there is none" },
  }),
  arguments = { min = 0, max = 1, names = "NAME" },
  run = function(values, arguments)
    if values.topology then
      return require("holt.cli.keys.topology")(values, arguments)
    elseif not arguments[1] then
      term.stop(2, "keys issue: NAME is missing; give the name of a node, or --topology FILE")
    end
    local name, rules = arguments[1], grant.rules(values)
    local authority <close> = folder.open(values)
    local before = index.newest(authority.issued, name)
    if before and index.is_good(before, core.wall()) then
      transfer.fail("%s has a certificate, good until %s; %s makes a new one", name, index.date(before.expires):sub(1, 10),
        folder.command(authority.path, "renew " .. folder.quote(name)))
    end
    grant.issue(authority, name, rules, values)
    return 0
  end,
}
