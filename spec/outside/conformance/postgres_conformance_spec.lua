-- Tags: server postgres
require("spec.outside.conformance.rows").run("postgres")
