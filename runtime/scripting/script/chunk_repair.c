/* chunk_repair.c - see chunk_repair.h.
 *
 * The instruction CLOSE A closes the variables from register A upwards: those with `<close>`, and those that
 * a closure has captured. In two places Lua gives it too high an operand. A variable then stays open, and Lua
 * later closes or shares whatever lies in its register, or crashes.
 *
 * - Up to 5.4.4: a generic `for` ends with TFORLOOP A and CLOSE A, which closes a value such as the file of
 *   `io.lines`. If a `break` leaves a block with a variable to close, that CLOSE gets A + 4.
 * - All of 5.4: a `goto` may jump past declarations to a label at the end of a block. The label's CLOSE
 *   starts above the registers of the skipped variables. An inner block that the jump has left may still
 *   have open variables in those registers.
 *
 * In two other places Lua loads the left operand of an operation in the middle of the right operand's code,
 * where a jump skips the load. The operation then uses whatever lies in that register.
 *
 * - Up to 5.4.7: the table of `UPVALUE[a == b]`.
 * - Up to 5.4.4: the integer of `1 | (x or 0)`, also with `&` and `~`, in a function with over 255 constants.
 *
 * The chunk is dumped, the instructions are corrected in the dump, and the dump is loaded. The format is that
 * of ldump.c and lopcodes.h, which is the same in all releases of 5.4. This file needs nothing but Lua,
 * because the build links it into holt_precompile too. */
#include "scripting/script/chunk_repair.h"

#if HOLT_LUA_MISCOMPILES
#include <lauxlib.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

enum {
  OP_LOADI = 1,
  OP_LOADK = 3,
  OP_LOADKX = 4,
  OP_LFALSESKIP = 6,
  OP_LOADTRUE = 7,
  OP_GETUPVAL = 9,
  OP_BAND = 41,
  OP_BOR = 42,
  OP_BXOR = 43,
  OP_CLOSE = 54,
  OP_JMP = 56,
  OP_TFORLOOP = 77,
};
enum { OPERAND_B_SHIFT = 16, OPERAND_C_SHIFT = 24 };
enum { OPCODE_BITS = 7, OPCODE_MASK = 0x7f, REGISTER_MAX = 0xff, JUMP_BIAS = (1 << 24) - 1 };

/* The tags of the constants that have a value after them. */
enum { TAG_INTEGER = 3, TAG_FLOAT = 19, TAG_SHORT_STRING = 4, TAG_LONG_STRING = 20 };

enum {
  HEADER_BYTES = 15 + sizeof(lua_Integer) + sizeof(lua_Number) + 1, /* with the number of upvalues */
  FRAME_BYTES = 3, /* the number of parameters, the vararg flag, and the size of the stack */
  UPVALUE_BYTES = 3,
};

/* --- The instructions of one function, which are not aligned in a dump ---------------------------- */

struct code {
  uint8_t *bytes;
  size_t count;
  bool has_changed;
};

static uint32_t instruction_at(const struct code *code, size_t pc) {
  uint32_t instruction;
  memcpy(&instruction, code->bytes + pc * sizeof instruction, sizeof instruction);
  return instruction;
}

static void set_instruction(struct code *code, size_t pc, uint32_t instruction) {
  memcpy(code->bytes + pc * sizeof instruction, &instruction, sizeof instruction);
  code->has_changed = true;
}

static bool has_opcode(const struct code *code, size_t pc, uint32_t opcode) {
  return pc < code->count && (instruction_at(code, pc) & OPCODE_MASK) == opcode;
}

static uint32_t operand_a(const struct code *code, size_t pc) {
  return instruction_at(code, pc) >> OPCODE_BITS & REGISTER_MAX;
}

static size_t jump_target(const struct code *code, size_t pc) {
  return pc + 1 + (instruction_at(code, pc) >> OPCODE_BITS) - JUMP_BIAS;
}

/* Make the CLOSE at `pc` close this register and all above it. It has no other operand. */
static void close_from(struct code *code, size_t pc, uint32_t first_register) {
  if (operand_a(code, pc) <= first_register) return;
  set_instruction(code, pc, first_register << OPCODE_BITS | OP_CLOSE);
}

static void repair_breaks(struct code *code) {
  for (size_t pc = 0; pc < code->count; pc++)
    if (has_opcode(code, pc, OP_TFORLOOP) && has_opcode(code, pc + 1, OP_CLOSE))
      close_from(code, pc + 1, operand_a(code, pc));
}

/* Move the word at `load` to just before `end`, where all paths through the right operand meet. The words
 * between them move up by one, and the jumps to them follow; `first_jump` is the earliest of these. All the
 * moved words have the same line, so the debug information stays right. */
static void postpone_load(struct code *code, size_t first_jump, size_t load, size_t end) {
  for (size_t pc = first_jump; pc < load; pc++) {
    if (!has_opcode(code, pc, OP_JMP)) continue;
    size_t target = jump_target(code, pc);
    if (target > load && target <= end)
      set_instruction(code, pc, instruction_at(code, pc) - (1U << OPCODE_BITS));
  }
  uint32_t moved = instruction_at(code, load);
  for (size_t pc = load; pc + 1 < end; pc++) set_instruction(code, pc, instruction_at(code, pc + 1));
  set_instruction(code, end - 1, moved);
}

