--- What a journal needs of the workflows that its groups feed. holt.node.layers gives it this module.
--
--   records.lua   which workflows a group feeds; the hold after a restore, and its release
--   answers.lua   how a member of the group lets waits time out
-- @module holt.workflow.feeds
return { answer = require("holt.workflow.feeds.answers").start, release = require("holt.workflow.feeds.records").release }
