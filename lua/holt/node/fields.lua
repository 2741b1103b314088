--- The keys of a node's private fields: tables, so that no script meets them by name.
-- @module holt.node.fields
return { ADDRESSES = {}, ANNOUNCED = {}, LISTENERS = {}, ORIGINS = {}, SETTINGS = {}, CLOSING = {}, KEYS = {}, KEYS_WATCH = {},
  HTTP_ADDRESS = {}, LINK_PORTS = {} }
