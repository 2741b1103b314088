--- holt completion: what a shell needs to complete words of `holt`, made of the same tables as --help. Each shell has a file in
-- holt/cli/completion.
local core = require("holt.core")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")

local SHELLS = { "bash", "zsh", "fish" }

local verb = {
  name = "completion",
  usage = "holt completion SHELL",
  summary = "Print a shell completion script for bash, zsh or fish. It completes commands, options and option values. holt's packages "
    .. "install it for you.",
  examples = {
    { "source <(holt completion bash)", "enable completion in this shell; add the line to ~/.bashrc to make it permanent" },
    { "holt completion fish > ~/.config/fish/completions/holt.fish", "install completion for fish" },
  },
  flags = {
    { "nodes", is_hidden = true, help = "print the names of the nodes running on this machine, for the completion script" },
  },
  arguments = { min = 0, max = 1, names = "SHELL", values = SHELLS },
}

-- Sockets tell the names; whether their nodes answer is not asked, for that may take a while.
local function print_nodes()
  local seen = {}
  for _, found in ipairs(core.control_find()) do
    if not seen[found.name] then
      seen[found.name] = true
      term.print(found.name)
    end
  end
end

function verb.run(values, arguments, _, entries)
  if values.nodes then
    print_nodes()
    return 0
  end
  if not lists.find(SHELLS, arguments[1]) then
    term.stop(2, "completion: name a supported shell; there are: %s", table.concat(SHELLS, ", "))
  end
  term.write(require("holt.cli.completion." .. arguments[1])(entries()))
  return 0
end

return verb