/* A comparison becomes a value by JMP, LFALSESKIP and LOADTRUE. Right code has nothing between them. */
static void repair_indexes(struct code *code) {
  for (size_t pc = 1; pc + 2 < code->count; pc++)
    if (has_opcode(code, pc, OP_GETUPVAL) && has_opcode(code, pc + 1, OP_LFALSESKIP))
      postpone_load(code, pc - 1, pc, pc + 3);
}

/* --- A walk through a dump. Lua has just written it, so it is well formed. ------------------------ */

struct walk {
  uint8_t *at;
  bool has_repaired;
};

/* A size has 7 bits a byte, and the top bit marks its last byte. */
static size_t read_size(struct walk *walk) {
  size_t size = 0;
  uint8_t byte;
  do {
    byte = *walk->at++;
    size = size << 7 | (byte & 0x7f);
  } while ((byte & 0x80) == 0);
  return size;
}

static void skip_sizes(struct walk *walk, size_t count) {
  for (size_t i = 0; i < count; i++) (void)read_size(walk);
}

static void skip_array(struct walk *walk, size_t item_bytes) {
  size_t count = read_size(walk);
  walk->at += count * item_bytes;
}

/* The size of a string is its length plus one, or 0 if there is no string. */
static void skip_string(struct walk *walk) {
  size_t size = read_size(walk);
  if (size > 0) walk->at += size - 1;
}

static void skip_constant(struct walk *walk) {
  uint8_t tag = *walk->at++;
  if (tag == TAG_INTEGER) walk->at += sizeof(lua_Integer);
  if (tag == TAG_FLOAT) walk->at += sizeof(lua_Number);
  if (tag == TAG_SHORT_STRING || tag == TAG_LONG_STRING) skip_string(walk);
}

/* --- Jumps, judged by the function's list of variables, which is ordered by the start of scope ---- */

struct variable {
  size_t start_pc;
  size_t end_pc; /* the first instruction outside its scope */
};

static struct variable read_variable(struct walk *walk) {
  struct variable variable;
  skip_string(walk);
  variable.start_pc = read_size(walk);
  variable.end_pc = read_size(walk);
  return variable;
}

/* The variables as they are at the instruction `pc`. */
struct scopes {
  size_t pc;
  size_t end_pc[REGISTER_MAX]; /* of those in scope, by register */
  uint32_t count;
  struct walk later; /* the rest of the list, which is declared after `pc` */
  size_t later_count;
};

static void leave_scopes(struct scopes *scopes) {
  while (scopes->count > 0 && scopes->end_pc[scopes->count - 1] <= scopes->pc) scopes->count--;
}

/* Whether a variable is declared between the jump and its target, and is still needed after the target. No
 * `goto` may jump so. But Lua redirects a jump to another jump, as that of `or` in `local a = b or c goto d`.
 */
static bool enters_lasting_scope(const struct code *code, const struct scopes *scopes, size_t target) {
  size_t after = target;
  while (has_opcode(code, after, OP_CLOSE)) after++;
  struct walk later = scopes->later;
  for (size_t i = 0; i < scopes->later_count; i++) {
    struct variable variable = read_variable(&later);
    if (variable.start_pc > target) return false;
    if (variable.end_pc > after) return true;
  }
  return false;
}

/* After a jump forward to a CLOSE, only the variables that are in scope at both places may stay open. */
static void repair_goto(struct code *code, const struct scopes *scopes) {
  size_t target = jump_target(code, scopes->pc);
  if (target <= scopes->pc || !has_opcode(code, target, OP_CLOSE)) return;
  uint32_t kept = 0;
  while (kept < scopes->count && scopes->end_pc[kept] > target) kept++;
  if (kept < operand_a(code, target) && !enters_lasting_scope(code, scopes, target))
    close_from(code, target, kept);
}

static bool is_bit_operation(const struct code *code, size_t pc) {
  return has_opcode(code, pc, OP_BAND) || has_opcode(code, pc, OP_BOR) || has_opcode(code, pc, OP_BXOR);
}

static bool loads_constant(const struct code *code, size_t pc) {
  return has_opcode(code, pc, OP_LOADI) || has_opcode(code, pc, OP_LOADK) || has_opcode(code, pc, OP_LOADKX);
}

/* If both operands of a bit operation are temporaries, a jump to it belongs to the right operand, and must
 * not skip the load of the left one. With a variable it may, as in `if y then a = 5 end return a | y`.
 * The next variable is declared at `end_pc`. */
