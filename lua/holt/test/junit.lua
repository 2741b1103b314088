--- busted's JUnit report, as well-formed XML whatever the specs and their nodes print. `holt test` puts it in the place of busted's own.
-- @module holt.test.junit
local print_aside = require("holt.util.print_aside")
local show = require("holt.util.show")

local COLOUR = "\27%[[%d;]*m"
local CONTROL = "[\0-\8\11\12\14-\31]"
local NONCHARACTER = "\xef\xbf[\xbe\xbf]"

---@param bytes string
---@return string
local function escaped(bytes)
  return ("\\x%02x"):rep(#bytes):format(bytes:byte(1, -1))
end

-- XML 1.0 cannot hold these characters, not even as references.
---@param xml string
---@return string
local function well_formed(xml)
  return (show.utf8(xml):gsub(COLOUR, ""):gsub(CONTROL, escaped):gsub(NONCHARACTER, escaped))
end

-- busted's handler, which serializes its report with this function.
---@param serialize fun(...: any): string
---@return fun(options: table): table
local function load_handler(serialize)
  local xml = require("pl.xml")
  package.loaded["pl.xml"] = setmetatable({ tostring = serialize }, { __index = xml })
  local handler = dofile((assert(package.searchpath("busted.outputHandlers.junit", package.path))))
  package.loaded["pl.xml"] = xml
  return handler
end

---@param options { arguments?: string[] } The first argument names a file for the report.
---@return table handler
return function(options)
  local xml, stdout = require("pl.xml"), io.stdout
  if not (options.arguments or {})[1] then -- Standard output belongs to the report.
    rawset(_G, "print", print_aside)
    rawset(io, "stdout", io.stderr)
    io.output(io.stderr)
  end
  return load_handler(function(...)
    io.output(stdout)
    return well_formed(xml.tostring(...))
  end)(options)
end
