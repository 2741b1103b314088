--- An nginx of a spec's own, on loopback, in front of nodes. It has a bare `proxy_pass`: HTTP/1.0 to the node, and buffering.
local core = require("holt.core")
local folder = require("holt.test.folder")
local test = require("holt.test")

local M = {}

local FORMS = { default = "", gzip = "gzip on; gzip_types *; gzip_min_length 1;" }
local CONFIGURATION = [[
  daemon off; %s pid pid;
  events {}
  http {
    access_log off;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    %s
  }]]

---While spec/http/nginx_spec.lua runs other files: the form of the nginx before their nodes.
---@type "default"|"gzip"|nil
M.form = nil

---Start an nginx, which ends as `test.program` does.
---@param servers string Its block `http`.
---@param address string Where the last of its servers listens.
---@param reloads? boolean It has a master process, so SIGHUP starts a new worker. The old one cuts its connections soon after.
---@return holt.TestProgram
function M.start(servers, address, reloads)
  local own = "nginx-" .. address:match("%d+$")
  local processes = reloads and "worker_shutdown_timeout 200ms;" or "master_process off;"
  local path = test.write(own .. "/conf", CONFIGURATION:format(processes, servers))
  local program = test.program({ "nginx", "-p", folder.path() .. "/" .. own, "-c", path, "-e", "stderr" })
  test.wait_until("nginx listens", function()
    local socket = core.connect(address)
    return socket and (socket:close() or true)
  end)
  return program
end

---The URLs at which clients reach these servers: the same ones, unless `form` is set.
---@param urls table<any, string>
---@return table<any, string>
function M.front(urls)
  if not M.form then
    return urls
  end
  local lines, fronts, address = { FORMS[M.form] }, {}, nil
  for name, url in pairs(urls) do
    address = "127.0.0.1:" .. test.free_port()
    fronts[name], lines[#lines + 1] = "http://" .. address, ("server { listen %s; location / { proxy_pass %s; } }"):format(address, url)
  end
  M.start(table.concat(lines, "\n"), address)
  return fronts
end

---An ETag without the W/ that gzip puts before it.
---@param tag string|nil
---@return string|nil
function M.strong(tag)
  return M.form == "gzip" and tag and tag:match("^W/(.*)") or tag
end

return M
