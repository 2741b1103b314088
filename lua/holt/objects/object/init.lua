--- What all shared objects have in common: the files beside this one, as one table for the modules of the kinds.
-- @module holt.objects.object
local arguments = require("holt.objects.object.arguments")
local class = require("holt.objects.object.class")
local commands = require("holt.objects.object.commands")
local handle = require("holt.objects.object.handle")
local kinds = require("holt.objects.object.kinds")
local reading = require("holt.objects.object.reading")
local tables = require("holt.util.tables")

return tables.merged(kinds, handle, arguments, reading, commands, class)
