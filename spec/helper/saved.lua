--- A text of ASCII as editors and shells save it, by the name of the form: those that OpenSSL reads, and those that holt refuses.
return {
  readable = {
    ["CRLF"] = function(text) return (text:gsub("\n", "\r\n")) end,
    ["a byte-order mark"] = function(text) return "\u{FEFF}" .. text end,
    ["comments"] = function(text) return (text:gsub("%-+BEGIN", "\n# Zürich\n%0")) end,
  },
  refused = {
    ["CR"] = function(text) return (text:gsub("\n", "\r")) end,
    ["byte-order marks"] = function(text) return (text:gsub("%-+BEGIN", "\n\u{FEFF}%0")) end,
    ["blank lines"] = function(text) return "\n" .. text:gsub("\n", "\n \n") end,
    ["UTF-16"] = function(text) return "\xFF\xFE" .. text:gsub(".", "%0\0") end,
  },
}
