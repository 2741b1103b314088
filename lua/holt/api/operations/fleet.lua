--- The operations on the fleet. Their permission is that to the map `holt.clients`, which no other operation opens to a token.
-- @module holt.api.operations.fleet
local calls = require("holt.api.call")
local layout = require("holt.fleet.layout")
local must = require("holt.util.must")
local schema = require("holt.api.schema")

local STATE = { type = "string", enum = { "duplicate", "failing", "away", "behind", "ok" },
  description = "`duplicate`: two live clients have the name. `failing`: it is online, and has a `problem`. "
    .. "`behind`: it has unsent entries, or a copy that is not current." }
local SCRIPT, DIGEST = schema.text("The name of the script's file."), schema.text("Of the script and its modules.")
local RELEASE = schema.text("Of holt.")
local MEMBER, ADDRESS = schema.text("The member that it has reached."), schema.text("The host that it comes from.")

local CLIENT = schema.object({
  name = schema.bytes(""), state = STATE, online = schema.boolean(""), member = MEMBER, address = ADDRESS,
  last_contact = schema.integer("Seconds since 1970."), silence = schema.integer("Seconds since the last contact."),
  is_estimated = schema.boolean("Its member was lost, so the last contact may have been earlier."),
  duplicates = schema.list("The live clients of this name.", schema.object({ member = MEMBER, address = ADDRESS }, "member")),
  reported = schema.integer("The time of its last report, in seconds since 1970."), script = SCRIPT, digest = DIGEST, release = RELEASE,
  unsent = schema.integer("Entries of its journals that no other replica has confirmed."),
  copies = { type = "string", enum = { "current", "behind", "unknown" }, description = "The worst state of its offline copies." },
  copy_age = schema.integer("The age of its oldest copy, in seconds."),
  problem = schema.text("A journal that is not writable or has a stalled reader, or a copy that cannot be updated."),
  certificate_expires = schema.integer("When its certificate ends, or an authority above it, in seconds since 1970."),
}, "name", "state", "online", "member", "last_contact", "silence")

local COUNT = schema.integer("")

---@param call holt.api.Call
---@return holt.Node
local function reach(call)
  if not call:may("fleet", layout.MAP) then
    local right = ("%s %s"):format(call.operation.rights.fleet, layout.MAP)
    calls.fail("denied", "this token lacks the right '%s'; it needs the rule: allow %s", right, right)
  end
  return call:cluster()
end

---@type table<string, table>
return {
  fleet_list = {
    route = "GET /v1/fleet", method = "fleet", verb = "fleet", rights = { fleet = "read" },
    audit = "never", long_list = "clients",
    summary = "List the clients of the cluster, also absent ones, the worst first. It needs `read holt.clients`.",
    request = schema.object({
      prefix = schema.text("Only clients whose names begin with it."), state = STATE,
      digest = schema.text("Only clients whose digest begins with it; or `unknown`."),
      release = schema.text("Only clients of this release; or `unknown`."),
      limit = schema.integer("The most clients to list. Default: all.", 0), stale = schema.STALE,
    }),
    answer = schema.object({
      clients = schema.list("", CLIENT), count = schema.integer("Of all clients that match."),
      counts = schema.object({ duplicate = COUNT, failing = COUNT, away = COUNT, behind = COUNT, ok = COUNT },
        "duplicate", "failing", "away", "behind", "ok"),
      versions = schema.list("What they run, the commonest first.",
        schema.object({ script = SCRIPT, digest = DIGEST, release = RELEASE, count = COUNT }, "count")),
      warnings = schema.list("Why the list may be incomplete or out of date.", schema.text("")),
      expiring = schema.object({ count = schema.integer("Of the matching clients whose certificates end within 14 days, or have ended."),
        clients = schema.list("The ten that end first.", CLIENT) }, "count", "clients"),
    }, "clients", "count", "counts", "versions", "warnings"),
    run = function(call, request)
      return (must(reach(call):fleet({ prefix = request.prefix, state = request.state, digest = request.digest, release = request.release,
        limit = request.limit and math.tointeger(request.limit), linearizable = not request.stale, timeout = call.timeout })))
    end,
  },
  fleet_forget = {
    route = "DELETE /v1/fleet/{client}", method = "fleet_forget", verb = "fleet forget CLIENT", rights = { fleet = "write" },
    errors = { "name_in_use" }, statuses = { name_in_use = 409 },
    audit = "always",
    summary = "Remove an absent client from the list. It needs `write holt.clients`.",
    request = schema.object({ client = schema.text("Its name.", 255) }, "client"),
    answer = schema.object({ found = schema.boolean("Whether it was listed.") }, "found"),
    run = function(call, request)
      local was_listed, err = reach(call):forget_client(request.client, { timeout = call.timeout })
      if err then
        error(err, 0)
      end
      call.has_changed_nothing = not was_listed
      return { found = was_listed }
    end,
  },
}
