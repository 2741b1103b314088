require("spec.outside.conformance.rows").run("http")
