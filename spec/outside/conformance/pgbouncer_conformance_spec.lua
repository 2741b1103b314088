-- Tags: server postgres
require("spec.outside.conformance.rows").run("pgbouncer")
