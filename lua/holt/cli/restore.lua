--- holt restore: makes the data folder of a new cluster's first member from a backup, with its journals if it has them.
-- No node may use the folder meanwhile.
local archive = require("holt.cli.lib.transfer.archive")
local core = require("holt.core")
local data_owner = require("holt.cli.lib.data_owner")
local defer = require("holt.util.defer")
local files = require("holt.file")
local no_effect = require("holt.cli.lib.no_effect")
local state = require("holt.cli.lib.transfer.state")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local PIECE = 1024 * 1024
local MARK = "restoring" -- No member starts with a folder that has this file.

local function check(path, ok, err)
  if not ok then
    transfer.fail("%s: %s; nothing was changed", path, err)
  end
end

local function tell_objects(path, about)
  local time = os.date("!%Y-%m-%d %H:%M:%S UTC", about.time)
  term.print(("%s: the cluster '%s' on %s, complete and undamaged"):format(path, about.cluster, time))
  state.tell_objects(about)
end

-- Mark the folder on the disk, and return a function that takes a new mark back.
local function mark(folder)
  local path = folder .. "/" .. MARK
  local was_marked = files.stat(path) ~= nil
  transfer.must(core.file_begin(folder, MARK))
  transfer.must(core.file_settle(folder, MARK, MARK))
  return function()
    if not was_marked then
      os.remove(path)
    end
  end
end

-- If journals follow, the folder is left with the mark.
local function settle(held, folder, values, do_journals_follow)
  local name = values.cluster or held:about().cluster
  if name == "" or #name > 64 then
    transfer.fail("the name of a cluster must have 1 to 64 bytes")
  end
  local unmark = do_journals_follow and mark(folder)
  local ok, err = held:settle(folder, name, values.replace, values.above)
  if not ok and err.code == "exists" then
    if unmark then
      unmark()
    end
    transfer.fail("%s; use another directory, or --replace to bootstrap a new cluster there anyway", err.message)
  end
  transfer.must(ok, err)
  state.warn_of_epoch("restore", held:about())
  return name
end

local function say_cluster(folder, name)
  term.say("restore: %s bootstraps a new cluster '%s'. Start one node with it; the others join from empty directories", folder, name)
  term.say("restore: changes that operators made after the backup, such as canceling or resuming a run, are lost, even if an outbox "
    .. "repeats the run's signals. Repeat these changes from the audit log before you start workers: see \"Repeat operators' changes\" "
    .. "in the manual")
  term.say("restore: if a journal's consumer group signals a workflow, that workflow's waits do not time out now. When the nodes that "
    .. "write the journal are back, run: holt journal release JOURNAL")
end

-- All of the file is read and checked before anything is written.
local function restore_objects(file, first, path, folder, values)
  local held <close> = core.state_new()
  local bytes, why = first, nil
  while bytes do
    check(path, held:feed(bytes))
    bytes, why = file:read(PIECE)
  end
  if why then
    transfer.fail("%s: %s", path, why)
  end
  check(path, held:finish())
  if values.journals_only or values.new_key then
    transfer.fail("%s has no journals: its node had none on disk, or holt backup left them out; nothing was changed", path)
  elseif folder then
    say_cluster(folder, settle(held, folder, values))
  else
    tell_objects(path, held:about())
  end
end

-- Returns nil if the directory keeps its own journals, which may be newer. It keeps them unless a flag of the backup or of the restore
-- has asked for journals, or they are left from an interrupted restore.
local function begin_journals(head, folder, values)
  local is_asked = values.journals_only or not head.is_unasked
  local may_keep = not is_asked and not files.stat(folder .. "/" .. MARK)
  local journals, err = core.journals_restore(folder .. "/journal", values.replace and not may_keep, values.new_key)
  if journals or err.code ~= "exists" then
    return transfer.must(journals, err)
  elseif not may_keep then
    transfer.fail("%s; give another directory, or --replace", err.message)
  elseif not head.has_objects then
    transfer.fail("%s; give another directory, or --journals-only --replace", err.message)
  end
  return nil
end

-- Journals that no flag has asked for must not connect a restored copy to the original's peers, which would take its entries.
local function forget_peers(folder, names)
  require("holt.node.config").take() -- Variables such as HOLT_CONNECT are meant for the restored node, not for this one.
  local node <close> = require("holt.node").new({ data = folder, handler_warning = 0 })
  for _, name in ipairs(names) do
    for _, address in ipairs(transfer.must(require("holt.journal").forget_peers(node, name))) do
      term.say("restore: journal '%s' forgets its peer %s; if the restored node needs it, add it to the option connect", name, address)
    end
  end
end

