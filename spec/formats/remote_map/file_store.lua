-- A store of functions that keeps its entries and its progress marker in one file. The writer and the spec both use it.
local holt = require "holt"
local msgpack = require("holt.codec").msgpack

return function(path)
  local bytes = holt.file.read(path)
  local state = bytes and select(2, msgpack.decode(bytes)) or { entries = {} }
  return {
    get = function(key) return state.entries[key] end,
    set = function(key, value) state.entries[key] = value end,
    remove = function(key) state.entries[key] = nil end,
    size = error,
    keys = error,
    clear = error,
    atomic = function(change)
      state.kept = change(state.kept)
      assert(holt.file.write(path, msgpack.encode(state)))
    end,
  }
end
