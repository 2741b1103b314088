/* reserve_answer.c - the answer to a reserve as Lua gets it: a named outcome, and a table for each job.
 *
 * jobs/work.c writes the bytes of a job. holt.jobs.reserve_command describes the result. */
#include "binding/binding.h"
#include "binding/objects/call.h"
#include "jobs/jobs.h"

/* The arguments of reserve_answer, and the table that it returns. */
enum { BOX = 1, BYTES, CLASS, QUEUE, VISIBILITY, ENDS, HAS_ACK, IS_RECALLED, ANSWER };
enum { JOB_FIELDS = 16 }; /* The table has room for the fields that a job gets later. */

static const char *const TEXTS[] = {"key", "id", "from", "error", "traceback", "tenant"};
enum { TEXT_ID = 1, TEXT_TENANT = 5 };

static void set_integer(lua_State *L, const char *name, uint64_t value) {
  lua_pushinteger(L, (lua_Integer)value);
  lua_setfield(L, -2, name);
}

static void set_boolean(lua_State *L, const char *name, bool value) {
  lua_pushboolean(L, value);
  lua_setfield(L, -2, name);
}

static void set_argument(lua_State *L, const char *name, int place) {
  lua_pushvalue(L, place);
  lua_setfield(L, -2, name);
}

/* snprintf would cost as much as half of the job's other fields. */
static void push_digits(lua_State *L, uint64_t number) {
  char digits[20];
  size_t at = sizeof digits;
  do {
    digits[--at] = (char)('0' + number % 10);
    number /= 10;
  } while (number > 0);
  lua_pushlstring(L, digits + at, sizeof digits - at);
}

/* Push a job. 0, or a code with a sentence: the job has no body, because its codec has refused it. */
static int push_job(lua_State *L, const struct lua_object *queue, struct holt_buf bytes,
                    struct holt_err *err) {
  struct holt_reader in = holt_reader(bytes);
  uint64_t number = holt_read_u64(&in);
  lua_createtable(L, 0, JOB_FIELDS);
  set_integer(L, "number", number);
  set_integer(L, "fence", holt_read_u64(&in));
  set_integer(L, "attempts", holt_read_u32(&in));
  uint8_t flags = holt_read_u8(&in);
  if (flags < HOLT_JOB_FLAGS) flags = 0; /* The byte is a rank. */
  set_boolean(L, "is_kept", flags & HOLT_JOB_IS_KEPT);
  int text_count = flags & HOLT_JOB_HAS_TENANT ? TEXT_TENANT + 1 : TEXT_TENANT;
  for (int i = 0; i < text_count; i++) {
    struct holt_buf text = holt_read_bytes(&in, holt_read_u16(&in));
    if (text.len > 0)
      lua_pushlstring(L, (const char *)text.data, text.len);
    else if (i == TEXT_ID)
      push_digits(L, number);
    else
      continue;
    lua_setfield(L, -2, TEXTS[i]);
  }
  luaL_argcheck(L, !in.failed, BYTES, "a job is cut short");
  set_argument(L, "queue", QUEUE);
  set_argument(L, "visibility", VISIBILITY);
  set_argument(L, "ends", ENDS);
  int rc = holt__value_push(L, queue, holt_read_bytes(&in, holt_reader_left(&in)), err);
  if (rc == 0) lua_setfield(L, -2, "body");
  lua_pushvalue(L, CLASS);
  lua_setmetatable(L, -2);
  return rc;
}

/* Pop the job on top, and add it to the answer's list `undecodable`. */
static void add_undecodable(lua_State *L, const struct holt_err *err) {
  int job = lua_gettop(L);
  luaL_getsubtable(L, ANSWER, "undecodable");
  lua_createtable(L, 0, 2);
  set_argument(L, "job", job);
  holt_lua_push_err(L, err);
  lua_setfield(L, -2, "err");
  lua_rawseti(L, -2, (lua_Integer)lua_rawlen(L, -2) + 1);
  lua_settop(L, ANSWER);
}

/* The outcome of a reserve that got no job. A claim that the leader has declined has no bytes. */
static const char *read_refusal(lua_State *L, struct holt_buf bytes) {
  uint64_t wait_ms = bytes.len >= sizeof(uint64_t) ? holt_get_u64(bytes.data) : 0;
  if (wait_ms == 0) return "empty";
  if (wait_ms == HOLT_JOB_NONE) return "outdated";
  lua_pushnumber(L, (lua_Number)wait_ms / 1000);
  lua_setfield(L, ANSWER, "retry_after");
  return "throttled";
}

int holt__l_reserve_answer(lua_State *L) {
  const struct lua_object *queue = holt__check_object(L, BOX);
  struct holt_buf bytes;
  bytes.data = (const uint8_t *)luaL_checklstring(L, BYTES, &bytes.len);
  luaL_checktype(L, CLASS, LUA_TTABLE);
  struct holt_answer answer;
  bool is_done = holt_answer_read(&answer, bytes) == 0 && answer.type == HOLT_ANSWER_DONE;
  luaL_argcheck(L, is_done && answer.count <= bytes.len, BYTES, "not the answer to a reserve");
  lua_settop(L, IS_RECALLED);
  bool has_ack = lua_toboolean(L, HAS_ACK), is_recalled = lua_toboolean(L, IS_RECALLED);
  lua_createtable(L, (int)answer.count, 2);

  struct holt_result result;
  if (has_ack && holt_answer_next(&answer, &result) == 0) set_boolean(L, "is_acknowledged", result.is_done);
  const char *outcome = NULL;
  lua_Integer count = 0;
  while (holt_answer_next(&answer, &result) == 0) {
    if (!result.is_done) {
      if (outcome == NULL)
        outcome = read_refusal(L, result.value);
      else
        set_boolean(L, "has_refusal", true);
      continue;
    }
    outcome = is_recalled ? "recalled" : "leased";
    if (is_recalled) break;
    struct holt_err err;
    if (push_job(L, queue, result.value, &err) == 0)
      lua_rawseti(L, ANSWER, ++count);
    else
      add_undecodable(L, &err);
  }
  lua_pushstring(L, outcome != NULL ? outcome : "empty");
  lua_setfield(L, ANSWER, "outcome");
  return 1;
}
