--- `holt journal` in a shell, in the folder of the spec.
local assert = require("luassert")
local cli = require("spec.helper.journal_cli")
local nodes = require("holt.test")

local PROTO = [[
syntax = "proto3";
package shop;
message Hello { string from = 1; int32 count = 2; }
message Other { string text = 1; }
]]

local function schema()
  return nodes.write("hello.proto", PROTO)
end

local function path(name)
  return nodes.folder() .. "/" .. name
end

local function exists(name)
  local file = io.open(path(name))
  return file and file:close() or false
end

local function quoted(words)
  local list = {}
  for i, word in ipairs(words) do
    list[i] = "'" .. word:gsub("'", "'\\''") .. "'"
  end
  return table.concat(list, " ")
end

-- `holt journal WORDS` in a shell, with its redirections; everything it prints, and its exit code.
local function shell(redirections, ...)
  local command = ("cd %s; %s journal %s %s; echo \"exit $?\""):format(quoted { nodes.folder() }, quoted { nodes.executable },
    quoted { ... }, redirections)
  local pipe <close> = assert(io.popen("unset LD_PRELOAD; timeout 60 sh -c " .. quoted { command } .. " 2>&1"))
  local text = pipe:read("a")
  return text, tonumber(text:match("exit (%d+)\n$"))
end

local function fill(count)
  nodes.write("in.ndjson", cli.hellos(1, count))
  local text, code = shell("</dev/null", "import", "in.ndjson", "--data", "db", "--schema", schema())
  assert.same({ "holt: " .. count .. " written, 0 refused, 0 skipped\nexit 0\n", 0 }, { text, code })
end

return { schema = schema, path = path, exists = exists, quoted = quoted, shell = shell, fill = fill }
