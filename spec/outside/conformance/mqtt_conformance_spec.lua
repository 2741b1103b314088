require("spec.outside.conformance.rows").run("mqtt")
