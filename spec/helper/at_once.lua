--- As `node:eval` of a string, but without the barrier: for code that must run at a member which has just lost its followers.
local results = require("holt.test.results")

---@param node holt.test.Node
---@param code string
---@param timeout? number
---@return any ...
return function(node, code, timeout)
  return results.of(assert(node:request({ op = "eval", code = code, exact = true, at_once = true }, timeout)))
end
