--- holt explain CODE: what an error code or a reported loss means, and what to do.
local LOSSES = require("holt.cli.lib.help.losses")
local WAY_OUT = require("holt.util.advice")
local core = require("holt.core")
local lists = require("holt.util.lists")
local manual = require("holt.cli.lib.help.manual")
local options = require("holt.util.options")
local term = require("holt.cli.lib.term")

local PAGE = "docs/reference/errors.md"

local verb = {
  name = "explain",
  usage = "holt explain [CODE]",
  summary = "Explain an error code and what to do about it. It also explains the events gap, dropped and resync.",
  examples = {
    { "holt explain name_in_use", "explain one error code" },
    { "holt explain gap", "explain an event that reports a loss" },
    { "holt explain", "list all error codes" },
  },
  flags = {},
  arguments = { min = 0, max = 1, names = "CODE" },
  ways = WAY_OUT,
}

---@param name string
---@param meaning string
---@param advice? string
---@param page string
local function print_explanation(name, meaning, advice, page)
  term.print(("%s: %s."):format(name, meaning))
  if advice then
    term.print(manual.locate(advice))
  end
  term.print(manual.locate("Manual: " .. page))
end

function verb.run(_, arguments)
  local errors, code = core.error_list(), arguments[1]
  if not code then
    for _, item in ipairs(errors) do
      term.print(("%-20s %s"):format(item[1], item[2]))
    end
    io.stderr:write(manual.locate("Manual: " .. PAGE), "\n") -- stdout has one line for each code
    return 0
  end
  local loss = lists.find_by(LOSSES, "name", code)
  if loss then
    print_explanation(loss.name, loss.meaning, loss.advice, loss.page)
    return 0
  end
  local item = lists.find_by(errors, 1, code)
  if not item then
    local near = options.nearest(code, lists.joined(lists.pluck(errors, 1), lists.pluck(LOSSES, "name")))
    return term.stop(2, "there is no code '%s'%s", code, near and (", did you mean '" .. near .. "'?") or "; see: holt explain")
  end
  print_explanation(code, item[2], WAY_OUT[code], PAGE)
  return 0
end

return verb
