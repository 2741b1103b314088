--- holt restore: makes the data folder of a new cluster's first member from a backup. No node may use the folder meanwhile.
local core = require("holt.core")
local state = require("holt.cli.lib.transfer.state")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local PIECE = 1024 * 1024

-- All of it is read and checked before anything is written.
local function read(path)
  local file <close> = transfer.must(io.open(path, "rb"))
  local held = core.state_new()
  while true do
    local bytes, why = file:read(PIECE)
    if why then
      transfer.fail("%s: %s", path, why)
    elseif not bytes then
      break
    end
    local ok, err = held:feed(bytes)
    if not ok then
      transfer.fail("%s: %s; nothing was changed", path, err)
    end
  end
  local ok, err = held:finish()
  if not ok then
    transfer.fail("%s: %s; nothing was changed", path, err)
  end
  return held
end

local function run(values, arguments)
  local path, folder = arguments[1], state.folder(values, arguments[2])
  state.check_above(values.above)
  local held <close> = read(path)
  local about = held:about()
  local name = values.cluster or about.cluster
  if not folder then
    local time = os.date("!%Y-%m-%d %H:%M:%S UTC", about.time)
    term.print(("%s: the cluster '%s' on %s, whole and undamaged"):format(path, about.cluster, time))
    state.tell_objects(about)
    return 0
  elseif name == "" or #name > 64 then
    transfer.fail("the name of a cluster has 1 to 64 bytes")
  end
  local ok, err = held:settle(folder, name, values.replace, values.above)
  if not ok and err.code == "exists" then
    transfer.fail("%s; give another folder, or --replace to begin a new cluster there all the same", err.message)
  end
  transfer.must(ok, err)
  state.warn_of_epoch("restore", held:about())
  term.say("restore: %s begins a new cluster '%s'. Start one node with it, then the others with empty folders: they join", folder, name)
  return 0
end

return {
  name = "restore",
  usage = "holt restore FILE [--data FOLDER] [options]",
  summary = "Turn a backup into the data folder of a new cluster's first member. Without a folder, check the file and list its content.",
  examples = {
    { "holt restore shop.backup", "is it whole, and what does it hold?" },
    { "holt restore shop.backup --data data/n1", "then: holt run shop.lua --name n1 --data data/n1 …" },
  },
  flags = {
    { "cluster", value = "NAME", help = "the new cluster's name (the name in the backup)" },
    { "replace", help = "even if the folder holds the data of a member; its files are kept beside the new ones" },
    state.DATA,
    state.ABOVE,
  },
  arguments = { min = 1, max = 2, names = "FILE [FOLDER]" },
  run = run,
}
