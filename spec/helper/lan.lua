--- A network of the spec's own: machines are network namespaces on one bridge, and share a hosts file. Nothing leads outside.
local process = require("holt.process")
local lists = require("holt.util.lists")
local test = require("holt.test")

local M = { LACK = "it needs ip, nsenter, and namespaces with a bridge" }

local WITH_NAMES = 'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch" /etc/nsswitch.conf && RESOLV_MULTI=on exec "$@"'

---@class spec.Lan
---@field prefix string[] The words that run a command on the bridge's machine.
local Lan = {}
Lan.__index = Lan

---@return boolean
function M.is_possible()
  local script = "ip link add type bridge; ip link add type veth; mount --bind /etc/hosts /etc/hosts; command -v nsenter"
  local result = process.run({ "unshare", "-rnm", "sh", "-ec", script })
  return result ~= nil and result.ok
end

local function run(prefix, script)
  local result = assert(process.run(lists.joined(prefix, { "sh", "-ec", script })))
  assert(result.ok, result.stderr)
end

local function namespace(prefix, flags)
  local holder = test.program(lists.joined(prefix, { "unshare", flags, "sh", "-c", 'echo "holds $$." && exec sleep 1000' }))
  holder:wait_output("holds %d+%.")
  local pid = holder:output():match("holds (%d+)")
  return { "nsenter", "--preserve-credentials", "-U", "-n", "-t", pid }, pid, holder
end

---@return spec.Lan
function M.new()
  local self = setmetatable({ prefix = namespace({}, "-rn"), count = 0 }, Lan)
  run(self.prefix, "ip link add lan up type bridge; ip address add 192.0.2.1/24 dev lan")
  test.write("nsswitch", "hosts: files\n")
  self:set_names({})
  return self
end

---A machine with a new address. Once its `holder` and its programs have ended, nothing answers there.
---@return { ip: string, prefix: string[], holder: table }
function Lan:machine()
  self.count = self.count + 1
  local ip = "192.0.2." .. 15 + self.count
  local enter, pid, holder = namespace(self.prefix, "-n")
  run(self.prefix, ("ip link add port%d master lan up type veth peer name eth0 netns %s"):format(self.count, pid))
  run(enter, ("ip link set lo up; ip address add %s/24 dev eth0; ip link set eth0 up"):format(ip))
  return { ip = ip, holder = holder, prefix = lists.joined(enter, { "unshare", "-m", "sh", "-c", WITH_NAMES, test.folder() }) }
end

---Replace all host names.
---@param names table<string, { ip: string }[]>
function Lan.set_names(_, names)
  local file <close> = assert(io.open(test.folder() .. "/hosts", "w")) -- The mounts follow this file, not its path.
  for name, machines in pairs(names) do
    for _, machine in ipairs(machines) do
      file:write(machine.ip, " ", name, "\n")
    end
  end
end

return M
