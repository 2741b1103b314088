-- Tags: server nats
require("spec.outside.conformance.rows").run("nats")
