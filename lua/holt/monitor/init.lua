--- The routes that show a node: /metrics, /health, /live, /ready, /status and the dashboard. All of them only read:
-- the dashboard's actions are requests to the API.
--
-- - The node's token (HOLT_HTTP_TOKEN), or without one the request's origin, decides who is answered.
-- - A port that has only the tokens of the API shows each request what its token may read. Its dashboard needs one of them.
-- - With `insecure`, such a port answers any address, so only the probes answer without a token.
-- - The same holds beside routes of the script, because a proxy can make that port's visitors look local.
-- @module holt.monitor
local base64 = require("holt.base64")
local core = require("holt.core")
local crypto = require("holt.crypto")
local drain = require("holt.script.drain")
local health = require("holt.cluster.health")
local journals = require("holt.monitor.journals")
local jsonable = require("holt.util.jsonable")
local origins = require("holt.http.origins")
local privacy = require("holt.monitor.privacy")
local responses = require("holt.http.response")
local secret = require("holt.util.secret")
local tokens = require("holt.api.tokens")

local M = {}

local METRICS = { ["Content-Type"] = "text/plain; version=0.0.4; charset=utf-8" }
local CHALLENGE = { ["WWW-Authenticate"] = 'Basic realm="holt"' }

---Why the node cannot do its work now; nil: it can.
---@param node holt.Node
---@return string|nil
function M.unready(node)
  if drain.is_draining(node) then
    return "this node is stopping"
  end
  local problem = journals.problem(node)
  if problem then
    return problem
  end
  local cluster = node.cluster_settings.has_cluster and core.cluster_status(node)
  if cluster and health.is_unfit(node) then
    return health.describe(cluster) .. (cluster.problem and "; " .. cluster.problem or "")
  elseif cluster and cluster.role == "client" then
    return not cluster.via and "no member serves this client: " .. (cluster.problem or "none has answered yet")
      or not cluster.quorum and "no leader with a majority is known"
      or nil
  elseif cluster then
    return cluster.state ~= "member" and (cluster.problem or "this node is not a member yet")
      or not cluster.quorum and "no leader with a majority is known"
      or not core.cluster_has_state(node) and (cluster.problem or "this member is catching up")
      or nil
  end
  local _, err = node:ready(0)
  return err and err.message
end

-- Why the member has stopped for good; nil: it has not, or the node is no member.
local function member_failure(node)
  local cluster = node.cluster_settings.has_cluster and core.cluster_status(node)
  if cluster and cluster.role ~= "client" and cluster.health == "failed" then
    return cluster.problem or health.describe(cluster)
  end
  return nil
end

-- Why the node needs a person; nil: it does not.
local function unhealthy(node)
  return member_failure(node) or journals.problem(node)
end

-- Why the node needs a restart; nil: it does not. A restart does nothing for a disk that is full or hangs.
local function needs_restart(node)
  return member_failure(node) or journals.failure(node)
end

-- A bearer token, or the password that a browser asks for.
local function secret_of(request)
  local scheme, given = (request.headers.authorization or ""):match("^(%a+) +(.*)$")
  if scheme and scheme:lower() == "basic" then
    given = (base64.decode(given) or ""):match(":(.*)$")
  end
  return secret.bare_token(given or "")
end

-- Digests are compared, so that the time tells nothing.
local function has_token(request, token)
  return crypto.equal(crypto.sha256(secret_of(request)), crypto.sha256(secret.bare_token(token)))
end

---The handlers, by path.
---@param node holt.Node
---@param settings holt.WebOptions
---@param own_routes holt.RouteList Those of the script on this port.
---@return table<string, function>
function M.routes(node, settings, own_routes)
  core.probe_start(node, false)
  local find_token = not settings.token and settings.api_tokens and assert(tokens.open(settings.api_tokens))
  local is_for_any_origin = settings.insecure and find_token
  -- The rules by which a request is answered; or nil and a refusal.
  local function admit(request, needs_token)
    if settings.token then
      if has_token(request, settings.token) then
        return privacy.ALL
      end
      return nil, 401, "this needs the token of the node, as a bearer or as the password of any user", CHALLENGE
    elseif not find_token and own_routes:has_routes() then
      return nil, 403, "on a port with routes of the script this needs a token; set HOLT_HTTP_TOKEN, or monitor the node at --http"
    elseif not is_for_any_origin and not origins.is_from_here(request) then
      return nil, 403, "without a token (HOLT_HTTP_TOKEN) this answers only under the name localhost or 127.0.0.1, in HTTP/1.1, "
        .. "and not through a proxy"
    elseif not find_token then
      return privacy.ALL
    end
    local token = find_token(secret_of(request), true)
    if token then
      return token.rules
    end
    local may_be_stranger = is_for_any_origin or own_routes:has_routes()
    if not needs_token and not may_be_stranger then
      return privacy.NOTHING
    end
    return nil, 401, "this needs a token of the API (api_tokens), as a bearer or as the password of any user", CHALLENGE
  end
  -- A Prometheus without a token would otherwise go blind without a line in this node's log.
  local has_refused_scrape = false
  local function note_refused_scrape()
    if is_for_any_origin and not has_refused_scrape then
      has_refused_scrape = true
      core.log("warn", node.name .. ": a request for /metrics has no valid token; give Prometheus one of api_tokens. This is logged once")
    end
  end
  local routes = settings.dashboard and require("holt.monitor.dashboard")(node, settings.dashboard_actions) or {}
  routes["/metrics"] = function(_, rules)
    return 200, require("holt.monitor.prometheus")(node, rules), METRICS
  end
  routes["/status"] = function(_, rules)
    return 200, jsonable.value(privacy.status(node, rules))
  end
  for path, handler in pairs(routes) do
    routes[path] = function(request)
      local rules, status, text, headers = admit(request, path:find("^/dashboard"))
      if not rules then
        if path == "/metrics" then
          note_refused_scrape()
        end
        return responses.refusal(status, text, headers)
      end
      return handler(request, rules)
    end
  end
  for path, check in pairs({ ["/health"] = unhealthy, ["/live"] = needs_restart, ["/ready"] = M.unready }) do
    routes[path] = function(request) -- load balancers have no token, and get no reason
      local reason, rules = check(node), admit(request)
      return reason and 503 or 200, { ok = not reason, reason = rules and privacy.error_text(rules, reason) }
    end
  end
  return routes
end

return M
