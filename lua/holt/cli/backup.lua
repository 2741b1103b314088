--- holt backup: writes a snapshot of a cluster's whole state into one file.
local aside = require("holt.cli.lib.transfer.aside")
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local progress_bar = require("holt.util.progress")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local function run(carrier, path)
  local file <close> = transfer.must(aside.new(path))
  local copy = carrier:ask("copy", {})
  local done = 0
  while true do
    local answer = carrier:ask("read", { view = copy.id })
    if answer.bytes == "" then
      break
    end
    local bytes = core.from_base64(answer.bytes)
    transfer.must(file:write(bytes))
    done = done + #bytes
    progress_bar("backup", done / copy.size)
  end
  progress_bar("backup", nil)
  if done ~= copy.size then
    transfer.fail("the node gave %d bytes of %d; nothing was kept, try again", done, copy.size)
  end
  transfer.must(file:finish())
  term.say("backup: %s has the whole state, %d bytes; holt restore %s tells what is in it", path, done, path)
  return 0
end

return {
  name = "backup",
  usage = "holt backup [NODE] FILE [options]",
  summary = "Write a snapshot of all shared objects into one file while the cluster runs, with or without data folders. "
    .. "For journals use holt journal export.",
  examples = {
    { "holt backup shop.backup --node n1", "any member will do" },
    { "holt backup n1 shop.backup --connect office:7001 --keys ops.keys", "from another machine, into a file on this one" },
  },
  flags = asking.operator_flags({ "local", help = "back up what this node has applied; works without a majority" }),
  arguments = { min = 1, max = 2, names = "FILE" },
  run = function(values, arguments)
    asking.name_node(values, arguments[2] and arguments[1])
    asking.check_operator(values)
    return transfer.run("backup", values, function(carrier)
      return run(carrier, arguments[#arguments])
    end)
  end,
}
