--- `print` to standard error, for commands whose standard output belongs to a report.
-- @module holt.util.print_aside

---@param ... any
return function(...)
  local words = table.pack(...)
  for i = 1, words.n do
    words[i] = tostring(words[i])
  end
  io.stderr:write(table.concat(words, "\t"), "\n")
end
