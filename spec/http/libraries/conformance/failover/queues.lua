local assert = require("luassert")

local specs = {}

specs["puts jobs with the permission to produce"] = function(run)
  assert.same({ "before", "after" }, run.report.ids)
  assert.equal(2, run.member:eval(("node:queue('%s.mail'):counts { linearizable = true }.ready"):format(run.prefix)))
end

return { tokens = { producer = "allow produce *.mail" }, specs = specs }
