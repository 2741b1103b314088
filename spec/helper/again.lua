--- Runs the specs of a file about shared objects a second time, through clients: see docs/internals/testing.md.
local cluster = require("spec.helper.cluster")
require("holt.test") -- outside of any `describe`, so that it ends the processes of every spec of the calling file

---@param _ENV table Of the calling spec file.
---@param name string The path of the file within spec/, without "_spec.lua".
---@param left_out? table<string, string> A part of the full name of specs, and why they are not for clients.
return function(_ENV, name, left_out)
  local env, path, unused = setmetatable({}, { __index = _ENV }), "", {}
  for words in pairs(left_out or {}) do
    unused[words] = true
  end

  function env.describe(text, body)
    local own = path .. text .. " "
    if (left_out or {})[text] then -- as a whole: its simulations do not pass `it`
      unused[text] = nil
      return
    end
    _ENV.describe(text, function() -- busted runs it after the body around it
      path = own
      body()
    end)
  end

  function env.it(text, body)
    local full = path .. text
    local is_wanted = true
    for words in pairs(left_out or {}) do
      if full:find(words, 1, true) then
        unused[words], is_wanted = nil, false
      end
    end
    if is_wanted then
      _ENV.it(text, body)
    end
  end

  _ENV.describe("through clients:", function()
    _ENV.setup(function()
      cluster.is_through_clients = true
    end)
    _ENV.teardown(function()
      cluster.is_through_clients = false
    end)
    _ENV.assert(loadfile(("spec/%s_spec.lua"):format(name), "t", env))()
    _ENV.describe("the list of what is left out", function()
      if next(unused) then
        error(("%s has no spec '%s' to leave out"):format(name, next(unused)))
      end
    end)
  end)
end
