---@meta
-- The clients of a cluster.

---`duplicate`: two live clients have the name. `failing`: it is online, and has a `problem`.
---`behind`: it is online, with unsent entries or a copy that is not current.
---@alias holt.FleetState "duplicate"|"failing"|"away"|"behind"|"ok"

---@class holt.FleetOptions
---@field prefix? string Only clients whose names begin with it.
---@field state? holt.FleetState Only clients in this state.
---@field digest? string Only clients whose digest begins with it; "unknown" for those without one.
---@field release? string Only clients of this release; "unknown" for those that have not reported one.
---@field limit? integer The most clients to return. The counts cover all that match.
---@field linearizable? boolean False reads what the member has, which works without a quorum. Default true.
---@field timeout? number

---@class holt.FleetPlace
---@field member string The member that the client has reached.
---@field address string The host that it comes from.

---@class holt.DuplicateClient
---@field name string
---@field places holt.FleetPlace[] One for each live client of the name.

---@class holt.FleetClient
---@field name string
---@field state holt.FleetState
---@field online boolean
---@field member string The member that serves it, or served it last.
---@field address? string The host that it comes from.
---@field last_contact integer In seconds since 1970; the present time for a client that is online.
---@field silence integer Seconds since the last contact.
---@field is_estimated? boolean Its member was lost, so the last contact may have been earlier.
---@field duplicates? holt.FleetPlace[] Where the live clients of this name are, if there are several.
---@field reported? integer When it reported the following fields, in seconds since 1970. It is absent until the client has reported.
---@field release? string
---@field script? string The name of the script's file.
---@field digest? string A hash of the script and its modules.
---@field unsent? integer Entries of its journals that no other replica has confirmed. Absent without a journal.
---@field copies? "current"|"behind"|"unknown" The worst state of its offline copies. Absent without one.
---@field copy_age? integer The age of its oldest copy in seconds, unless that is unknown.
---@field problem? string A journal that is not writable or has a stalled reader, a copy that cannot be updated, or a failing handler.
---@field certificate_expires? integer The earliest expiry in its certificate chain, in seconds since 1970.

---@class holt.FleetVersion
---@field script? string
---@field digest? string
---@field release? string
---@field count integer How many clients run it.

---@class holt.Fleet
---@field clients holt.FleetClient[] The worst first: by state, then those with a problem, then by unsent entries, then by silence.
---@field count integer How many clients match.
---@field counts table<holt.FleetState, integer> Matching clients by state.
---@field versions holt.FleetVersion[] What they run: the hundred commonest versions.
---@field warnings string[] Why the list may be incomplete or out of date. Only a member gives them.
---@field expiring? { count: integer, clients: holt.FleetClient[] } How many certificates end within 14 days, and the first ten.
