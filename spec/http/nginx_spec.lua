-- The specs of the API once more, behind a real nginx.
-- Tags: tool http
local nginx = require("spec.helper.nginx")
local seeds = require("spec.helper.seeds")

local BOTH = { "api", "api_transport" }
local FILES = { default = seeds.sample_of(BOTH, { "api_transport" }), gzip = BOTH } -- The form gzip only adds to the default one.

for _, form in ipairs { "default", "gzip" } do
  describe(("behind nginx (%s):"):format(form), function()
    setup(function() nginx.form = form end)
    teardown(function() nginx.form = nil end)
    for _, name in ipairs(FILES[form]) do
      assert(loadfile(("spec/http/%s_spec.lua"):format(name), "t", _ENV))()
    end
  end)
end
