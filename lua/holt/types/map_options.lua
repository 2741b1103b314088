---@meta holt.map_options
-- Made by scripts/reference from lua/holt/objects/write_options.lua.

---@class holt.MapWriteOptions: holt.WriteOptions
---@field ttl? number Seconds until the entry expires; 0: never.
---@field lease? holt.Lock|holt.Node Instead of `ttl`: expire the entry when this lock is released or lost, or when this node ends.

---@class holt.MapUpdateOptions: holt.MapWriteOptions
---@field keep_ttl? boolean An existing entry keeps its expiry or lease. `ttl` and `lease` apply only to a new entry.

---@class holt.MapInsertOptions: holt.MapWriteOptions
---@field with_revision? boolean Return the write's revision as the third result.

---@class holt.MapSetOptions: holt.MapInsertOptions
---@field with_old? boolean With false, the write returns no old value. Default: the handle's.

---@class holt.MapRemoveOptions: holt.WriteOptions
---@field with_revision? boolean Return the write's revision as the third result.
---@field with_old? boolean With false, the write returns no old value. Default: the handle's.
