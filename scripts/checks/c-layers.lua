--- For scripts/check-includes: a folder of runtime/ uses exactly what its row names, and only folders of earlier rows.
-- A folder uses what it includes, and the folders whose functions it calls: a header may bring those in for it.

local LIBRARIES = { -- header: the word that stands for it in the table
  ["uv.h"] = "libuv", ["lua.h"] = "Lua", ["lauxlib.h"] = "Lua", ["lualib.h"] = "Lua",
  ["msgpack.h"] = "msgpack-c", ["msgpack/"] = "msgpack-c",
  ["openssl/"] = "OpenSSL",
  ["google/"] = "libprotobuf",
  ["sodium.h"] = "libsodium",
  ["libpq-fe.h"] = "libpq",
  ["lmdb.h"] = "LMDB", ["sqlite3.h"] = "SQLite",
  ["curl/"] = "libcurl", ["llhttp.h"] = "llhttp", ["wslay/"] = "wslay", ["hiredis/"] = "hiredis",
  ["mosquitto.h"] = "libmosquitto", ["mqtt_protocol.h"] = "libmosquitto",
  ["histedit.h"] = "libedit", ["nats/nats.h"] = "libnats",
}
local PREFIXES = { lua_ = "Lua", luaL_ = "Lua", uv_ = "libuv" } -- of libraries that headers of ours include

---@param source { path: string, text: string }
---@return string folder
---@return string code Without comments; each line keeps its number.
local function parse(source)
  return source.path:match("^runtime/([^/]+)/"), (source.text:gsub("/%*.-%*/", function(comment)
    return (comment:gsub("[^\n]+", ""))
  end))
end

---@param sources { path: string, text: string }[]
---@return table<string, string> homes The folder that defines each function.
local function homes_of(sources)
  local homes = {}
  for _, source in ipairs(sources) do
    local folder, code = parse(source)
    for before, name in code:gmatch("\n([%w_ *]-)%f[%w_](holt_[%w_]+)%b()%s*{") do
      if not before:find("^ ") and (not before:find("^static") or source.path:find("%.h$")) then
        homes[name] = folder
      end
    end
  end
  return homes
end

---@param rows string[][] Of the table: folder, description, uses.
---@param sources { path: string, text: string }[]
---@param complain fun(format: string, ...)
return function(rows, sources, complain)
  local named, used, homes = {}, {}, homes_of(sources)
  local is_library = {}
  for _, word in pairs(LIBRARIES) do
    is_library[word] = true
  end
  for _, row in ipairs(rows) do
    local folder, words = row[1]:match("%w+"), {}
    for word in row[3]:gsub("C library", ""):gmatch("[%w%-]+") do
      words[word] = true
      if not named[word] and not is_library[word] then
        complain("docs/ARCHITECTURE.md: the row of %s/ names %s, which is no library and no folder of an earlier row", folder, word)
      end
    end
    named[folder], used[folder] = words, {}
  end

  for _, source in ipairs(sources) do
    local folder, code = parse(source)
    local number = 0
    local function use(word, what)
      if word and word ~= folder then
        used[folder][word] = true
        if not named[folder][word] then
          complain("%s:%d: %s/ may not use %s: %s (see docs/ARCHITECTURE.md)", source.path, number, folder, word, what)
        end
      end
    end
    if not named[folder] then
      complain("%s: the folder %s/ has no row in docs/ARCHITECTURE.md", source.path, tostring(folder))
      code = ""
    end
    for line in code:gmatch("([^\n]*)\n") do
      number = number + 1
      local mark, header = line:match('^%s*#%s*include%s*([<"])([^>"]+)')
      if header then
        use(mark == '"' and header:match("^([^/]+)/") or LIBRARIES[header] or LIBRARIES[header:match("^%w+/")], header)
      end
      for name in line:gmatch("([%w_]+)%(") do
        use(homes[name] or PREFIXES[name:match("^%a+_")], name)
      end
    end
  end

  for _, row in ipairs(rows) do
    local folder = row[1]:match("%w+")
    for word in row[3]:gmatch("[%w%-]+") do
      if named[folder][word] and not used[folder][word] then
        complain("docs/ARCHITECTURE.md: the row of %s/ names %s, which it does not use", folder, word)
      end
    end
  end
end
