--- All objects of a member, in pages. Other tasks run between two pages.
-- An object that exists throughout comes exactly once.
-- @module holt.monitor.object_pages
local core = require("holt.core")
local kinds = require("holt.objects.object.kinds")

local PAGE_OBJECTS = 1000

---@param node holt.Node
---@param counts_all_jobs? boolean The size of a queue is that of `node:objects()`, not its ready items.
---@return fun(): any[]|nil next_page Gives name, kind and size of each object in one flat list, which is never empty.
return function(node, counts_all_jobs)
  local page
  return function()
    if not page then
      page = core.probe_objects(node, PAGE_OBJECTS, counts_all_jobs)
    elseif #page == 3 * PAGE_OBJECTS then
      core.sleep(0)
      local name, kind = page[#page - 2], page[#page - 1]
      page = core.probe_objects(node, PAGE_OBJECTS, counts_all_jobs, kinds.number(kind), name)
    else
      return nil
    end
    return page[1] and page
  end
end
