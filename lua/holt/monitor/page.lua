--- The dashboard's page. It loads nothing from outside, and its policy lets only this style and this script run.
-- @module holt.monitor.page
local crypto = require("holt.crypto")
local SCRIPT = require("holt.monitor.script") .. require("holt.monitor.script_runs")

local STYLE = [[
:root { color-scheme: light dark; --page: #f4f3ef; --card: #fff; --ink: #1d2421; --dim: #5d6863; --line: #dddcd5;
  --good: #17734d; --warning: #925c00; --error: #bd2a22; --accent: #1d63b0 }
@media (prefers-color-scheme: dark) { :root { --page: #121614; --card: #1b211e; --ink: #e4e9e6; --dim: #9aa7a0; --line: #313a35;
  --good: #57c793; --warning: #e8b04c; --error: #ff8177; --accent: #7ab4f5 } }
* { box-sizing: border-box }
[hidden] { display: none !important }
body { margin: 0 auto; padding: 16px; max-width: 1180px; background: var(--page); color: var(--ink); font: 15px/1.45 system-ui, sans-serif }
header { display: flex; flex-wrap: wrap; gap: 4px 16px; align-items: baseline; margin-bottom: 14px }
h1 { margin: 0; font-size: 22px } h2 { margin: 0 0 8px; font-size: 15px } h1, h2, td, p { overflow-wrap: anywhere }
p { margin: 4px 0 } a { color: var(--accent) } nav { margin-left: auto }
main, #charts, #alerts { display: grid; gap: 12px }
main { grid-template-columns: repeat(auto-fit, minmax(min(100%, 420px), 1fr)) }
#charts { grid-template-columns: repeat(4, 1fr) } #charts, #alerts, #jobs, #of-journals, .of-runs { grid-column: 1 / -1 }
#alerts:empty { display: none }
@media (max-width: 700px) { #charts { grid-template-columns: 1fr 1fr } nav { margin: 0 } }
section { min-width: 0; padding: 12px 14px; border: 1px solid var(--line); border-radius: 8px; background: var(--card) }
#alerts section { border-left: 4px solid } #charts b { font-size: 22px } #charts svg { display: block; width: 100%; height: 44px }
polyline { fill: none; stroke: var(--accent); stroke-width: 2; vector-effect: non-scaling-stroke }
table { width: 100%; margin-bottom: 10px; border-collapse: collapse; font-variant-numeric: tabular-nums }
th { color: var(--dim); font-weight: normal; text-align: left } td { border-top: 1px solid var(--line); vertical-align: top }
th, td { min-width: 4em; padding: 5px 8px 5px 0 } #rows td { font: 13px/1.5 ui-monospace, monospace }
:is(#jobs, #of-journals, #of-queue, #of-job, .of-runs) div { overflow-x: auto }
#queues :is(th, td), #workflows :is(th, td):not(:first-child) { white-space: nowrap } #workflows :is(th, td) { min-width: 3em }
#queues td:first-child { min-width: 9em; white-space: normal }
:is(#queues, #run-list) td:last-child { min-width: 16em; white-space: normal }
:is(#job, #run) td:first-child { width: 7em; color: var(--dim) } :is(#job, #run) td:last-child { white-space: pre-wrap }
code { font-size: 13px }
#job-list td:nth-child(2), #history td:not(:first-child, :last-child), :is(#job-list, #history) th { white-space: nowrap }
:is(#job-list, #history) td:is(:first-child, :last-child) { min-width: 8em } form { display: flex; gap: 8px; align-items: baseline }
select { padding: 7px; border: 1px solid var(--line); border-radius: 5px; background: var(--card); font: inherit }
input { width: 100%; margin-bottom: 6px; padding: 7px; border: 1px solid var(--line); border-radius: 5px; background: none; font: inherit }
button { padding: 0; border: 0; background: none; color: var(--accent); font: inherit; text-align: left; cursor: pointer;
  text-decoration: underline }
#graph { display: block; width: 100%; max-height: 300px } #graph text { fill: var(--ink); font-size: 14px; text-anchor: middle }
#graph line, #graph circle { stroke: currentColor; stroke-width: 2; fill: var(--card) } #graph .leader { fill: currentColor }
#graph .clients { stroke-dasharray: 2 3 } #clients:not(:empty) { margin: -4px 0 12px }
#graph .error { stroke-dasharray: 5 4 }
#run-list td:first-child { min-width: 9em } #run-list td:not(:first-child, :last-child) { white-space: nowrap }
#timeline tr { display: grid; grid-template-columns: 20% 6em 1fr 27%; border-top: 1px solid var(--line) }
#timeline :is(th, td) { min-width: 0; padding: 3px 12px 3px 0; border: 0 } #timeline .inner td:first-child { padding-left: 16px }
#timeline :is(th, td):nth-child(3) { padding-block: 0 } #timeline svg { display: block; width: 100%; height: 28px; overflow: visible }
#timeline text { fill: var(--dim); font-size: 12px; text-anchor: middle } #timeline path { fill: var(--line); opacity: .55 }
#timeline rect { fill: currentColor; stroke: currentColor; stroke-width: 2; vector-effect: non-scaling-stroke }
#timeline .pending { fill: var(--card) } .step, .txn { color: var(--good) } .child, .job { color: var(--accent) }
.sleep, .wait { color: var(--dim) } .undo { color: var(--warning) }
@media (max-width: 700px) { #timeline tr { grid-template-columns: 1fr auto } #timeline :is(th, td):nth-child(n + 3) { grid-column: 1 / -1 }
  #timeline :is(th, td):last-child { padding-block: 0 } #timeline svg { height: 20px } }
.dim { color: var(--dim) } .good { color: var(--good) } .warning { color: var(--warning) } .error { color: var(--error) }
.stale main { opacity: .45 }
]]

local PAGE = [[
<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>holt</title>
<link rel="icon" href="data:,">
<style>]] .. STYLE .. [[</style>
<header>
  <h1 id="name">holt</h1><b id="verdict" role="status"></b><span id="summary" class="dim"></span>
  <nav><a href="metrics">metrics</a> · <a href="status">status</a></nav>
</header>
<main>
  <div id="alerts"></div>
  <div id="charts"></div>
  <section id="flows" class="of-runs" hidden>
    <h2>Workflows</h2><div><table id="workflows"></table></div><p id="workflows-note" class="dim"></p>
  </section>
  <section id="of-workflow" class="of-runs" hidden>
    <h2 id="workflow"></h2>
    <form id="find-run">
      <select id="run-state" aria-label="State of the runs">
        <option value="">open<option>running<option>waiting<option>failing<option>stuck<option>done<option>failed<option>canceled
      </select>
      <input id="run-tenant" type="search" placeholder="Tenant" aria-label="Tenant of the runs">
      <input id="run-id" type="search" placeholder="Id of a run" aria-label="Id of a run"><button>Show</button>
    </form>
    <div><table id="run-list"></table></div><p id="run-list-note" class="dim"></p><button id="more-runs" hidden>Next page</button>
  </section>
  <section id="of-run" class="of-runs" hidden>
    <h2 id="run-title"></h2><p id="run-note" class="dim"></p><table id="run"></table>
    <div id="steps"><table id="timeline"></table><p id="timeline-note" class="dim"></p></div>
  </section>
  <section id="jobs" hidden><h2>Jobs</h2><div><table id="queues"></table></div><p id="queues-note" class="dim"></p></section>
  <section id="of-queue" hidden>
    <h2 id="queue"></h2><p id="queue-options" class="dim"></p>
    <form id="find-job">
      <select id="job-state" aria-label="State of the jobs">
        <option value="">all but dead<option>ready<option>leased<option>delayed<option>waiting<option>failing<option>dead
      </select>
      <input id="job-id" type="search" placeholder="Id of a job" aria-label="Id of a job"><button>Show</button>
    </form>
    <div><table id="job-list"></table></div><p id="job-list-note" class="dim"></p>
  </section>
  <section id="of-job" hidden>
    <h2 id="job-title">Job</h2><p id="job-note" class="dim">Choose a job to open it.</p>
    <table id="job"></table><div><table id="history"></table></div>
  </section>
  <section id="of-journals" hidden><h2>Journals</h2><div><table id="journals"></table></div></section>
  <section><h2>Topology</h2><svg id="graph" viewBox="0 0 400 280" role="img" aria-label="Nodes and their links"></svg></section>
  <section>
    <div class="of-cluster"><h2>Cluster</h2><table id="members"></table><p id="clients" class="dim"></p></div>
    <h2>Links of this node</h2><table id="links"></table>
    <div id="of-groups" hidden><h2>Groups of this node's handlers</h2><table id="groups"></table></div>
  </section>
  <section class="of-member">
    <h2>Objects</h2><input id="find-object" type="search" placeholder="Find by name" aria-label="Find by name">
    <table id="objects"></table><p id="objects-note" class="dim"></p>
  </section>
  <section class="of-member">
    <h2 id="object">Contents</h2><input id="find-row" type="search" placeholder="Find a key or item" aria-label="Find a key or item" hidden>
    <p id="rows-note" class="dim">Choose an object to look into it.</p><table id="rows"></table>
  </section>
</main>
<script>]] .. SCRIPT .. "</script>\n</html>\n"

local POLICY = "default-src 'none'; connect-src 'self'; img-src data:; frame-ancestors 'none'; "
  .. "style-src 'sha256-%s'; script-src 'sha256-%s'"

---@return integer status, string page, table headers
return function()
  return 200, PAGE, {
    ["Content-Type"] = "text/html; charset=utf-8",
    ["Content-Security-Policy"] = POLICY:format(crypto.sha256(STYLE, "base64"), crypto.sha256(SCRIPT, "base64")),
  }
end
