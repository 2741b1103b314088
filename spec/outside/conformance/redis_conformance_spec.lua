-- Tags: server redis
require("spec.outside.conformance.rows").run("redis")
