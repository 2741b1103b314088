--- Within a simulated node: what would reach the real machine raises, unless the spec allows it.
-- This guards against slips, not against attacks.
-- @module holt.test.sim.sandbox
-- luacheck: ignore 122
local core = require("holt.core")
local lines = require("holt.test.sim.inside.lines")

local function refuse(what, word, level)
  local allow = word and (', or let it through with allow = { "%s" } (--allow %s)'):format(word, word) or ""
  error(("%s would reach outside the simulation; replace it in `setup` (--setup FILE)%s"):format(what, allow), level + 1)
end

-- holt itself reads modules and schemas.
local function is_called_by_holt()
  local caller = debug.getinfo(3, "S")
  return caller and not debug.getinfo(2, "t").istailcall and caller.source:find("^@lua/holt/")
end

---@param allowed table<string, true> "files", "shell", and names of C modules.
return function(allowed)
  local function guard(library, prefix, word, names)
    for name in (allowed[word] and "" or names):gmatch("%S+") do
      local own = library[name]
      library[name] = function(...)
        if not (library == io and name == "open" or library == package) or not is_called_by_holt() then
          refuse(prefix .. name, word, 2)
        end
        return own(...)
      end
    end
  end
  local holt = require("holt")
  guard(io, "io.", "files", "open lines input output tmpfile")
  guard(os, "os.", "files", "remove rename tmpname")
  guard(holt.file, "holt.file.", "files", "read write append open stat list mkdir remove rename")
  if not allowed.files then
    function core.fs() refuse("reading files, as web:files does,", "files", 0) end
  end
  guard(io, "io.", "shell", "popen")
  guard(os, "os.", "shell", "execute")
  guard(package, "package.", "loadlib", "loadlib")
  guard(holt.process, "holt.process.", nil, "run spawn")
  for _, kind in ipairs(lines.CLIENTS) do
    holt[kind] = lines.find(kind) and holt[kind] or holt[kind] and function() error(lines.advice("holt." .. kind, kind), 2) end
  end
  guard(holt.stdin, "holt.stdin:", nil, "read read_line lines")
  guard(os, "os.", nil, "setlocale")
  guard(io, "io.", nil, "read")
  guard(core, "holt.core.", nil, "stdio spawn exec unsetenv control_open keys_folder file_begin")
  io.stdin = {}
  guard(io.stdin, "io.stdin:", nil, "read lines")

  local searchers = package.searchers
  for i = #searchers - 1, #searchers do
    local search = searchers[i]
    searchers[i] = function(name)
      local root = name:match("^[^.]*")
      local is_there = package.searchpath(name, package.cpath) or package.searchpath(root, package.cpath)
      if is_there and not (allowed[name] or allowed[root]) then
        refuse(("the C module '%s'"):format(name), root, 3)
      end
      return search(name)
    end
  end
end
