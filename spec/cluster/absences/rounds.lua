--- Steady traffic in rounds. In each round every running node uses each object once, and has half a second for that.
local M = {}

M.LENGTH = 0.5

local Rounds = {}
Rounds.__index = Rounds

function M.new(s)
  return setmetatable({ s = s, list = {}, bytes_read = {} }, Rounds)
end

-- A round has `notes[NODE][WHAT]` for what has happened within it, and `late_notes` for what has happened afterwards.
local function collect(self, name)
  local output = self.s:output(name)
  for number, what, result in output:gmatch("> (%d+) ([^:\n]+): (%S+)\n", self.bytes_read[name]) do
    local round = self.list[tonumber(number)]
    local notes = round.is_over and round.late_notes or round.notes
    notes[name][what] = result
  end
  self.bytes_read[name] = #output
end

---Play one round, and return it. `absent` names the victim during its outage.
function Rounds:play(absent)
  local s = self.s
  local round = { time = s:now(), notes = {}, late_notes = {} }
  table.insert(self.list, round)
  for _, name in ipairs(s.nodes) do
    round.notes[name] = {}
    round.late_notes[name] = {}
    if s:state(name) == "running" then
      s:go(name, "if probe then probe(...) end", #self.list, name == absent)
    end
  end
  s:run(M.LENGTH)
  for _, name in ipairs(s.nodes) do
    collect(self, name)
  end
  round.is_over = true
  return round
end

return M
