--- holt keys init: a certificate authority for a cluster.
local folder = require("holt.cli.keys.folder")
local term = require("holt.cli.lib.term")

return {
  name = "keys init",
  usage = "holt keys init [--dir DIR]",
  summary = "Create a certificate authority (CA) for a cluster. The CA is valid for ten years, and an existing CA is never replaced. Keep "
    .. "the directory on one machine only: its authority.key can issue a certificate for any node.",
  examples = {
    { "holt keys init", "create the CA in the directory keys" },
    { "holt keys init --dir ~/shop-keys", "create the CA in another directory" },
  },
  flags = { folder.FLAG },
  run = function(values)
    local path, certificate = folder.create(values)
    term.print(certificate)
    term.note("the certificate authority is ready. Keep %s/authority.key secret, and back up the directory. Next, issue each node's keys:\n"
      .. "  %s\n  %s", path, folder.command(path, "issue n1"), folder.command(path, "issue n2"))
    return 0
  end,
}
