/* reserve_answer.c - the answer to a reserve as Lua gets it: a named outcome, and a table for each job.
 *
 * A worker that has acknowledged a job and got the next needs no more than that job, so it gets no outcome.
 * jobs/operations/work.c writes the bytes of a job. holt.jobs.reserve_command describes the result. */
#include "objects/jobs/format/unique_key.h"
#include "objects/jobs/jobs.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

/* The arguments of reserve_answer, and the table that it returns. That is nil until open_answer makes it. */
enum { BOX = 1, BYTES, CLASS, QUEUE, VISIBILITY, ASKED, FINISHED, IS_RECALLED, ANSWER };
enum { TRACE_ID_BYTES = 16 }; /* at the start of a context */
enum { JOB_FIELDS = 16 };     /* The table has room for the fields that a job gets later. */

/* The names of the fields are upvalues, behind the metatable of boxes: Lua need not look them up for each
 * job. The texts of a job come first, in their order in the answer. */
enum name {
  KEY,
  ID,
  FROM,
  ERROR,
  TRACEBACK,
  TENANT,
  HAS_OWNER_KEY,
  UNIQUE_KEY,
  NUMBER,
  FENCE,
  ATTEMPTS,
  IS_KEPT,
  BODY,
  OF_QUEUE,
  OF_VISIBILITY,
  ENDS,
  OUTCOME,
  IS_ACKNOWLEDGED,
  IS_OVER,
  TRACE_CONTEXT,
  TRACE_ID,
  NAME_COUNT
};
static const char *const NAMES[NAME_COUNT] = {
    "key",        "id",     "from",    "error",           "traceback", "tenant",        "has_owner_key",
    "unique_key", "number", "fence",   "attempts",        "is_kept",   "body",          "queue",
    "visibility", "ends",   "outcome", "is_acknowledged", "is_over",   "trace_context", "trace_id"};

static void push_name(lua_State *L, int name) {
  lua_pushvalue(L, lua_upvalueindex(2 + name));
}

static void set_integer(lua_State *L, enum name name, uint64_t value) {
  push_name(L, (int)name);
  lua_pushinteger(L, (lua_Integer)value);
  lua_rawset(L, -3);
}

static void set_if_true(lua_State *L, enum name name, bool value) {
  if (!value) return;
  push_name(L, (int)name);
  lua_pushboolean(L, true);
  lua_rawset(L, -3);
}

static void set_argument(lua_State *L, enum name name, int place) {
  push_name(L, (int)name);
  lua_pushvalue(L, place);
  lua_rawset(L, -3);
}

