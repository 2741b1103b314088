-- Tags: server
require("spec.outside.conformance.rows").run("pgbouncer")
