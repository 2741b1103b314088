--- The lines of a chunk that can run, read from its bytecode.
-- The debug library knows only functions that exist, and it also lists lines that no path reaches.
-- The format and the opcodes are those of ldump.c and lopcodes.h of Lua 5.4.
-- @module holt.cli.lib.project.code_lines
local HEADER = "c4 B B c6 B B B j n B"
local INTEGER, FLOAT, SHORT_STRING, LONG_STRING = 3, 19, 4, 20
local LFALSESKIP, JMP, EQ, TESTSET, TAILCALL, RETURN1 = 6, 56, 57, 67, 69, 72
local FORPREP, TFORPREP, TFORLOOP, VARARGPREP, EXTRAARG = 74, 75, 77, 81, 82
local JUMP_BIAS = (1 << 24) - 1

local function read(input, format)
  local value
  value, input.at = string.unpack(format, input.bytes, input.at)
  return value
end

local function read_size(input)
  local size = 0
  repeat
    local byte = read(input, "B")
    size = size << 7 | byte & 0x7f
  until byte >= 0x80
  return size
end

local function read_list(input, read_item, argument)
  local list = {}
  for i = 1, read_size(input) do
    list[i] = read_item(input, argument)
  end
  return list
end

local function skip_string(input)
  local size = read_size(input)
  input.at = input.at + math.max(size - 1, 0)
end

local function skip_constant(input)
  local tag = read(input, "B")
  if tag == INTEGER or tag == FLOAT then
    read(input, tag == INTEGER and "j" or "n")
  elseif tag == SHORT_STRING or tag == LONG_STRING then
    skip_string(input)
  end
end

local function skip_local(input)
  skip_string(input)
  read_size(input)
  read_size(input)
end

-- The places of the instructions that may run after the one at `pc`.
local function successors(code, pc)
  local opcode, distance = code[pc] & 0x7f, code[pc] >> 15
  if opcode == JMP then
    return { pc + 1 + (code[pc] >> 7) - JUMP_BIAS }
  elseif opcode >= EQ and opcode <= TESTSET then -- A test performs the jump that follows it, unseen by hooks.
    return { pc + 2, successors(code, pc + 1)[1] }
  elseif opcode >= TAILCALL and opcode <= RETURN1 then
    return {}
  elseif opcode == LFALSESKIP then
    return { pc + 2 }
  elseif opcode == FORPREP then
    return { pc + 1, pc + 2 + distance }
  elseif opcode == TFORPREP then
    return { pc + 1 + distance }
  elseif opcode == TFORLOOP then
    return { pc + 1, pc + 1 - distance }
  end
  return { pc + 1 }
end

local function reachable(code)
  local reached, pending = {}, { 1 }
  while #pending > 0 do
    local pc = table.remove(pending)
    if not reached[pc] then
      reached[pc] = true
      for _, successor in ipairs(successors(code, pc)) do
        pending[#pending + 1] = successor
      end
    end
  end
  return reached
end

local function read_function(input, lines)
  skip_string(input) -- source
  local line = read_size(input)
  read_size(input) -- last line
  read(input, "c3") -- parameters and stack size
  local code = read_list(input, read, "I4")
  read_list(input, skip_constant)
  read_list(input, read, "c3") -- upvalues
  read_list(input, read_function, lines)
  local steps, absolute = read_list(input, read, "b"), {}
  for _ = 1, read_size(input) do
    local pc = read_size(input) + 1
    absolute[pc] = read_size(input)
  end
  read_list(input, skip_local)
  read_list(input, skip_string) -- names of upvalues

  local reached = reachable(code)
  for pc, step in ipairs(steps) do
    line = absolute[pc] or line + step
    local opcode = code[pc] & 0x7f
    local is_silent = opcode == VARARGPREP or opcode == EXTRAARG
    if reached[pc] and not is_silent then
      lines[line] = true
    end
  end
end

---@param chunk function
---@return table<integer, true> lines Also those of the functions within it.
return function(chunk)
  local input, lines = { bytes = string.dump(chunk), at = string.packsize(HEADER) + 1 }, {}
  read_function(input, lines)
  assert(input.at == #input.bytes + 1, "internal error: this is not the bytecode of Lua 5.4")
  return lines
end
