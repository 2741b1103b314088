--- Specs with the program of the previous release. `scripts/test --slow` builds it, and names it in HOLT_PREVIOUS.
local busted = require("busted")
local test = require("holt.test")

local M = {}

-- The first step of the upgrade gives every node of 0.9.0 this variable.
local WRAPPER = '#!/bin/sh\nHOLT_DEFAULTS=0.9 exec "%s" "$@"\n'

---Define the spec `f(old, new)`. It gets both programs, and may set `test.executable` to either.
function M.previous(name, f)
  busted.it(name .. " #slow", function()
    local program = os.getenv("HOLT_PREVIOUS")
    if not program then
      return busted.pending("HOLT_PREVIOUS names no program")
    end
    local old = test.write("previous-holt", WRAPPER:format(program))
    assert(os.execute(("chmod +x %q"):format(old)))
    local new = test.executable
    local _ <close> = setmetatable({}, { __close = function() test.executable = new end })
    f(old, new)
  end)
end

return M
