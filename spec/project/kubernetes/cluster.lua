--- A stand-in for Kubernetes and for the verbs of kubectl that the manual uses. A pod is a process on a new machine of a spec.Lan.
local holt = require("holt")
local lan = require("spec.helper.lan")
local lists = require("holt.util.lists")
local test = require("holt.test")
local volume = require("spec.helper.volume")

local Cluster = {}
Cluster.__index = Cluster

local function path_of(...)
  return table.concat({ test.folder(), ... }, "/")
end

local PROBE_PERIOD = 0.2 -- seconds

---As `test.wait_until`, for a check that starts a program.
function Cluster.wait_until(what, check)
  test.wait_until(what, function()
    if check() then
      return true
    end
    holt.sleep(PROBE_PERIOD)
  end)
end

---@param objects table[] Those of the manifest.
function Cluster.new(objects)
  local self = setmetatable({ lan = lan.new(), objects = {}, pods = {}, logs = {} }, Cluster)
  for _, object in ipairs(objects) do
    self.objects[object.kind:lower() .. "/" .. object.metadata.name] = object
  end
  self.service = lists.find_by(objects, "kind", "Service")
  return self
end

-- The names of a headless service.
function Cluster:publish_names()
  local service, spec = self.service.metadata.name, self.service.spec
  assert(spec.clusterIP == "None")
  local names = { [service] = {} }
  for name, pod in pairs(self.pods) do
    local is_published = pod.is_ready or spec.publishNotReadyAddresses
    if is_published and pod.owner.spec.template.metadata.labels.app == spec.selector.app then
      table.insert(names[service], pod.machine)
      names[name .. "." .. pod.owner.spec.serviceName] = { pod.machine }
    end
  end
  self.lan:set_names(names)
end

local function folder_of(pod, mount)
  local found = lists.find_by(pod.owner.spec.template.spec.volumes, "name", mount.name)
  if found and found.secret then
    return path_of("secret", found.secret.secretName)
  elseif found and found.emptyDir then
    return path_of(pod.machine.ip)
  elseif found then
    return path_of("configmap", found.configMap.name)
  end
  assert(pod.owner.spec.volumeClaimTemplates[1].metadata.name == mount.name)
  local claim = path_of("pvc", mount.name .. "-" .. pod.name)
  assert(holt.file.mkdir(claim .. "/lost+found"))
  return claim
end

local function environment(pod)
  local env = { HOLT_SOCKETS = path_of(pod.machine.ip) }
  for _, variable in ipairs(pod.container.env) do
    local secret = variable.valueFrom.secretKeyRef
    if secret then
      env[variable.name] = assert(holt.file.read(path_of("secret", secret.name, secret.key)))
    else
      assert(variable.valueFrom.fieldRef.fieldPath == "metadata.name")
      env[variable.name] = pod.name
    end
  end
  return env
end

local function with_mounts(pod, word)
  for _, mount in ipairs(pod.container.volumeMounts) do
    local before, after = word:match("^([^/]*)" .. mount.mountPath .. "(.*)")
    if before then
      return before .. folder_of(pod, mount) .. after
    end
  end
  return word
end

