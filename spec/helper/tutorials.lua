--- What the specs of the tutorials share: the comparison of a page with its template, and a reader's pauses.
local holt = require("holt")
local pages = require("spec.helper.pages")
local shell = require("holt.test.folder").shell
local test = require("holt.test")

local M = {}

---The texts of a template's files, by their paths in it. The README is left out.
---@param name string
---@return table<string, string>
function M.template_files(name)
  local files = {}
  for path in shell(("find templates/%s -type f ! -name README.md -printf '%%P\\n'"):format(name)):gmatch("[^\n]+") do
    files[path] = assert(holt.file.read(("templates/%s/%s"):format(name, path)))
  end
  return files
end

---The same as a page shows them. Its blocks after `holt test` are the reader's own changes.
---@param page string
---@return table<string, string>
function M.shown_files(page)
  local files = {}
  for _, block in ipairs(pages.blocks(page)) do
    if block.text == "holt test\n" then
      break
    elseif block.is_more then
      files[block.file] = files[block.file] .. "\n" .. block.text
    elseif block.file then
      files[block.file] = block.text
    end
  end
  return files
end

---Repeat a command until it prints something that matches. A person types slowly enough to need no such wait.
---@param reader spec.Reader
---@param command string
---@param pattern string
function M.await(reader, command, pattern)
  local output
  test.wait_until(function()
    output = select(2, reader:try(command))
    return output:find(pattern)
  end, 30, function()
    return ("%s does not print '%s', but:\n%s"):format(command, pattern, output)
  end)
end

---Run the project's test, with one seed.
---@param reader spec.Reader
function M.assert_test_passes(reader)
  local code, output = reader:try("holt test --seed 1")
  assert(code == 0 and output:find("[1-9] success"), output)
end

---Give the topology three members on their own machines, like the row that the page's last step shows. The addresses stay as on the page,
---so only a simulation may use the file afterwards.
---@param reader spec.Reader
---@param page string
---@param old_rows string A pattern for the rows that are replaced.
function M.move_to_machines(reader, page, old_rows)
  local shown = assert(assert(holt.file.read(page)):match('`({ name = [^`]*listen = "192[^`]*)`'))
  local rows = {}
  for i = 1, 3 do
    rows[i] = shown:gsub('(%a)1"', "%1" .. i .. '"'):gsub("%.1:", "." .. i .. ":")
  end
  local path = reader.folder .. "/topology.lua"
  local text, count = assert(holt.file.read(path)):gsub(old_rows, table.concat(rows, ", "))
  assert(count == 1, text)
  assert(holt.file.write(path, text))
end

---Follow a page with the files that `holt new` has written. Only the topology is changed, to the ports of this reader.
---The project's test must pass after each edit that the page shows.
---@param reader spec.Reader
---@param page string
---@param before fun(block: spec.Block) As for `reader:follow`.
function M.follow(reader, page, before)
  local is_tested = false
  for _, block in ipairs(pages.blocks(page)) do
    is_tested = is_tested or block.text == "holt test\n"
    local is_from_template = block.file and not is_tested
    if not is_from_template or block.file == "topology.lua" then
      reader:follow({ block }, before)
    end
    if block.file and is_tested then
      M.assert_test_passes(reader)
    end
  end
end

return M
