--- holt man: the manual page, made of the same tables as --help.
local catalog = require("holt.cli.lib.help.catalog")
local core = require("holt.core")

local verb = {
  name = "man",
  usage = "holt man",
  summary = "Print the manual page, as man(1) reads it.",
  examples = { { "holt man | man -l -", "read it, where it is not installed" } },
  flags = {},
}

local OPENING = [[
.SH NAME
holt \- event nodes scripted in Lua
.SH SYNOPSIS
.B holt
.I VERB
.RI [ options ]
.SH DESCRIPTION
A holt node is a process that runs a Lua script and is linked with other nodes.
.B holt
runs nodes, and asks nodes that run.
.SH VERBS
]]

local CLOSING = [[
.SH ENVIRONMENT
Settings of
.B holt run
can be given as variables: an option
.B \-\-buffer\-max
is
.BR HOLT_BUFFER_MAX .
An option wins over its variable, and the variable over a topology file and the script.
.TP
.B HOLT_NAME
the name of the node that is run, or asked
.TP
.B HOLT_CONTROL
the control socket of the node that is run, or asked
.TP
.B HOLT_SOCKETS
the one folder in which nodes put their control sockets, and verbs look for nodes
.TP
.B HOLT_TOPOLOGY
verbs find only the nodes of this topology file
.TP
.B HOLT_SECRET
the secret that all nodes of the cluster share
.TP
.BR HOLT_LOG_LEVEL ", " HOLT_LOG_FORMAT
which log lines are written, and how
.TP
.BR NOTIFY_SOCKET ", " WATCHDOG_USEC
set by
.BR systemd (1):
.B holt run
says when it is ready, and that it is alive
.SH EXIT STATUS
.TP
0
done
.TP
1
failed
.TP
2
wrong usage
.TP
3
no majority of the cluster's members is in touch
.TP
4
no answer in time
.TP
5
a schema does not fit
.TP
6
the outcome is not known
.TP
7
no node serves the call
.SH SEE ALSO
The last line of
.B holt \-\-help
has the path of the whole manual.
.PP
.BR lua5.4 (1),
.BR systemd.service (5)
]]

-- Text for troff: backslashes, hyphens, and control characters at the beginning of a line.
local function escape(text)
  text = text:gsub("\\", "\\e"):gsub("%-", "\\-"):gsub("%f[^\0\n]([.'])", "\\&%1")
  return text
end

local function add(lines, ...)
  table.move({ ... }, 1, select("#", ...), #lines + 1, lines)
end

local function add_flag(lines, flag)
  local names = (flag[2] and ("-" .. flag[2] .. ", ") or "") .. "--" .. flag[1]
  local value = flag.value and (" \\fI" .. escape(flag.value) .. "\\fR") or ""
  add(lines, ".TP", "\\fB" .. escape(names) .. "\\fR" .. value, escape(flag.help))
end

local function add_entry(lines, entry)
  add(lines, ".SS holt " .. entry.words)
  for usage in entry.verb.usage:gmatch("[^\n]+") do
    add(lines, "\\fB" .. escape(usage:match("^%s*(.-)%s*$")) .. "\\fR", ".br")
  end
  add(lines, ".PP", escape(entry.verb.summary))
  for _, flag in ipairs(catalog.flags(entry.verb)) do
    add_flag(lines, flag)
  end
  add(lines, ".PP", "Examples:")
  for _, example in ipairs(entry.verb.examples) do
    add(lines, ".TP", "\\fB" .. escape(example[1]) .. "\\fR", escape(example[2]))
  end
end

---The manual page as troff text.
---@param entries holt.CatalogEntry[]
---@return string
function verb.text(entries)
  local lines = { (".TH HOLT 1 \"\" \"holt %s\""):format(core.version) }
  lines[2] = OPENING:gsub("\n$", "")
  for _, entry in ipairs(entries) do
    add_entry(lines, entry)
  end
  return table.concat(lines, "\n") .. "\n" .. CLOSING
end

function verb.run(_, _, _, entries)
  io.stdout:write(verb.text(entries()))
  return 0
end

return verb
