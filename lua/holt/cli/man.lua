--- holt man: the manual page, made of the same tables as --help.
local catalog = require("holt.cli.lib.help.catalog")
local core = require("holt.core")
local term = require("holt.cli.lib.term")

local verb = {
  name = "man",
  usage = "holt man",
  summary = "Print the man page, in troff format.",
  examples = { { "holt man | man -l -", "read the man page if it is not installed" } },
  flags = {},
}

local OPENING = [[
.SH NAME
holt \- event nodes scripted in Lua
.SH SYNOPSIS
.B holt
.I COMMAND
.RI [ options ]
.SH DESCRIPTION
A holt node is a process that runs a Lua script and connects to other nodes.
.B holt
starts nodes, and inspects and manages running nodes.
.SH COMMANDS
]]

local CLOSING = [[
.SH ENVIRONMENT
Options of
.B holt run
can also be set through environment variables: for example,
.B \-\-buffer\-max
corresponds to
.BR HOLT_BUFFER_MAX .
A flag overrides its variable, which overrides the topology file and the script.
.TP
.B HOLT_NAME
the name of the node to run or to contact
.TP
.B HOLT_CONTROL
the control socket of the node to run or to contact
.TP
.B HOLT_SOCKETS
the only directory in which nodes create their control sockets and commands look for nodes
.TP
.B HOLT_TOPOLOGY
commands find only the nodes of this topology file
.TP
.B HOLT_SECRET
the cluster's shared secret
.TP
.BR HOLT_LOG_LEVEL ", " HOLT_LOG_FORMAT
the log level and the log format
.TP
.BR NOTIFY_SOCKET ", " WATCHDOG_USEC
set by
.BR systemd (1):
.B holt run
reports readiness and sends watchdog notifications
.SH EXIT STATUS
.TP
0
success
.TP
1
failure
.TP
2
usage error
.TP
3
no quorum: a majority of the cluster's members is not reachable
.TP
4
timeout
.TP
5
schema mismatch
.TP
6
the outcome is unknown
.TP
7
no responder: no node serves the subject
.SH SEE ALSO
The last line of
.B holt \-\-help
shows the path of the full manual.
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
  term.write(verb.text(entries()))
  return 0
end

return verb
