--- For scripts/check-includes: a folder of runtime/ uses exactly what its row names, and only folders of earlier rows.
-- A folder uses what it includes, and the folders whose functions it calls: a header may bring those in for it.
-- Inside the folders of ONE_WAY, the files use each other's functions without a cycle, and so do their subfolders.

local ONE_WAY = {
  graph = true, events = true, calls = true, cluster = true, clients = true, server = true,
  collections = true, jobs = true, runs = true, journal = true, link = true,
  dispatch = true, lease = true, binding = true,
}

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

---@class holt.check.CSource
---@field path string
---@field folder string
---@field code string Without comments; each line keeps its number.

---The folder with a row that a path below runtime/ lies in.
---@param path string
---@param has_row table<string, boolean> By the path of a folder, such as "net/link/".
---@return string? name
---@return string? prefix
local function folder_of(path, has_row)
  local prefix = path:match("^[^/]+/[^/]+/")
  if not has_row[prefix] then
    prefix = path:match("^[^/]+/")
  end
  return prefix and prefix:match("([^/]+)/$"), prefix
end

---@param source { path: string, text: string }
---@param has_row table<string, boolean>
---@return holt.check.CSource
local function parse(source, has_row)
  local folder = folder_of(source.path:sub(#"runtime/" + 1), has_row)
  local code = source.text:gsub("/%*.-%*/", function(comment)
    return (comment:gsub("[^\n]+", ""))
  end)
  return { path = source.path, folder = folder, code = code }
end

---@param sources holt.check.CSource[]
---@return table<string, string> homes The folder that defines each function.
---@return table<string, string> paths The file that defines it.
local function homes_of(sources)
  local homes, paths = {}, {}
  for _, source in ipairs(sources) do
    for before, name in source.code:gmatch("\n%f[%S]([%w_ *]-)%f[%w_](holt_[%w_]+)%b()%s*{") do
      if not before:find("^static") or source.path:find("%.h$") then
        homes[name], paths[name] = source.folder, source.path
      end
    end
  end
  return homes, paths
end

---For each file of the folders of ONE_WAY, the other files of its folder whose functions it calls or passes on. A header counts with
---the source file of its name.
---@param sources holt.check.CSource[]
---@param homes table<string, string>
---@param paths table<string, string>
---@return string[] files Paths without their ending.
---@return table<string, { file: string, name: string }[]> uses
local function uses_of(sources, homes, paths)
  local files, uses = {}, {}
  for _, source in ipairs(sources) do
    local folder, code = source.folder, source.code
    local file = source.path:match("^(.*)%.")
    if ONE_WAY[folder] then
      if not uses[file] then
        files[#files + 1], uses[file] = file, {}
      end
      local seen = { [file] = true }
      code = code:gsub("struct holt_[%w_]+", "struct") -- a struct may have the name of a function
      for name in ((source.path:find("%.h$") and code:gsub("\n%a[^;{}]*;", "") or code)):gmatch("holt_[%w_]+") do -- no declarations
        local other = homes[name] == folder and paths[name]:match("^(.*)%.")
        if other and not seen[other] then
          seen[other] = true
          table.insert(uses[file], { file = other, name = name })
        end
      end
    end
  end
  return files, uses
end

---The same uses, with each subfolder as one file.
---@param files string[]
---@param uses table<string, { file: string, name: string }[]>
---@param has_row table<string, boolean>
---@return string[] modules
---@return table<string, { file: string, name: string }[]> uses
local function by_module(files, uses, has_row)
  local modules, merged = {}, {}
  local function module_of(file)
    local _, prefix = folder_of(file:sub(#"runtime/" + 1), has_row)
    return file:match("^runtime/" .. prefix .. "[^/]+")
  end
  for _, file in ipairs(files) do
    local module = module_of(file)
    if not merged[module] then
      modules[#modules + 1], merged[module] = module, {}
    end
    for _, use in ipairs(uses[file]) do
      local other = module_of(use.file)
      if other ~= module then
        table.insert(merged[module], { file = other, name = use.name })
      end
    end
  end
  return modules, merged
end

---Complain of one cycle for each use that closes one, by depth-first search.
---@param complain fun(format: string, ...)
---@param what string
---@param files string[]
---@param uses table<string, { file: string, name: string }[]>
---@return boolean has_cycle
local function find_cycles(complain, what, files, uses)
  local has_cycle = false
  local steps, depth_of, is_done = {}, {}, {}
  local function visit(file)
    local depth = #steps + 1
    depth_of[file] = depth
    for _, use in ipairs(uses[file]) do
      steps[depth] = ("%s uses %s"):format(file:match("[^/]+$"), use.name)
      if depth_of[use.file] then
        has_cycle = true
        complain("%s: a cycle of %s: %s", file:match("^.*/"), what, table.concat(steps, ", ", depth_of[use.file]))
      elseif not is_done[use.file] then
        visit(use.file)
      end
    end
    steps[depth], depth_of[file], is_done[file] = nil, nil, true
  end
  for _, file in ipairs(files) do
    if not is_done[file] then
      visit(file)
    end
  end
  return has_cycle
end

---@param rows string[][] Of the table: folder, description, uses.
---@param texts { path: string, text: string }[]
---@param complain fun(format: string, ...)
return function(rows, texts, complain)
  local sources, named, used = {}, {}, {}
  local has_row = {}
  for _, row in ipairs(rows) do
    has_row[row[1]:match("`(.*)`")] = true
  end
  for i, text in ipairs(texts) do
    sources[i] = parse(text, has_row)
  end
  local homes, paths = homes_of(sources)
  local is_library = {}
  for _, word in pairs(LIBRARIES) do
    is_library[word] = true
  end
  for _, row in ipairs(rows) do
    local folder, words = row[1]:match("(%w+)/`"), {}
    for word in row[3]:gsub("C library", ""):gmatch("[%w%-]+") do
      words[word] = true
      if not named[word] and not is_library[word] then
        complain("docs/internals/folders.md: the row of %s/ names %s, which is no library and no folder of an earlier row", folder, word)
      end
    end
    named[folder], used[folder] = words, {}
  end

  for _, source in ipairs(sources) do
    local folder, code = source.folder, source.code
    local function use(word, what, at)
      if word and word ~= folder then
        used[folder][word] = true
        if not named[folder][word] then
          local number = select(2, code:sub(1, at - 1):gsub("\n", "")) + 1
          complain("%s:%d: %s/ may not use %s: %s (see docs/internals/folders.md)", source.path, number, folder, word, what)
        end
      end
    end
    if not named[folder] then
      complain("%s: its folder has no row in docs/internals/folders.md", source.path)
      code = ""
    end
    for at, mark, header in ("\n" .. code):gmatch('()\n[ \t]*#[ \t]*include[ \t]*([<"])([^>"\n]+)') do
      use(mark == '"' and folder_of(header, has_row) or LIBRARIES[header] or LIBRARIES[header:match("^%w+/")], header, at)
    end
    for name, at in code:gmatch("%f[%w_]([%w_]+)()%(") do
      use(homes[name] or PREFIXES[name:match("^%a+_")], name, at)
    end
  end

  for _, row in ipairs(rows) do
    local folder = row[1]:match("(%w+)/`")
    for word in row[3]:gmatch("[%w%-]+") do
      if named[folder][word] and not used[folder][word] then
        complain("docs/internals/folders.md: the row of %s/ names %s, which it does not use", folder, word)
      end
    end
  end
  local files, uses = uses_of(sources, homes, paths)
  if not find_cycles(complain, "files", files, uses) then
    find_cycles(complain, "modules", by_module(files, uses, has_row))
  end
end
