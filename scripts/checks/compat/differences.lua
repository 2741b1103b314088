--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
return {
}
