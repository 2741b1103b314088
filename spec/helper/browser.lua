--- Headless Chromium, driven over WebDriver. With HOLT_SPEC_SHOTS=FOLDER, `shot` saves pictures there.
local holt = require("holt")
local nodes = require("holt.test")
local waiting = require("holt.test.waiting")
local webs = require("spec.helper.web")

---@class spec.Browser
local Browser = {}
Browser.__index = Browser

function Browser:send(path, body, method)
  local response = assert(webs.request(self.url .. path, { body = body, method = method, timeout = waiting.scaled(90) }))
  assert(response.ok, response.body)
  local value = response:json().value
  return value ~= holt.null and value or nil
end

---@param expression string JavaScript.
---@return any
function Browser:eval(expression)
  return self:send("/execute/sync", { script = "return " .. expression, args = holt.array({}) })
end

---Wait until the visible text of an element matches.
---@param selector string
---@param pattern string
function Browser:wait_text(selector, pattern)
  local text
  nodes.wait_until(function()
    text = self:eval(("document.querySelector(%q).innerText"):format(selector))
    return text:find(pattern)
  end, nil, function()
    return ("%s does not show %s, but: %s"):format(selector, pattern, text)
  end)
end

local KEYS = { Tab = "\u{E004}", Enter = "\u{E007}", Escape = "\u{E00C}", Down = "\u{E015}" }
local TABS_MAX = 60

---Press real keys. {Tab}, {Enter}, {Escape} and {Down} stand for those keys.
---@param text string
function Browser:press(text)
  local actions = {}
  for key in text:gsub("{(%a+)}", KEYS):gmatch(utf8.charpattern) do
    table.insert(actions, { type = "keyDown", value = key })
    table.insert(actions, { type = "keyUp", value = key })
  end
  self:send("/actions", { actions = { { type = "key", id = "keyboard", actions = actions } } })
end

---The id of the element that has the focus, or else its label or text.
---@return string
function Browser:focused()
  return self:eval("document.activeElement.id || document.activeElement.ariaLabel || document.activeElement.innerText")
end

---Press Tab until the element with this id or text has the focus.
---@param name string
function Browser:tab_to(name)
  for _ = 1, TABS_MAX do
    if self:focused() == name then
      return
    end
    self:press("{Tab}")
  end
  error("the keyboard does not reach " .. name)
end

---Go to a view of the dashboard.
---@param name string
function Browser:view(name)
  self:eval(("document.getElementById('tab-%s').click()"):format(name))
end

---@param width integer
---@param height integer
---@param scheme "light"|"dark"
function Browser:screen(width, height, scheme)
  self:send("/goog/cdp/execute", { cmd = "Emulation.setDeviceMetricsOverride",
    params = { width = width, height = height, deviceScaleFactor = 1, mobile = width < 600 } })
  self:send("/goog/cdp/execute", { cmd = "Emulation.setEmulatedMedia",
    params = { features = { { name = "prefers-color-scheme", value = scheme } } } })
end

---@param name string
function Browser:shot(name)
  local folder = os.getenv("HOLT_SPEC_SHOTS")
  if folder then
    assert(holt.file.write(("%s/%s.png"):format(folder, name), webs.output({ "base64", "-d" }, self:send("/screenshot"))))
  end
end

function Browser:close()
  pcall(webs.request, self.url, { method = "DELETE" })
  self.driver:close()
  self.driver:wait()
end

---Open a page; the browser is closed after the spec.
---@param url string
---@return spec.Browser
return function(url)
  local port = nodes.free_port()
  local driver = assert(holt.process.spawn({ "chromedriver", "--silent", "--port=" .. port }, { env = { LD_PRELOAD = false } }))
  local self = webs.keep(setmetatable({ driver = driver, url = "http://127.0.0.1:" .. port }, Browser))
  nodes.wait_until(function()
    return webs.request(self.url .. "/status")
  end)
  local args = { "--headless", "--disable-gpu", "--disable-quic", "--disable-component-update", "--disable-dev-shm-usage",
    "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1" }
  args[#args + 1] = webs.output({ "id", "-u" }) == "0\n" and "--no-sandbox" or nil
  local wanted = { ["goog:chromeOptions"] = { args = args }, acceptInsecureCerts = true } -- The specs make their own certificates.
  local session = self:send("/session", { capabilities = { alwaysMatch = wanted } })
  self.url = self.url .. "/session/" .. session.sessionId
  self:send("/url", { url = url })
  return self
end
