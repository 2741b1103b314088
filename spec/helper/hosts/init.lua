--- A laptop and the hosts that it administers, as namespaces on one bridge. Nothing leads outside, and no file of the system changes.
-- Unlike the machines of spec.helper.lan, hosts have their own users and processes, which needs root.
-- The scripts in this directory are fakes: ssh and scp for the laptop, apt and systemctl for the hosts.
local core = require("holt.core")
local lists = require("holt.util.lists")
local process = require("holt.process")
local test = require("holt.test")

local M = { LACK = "it needs root, adduser, ip, nsenter, setpriv, and namespaces with a bridge and overlayfs" }

local UNSHARE = { "unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc" }
local BUILD = assert(core.real_path(test.executable)):match("^(.*)/")
local BOOT = lists.joined(UNSHARE, { "spec/helper/hosts/boot", BUILD })
local COMMAND_TIMEOUT = 90

local PROBE = [[
  for program in adduser nsenter setpriv; do command -v $program; done
  ip link add type bridge
  ip link add type veth
  mount -n -t tmpfs none /run
  mkdir /run/etc /run/work
  chown 100 /run/work
  mount -n -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work none /etc
]]

---@class spec.Laptop
---@field prefix string[] The words that run a command on the laptop, in `test.folder()`.
---@field hosts table<string, holt.test.Program>
local Laptop = {}
Laptop.__index = Laptop

---@return boolean
function M.is_possible()
  local result = process.run(lists.joined(UNSHARE, { "sh", "-ec", PROBE }))
  return result ~= nil and result.ok
end

---A laptop in the network 192.0.2.0/24.
---@return spec.Laptop
function M.laptop()
  local holder = test.program { "unshare", "--net", "sh", "-c", "echo booted && exec sleep 1000" }
  holder:wait_output("booted")
  local folder = test.folder()
  local path = ("PATH=%s/bin:%s:%s"):format(folder, BUILD, os.getenv("PATH"))
  local enter = { "nsenter", "--net", "--target", tostring(holder.process:pid()) }
  local prefix = lists.joined(enter, { "env", "--chdir=" .. folder, path, "HOSTS=" .. folder .. "/hosts" })
  local self = setmetatable({ prefix = prefix, hosts = {} }, Laptop)
  test.write("functions", "")
  self:run(("mkdir bin hosts; cp '%s'/{ssh,scp} bin"):format(core.real_path("spec/helper/hosts")))
  self:run("ip link set lo up; ip link add lan address 02:00:00:00:00:01 up type bridge; ip address add 192.0.2.100/24 dev lan")
  return self
end

---Run shell commands until one fails. The functions that they define stay for later commands.
---@param commands string
---@return { ok: boolean, stdout: string, stderr: string }
function Laptop:try(commands)
  local script = ("source ./functions; trap 'declare -f > functions' EXIT\n%s"):format(commands)
  return (assert(process.run(lists.joined(self.prefix, { "bash", "--norc", "-ec", script }), { timeout = COMMAND_TIMEOUT })))
end

---As `try`, but the commands must succeed.
---@param commands string
---@return string stdout
function Laptop:run(commands)
  local result = self:try(commands)
  assert(result.ok, ("%s\nfailed:\n%s%s"):format(commands, result.stdout, result.stderr))
  return result.stdout
end

---Start an empty host, which `ssh NAME` then reaches.
---@param name string
---@param ip string
function Laptop:boot(name, ip)
  local host = test.program(BOOT)
  host:wait_output("booted")
  self.hosts[name] = host
  test.write("hosts/" .. name, tostring(host.process:pid()))
  self:run(("ip link add name %s master lan up type veth peer name eth0 netns %d"):format(name, host.process:pid()))
  self:run(("ssh %s 'ip address add %s/24 dev eth0 && ip link set eth0 up'"):format(name, ip))
end

---Destroy a host and its disk. Its network goes first, so that its peers see no connection close.
---@param name string
function Laptop:destroy(name)
  self:run(("ip link delete dev %s; rm hosts/%s"):format(name, name))
  self.hosts[name]:kill()
end

return M
