-- The specs of the API once more, behind a real nginx.
-- Tags: tool http
local nginx = require("spec.helper.nginx")

for _, form in ipairs { "default", "gzip" } do
  describe(("behind nginx (%s):"):format(form), function()
    setup(function() nginx.form = form end)
    teardown(function() nginx.form = nil end)
    for _, name in ipairs { "api", "api_transport" } do
      assert(loadfile(("spec/http/%s_spec.lua"):format(name), "t", _ENV))()
    end
  end)
end
