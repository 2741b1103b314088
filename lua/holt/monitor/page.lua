--- The dashboard's page. It loads nothing from outside, and its policy lets only this style and this script run.
-- @module holt.monitor.page
local crypto = require("holt.crypto")

-- Join files of the folder `assets`. The build embeds each as a module that returns its text (scripts/cmake/embed.cmake).
---@param names string[]
---@return string
local function assets(names)
  local texts = {}
  for i, name in ipairs(names) do
    texts[i] = require("holt.monitor.assets." .. name)
  end
  return table.concat(texts)
end

local STYLE = assets({ "style.css" })
local SCRIPT = assets({ "view.js", "address.js", "alerts.js", "handlers.js", "main.js", "owners.js", "objects.js", "actions.js",
  "details.js", "selection.js", "lists.js", "jobs.js", "timeline.js", "runs.js", "search.js", "fleet.js" })
local PAGE = assets({ "page.html" }):gsub("/%* (%a+) %*/", { style = STYLE, script = SCRIPT })

local POLICY = "default-src 'none'; connect-src 'self'; img-src data:; frame-ancestors 'none'; form-action 'none'; base-uri 'none'; "
  .. "style-src 'sha256-%s'; script-src 'sha256-%s'"

---@return integer status, string page, table headers
return function()
  return 200, PAGE, {
    ["Content-Type"] = "text/html; charset=utf-8",
    ["Content-Security-Policy"] = POLICY:format(crypto.sha256(STYLE, "base64"), crypto.sha256(SCRIPT, "base64")),
  }
end
