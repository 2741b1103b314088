require("holt").node { cluster = { members = 1 } }:queue("numbers", { keep = 600, attempts = 1 })
