--- holt explain CODE: what an error code means and what to do.
local WAY_OUT = require("holt.util.advice")
local core = require("holt.core")
local manual = require("holt.cli.lib.manual")
local options = require("holt.util.options")
local term = require("holt.cli.lib.term")

local PAGE = "Manual: docs/reference/errors.md"

local verb = {
  name = "explain",
  usage = "holt explain [CODE]",
  summary = "Say what an error code means and what to do about it.",
  examples = {
    { "holt explain name_in_use", "one code" },
    { "holt explain", "all codes" },
  },
  flags = {},
  arguments = { min = 0, max = 1, names = "CODE" },
  ways = WAY_OUT,
}

function verb.run(_, arguments)
  local known = {}
  for _, item in ipairs(core.error_list()) do
    local code, text = item[1], item[2]
    known[#known + 1] = code
    if not arguments[1] then
      term.print(("%-20s %s"):format(code, text))
    elseif code == arguments[1] then
      term.print(("%s: %s."):format(code, text))
      if WAY_OUT[code] then
        term.print(manual.locate(WAY_OUT[code]))
      end
      term.print(manual.locate(PAGE))
      return 0
    end
  end
  if not arguments[1] then
    io.stderr:write(manual.locate(PAGE), "\n") -- stdout has one line for each code
    return 0
  end
  local near = options.nearest(arguments[1], known)
  term.say("there is no code '%s'%s", arguments[1], near and (", did you mean '" .. near .. "'?") or "; see: holt explain")
  return 2
end

return verb
