--- Writes the names of moved.lua into the given specs of the last release: lua5.4 rename.lua FILE...
-- It replaces each quoted name in the text, so it also reaches code that a spec evaluates in a node. Lines keep their numbers.
local moved = dofile("scripts/checks/compat/moved.lua")

local is_used = {}

local function rename(quote, name)
  if moved[name] then
    is_used[name] = true
    return quote .. moved[name]
  end
end

for _, path in ipairs(arg) do
  local input <close> = assert(io.open(path, "rb"))
  local text = input:read("a")
  local renamed = text:gsub("([\"'])(holt%.[%w_.]+)%f[\"'\\]", rename)
  if renamed ~= text then
    local output <close> = assert(io.open(path, "wb"))
    assert(output:write(renamed))
  end
end

local function complain(format, name)
  io.stderr:write("scripts/checks/compat/moved.lua: ", format:format(name), "\n")
  os.exit(1)
end

for old, new in pairs(moved) do
  if not is_used[old] then
    complain("no spec of the last release names %s; remove its line", old)
  elseif not package.searchpath(new, "lua/?.lua;lua/?/init.lua") then
    complain("there is no module %s", new)
  end
end
