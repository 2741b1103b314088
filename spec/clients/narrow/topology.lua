return {
  base_port = 7001,
  authority = "keys",
  options = { data = "data/{name}" },
  nodes = {
    { name = "office", script = "office.lua" },
    { name = "locker", script = "locker.lua", client = true },
  },
}