static void repair_bit_operation(struct code *code, const struct scopes *scopes, size_t end_pc) {
  size_t operation = jump_target(code, scopes->pc);
  if (has_opcode(code, operation, OP_LFALSESKIP)) operation++;
  if (has_opcode(code, operation, OP_LOADTRUE)) operation++;
  if (operation >= end_pc || !is_bit_operation(code, operation)) return;
  uint32_t left = instruction_at(code, operation) >> OPERAND_B_SHIFT & REGISTER_MAX;
  uint32_t right = instruction_at(code, operation) >> OPERAND_C_SHIFT;
  if (left < scopes->count || right < scopes->count) return;

  /* The right operand can use the same register before the load, so the search goes backwards. */
  for (size_t load = operation; load > scopes->pc; load--) {
    if (!loads_constant(code, load) || operand_a(code, load) != left) continue;
    bool has_second_word = has_opcode(code, load, OP_LOADKX);
    postpone_load(code, scopes->pc, load, operation);
    if (has_second_word) postpone_load(code, scopes->pc, load, operation);
    return;
  }
}

/* Repair the jumps from `scopes->pc` up to, but without, `end_pc`. No variable is declared between them. */
static void repair_jumps(struct code *code, struct scopes *scopes, size_t end_pc) {
  for (; scopes->pc < end_pc; scopes->pc++) {
    leave_scopes(scopes);
    if (!has_opcode(code, scopes->pc, OP_JMP)) continue;
    repair_goto(code, scopes);
    repair_bit_operation(code, scopes, end_pc);
  }
  leave_scopes(scopes);
}

/* The walk is at the list of variables. */
static void repair_all_jumps(struct walk *walk, struct code *code) {
  struct scopes scopes = {.later_count = read_size(walk)};
  for (; scopes.later_count > 0; scopes.later_count--) {
    scopes.later = *walk;
    struct variable variable = read_variable(walk);
    repair_jumps(code, &scopes, variable.start_pc);
    if (scopes.count < REGISTER_MAX) scopes.end_pc[scopes.count++] = variable.end_pc;
  }
  repair_jumps(code, &scopes, code->count);
}

/* --- A whole chunk -------------------------------------------------------------------------------- */

/* The recursion is no deeper than that of lua_dump, which has just succeeded. */
static void repair_function(struct walk *walk) {
  skip_string(walk);   /* the name of the chunk */
  skip_sizes(walk, 2); /* the first and the last line */
  walk->at += FRAME_BYTES;
  struct code code = {.count = read_size(walk)};
  code.bytes = walk->at;
  walk->at += code.count * sizeof(uint32_t);
  repair_breaks(&code);
  repair_indexes(&code);
  for (size_t constants = read_size(walk); constants > 0; constants--) skip_constant(walk);
  skip_array(walk, UPVALUE_BYTES);
  for (size_t functions = read_size(walk); functions > 0; functions--) repair_function(walk);
  size_t relative_lines = read_size(walk);
  walk->at += relative_lines;
  skip_sizes(walk, 2 * read_size(walk)); /* absolute lines */
  if (relative_lines > 0)
    repair_all_jumps(walk, &code);
  else
    skip_sizes(walk, 1); /* Stripped code has an empty list of variables, so its jumps cannot be judged. */
  for (size_t upvalues = read_size(walk); upvalues > 0; upvalues--) skip_string(walk); /* their names */
  if (code.has_changed) walk->has_repaired = true;
}

struct dump {
  uint8_t *bytes; /* While this is NULL, the bytes are only counted. */
  size_t len;
};

static int write_cb(lua_State *L, const void *bytes, size_t len, void *arg) {
  (void)L;
  struct dump *dump = arg;
  if (dump->bytes != NULL && len > 0) memcpy(dump->bytes + dump->len, bytes, len);
  dump->len += len;
  return 0;
}

/* Push a userdata that holds the dump of the function on top of the stack. */
static struct dump push_dump(lua_State *L) {
  struct dump counted = {0};
  (void)lua_dump(L, write_cb, &counted, false);
  struct dump dump = {.bytes = lua_newuserdatauv(L, counted.len, 0)};
  lua_pushvalue(L, -2);
  (void)lua_dump(L, write_cb, &dump, false);
  lua_pop(L, 1);
  return dump;
}

void holt_lua_repair_chunk(lua_State *L) {
  luaL_checkstack(L, 3, "no room to repair a chunk");
  int chunk = lua_gettop(L);
  struct dump dump = push_dump(L);
  struct walk walk = {.at = dump.bytes + HEADER_BYTES};
  repair_function(&walk);
  if (walk.has_repaired) {
    if (luaL_loadbufferx(L, (const char *)dump.bytes, dump.len, "=?", "b") != LUA_OK) lua_error(L);
    if (lua_getupvalue(L, chunk, 1) != NULL) lua_setupvalue(L, -2, 1); /* the environment */
    lua_replace(L, chunk);
  }
  lua_settop(L, chunk);
}

/* Stack slot 1 holds the path, and everything above it is a result. */
static int count_results(lua_State *L, int status, lua_KContext context) {
  (void)status;
  (void)context;
  return lua_gettop(L) - 1;
}

int holt_lua_dofile(lua_State *L) {
  const char *path = luaL_optstring(L, 1, NULL);
  lua_settop(L, 1);
  if (luaL_loadfile(L, path) != LUA_OK) return lua_error(L);
  holt_lua_repair_chunk(L);
  lua_callk(L, 0, LUA_MULTRET, 0, count_results);
  return count_results(L, LUA_OK, 0);
}
#endif
