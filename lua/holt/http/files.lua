--- The files of a folder as a route. Nothing outside the folder is served, by link either, and no name that begins with a dot,
-- except the folder .well-known (RFC 8615).
-- @module holt.http.files
local files = require("holt.file")
local responses = require("holt.http.response")

local TYPES = {
  html = "text/html", htm = "text/html", css = "text/css", js = "text/javascript", mjs = "text/javascript", txt = "text/plain",
  md = "text/plain", csv = "text/csv", json = "application/json", map = "application/json", xml = "application/xml",
  pdf = "application/pdf", wasm = "application/wasm", zip = "application/zip", svg = "image/svg+xml", png = "image/png",
  jpg = "image/jpeg", jpeg = "image/jpeg", gif = "image/gif", webp = "image/webp", avif = "image/avif", ico = "image/x-icon",
  woff = "font/woff", woff2 = "font/woff2", mp3 = "audio/mpeg", mp4 = "video/mp4", webm = "video/webm",
}
local ABSENT = { not_found = true, invalid = true, permission = true }

local function type_of(name)
  local found = TYPES[name:lower():match("%.(%w+)$")] or "application/octet-stream"
  return found:find("^text/") and found .. "; charset=utf-8" or found
end

-- First and last byte of a single range; nil: the whole file.
local function range_of(headers, size, tag)
  local from, to = (headers.range or ""):match("^bytes=(%d*)%-(%d*)$")
  if not from or #from > 18 or #to > 18 or (headers["if-range"] or tag) ~= tag then
    return nil
  end
  from, to = tonumber(from), tonumber(to)
  if not from then
    return to and math.max(0, size - to), size - 1
  end
  return from, math.min(to or size, size - 1)
end

local function respond(request, name, file)
  local tag = ('"%x-%x"'):format(file.size, math.floor(file.modified * 1e6))
  local headers = { ETag = tag, ["Cache-Control"] = "no-cache", ["Accept-Ranges"] = "bytes" }
  local from, to = range_of(request.headers, file.size, tag)
  if (request.headers["if-none-match"] or ""):find(tag, 1, true) then
    file:close()
    return 304, nil, headers
  elseif from and from > to then
    file:close()
    return responses.refusal(416, "the range lies outside the file", { ["Content-Range"] = "bytes */" .. file.size })
  end
  headers["Content-Type"], headers["Content-Length"] = type_of(name), from and to - from + 1 or file.size
  headers["Content-Range"] = from and ("bytes %d-%d/%d"):format(from, to, file.size)
  file:seek(from or 0)
  return from and 206 or 200, file, headers
end

-- What `name` is in the folder; nil, and perhaps an error, if it is not served.
local function find(folder, name)
  if ("/" .. name):gsub("/%.well%-known%f[/\0]", "/_"):find("/[/.]") then
    return nil
  end
  local root, err = files.stat(folder .. "/") -- for each request: it may be a link that a release moves
  if not root then
    return nil, err
  end
  local prefix = root.path:gsub("/$", "") .. "/"
  local found, problem = files.stat(prefix .. name)
  return found and (found.path .. "/"):sub(1, #prefix) == prefix and found or nil, problem
end

---The handler for a route with the parameter `file`.
---@param folder string
---@return fun(request: holt.HttpRequest): ...
return function(folder)
  return function(request)
    local name = (request.params.file or "") .. (request.path:find("/$") and "index.html" or "")
    local found, err = find(folder, name)
    if found and found.kind == "folder" then
      local path, query = request.target:match("^([^?]*)(.*)$")
      return 301, nil, { Location = "./" .. path:match("^.*/(.*)$") .. "/" .. query }
    elseif found then
      found, err = files.open(found.path)
    end
    if found then
      return respond(request, name, found)
    elseif err and not ABSENT[err.code] then
      error(err, 0)
    end
    return responses.refusal(404, "there is no file " .. request.path)
  end
end
