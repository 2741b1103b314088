-- The section "Kubernetes" of docs/run/containers.md and its manifest, without Kubernetes.
-- Tags: tool
local Cluster = require("spec.project.kubernetes.cluster")
local files = require("spec.helper.files")
local holt = require("holt")
local lan = require("spec.helper.lan")
local languages = require("spec.helper.languages")
local lists = require("holt.util.lists")
local test = require("holt.test")

local MANIFEST = files.read("examples/fleet/kubernetes.yaml")
local TOOLS = "build/tools/kubernetes/node_modules"
local VALIDATE = [[
  cp spec/project/kubernetes/{validate.js,package.json} "$1"
  ln -sfn "$PWD/$2" "$1/node_modules"
  node "$1/validate.js" "$3"]]

local function validate(text)
  local command = { "bash", "-ec", VALIDATE, "bash", test.folder(), TOOLS, test.write("kubernetes.yaml", text) }
  return assert(holt.process.run(command, { env = languages.ENV }))
end

local validated

local function objects()
  validated = validated or validate(MANIFEST)
  assert.is_true(validated.ok, validated.stderr)
  return holt.json.decode(validated.stdout)
end

local function follow_page(cluster)
  for _, name in ipairs { "member.lua", "worker.lua" } do
    test.write(name, files.read("examples/fleet/" .. name))
  end
  local section = files.read("docs/run/containers.md"):match("\n## Kubernetes\n.*")
  for block in section:gmatch("```sh\n(.-)```") do
    if not block:find("^kubectl") then
      local shell = test.program({ "sh", "-ec", block, directory = test.folder() })
      assert.equal(0, (shell:wait()), shell:output())
    end
    for line in block:gmatch("kubectl ([^\n]+)") do
      cluster:kubectl(line)
    end
  end
end

local function assert_serves(cluster, count, photos)
  cluster:kubectl("rollout status statefulset/member")
  cluster:kubectl("rollout status deployment/worker")
  for number = 0, count - 1 do
    Cluster.wait_until(("%d members and %d thumbnails at member-%d"):format(count, photos, number), function()
      local code = ("#node:members() == %d and node:map('thumbnails'):size() == %d"):format(count, photos)
      return cluster:holt("member-" .. number, "eval", code) == "true"
    end)
  end
end

describe("the manifest for Kubernetes", function()
  if not holt.file.stat(TOOLS .. "/kubernetes-models") then
    return pending("the schemas are not installed: scripts/setup --npm spec/project/kubernetes")
  end

  it("fits the schemas, and its selectors find its pods", function()
    local all = objects()
    local function spec_of(kind)
      return lists.find_by(all, "kind", kind).spec
    end
    local members = spec_of("StatefulSet").template.metadata.labels
    assert.same(members, spec_of("StatefulSet").selector.matchLabels)
    assert.same(members, spec_of("PodDisruptionBudget").selector.matchLabels)
    assert.same(members, spec_of("Service").selector)
    assert.same(spec_of("Deployment").template.metadata.labels, spec_of("Deployment").selector.matchLabels)
    assert.matches("replicas must be integer", validate((MANIFEST:gsub("replicas: 3", "replicas: three"))).stderr)
  end)

  it("runs as the page says, and outlasts a lost disk and new addresses for all members", function()
    if not lan.is_possible() then
      return pending(lan.LACK)
    end
    local cluster = Cluster.new(objects())
    follow_page(cluster)
    assert_serves(cluster, 4, 1)

    cluster:stop_pod("member-0")
    cluster:kubectl("delete pvc data-member-0")
    cluster:kubectl("apply")
    assert_serves(cluster, 4, 1)

    cluster:kubectl("scale statefulset/member --replicas=0")
    cluster:kubectl("scale statefulset/member --replicas=1")
    assert.equal(503, cluster:probe("member-0", "readinessProbe"))
    assert.equal(200, cluster:probe("member-0", "livenessProbe"))
    assert.equal(200, cluster:probe("worker-0", "livenessProbe"))
    cluster:kubectl("scale statefulset/member --replicas=4")
    cluster:kubectl("rollout status statefulset/member")
    cluster:kubectl("exec member-3 -- holt push photos dog.jpg")
    assert_serves(cluster, 4, 2)
    for _, program in ipairs(cluster.logs) do
      assert.not_matches("another cluster", program:output())
      assert.not_matches("chmod", program:output())
    end
  end)
end)
