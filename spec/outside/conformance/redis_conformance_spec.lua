require("spec.outside.conformance.rows").run("redis")
