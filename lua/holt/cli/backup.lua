--- holt backup: writes a snapshot of a cluster's whole state into one file, and with --journals the journals of the node.
local archive = require("holt.cli.lib.transfer.archive")
local aside = require("holt.cli.lib.transfer.aside")
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local lists = require("holt.util.lists")
local progress_bar = require("holt.util.progress")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

-- Hand each piece of a snapshot to `write`, and return their size. `pin` is another snapshot, which stays open meanwhile.
local function fetch(carrier, snapshot, pin, write)
  local done = 0
  while true do
    local answer = carrier:ask("read", { view = snapshot.id, pin = pin })
    if answer.bytes == "" then
      break
    end
    local bytes = core.from_base64(answer.bytes)
    write(bytes)
    done = done + #bytes
    progress_bar("backup", done / math.max(snapshot.size, done))
  end
  progress_bar("backup", nil)
  return done
end

local function fetch_objects(carrier, copy, pin, write)
  local done = fetch(carrier, copy, pin, write)
  if done ~= copy.size then
    transfer.fail("the node sent %d of %d bytes; nothing was kept, try again", done, copy.size)
  end
end

local function run(carrier, path)
  local file <close> = transfer.must(aside.new(path))
  local copy = carrier:ask("copy", {})
  fetch_objects(carrier, copy, nil, function(bytes) transfer.must(file:write(bytes)) end)
  transfer.must(file:finish())
  local contents = "the whole state (all shared objects)"
  if copy.has_journals then
    contents = "the shared objects but not the node's journals (--journals includes them)"
  end
  term.say("backup: %s has %s, %d bytes; holt restore %s lists its contents", path, contents, copy.size, path)
  return 0
end

local function unpack_names(names64)
  return lists.matches(transfer.must(core.from_base64(names64)), "[^\n]+")
end

local function accept_lost(carrier)
  for _, name in ipairs(unpack_names(carrier:ask("accept_lost", {}).names64)) do
    term.say("backup: the missing entries of the journal '%s' are recorded as lost; later backups do not report them", name)
  end
end

local function run_with_journals(carrier, path, accepts_lost)
  local file <close> = transfer.must(aside.new(path))
  if accepts_lost then
    accept_lost(carrier)
  end
  local copies = carrier:ask("copy_all", {})
  local objects, journals = copies.objects, copies.journals
  local head = { node = copies.node, time = math.floor(core.wall()), has_objects = objects ~= nil }
  head.journals = journals and unpack_names(journals.names64)
  head.behind = journals and unpack_names(journals.behind64) or {}
  head.closed = journals and unpack_names(journals.closed64)
  local writer = archive.writer(file, head)
  if objects then
    fetch_objects(carrier, objects, journals and journals.id, function(bytes) writer:write(archive.OBJECTS, bytes) end)
  end
  if journals then
    fetch(carrier, journals, nil, function(bytes) writer:write(archive.JOURNALS, bytes) end)
  end
  writer:finish()
  archive.warn("backup", head)
  term.say("backup: %s has %s, %d bytes; holt restore %s lists its contents", path, archive.describe(head), writer.size, path)
  return #head.behind == 0 and 0 or 1
end

return {
  name = "backup",
  usage = "holt backup [NODE] FILE [options]",
  summary = "Back up all shared objects to one file while the cluster is running. The backup is a consistent snapshot, and works with or "
    .. "without data directories. With --journals, the file also contains the journals of that node.",
  examples = {
    { "holt backup shop.backup --node n1", "back up the cluster through any of its members" },
    { "holt backup shop.backup --journals --node n1", "also back up the journals of n1, consistent with the objects" },
    { "holt backup n1 shop.backup --connect office:7001 --keys ops.keys", "back up a remote cluster to a file on this machine" },
  },
  flags = asking.operator_flags(
    { "local", help = "back up this node's local state; works without a quorum" },
    { "journals", help = "include the node's journals; for a node that is not a member, back up only its journals" },
    { "accept-lost", help = "implies --journals; record the handled entries that no member has as lost, so that later backups succeed" }
  ),
  arguments = { min = 1, max = 2, names = "FILE" },
  run = function(values, arguments)
    asking.name_node(values, arguments[2] and arguments[1])
    asking.check_operator(values)
    local exit = transfer.run("backup", values, function(carrier)
      if values.journals or values.accept_lost then
        return run_with_journals(carrier, arguments[#arguments], values.accept_lost)
      end
      return run(carrier, arguments[#arguments])
    end)
    asking.advise_local(values, exit)
    return exit
  end,
}
