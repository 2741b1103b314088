--- holt keys init: a certificate authority for a cluster.
local folder = require("holt.cli.keys.folder")
local term = require("holt.cli.lib.term")

return {
  name = "keys init",
  usage = "holt keys init [--dir DIR]",
  summary = "Make a cluster's certificate authority, valid for ten years; an existing authority is never replaced. Keep the folder on one "
    .. "machine: its authority.key makes certificates for any node.",
  examples = {
    { "holt keys init", "in the folder keys" },
    { "holt keys init --dir ~/shop-keys", "in another folder" },
  },
  flags = { folder.FLAG },
  run = function(values)
    local path, certificate = folder.create(values)
    term.print(certificate)
    term.note("the authority is ready. Keep %s/authority.key secret, and keep a copy of the folder. Next, one file for each node:\n"
      .. "  %s\n  %s", path, folder.command(path, "issue n1"), folder.command(path, "issue n2"))
    return 0
  end,
}
