-- The fields of the manifest for Kubernetes that need no server to check. `scripts/check kubernetes` asks a real one.
local files = require("spec.helper.files")

local MANIFEST = files.read("examples/fleet/kubernetes.yaml"):gsub(" *#[^\n$]*\n", "\n")

local RESTRICTED = { "runAsNonRoot: true", "seccompProfile: { type: RuntimeDefault }", "allowPrivilegeEscalation: false",
  "capabilities: { drop: [ALL] }" }
local FORBIDDEN = { "privileged", "hostPath", "hostNetwork", "hostPID", "hostIPC", "hostPort", "sysctls", "procMount" }
local JOB = 600 -- seconds

local function number_of(text, field)
  return tonumber((assert(text:match(field .. "[:=] ?(%d+)"), field)))
end

for _, kind in ipairs({ "StatefulSet", "Deployment" }) do
  describe("the pods of the " .. kind, function()
    local object = (MANIFEST .. "---"):match("\nkind: " .. kind .. "\n(.-)\n%-%-%-")

    it("meet the level restricted", function()
      for _, field in ipairs(RESTRICTED) do
        assert.matches(" " .. field .. "\n", object, 1, true)
      end
      for _, field in ipairs(FORBIDDEN) do
        assert.not_matches(field, object)
      end
    end)

    it("run as the user of the image, who can read the keys and make a control socket", function()
      assert.equal(tonumber(files.read("Containerfile"):match("\nUSER (%d+)\n")), number_of(object, "runAsUser"))
      assert.equal(number_of(object, "runAsGroup"), number_of(object, "fsGroup"))
      assert.matches("defaultMode: 0440", object)
      assert.matches("{ name: tmp, mountPath: /tmp }", object)
    end)

    it("may compute for ten minutes, while a probe of /live always waits", function()
      local probe = object:match("livenessProbe:(.-)readinessProbe:")
      assert.matches("path: /live }", probe)
      assert.equal(number_of(probe, "periodSeconds"), number_of(probe, "timeoutSeconds"))
      assert.is_true((number_of(probe, "failureThreshold") - 1) * number_of(probe, "periodSeconds") > JOB)
    end)

    if kind == "Deployment" then
      it("finish such a job before they stop", function()
        local drain = number_of(object, "drain%-timeout")
        assert.is_true(drain >= JOB)
        assert.is_true(number_of(object, "terminationGracePeriodSeconds") >= drain + 5)
      end)
    end
  end)
end
