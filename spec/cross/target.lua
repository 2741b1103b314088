--- The other processor, as scripts/packaging/cross describes it to the files of this folder.
local function variable(name)
  return (assert(os.getenv(name), "run scripts/packaging/cross"))
end

local MACHINES = { arm64 = 183, armhf = 40 } -- The field e_machine of an ELF header.

return {
  machine = MACHINES[variable("HOLT_CROSS_ARCH")],
  program = variable("HOLT_CROSS_PROGRAM"), -- It runs under its emulator.
  late_clock = variable("HOLT_CROSS_CLOCK"), -- The library of late_clock.c.
}
