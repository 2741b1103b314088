--- A text of ASCII as editors and shells save it, by the name of the form.
local function utf16(text)
  return "\xFF\xFE" .. text:gsub(".", "%0\0")
end

return {
  ["CRLF"] = function(text) return (text:gsub("\n", "\r\n")) end,
  ["CR"] = function(text) return (text:gsub("\n", "\r")) end,
  ["byte-order marks"] = function(text) return (text:gsub("%-+BEGIN", "\xEF\xBB\xBF%0")) end,
  ["blank lines"] = function(text) return "\n" .. text:gsub("\n", "\n \n") end,
  ["UTF-16"] = function(text) return utf16((text:gsub("\n", "\r\n"))) end,
}