local function run_holt(pod, args)
  local command = lists.joined(pod.machine.prefix, { test.executable })
  command.env = environment(pod)
  for _, word in ipairs(args) do
    command[#command + 1] = with_mounts(pod, (word:gsub("%$%(([%u_]+)%)", command.env)))
  end
  return test.program(command)
end

---The HTTP status that a probe of the pod gets. Like the kubelet, it sends no token and does not verify the certificate.
function Cluster:probe(name, kind)
  local pod = self.pods[name]
  local get = pod.container[kind].httpGet
  local port = lists.find_by(pod.container.ports, "name", get.port).containerPort
  local url = ("%s://%s:%d%s"):format(get.scheme, pod.machine.ip, port, get.path)
  local curl = { "curl", "-sk", "--noproxy", "*", "-m", "20", "-o", "/dev/null", "-w", "%{http_code}", url }
  return tonumber(assert(holt.process.run(lists.joined(self.lan.prefix, curl))).stdout)
end

function Cluster:wait_ready(name)
  local pod = self.pods[name]
  for _, kind in ipairs({ "startupProbe", "livenessProbe", "readinessProbe" }) do
    Cluster.wait_until(("the %s of %s"):format(kind, name), function()
      assert(pod.program:is_running(), pod.program:output())
      return not pod.container[kind] or self:probe(name, kind) == 200
    end)
  end
  pod.is_ready = true
  self:publish_names()
end

-- A pod gets its name only after it has started.
function Cluster:start_pod(owner, name)
  local pod = { name = name, owner = owner, container = owner.spec.template.spec.containers[1], machine = self.lan:machine() }
  pod.program = run_holt(pod, pod.container.args)
  self.pods[name] = pod
  table.insert(self.logs, pod.program)
  Cluster.wait_until(name .. " listens", function()
    assert(pod.program:is_running(), pod.program:output())
    return self:probe(name, "livenessProbe") ~= 0
  end)
  self:publish_names()
end

function Cluster:stop_pod(name)
  local pod = self.pods[name]
  assert(pod.program:stop() == 0, pod.program:output())
  pod.machine.holder:kill()
  self.pods[name] = nil
  self:publish_names()
end

local function pod_name(owner, number)
  return ("%s-%d"):format(owner.metadata.name, number - 1)
end

-- Start the pods that are missing.
function Cluster:reconcile(owner)
  for number = 1, owner.spec.replicas do
    local name = pod_name(owner, number)
    if not self.pods[name] then
      self:start_pod(owner, name)
    end
    if owner.kind == "StatefulSet" and owner.spec.podManagementPolicy ~= "Parallel" then
      self:wait_ready(name)
    end
  end
end

---Run holt in a pod, and return what it prints.
function Cluster:holt(name, ...)
  local program = run_holt(self.pods[name], { ... })
  assert(program:wait() == 0, program:output())
  return program:output("stdout")
end

--- kubectl ----------------------------------------------------------------------------------------------------------

local verbs = {}

function verbs.create(_, kind, ...)
  local line, sources = table.concat({ ... }, " "), {}
  for file in line:gmatch("%-%-from%-file=(%S+)") do
    sources[#sources + 1] = path_of(file)
  end
  volume.publish(path_of(kind, line:match("(%S+) %-%-")), sources)
end

function verbs.apply(self)
  for _, key in ipairs(lists.keys(self.objects)) do -- So the workers start while the service has no address.
    if self.objects[key].spec.template then
      self:reconcile(self.objects[key])
    end
  end
end

function verbs.rollout(self, action, key)
  local owner = self.objects[key]
  for number = owner.spec.replicas, 1, -1 do
    if action == "restart" then
      self:stop_pod(pod_name(owner, number))
      self:reconcile(owner)
    end
    self:wait_ready(pod_name(owner, number))
  end
end

function verbs.scale(self, key, flag)
  local owner, replicas = self.objects[key], tonumber(flag:match("^%-%-replicas=(%d+)$"))
  for number = owner.spec.replicas, replicas + 1, -1 do
    self:stop_pod(pod_name(owner, number))
  end
  owner.spec.replicas = replicas
  self:reconcile(owner)
end

function verbs.wait(self, condition, key)
  assert(condition == "--for=delete")
  assert(not self.pods[key:match("^pod/(.+)")])
end

function verbs.exec(self, name, _, program, ...)
  assert(program == "holt")
  self:holt(name, ...)
end

function verbs.delete(_, kind, name)
  assert(assert(holt.process.run({ "rm", "-r", path_of(kind, name) })).ok)
end

---@param line string What follows `kubectl`.
function Cluster:kubectl(line)
  local words = {}
  for word in line:gmatch("%S+") do
    words[#words + 1] = word
  end
  verbs[words[1]](self, table.unpack(words, 2))
end

return Cluster
