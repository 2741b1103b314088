--- What only the archive has to show; scripts/packaging/try and scripts/packaging/sysroot run it with the archive's program.
-- holt run check.lua -- TOP OLD_DATA: the archive's folder, and a data folder of format 2 (spec/formats).
local holt = require("holt")

local top, old_data = ...

local node = holt.node({ name = "keeper", data = old_data, cluster = { name = "shop", members = 1 } })
assert(node:ready(20))
assert(assert(node:journal("orders", { codec = "json" })):read({ cursor = "bills" })().payload.number == 5)
print("ok    an old journal is converted")

assert(holt.json.encode({ 1 }) == "[1]")
assert(holt.file.write("empty.proto", 'syntax = "proto3"; message Empty {}'))
assert(holt.schema("empty.proto"))
local web = assert(node:http({ listen = "127.0.0.1:0" }))
assert(holt.http.request(("http://%s/health"):format(web.address)))
local GLIBC = { ["ld-linux"] = true, libc = true, libm = true, libpthread = true, libresolv = true, libdl = true, librt = true }
for line in io.lines("/proc/self/maps") do
  local path = line:match("^[^/]*(/.*%.so[.%d]*)$")
  local name = path and (path:match("/(ld%-linux)[^/]*$") or path:match("([^/.]+)[^/]*$"))
  assert(not path or path:sub(1, #top) == top or GLIBC[name], line)
end
print("ok    only glibc comes from the system")

local child = assert(holt.process.run({ "sh", "-c", "env -u PATH -u LUA_PATH -u LUA_CPATH; cat /proc/self/maps" }))
assert(child.stdout:find("[stack]", 1, true) and not child.stdout:find(top, 1, true), child.stdout)
print("ok    a child program inherits no library")
node:close()
