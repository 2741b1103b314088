--- A folder as Kubernetes mounts a secret: each file is a link through `..data`, and an update replaces that one link.
local lists = require("holt.util.lists")
local process = require("holt.process")

local M = {}

local PUBLISH = [[
  mkdir -p "$0" && cd "$0"
  former=$(readlink ..data || true) new=$(mktemp -d ..XXXXXX)
  find "$@" -type f -exec install -m 440 {} "$new" \;
  ln -s "$new" ..data_tmp && mv -T ..data_tmp ..data
  for file in ..data/*; do [ -L "${file#*/}" ] || ln -s "$file" .; done
  [ -z "$former" ] || rm -rf "$former"]]

---Make or update the folder.
---@param folder string
---@param sources string[] Absolute paths of files, or of folders with files.
function M.publish(folder, sources)
  local result = assert(process.run(lists.joined({ "sh", "-ec", PUBLISH, folder }, sources)))
  assert(result.ok, result.stderr)
end

return M
