--- The manual stays short enough to read. Words are counted as by `wc -w`. To meet a budget, remove repeats or move fine print to
-- docs/internals; do not compress sentences.
local lists = require("holt.util.lists")
local pages = require("spec.helper.pages")

local function words_of(path)
  local file <close> = assert(io.open(path))
  return select(2, file:read("a"):gsub("%S+", ""))
end

-- The words of these folders of docs: their sum, and by page.
local function count(...)
  local is_counted, by_page, sum = lists.set({ ... }), {}, 0
  for _, path in ipairs(pages.all()) do
    by_page[path] = is_counted[path:match("^docs/(%l+)/") or ""] and words_of(path) or nil
    sum = sum + (by_page[path] or 0)
  end
  assert(sum > 0, "there are no pages")
  return sum, by_page
end

local function assert_within(budget, words, what)
  assert(words <= budget, ("%s: %d words, and the budget is %d"):format(what, words, budget))
end

describe("the manual", function()
  it("has at most 36,000 words in start, use and run", function()
    assert_within(36000, count("start", "use", "run"), "docs/start, docs/use and docs/run")
  end)

  it("has at most 34,000 words in the reference", function()
    assert_within(34000, count("reference"), "docs/reference")
  end)

  it("has at most 2,000 words on a page of start, use or run", function()
    for path, words in pairs(select(2, count("start", "use", "run"))) do
      assert_within(2000, words, path)
    end
  end)

  it("has a changelog of at most 1,500 words", function()
    assert_within(1500, words_of("CHANGELOG.md"), "CHANGELOG.md")
  end)
end)
