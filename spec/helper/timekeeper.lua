--- A node for specs about clocks. MEMBERS is the size of its cluster; with 0 it is in none.
-- luacheck: globals holt node plan naps
holt = require("holt")

local members = math.tointeger(tonumber(os.getenv("MEMBERS")))
node = holt.node({ cluster = members > 0 and { members = members } or nil })

function plan(interval, missed)
  node:every({ id = "billing", interval = interval, missed = missed }, function(due) print("due " .. due) end)
end

function naps()
  return node:workflow("naps", function(w, nap)
    if nap.signal then
      w:wait(nap.signal, { timeout = nap.seconds })
    else
      w:sleep("nap", nap.seconds)
    end
  end)
end
