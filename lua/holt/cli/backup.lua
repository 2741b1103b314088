--- holt backup: writes a snapshot of a cluster's whole state into one file, with the journals of the node.
local archive = require("holt.cli.lib.transfer.archive")
local aside = require("holt.cli.lib.transfer.aside")
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local lists = require("holt.util.lists")
local progress_bar = require("holt.util.progress")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local WHOLE = "the whole state (all shared objects)"
local PART = "the shared objects but not the node's journals"
local WITHOUT = "--no-journals backs up only the shared objects"
local STORE_ERRORS = { corrupt = true, disk_full = true, io = true, locked = true }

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

-- Write the file that has only the shared objects.
local function write_objects(carrier, file, path, copy, contents)
  fetch_objects(carrier, copy, nil, function(bytes) transfer.must(file:write(bytes)) end)
  transfer.must(file:finish())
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

local function write_archive(carrier, file, path, copies, is_unasked)
  local objects, journals = copies.objects, copies.journals
  local head = { node = copies.node, time = math.floor(core.wall()), has_objects = objects ~= nil, is_unasked = is_unasked }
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
  if is_unasked and head.behind[1] then
    term.say("backup: %s", WITHOUT)
  elseif is_unasked and not objects then
    term.say("backup: %s is no member, so the file has no shared objects; to back those up, ask a member", head.node)
  end
  return #head.behind == 0 and 0 or 1
end

-- Without a flag the backup has the journals if they are on a disk. Otherwise the node answers as it does to `copy`.
local function back_up_unasked(carrier, file, path)
  local is_answered, answer = pcall(carrier.ask, carrier, "copy_all", { is_unasked = true })
  if not is_answered and answer.code == "unsupported" then -- A node of 0.9.0 refuses if its journals are in memory.
    answer = carrier:ask("copy", {})
  elseif not is_answered then
    error(answer, 0)
  end
  if answer.journals then
    return write_archive(carrier, file, path, answer, true)
  end
  local contents = answer.has_journals and PART .. ", which are in memory" or WHOLE
  return write_objects(carrier, file, path, answer.objects or answer, contents)
end

local function back_up(carrier, path, values)
  local file <close> = transfer.must(aside.new(path))
  if values.no_journals then
    local copy = carrier:ask("copy", {})
    return write_objects(carrier, file, path, copy, copy.has_journals and PART or WHOLE)
  end
  if values.accept_lost then
    accept_lost(carrier)
  end
  if values.journals or values.accept_lost then
    return write_archive(carrier, file, path, carrier:ask("copy_all", {}))
  end
  local is_done, result = pcall(back_up_unasked, carrier, file, path) ---@type boolean, any
  if is_done then
    return result
  elseif STORE_ERRORS[result.code] then
    result.message = ("%s; %s"):format(result.message, WITHOUT)
  end
  error(result, 0)
end

return {
  name = "backup",
  usage = "holt backup [NODE] FILE [options]",
  summary = "Back up all shared objects and a node's journals to one file while the cluster is running. The backup is a consistent "
    .. "snapshot. It works without data directories too. The backup of a node that is not a member has only its journals.",
  examples = {
    { "holt backup shop.backup --node n1", "back up the cluster through any of its members, with that member's journals" },
    { "holt backup shop.backup --no-journals --node n1", "back up only the shared objects" },
    { "holt backup n1 shop.backup --connect office:7001 --keys ops.keys", "back up a remote cluster to a file on this machine" },
  },
  flags = asking.operator_flags(
    { "local", help = "back up this node's local state; works without a quorum" },
    { "journals", help = "fail if the journals are in memory, and let holt restore --replace replace the journals of a directory" },
    { "no-journals", help = "leave out the node's journals, and the key of its data directory" },
    { "accept-lost", help = "implies --journals; record as lost the handled journal entries that no member has, so that later backups "
      .. "succeed" }
  ),
  arguments = { min = 1, max = 2, names = "FILE" },
  run = function(values, arguments)
    asking.name_node(values, arguments[2] and arguments[1])
    asking.check_operator(values)
    if values.no_journals and (values.journals or values.accept_lost) then
      term.stop(2, "--no-journals cannot be combined with --%s; give only one of them", values.journals and "journals" or "accept-lost")
    end
    local exit = transfer.run("backup", values, function(carrier) return back_up(carrier, arguments[#arguments], values) end)
    asking.advise_local(values, exit)
    return exit
  end,
}
