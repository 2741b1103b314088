--- The values of the conformance spec, as each language writes them.
local json = require("holt.json")

local M = {}

local function row(lua, python, node)
  return { lua = lua, py = python, mjs = node or python }
end

---These travel unchanged in both directions.
M.exact = {
  ["true"] = row(true, "True", "true"),
  ["false"] = row(false, "False", "false"),
  zero = row(0, "0"),
  fraction = row(0.1 + 0.2, "0.1 + 0.2"),
  tiny_float = row(5e-324, "5e-324"),
  huge_float = row(1e300, "1e300"),
  whole_float = row(2.0 ^ 70, "2.0 ** 70"),
  negative_zero = row(-0.0, "-0.0"),
  nan = row(0 / 0, "float('nan')", "NaN"),
  infinities = row({ math.huge, -math.huge }, "[float('inf'), -float('inf')]", "[Infinity, -Infinity]"),
  safe_integer = row(9007199254740991, "9007199254740991"),
  wide_integer = row(1234567890123456789, "1234567890123456789", "1234567890123456789n"),
  integer_limits = row({ math.mininteger, math.maxinteger }, "[-2 ** 63, 2 ** 63 - 1]", "[-(2n ** 63n), 2n ** 63n - 1n]"),
  empty_text = row("", "''"),
  text = row("é\0\n\"\\🦦", [['é\0\n"\\🦦']]),
  digits = row("123456789012345678901234567890", "'123456789012345678901234567890'"),
  bytes = row("\x89P\0", [[b'\x89P\0']], "Buffer.from([0x89, 80, 0])"),
  empty_list = row(json.keep_lists(json.array()), "[]"),
  empty_object = row({}, "{}"),
  empty_beside_bytes = row({ json.keep_lists(json.array()), {}, "\xff" }, [=[[[], {}, b'\xff']]=], "[[], {}, Buffer.from([255])]"),
  nulls = row({ 1, json.null, { a = json.null } }, "[1, None, {'a': None}]", "[1, null, { a: null }]"),
  nested = row({ a = { { b = 1 << 60 } } }, "{'a': [{'b': 2 ** 60}]}", "{ a: [{ b: 2n ** 60n }] }"),
  integer_keys = row({ [5] = "a", ["5"] = "b" }, "{5: 'a', '5': 'b'}", "new Map([[5, 'a'], ['5', 'b']])"),
  other_keys = row({ [true] = 1, [1.5] = 2, ["\xff"] = 3 }, [[{True: 1, 1.5: 2, b'\xff': 3}]],
    "new Map([[true, 1], [1.5, 2], [Buffer.from([255]), 3]])"),
  like_a_tag = row({ ["$bytes"] = "/w==" }, "{'$bytes': '/w=='}"),
  tag_beside_bytes = row({ ["$integer"] = "\xff" }, [[{'$integer': b'\xff'}]], "{ $integer: Buffer.from([255]) }"),
  like_a_twin = row({ value = 1, value_exact = 2 }, "{'value': 1, 'value_exact': 2}"),
  prototype_key = row({ __proto__ = { a = "\xff" } }, [[{'__proto__': {'a': b'\xff'}}]], "{ ['__proto__']: { a: Buffer.from([255]) } }"),
}

---A node cannot hold these.
M.refused = {
  too_high = row(nil, "[2 ** 63]", "[2n ** 63n]"),
  too_low = row(nil, "-2 ** 63 - 1", "-(2n ** 63n) - 1n"),
  set = row(nil, "{'a': {1}}", "{ a: new Set([1]) }"),
  ["function"] = row(nil, "[len]", "() => 1"),
  lone_surrogate = row(nil, [['a\ud800']]),
  nan_key = row(nil, "{float('nan'): 1}", "new Map([[NaN, 1]])"),
  null_key = row(nil, "{None: 1}", "new Map([[null, 1]])"),
  colliding_keys = row(nil, "{'a': 1, b'a': 2}", "new Map([[5, 1], [5n, 2]])"),
  cycle = row(nil, "(lambda a: a.append(a) or a)([])", "((a) => a.push(a) && a)([])"),
}

---A text that differs for any two values that differ. It does not use the API's exact form.
function M.describe(value)
  if type(value) == "string" then
    return ("%q"):format(value):gsub("[\128-\255]", function(byte) return "\\" .. byte:byte() end) .. ""
  elseif value == json.null then
    return "null"
  elseif type(value) ~= "table" then
    return ("%q"):format(value)
  elseif next(value) == nil then
    return json.encode(value)
  end
  local entries = {}
  for key, item in pairs(value) do
    entries[#entries + 1] = M.describe(key) .. "=" .. M.describe(item)
  end
  table.sort(entries)
  return "{" .. table.concat(entries, ",") .. "}"
end

return M
