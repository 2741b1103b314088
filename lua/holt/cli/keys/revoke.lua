--- holt keys revoke: no node lets in a name's certificates any more.
local folder = require("holt.cli.keys.folder")
local term = require("holt.cli.lib.term")

return {
  name = "keys revoke",
  usage = "holt keys revoke NAME [--dir DIR]",
  summary = "Revoke a node's certificates, including expired ones. The command adds them to revoked.crl and deletes the node's .keys "
    .. "file. Other nodes reject the certificates once revoked.crl is next to their own .keys file.",
  examples = { { "holt keys revoke n2", "revoke n2 after it was stolen or permanently retired" } },
  flags = { folder.FLAG },
  arguments = { min = 1, max = 1, names = "NAME" },
  run = function(values, arguments)
    local name = arguments[1]
    local authority <close> = folder.open(values)
    folder.find(authority.issued, name, authority.path)
    local list, count = authority:revoke(name)
    term.print(list)
    term.note("%s. Next, copy the list into the directory of each node's .keys file; running nodes load it within ten seconds:\n"
      .. "  scp %s HOST:\nIf it is a member of a cluster, remove it there: holt member remove %s",
      count > 0 and name .. " is revoked" or name .. " has no valid certificate left; the revocation list was written again",
      folder.quote(list), folder.quote(name))
    return 0
  end,
}
