require("spec.outside.conformance.rows").run("postgres")