static void open_answer(lua_State *L, int job_count) {
  if (!lua_isnil(L, ANSWER)) return;
  lua_createtable(L, job_count, 1 + lua_toboolean(L, FINISHED));
  lua_replace(L, ANSWER);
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

/* What follows the results of an answer: see holt_queues_add_details. */
struct details {
  const struct holt_answer *answer;
  struct holt_reader in;
  bool is_open;
};

static void set_context(lua_State *L, struct holt_buf context) {
  static const char DIGITS[] = "0123456789abcdef";
  char id[2 * TRACE_ID_BYTES];
  if (context.len < HOLT_CONTEXT_MIN) return;
  for (size_t i = 0; i < TRACE_ID_BYTES; i++) {
    id[2 * i] = DIGITS[context.data[i] >> 4];
    id[2 * i + 1] = DIGITS[context.data[i] & 15];
  }
  push_name(L, TRACE_ID);
  lua_pushlstring(L, id, sizeof id);
  lua_rawset(L, -3);
  push_name(L, TRACE_CONTEXT);
  lua_pushlstring(L, (const char *)context.data, context.len);
  lua_rawset(L, -3);
}

/* Returns the nonce of the job on top. */
static uint64_t read_details(lua_State *L, struct details *details) {
  if (!details->is_open) {
    struct holt_answer rest = *details->answer;
    for (struct holt_result skipped; rest.at < rest.count;) holt_answer_next(&rest, &skipped);
    details->in = rest.rest;
    details->is_open = true;
    holt_read_u64(&details->in); /* the revision */
  }
  uint64_t nonce = holt_read_u64(&details->in), expires_ms = holt_read_u64(&details->in);
  luaL_argcheck(L, !details->in.failed, BYTES, "internal error: the details of a job are truncated");
  if (expires_ms != 0) {
    lua_pushnumber(L, (lua_Number)expires_ms / 1000);
    lua_setfield(L, -2, "expires_at");
    open_answer(L, 1);
    lua_pushboolean(L, true);
    lua_setfield(L, ANSWER, "has_expiry");
  }
  if (nonce & HOLT_DETAILS_HAVE_CONTEXT)
    set_context(L, holt_read_bytes(&details->in, holt_read_u16(&details->in)));
  return nonce & ~HOLT_DETAILS_HAVE_CONTEXT;
}

/* The job of an owner has the owner's idempotency key as its unique key. */
static void set_owner_key(lua_State *L, struct holt_buf key) {
  set_if_true(L, HAS_OWNER_KEY, true);
  push_name(L, UNIQUE_KEY);
  lua_pushlstring(L, (const char *)key.data, key.len);
  lua_rawset(L, -3);
}

static void set_derived_key(lua_State *L, struct holt_buf queue, uint64_t nonce) {
  char key[HOLT_UNIQUE_KEY_BYTES];
  struct holt_buf id = {0};
  push_name(L, ID);
  lua_rawget(L, -2);
  if (nonce == 0) id.data = (const uint8_t *)lua_tolstring(L, -1, &id.len);
  holt_unique_key(key, queue, nonce, id);
  lua_pop(L, 1);
  push_name(L, UNIQUE_KEY);
  lua_pushlstring(L, key, sizeof key);
  lua_rawset(L, -3);
}

/* Push a job. 0, or a code with a sentence: the job has no body, because its codec has refused it. */
static int push_job(lua_State *L, const struct lua_object *queue, struct holt_buf bytes,
                    struct details *details, struct holt_err *err) {
  struct holt_reader in = holt_reader(bytes);
  uint64_t number = holt_read_u64(&in);
  lua_createtable(L, 0, JOB_FIELDS);
  set_integer(L, NUMBER, number);
  set_integer(L, FENCE, holt_read_u64(&in));
  set_integer(L, ATTEMPTS, holt_read_u32(&in));
  uint8_t flags = holt_read_u8(&in);
  if (flags < HOLT_JOB_FLAGS) flags = 0; /* The byte is a rank. */
  set_if_true(L, IS_KEPT, flags & HOLT_JOB_IS_KEPT);
  int text_count = flags & HOLT_JOB_HAS_TENANT ? TENANT + 1 : TENANT;
  struct holt_buf origin = holt_buf_text(queue->name);
  for (int i = 0; i < text_count; i++) {
    struct holt_buf text = holt_read_bytes(&in, holt_read_u16(&in));
    if (text.len == 0 && i != ID) continue;
    if (i == FROM) origin = text;
    push_name(L, i);
    if (text.len > 0)
      lua_pushlstring(L, (const char *)text.data, text.len);
    else
      push_digits(L, number);
    lua_rawset(L, -3);
  }
  uint64_t nonce = flags & HOLT_JOB_HAS_DETAILS ? read_details(L, details) : 0;
  if (flags & HOLT_JOB_HAS_IDEMPOTENCY_KEY)
    set_owner_key(L, holt_read_bytes(&in, holt_read_u16(&in)));
  else
    set_derived_key(L, origin, nonce);
  luaL_argcheck(L, !in.failed, BYTES, "internal error: a job in the reply is truncated");
  set_argument(L, OF_QUEUE, QUEUE);
  set_argument(L, OF_VISIBILITY, VISIBILITY);
  push_name(L, ENDS);
  lua_pushnumber(L, lua_tonumber(L, ASKED) + lua_tonumber(L, VISIBILITY));
  lua_rawset(L, -3);
  push_name(L, BODY);
  int rc = holt__value_push(L, queue, holt_read_bytes(&in, holt_reader_left(&in)), err);
  if (rc != 0) lua_pushnil(L);
  lua_rawset(L, -3);
  lua_pushvalue(L, CLASS);
  lua_setmetatable(L, -2);
  return rc;
}

/* Pop the job on top, and add it to the answer's list `undecodable`. */
static void add_undecodable(lua_State *L, const struct holt_err *err) {
  int job = lua_gettop(L);
  open_answer(L, 0);
  luaL_getsubtable(L, ANSWER, "undecodable");
  lua_createtable(L, 0, 2);
  lua_pushvalue(L, job);
  lua_setfield(L, -2, "job");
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

/* Return nil and the job on top, which follows the acknowledged one. */
static int succeed(lua_State *L) {
  lua_pushvalue(L, FINISHED);
  set_if_true(L, IS_OVER, true);
  set_if_true(L, IS_ACKNOWLEDGED, true);
  lua_pop(L, 1);
  return 2;
}

/* reserve_answer(box, bytes, class, queue, visibility, asked, finished job | has_ack, is_recalled)
 * -> holt.ReserveAnswer | nil, job */
static int l_reserve_answer(lua_State *L) {
  const struct lua_object *queue = holt__check_object(L, BOX);
  struct holt_buf bytes;
  bytes.data = (const uint8_t *)luaL_checklstring(L, BYTES, &bytes.len);
  luaL_checktype(L, CLASS, LUA_TTABLE);
  struct holt_answer answer;
  bool is_done = holt_answer_read(&answer, bytes) == 0 && answer.type == HOLT_ANSWER_DONE;
  luaL_argcheck(L, is_done && answer.count <= bytes.len, BYTES,
                "internal error: the reply to queue:reserve is malformed");
  lua_settop(L, IS_RECALLED);
  lua_pushnil(L);
  bool is_recalled = lua_toboolean(L, IS_RECALLED);
  struct holt_result result;
  bool is_acknowledged =
      lua_toboolean(L, FINISHED) && holt_answer_next(&answer, &result) == 0 && result.is_done;
  bool may_succeed = is_acknowledged && answer.count == 2 && lua_istable(L, FINISHED);
  if (!may_succeed) open_answer(L, (int)answer.count);

  struct details details = {.answer = &answer};
  const char *outcome = NULL;
  lua_Integer count = 0;
  while (holt_answer_next(&answer, &result) == 0) {
    if (!result.is_done) {
      open_answer(L, 0);
      if (outcome == NULL) outcome = read_refusal(L, result.value);
      continue;
    }
    outcome = is_recalled ? "recalled" : "leased";
    if (is_recalled) break;
    struct holt_err err;
    if (push_job(L, queue, result.value, &details, &err) != 0)
      add_undecodable(L, &err);
    else if (lua_isnil(L, ANSWER))
      return succeed(L);
    else
      lua_rawseti(L, ANSWER, ++count);
  }
  open_answer(L, 0);
  set_if_true(L, IS_ACKNOWLEDGED, is_acknowledged);
  push_name(L, OUTCOME);
  lua_pushstring(L, outcome != NULL ? outcome : "empty");
  lua_rawset(L, ANSWER);
  return 1;
}

void holt__binding_reserve_answers(lua_State *L) {
  luaL_checkstack(L, 1 + NAME_COUNT, NULL);
  lua_pushvalue(L, -1);
  for (int i = 0; i < NAME_COUNT; i++) lua_pushstring(L, NAMES[i]);
  lua_pushcclosure(L, l_reserve_answer, 1 + NAME_COUNT);
  lua_setfield(L, -3, "reserve_answer");
}
