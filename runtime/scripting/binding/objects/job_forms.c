/* job_forms.c - puts and changes of a queue's options, as the operations that jobs/format/forms.h makes of
 * them.
 *
 * Each function returns the operation, its numbers and its texts. */
#include "objects/jobs/format/forms.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/object_impl.h"

/* Push an operation of a queue: its number, its numbers and texts. Returns how many. */
static int push_operation(lua_State *L, uint8_t op, const struct holt_op_args *args) {
  const struct holt_op_shape *shape = holt_op_shape(HOLT_CLUSTER_MODEL, HOLT_KIND_QUEUE, op);
  luaL_checkstack(L, 2 * LUA_MINSTACK, NULL);
  lua_pushinteger(L, op);
  for (int i = 0; i < shape->numbers; i++) lua_pushinteger(L, (lua_Integer)args->numbers[i]);
  for (int i = 0; i < shape->texts; i++) holt__push_buf(L, args->texts[i]);
  return 1 + shape->numbers + shape->texts;
}

/* These read a field of the table at 1, which stays on the stack. Any other type is 0, or empty. */
static uint64_t number_field(lua_State *L, const char *name) {
  lua_getfield(L, 1, name);
  return (uint64_t)lua_tointeger(L, -1);
}

static struct holt_buf text_field(lua_State *L, const char *name) {
  struct holt_buf text = {0};
  if (lua_getfield(L, 1, name) == LUA_TSTRING) text.data = (const uint8_t *)lua_tolstring(L, -1, &text.len);
  return text;
}

static int push_put(lua_State *L, struct holt_job_put *put) {
  put->delay_ms = (uint64_t)lua_tointeger(L, 2);
  put->has_at = lua_toboolean(L, 3);
  put->at_ms = (uint64_t)lua_tointeger(L, 3);
  put->priority = (int64_t)number_field(L, "priority");
  put->key = text_field(L, "key");
  put->id = text_field(L, "id");
  put->tenant = text_field(L, "tenant");
  struct holt_op_args args;
  return push_operation(L, holt_job_put_write(put, &args), &args);
}

/* put_operation(job, delay_ms, at_ms, expires_ms, remember_ms) */
static int l_put_operation(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  struct holt_job_put put = {.has_expiry = lua_toboolean(L, 4), .has_remember = lua_toboolean(L, 5)};
  put.expires_ms = (uint64_t)lua_tointeger(L, 4);
  put.remember_ms = (uint64_t)lua_tointeger(L, 5);
  return push_put(L, &put);
}

/* put_back_operation(job, delay_ms, at_ms, age_ms) */
static int l_put_back_operation(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  struct holt_job_put put = {.is_back = true, .age_ms = (uint64_t)luaL_checkinteger(L, 4)};
  put.number = number_field(L, "number");
  put.attempts = number_field(L, "attempts");
  put.error = text_field(L, "error");
  put.traceback = text_field(L, "traceback");
  put.from = text_field(L, "from");
  return push_put(L, &put);
}

/* Read the options from `first` to before `end`, by name. Returns whether there is any. */
static bool read_options(lua_State *L, int first, int end, struct holt_queue_options *out) {
  bool has_any = false;
  luaL_checktype(L, 1, LUA_TTABLE);
  for (int i = first; i < end && i < HOLT_OPTION_COUNT; i++) {
    if (i == HOLT_OPTION_DEAD)
      out->dead = text_field(L, HOLT_OPTION_NAMES[i]);
    else
      out->numbers[i] = number_field(L, HOLT_OPTION_NAMES[i]);
    out->has[i] = lua_toboolean(L, -1);
    has_any |= out->has[i];
  }
  return has_any;
}

static int push_change(lua_State *L, const struct holt_options_change *change) {
  uint8_t room[HOLT_OPTIONS_ROOM_BYTES];
  struct holt_op_args args;
  return push_operation(L, holt_options_change_write(change, room, &args), &args);
}

static int check_index(lua_State *L, int count) {
  lua_Integer index = luaL_checkinteger(L, 2);
  luaL_argcheck(L, index >= 0 && index < count, 2, "internal error: the index is out of range");
  return (int)index;
}

/* configure_operation(values, the number of an option) */
static int l_configure_operation(lua_State *L) {
  struct holt_options_change change = {.family = HOLT_OP_CONFIGURE,
                                       .option = check_index(L, HOLT_OPTION_COUNT)};
  change.page = change.option / HOLT_PAGE_OPTIONS;
  read_options(L, change.option, change.option + 1, &change.options);
  return push_change(L, &change);
}

/* declare_operation(values, page, node, is_member): nothing for a later page without values. */
static int l_declare_operation(lua_State *L) {
  struct holt_options_change change = {.family = HOLT_OP_DECLARE, .page = check_index(L, HOLT_PAGES)};
  change.node = holt__check_buf(L, 3);
  change.is_member = lua_toboolean(L, 4);
  int first = change.page * HOLT_PAGE_OPTIONS;
  bool has_any = read_options(L, first, first + HOLT_PAGE_OPTIONS, &change.options);
  return has_any || change.page == 0 ? push_change(L, &change) : 0;
}

/* declare_back_operation(digests, page): nothing if the digests are invalid, or end before the page. */
static int l_declare_back_operation(lua_State *L) {
  struct holt_options_change change = {.family = HOLT_OP_DECLARE_BACK, .page = check_index(L, HOLT_PAGES)};
  size_t len, at = (size_t)change.page * HOLT_DIGESTS_BYTES;
  const char *digests = luaL_checklstring(L, 1, &len);
  bool is_valid = len % HOLT_DIGESTS_BYTES == 0 && len / HOLT_DIGESTS_BYTES <= HOLT_PAGES;
  if (!is_valid || at >= len) return 0;
  change.digests = holt_buf(digests + at, HOLT_DIGESTS_BYTES);
  return push_change(L, &change);
}

void holt__binding_job_forms(lua_State *L) {
  static const luaL_Reg functions[] = {{"put_operation", l_put_operation},
                                       {"put_back_operation", l_put_back_operation},
                                       {"configure_operation", l_configure_operation},
                                       {"declare_operation", l_declare_operation},
                                       {"declare_back_operation", l_declare_back_operation},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
}
