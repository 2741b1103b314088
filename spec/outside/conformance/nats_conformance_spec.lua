require("spec.outside.conformance.rows").run("nats")
