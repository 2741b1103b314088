--- A seeded source of chance that leaves math.random alone (SplitMix64).
-- @module holt.test.sim.dice

---@param seed integer
---@param stream integer Sources of one seed with different streams are independent.
---@return fun(low?: integer, high?: integer): number random As math.random.
return function(seed, stream)
  local state = seed * 0x2545f4914f6cdd1d + stream
  return function(low, high)
    state = state + 0x9e3779b97f4a7c15
    local bits = (state ~ state >> 30) * 0xbf58476d1ce4e5b9
    bits = (bits ~ bits >> 27) * 0x94d049bb133111eb
    bits = (bits ~ bits >> 31) >> 11
    if not low then
      return bits / (1 << 53)
    elseif not high then
      low, high = 1, low
    end
    return low + bits % (high - low + 1)
  end
end
