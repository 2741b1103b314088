-- Tags: server mqtt
require("spec.outside.conformance.rows").run("mqtt")
