-- The shared objects of the conference.

---@param node holt.Node
return function(node)
  return {
    rooms = node:map "rooms", -- room -> { seats }
    people = node:map "people", -- room/user -> { user, server, since, is_admitted }, while that server lives
    clips = node:queue("clips", { max_jobs = 20 }), -- Speakers wait if the recorders fall this far behind.
    recorded = node:map "recorded", -- room -> the number of recorded clips
    speech = node:emitter "speech",
  }
end