local function say_journals(folder, head, values)
  if values.new_key then
    term.say("restore: %s has the journals of %s with a new key (log.id), so you can use this directory for a different node",
      folder, head.node)
  else
    term.say("restore: %s has the journals of %s with their key (log.id) and cursors. Start only %s with it; a copy for another node "
      .. "needs --journals-only --new-key", folder, head.node, head.node)
  end
  if not head.is_unasked then
    term.say("restore: a node that starts there without the option connect dials the peers that %s has dialled, and exchanges entries "
      .. "with them. For a rehearsal, use a separate network, or open the journals with redial = false", head.node)
  end
  term.say("restore: journal entries from after the backup return only if another node still has them. Those of a device whose disk "
    .. "has been replaced may be lost without a further warning")
end

local function put_in_place(head, held, journals, folder, values)
  local has_objects = head.has_objects and not values.journals_only
  local name = has_objects and settle(held, folder, values, journals)
  if journals then
    transfer.must(journals:install())
    local replaced_path = journals:replaced_path()
    if replaced_path then
      term.say("restore: the old journals are kept in %s", replaced_path)
    end
  end
  if name and journals then
    transfer.must(os.remove(folder .. "/" .. MARK))
  end
  if name then
    say_cluster(folder, name)
  end
  if journals then
    say_journals(folder, head, values)
  elseif head.journals then
    term.say("restore: %s keeps its own journals, with their key and cursors. To replace them by those of the backup, run the command "
      .. "again with --journals-only --replace", folder)
  end
end

-- The journals are written under a temporary name as they are read. Nothing is put in place before all of the file is checked.
---@return string[]|nil names Those of the journals that it has restored although no flag of the backup asked for them.
local function restore_archive(file, path, folder, values)
  local head, frames = archive.reader(file, path)
  if values.journals_only and not head.journals then
    transfer.fail("%s has no journals; nothing was changed", path)
  end
  local held <close> = core.state_new()
  local journals <close> = folder and head.journals and begin_journals(head, folder, values)
  for kind, bytes in frames do
    if kind == archive.OBJECTS then
      check(path, held:feed(bytes))
    elseif journals then
      check(path, journals:feed(bytes))
    end
  end
  if head.has_objects then
    check(path, held:finish())
  end
  if journals or not folder then
    archive.warn("restore", head)
  end
  if not folder then
    if head.has_objects then
      tell_objects(path, held:about())
    end
    local time = os.date("!%Y-%m-%d %H:%M:%S UTC", head.time)
    term.print(("%s: %s on %s, complete and undamaged"):format(path, archive.describe(head), time))
    return nil
  end
  if journals then
    check(path, journals:finish())
  end
  put_in_place(head, held, journals, folder, values)
  if journals and head.is_unasked then
    return head.journals
  end
  return nil
end

-- A folder that the restore has made goes again, unless there is something in it by the end of the scope.
local function remove_if_empty(folder)
  local is_new = not files.stat(folder)
  return defer(function()
    if is_new then
      os.remove(folder)
    end
  end)
end

local function run(values, arguments)
  local path, folder = arguments[1], state.folder(values, arguments[2])
  state.check_above(values.above)
  local file <close> = transfer.must(io.open(path, "rb"))
  if folder then
    data_owner.adopt(folder)
  else
    no_effect.warn(values, { "replace", "cluster", "above", "new-key" }, "without --data: the backup is only verified")
  end
  if folder and values.journals_only then
    no_effect.warn(values, { "cluster", "above" }, "with --journals-only")
  end
  local new_folder = folder and data_owner.first_missing(folder)
  local first, why = file:read(#archive.MAGIC)
  if why then
    transfer.fail("%s: %s", path, why)
  elseif first ~= archive.MAGIC then
    restore_objects(file, first, path, folder, values)
  else
    local _ <close> = folder and remove_if_empty(folder)
    local _ <close> = folder and remove_if_empty(folder .. "/journal")
    local unasked = restore_archive(file, path, folder, values)
    if unasked then
      forget_peers(folder, unasked)
    end
  end
  if new_folder then
    data_owner.advise_chown(new_folder)
  end
  return 0
end

return {
  name = "restore",
  usage = "holt restore FILE [--data FOLDER] [options]",
  summary = "Restore a backup into a data directory. The directory becomes the first member of a new cluster, and gets the journals too if "
    .. "the backup has any. Journals that the directory already has are kept, unless the backup was made with --journals or you pass "
    .. "--journals-only. Without a directory, the command verifies the backup and lists its contents.",
  examples = {
    { "holt restore shop.backup", "verify the backup, and list its contents" },
    { "holt restore shop.backup --data data/n1", "restore it; then start the member with: holt run shop.lua --name n1 --data data/n1 …" },
  },
  flags = {
    { "cluster", value = "NAME", help = "the new cluster's name (default: the name in the backup)" },
    { "replace", help = "restore even if the directory contains member data or journals; the old files are kept next to the new ones" },
    { "journals-only", help = "restore the journals but not the shared objects, for a node that joins an existing cluster" },
    { "new-key", help = "give the journals a new key (log.id); use this for any node other than the one that was backed up" },
    state.DATA,
    state.ABOVE,
  },
  arguments = { min = 1, max = 2, names = "FILE [FOLDER]" },
  run = run,
}
