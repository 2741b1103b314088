-- A member holds the shared objects, and serves clients. It needs no code for either.
require("holt").node { cluster = { name = "fleet", members = 3 } }
