--- The machines of a scenario as real processes, linked through the network of the kit. See holt.test.sim.virtual for the methods.
-- Each process dials the spec, and they exchange parcels as lines.
-- @module holt.test.sim.real
local core = require("holt.core")
local folder = require("holt.test.folder")
local links = require("holt.test.links")
local parcel = require("holt.test.sim.parcel")
local ports = require("holt.test.ports")
local program = require("holt.test.program")
local waiting = require("holt.test.waiting")

local STEP = 0.01 -- seconds between two checks

local AGENT = [[
local core = require("holt.core")
local spec, outbox, has_mail = assert(core.connect(...)), {}, core.gate()
local function send(mark, bytes)
  table.insert(outbox, mark .. core.to_base64(bytes) .. "\n")
  has_mail:open()
end
local function flush()
  local lines = table.concat(outbox)
  outbox = {}
  has_mail:shut()
  return spec:write(lines)
end
core.go(function()
  repeat has_mail:wait() until not flush()
end)
local time, date, exit = os.time, os.date, core.exit
function os.time(t) return t and time(t) or math.floor(core.wall()) end
function os.date(format, t) return date(format, t or os.time()) end
function core.exit(...)
  flush()
  return exit(...)
end
local receive = require("holt.test.sim.agent").new(function(bytes) send("!", bytes) end)
for line in function() return spec:read_line() end do
  local answer = receive(core.from_base64(line))
  if answer then send("=", answer) end
end
]]

local Machines = {}
Machines.__index = Machines

local runs = 0

function Machines:address(name)
  self.doors[name] = self.doors[name] or links.door(name)
  return self.doors[name].address
end

local function read_parcels(self, name, process)
  for line in function() return process.stream:read_line() end do
    if line:sub(1, 1) == "=" then
      process.answer = core.from_base64(line:sub(2))
      process.answered:open()
    else
      table.insert(self.mail, table.pack(name, parcel.open(core.from_base64(line:sub(2)))))
    end
  end
  process.has_ended = true
  process.stream:close()
  process.answered:open()
  if not process.is_killed then
    local code = process.program:wait() -- `advance` replaces the mail meanwhile
    table.insert(self.mail, table.pack(name, "exit", code))
  end
end

local function data_of(self, name)
  return ("%s/run%d%s-%s"):format(folder.path(), self.number, self.disks[name] or "", name)
end

function Machines:start(name, _, env)
  local listener = assert(core.listen("127.0.0.1:0"))
  local options = { listen = ports.address(), advertise = self:address(name) }
  local process = { logged = 0, answered = core.gate(), program = program.start {
    program.holt, "run", self.agent, "--control=none", "--", listener:address(), name = name, env = folder.environment(env) } }
  local is_there, stream = core.go_quiet(listener.accept, listener):join(waiting.timeout)
  listener:close()
  process.stream = is_there and stream or error(("the process of %s has not started: %s"):format(name, process.program:output()), 0)
  process.reader, self.processes[name] = core.go(read_parcels, self, name, process), process
  self.doors[name]:belongs_to(process.program.process:pid())
  self.doors[name]:open(options.listen)
  return options, data_of(self, name)
end

-- The next start gets another folder.
function Machines:wipe(name)
  self.wipes = self.wipes + 1
  self.disks[name] = "." .. self.wipes
end

-- The further nodes of a script have their folders in DATA.other.
local function copy_data(from, to)
  for _, suffix in ipairs({ "", ".other" }) do
    if core.real_path(from .. suffix) then
      local copier = program.start { "cp", "-a", from .. suffix, to .. suffix }
      assert(copier:wait() == 0, copier:output())
    end
  end
end

function Machines:copy_disk(name, number)
  copy_data(data_of(self, name), data_of(self, ".copy" .. number))
end

function Machines:restore_disk(name, number)
  self:wipe(name)
  copy_data(data_of(self, ".copy" .. number), data_of(self, name))
end

function Machines.keys(_, grant)
  return require("holt.test.data").keys(grant)
end

function Machines.time_of_day()
  return core.wall()
end

function Machines:send(name, bytes)
  self.processes[name].stream:write(core.to_base64(bytes) .. "\n")
end

function Machines:ask(name, bytes)
  local process = self.processes[name]
  process.answer = nil
  process.answered:shut()
  if not process.has_ended then
    self:send(name, bytes)
    process.answered:wait(waiting.timeout)
  end
  return process.answer or process.has_ended and parcel.to_spec(true) or error(("%s does not answer"):format(name), 0)
end

function Machines:crash(name)
  local process = self.processes[name]
  process.is_killed = true
  process.program:kill()
  process.reader:join()
end

function Machines:pause(name, is_paused)
  local one = self.processes[name].program
  one[is_paused and "pause" or "resume"](one)
end

function Machines:skew(name, seconds)
  self:send(name, parcel.to_node("eval", 0, "require('holt.core').skew_wall(...)", seconds))
end

local function apply_cut(self, from, to)
  links.ask(self.is_cut[from .. " " .. to] and "cut" or "heal", { from }, { to }, { one_way = true })
end

function Machines:way(from, to, is_cut, delay)
  self.is_cut[from .. " " .. to] = is_cut
  apply_cut(self, from, to)
  links.ask("delay", { from }, { to }, delay / 1e6)
end

function Machines.throttle(_, from, to, rate)
  links.ask("throttle_way", from, to or false, rate)
end

function Machines.bytes(_, from, to)
  return links.ask("bytes", from, to) or 0
end

function Machines:drop(a, b)
  links.ask("cut", { a }, { b }, { is_hard = true })
  apply_cut(self, a, b)
  apply_cut(self, b, a)
end

function Machines:advance(up_to)
  core.sleep(math.max(0, math.min(STEP, (up_to - self.now) / 1e6)))
  local mail = self.mail
  self.now, self.mail = math.floor((core.now() - self.began) * 1e6), {}
  for name, process in pairs(self.processes) do
    for i = process.logged + 1, #process.program.lines do
      process.logged = i
      self.hear(name, "log", (process.program.lines[i].text:gsub("^%S+ holt: %a+: ", "")))
    end
  end
  for _, one in ipairs(mail) do
    self.hear(table.unpack(one, 1, one.n))
  end
end

function Machines:close()
  for name in pairs(self.processes) do
    self:crash(name)
  end
  program.stop_after(self.programs)
  return 0, 0
end

---@return holt.test.sim.Machines
return function()
  runs = runs + 1
  return setmetatable({ number = runs, now = 0, began = core.now(), processes = {}, doors = {}, mail = {}, is_cut = {},
    disks = {}, wipes = 0, programs = #program.all(), agent = folder.write(".agent.lua", AGENT) }, Machines)
end
