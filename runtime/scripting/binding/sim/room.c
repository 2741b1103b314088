/* room.c - a simulated machine room for holt.test.sim: its guests, its faults, and the trace by which two
 * runs are compared. Times are microseconds since the room was made. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/rand.h"
#include "env/sim_disk.h"
#include "net/access/authority.h"
#include "net/access/seeded.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/script/modules.h"
#include "scripting/binding/sim/blocker.h"
#include "scripting/binding/sim/guest.h"
#include "scripting/history/history_file.h"

#define ROOM   "holt.room"
#define CHUNKS "holt.chunks"

enum { TURN_US = 20 };

typedef void (*open_cb)(lua_State *L); /* upvalue 1 of sim_room holds one */

struct room {
  struct holt_guests guests;
  uint64_t began_us;
  uint64_t chance; /* what OpenSSL draws from while a guest runs */
  bool is_traced;
  struct holt_writer trace; /* four bytes of the hash after each event */
  struct holt_buf expected; /* the trace of an earlier run; anchored as a user value */
};

static struct room *check_room(lua_State *L) {
  struct room *room = luaL_checkudata(L, 1, ROOM);
  luaL_argcheck(L, room->guests.sim != NULL, 1, "this simulation has ended");
  return room;
}

/* By its env, or without one by its name. */
static struct holt_guest *find_guest(struct room *room, const struct holt_env *env, const char *name) {
  HOLT_LIST_EACH(&room->guests.all, node, next) {
    struct holt_guest *guest = HOLT_CONTAINER(node, struct holt_guest, node);
    if (env != NULL ? guest->env == env : strcmp(guest->name, name) == 0) return guest;
  }
  return NULL;
}

static struct holt_guest *check_guest(lua_State *L) {
  struct holt_guest *guest = find_guest(check_room(L), NULL, luaL_checkstring(L, 2));
  luaL_argcheck(L, guest != NULL, 2, "no node with this name is running");
  return guest;
}

static int push_bytes(lua_State *L, const struct holt_writer *bytes) {
  lua_pushlstring(L, (const char *)bytes->data, bytes->len);
  return 1;
}

/* --- Guests and faults ---------------------------------------------------------------------------- */

/* start(name, seed) */
static int l_start(lua_State *L) {
  struct room *room = check_room(L);
  struct holt_err err;
  const char *name = luaL_checkstring(L, 2);
  uint64_t seed = holt_hash_bytes(holt_hash_u64((uint64_t)luaL_checkinteger(L, 3)), name, strlen(name));
  luaL_argcheck(L, strlen(name) <= HOLT_SIM_NAME_MAX && find_guest(room, NULL, name) == NULL, 2,
                "the node name is too long, or in use");
  return holt_guest_start(&room->guests, name, seed, &err) == 0 ? 0 : luaL_error(L, "%s", err.message);
}

/* ask(name, parcel) -> answer */
static int l_ask(lua_State *L) {
  struct holt_guest *guest = check_guest(L);
  struct holt_err err;
  struct holt_buf parcel;
  parcel.data = (const uint8_t *)luaL_checklstring(L, 3, &parcel.len);
  holt_seeded_start(&check_room(L)->chance);
  int rc = holt_guest_ask(guest, parcel, &err);
  holt_seeded_stop();
  if (rc != 0) return luaL_error(L, "%s", err.message);
  return push_bytes(L, &guest->guests->answer);
}

static int l_crash(lua_State *L) {
  holt_guest_free(check_guest(L), true);
  return 0;
}

static int l_pause(lua_State *L) {
  holt_sim_pause(check_room(L)->guests.sim, luaL_checkstring(L, 2), lua_toboolean(L, 3));
  return 0;
}

static int l_skew(lua_State *L) {
  holt_sim_skew(check_guest(L)->env, luaL_checknumber(L, 3));
  return 0;
}

/* delay_disk(name, delay of each sync). With a negative delay the disk hangs. */
static int l_delay_disk(lua_State *L) {
  struct holt_guest *guest = check_guest(L);
  lua_Integer delay_us = luaL_checkinteger(L, 3);
  holt_sim_disk_delay(guest->env, delay_us < 0 ? HOLT_SIM_DISK_HANGS : (uint64_t)delay_us);
  return 0;
}

static int l_wipe(lua_State *L) {
  struct room *room = check_room(L);
  const char *name = luaL_checkstring(L, 2);
  luaL_argcheck(L, find_guest(room, NULL, name) == NULL, 2, "this node is still running");
  holt_sim_disk_wipe(room->guests.sim, name);
  return 0;
}

static const char *check_machine(lua_State *L, int index) {
  const char *name = luaL_checkstring(L, index);
  luaL_argcheck(L, strlen(name) <= HOLT_SIM_NAME_MAX, index, "too long");
  return name;
}

/* copy_disk(from, to). A copy is kept under a name that no node has. */
static int l_copy_disk(lua_State *L) {
  struct room *room = check_room(L);
  const char *from = check_machine(L, 2), *to = check_machine(L, 3);
  luaL_argcheck(L, strcmp(from, to) != 0, 3, "a disk cannot be copied to the machine that it is on");
  luaL_argcheck(L, find_guest(room, NULL, to) == NULL, 3, "this node is still running");
  holt_sim_disk_transfer(room->guests.sim, from, to);
  return 0;
}

/* limit_disk(name, bytes or 0) */
static int l_limit_disk(lua_State *L) {
  struct holt_sim *sim = check_room(L)->guests.sim;
  uint64_t size_bytes = (uint64_t)luaL_checkinteger(L, 3);
  holt_sim_volume_of(sim, check_machine(L, 2))->size_bytes = size_bytes;
  return 0;
}

/* disk_usage(name) -> bytes */
static int l_disk_usage(lua_State *L) {
  struct holt_sim *sim = check_room(L)->guests.sim;
  lua_pushinteger(L, (lua_Integer)holt_sim_volume_used(holt_sim_volume_of(sim, check_machine(L, 2))));
  return 1;
}

/* way(from, to, is_cut, delay) */
static int l_way(lua_State *L) {
  struct holt_sim *sim = check_room(L)->guests.sim;
  const char *from = luaL_checkstring(L, 2), *to = luaL_checkstring(L, 3);
  holt_sim_delay(sim, from, to, (uint64_t)luaL_checkinteger(L, 5));
  holt_sim_cut(sim, from, to, lua_toboolean(L, 4));
  return 0;
}

/* throttle(from, to or nil for the uplink, bytes a second) */
static int l_throttle(lua_State *L) {
  holt_sim_throttle(check_room(L)->guests.sim, luaL_checkstring(L, 2), luaL_optstring(L, 3, NULL),
                    (uint64_t)luaL_checkinteger(L, 4));
  return 0;
}

/* bytes(from, to) -> count */
static int l_bytes(lua_State *L) {
  struct holt_sim *sim = check_room(L)->guests.sim;
  lua_pushinteger(L, (lua_Integer)holt_sim_bytes(sim, luaL_checkstring(L, 2), luaL_checkstring(L, 3)));
  return 1;
}

static int l_drop(lua_State *L) {
  holt_sim_break(check_room(L)->guests.sim, luaL_checkstring(L, 2), luaL_checkstring(L, 3));
  return 0;
}

static int l_disturb(lua_State *L) {
  holt_sim_disturb(check_room(L)->guests.sim);
  return 0;
}

/* keys(name, rules, time of issue) -> the text of a file of keys. The same arguments give the same text, and
 * the same time gives the same authority. */
static int l_keys(lua_State *L) {
  struct holt_writer *keys = &check_room(L)->guests.answer, authority = {0};
  struct holt_grant grant = {.name = luaL_checkstring(L, 2),
                             .rules = holt_buf_text(luaL_checkstring(L, 3)),
                             .days = HOLT_AUTHORITY_DAYS};
  int64_t now_s = (uint32_t)luaL_checkinteger(L, 4);
  struct holt_err err;
  uint64_t chance = UINT32_MAX;
  keys->len = 0;
  holt_seeded_start(&chance);
  holt_authority_new(now_s, keys, &authority);
  holt_write_bytes(&authority, keys->data, keys->len);
  chance = holt_hash_bytes(0, grant.name, strlen(grant.name));
  int rc = holt_authority_issue((struct holt_buf){authority.data, authority.len}, &grant, now_s, keys, &err);
  holt_seeded_stop();
  holt_writer_free(&authority);
  return rc == 0 ? push_bytes(L, keys) : luaL_error(L, "%s", err.message);
}

/* --- Running -------------------------------------------------------------------------------------- */

static bool is_as_expected(struct room *room) {
  size_t at = room->trace.len;
  holt_write_u32(&room->trace, (uint32_t)holt_sim_hash(room->guests.sim));
  if (room->expected.data == NULL) return true;
  return at + 4 <= room->expected.len && memcmp(room->expected.data + at, room->trace.data + at, 4) == 0;
}

/* run(until, events_max) -> now, mail, the result of holt_sim_skip, and where it parted from the expected
 * trace: name, kind of the event. Ends early when there is mail, and after a skip. In place of a single event
 * there may be a step of a skip. */
static int l_run(lua_State *L) {
  struct room *room = check_room(L);
  struct holt_guests *guests = &room->guests;
  uint64_t until_us = room->began_us + (uint64_t)luaL_checkinteger(L, 2);
  const char *kind = NULL;
  char name[HOLT_SIM_NAME_MAX + 1];
  bool has_parted = false;
  uint64_t caught_up_us = 0;
  lua_Integer events_max = luaL_checkinteger(L, 3);
  for (lua_Integer left = events_max; left > 0 && guests->mail.len == 0 && !has_parted; left--) {
    caught_up_us = holt_sim_skip(guests->sim, until_us, events_max == 1);
    if (caught_up_us != 0) break;
    struct holt_env *env = holt_sim_next(guests->sim, until_us, &kind);
    if (env == NULL) break;
    struct holt_guest *guest = find_guest(room, env, "");
    HOLT_ASSERT(guest != NULL);
    memcpy(name, guest->name, sizeof name);
    holt_seeded_start(&room->chance);
    holt_guest_step(guest);
    holt_seeded_stop();
    has_parted = room->is_traced && !is_as_expected(room);
  }
  lua_pushinteger(L, (lua_Integer)(holt_sim_now_us(guests->sim) - room->began_us));
  push_bytes(L, &guests->mail);
  guests->mail.len = 0;
  lua_pushinteger(L, caught_up_us == 0 ? 0 : (lua_Integer)(caught_up_us - room->began_us));
  if (!has_parted) return 3;
  lua_pushstring(L, name);
  lua_pushstring(L, kind);
  return 5;
}

/* blocker() -> events so far, what keeps time from being skipped, the name of its node or nil */
static int l_blocker(lua_State *L) {
  struct room *room = check_room(L);
  struct holt_sim_blocker blocker = holt_sim_blocker(room->guests.sim);
  const struct holt_guest *guest = blocker.host ? find_guest(room, blocker.host, "") : NULL;
  char text[256];
  holt__blocker_describe(&blocker, text, sizeof text);
  lua_pushinteger(L, (lua_Integer)holt_sim_events(room->guests.sim));
  lua_pushstring(L, text);
  lua_pushstring(L, guest ? guest->name : NULL);
  return 3;
}

/* result() -> events, hash, trace */
static int l_result(lua_State *L) {
  const struct room *room = check_room(L);
  lua_pushinteger(L, (lua_Integer)holt_sim_events(room->guests.sim));
  lua_pushinteger(L, (lua_Integer)holt_sim_hash(room->guests.sim));
  return 2 + push_bytes(L, &room->trace);
}

/* --- Life ----------------------------------------------------------------------------------------- */

static int l_close(lua_State *L) {
  struct room *room = luaL_checkudata(L, 1, ROOM);
  if (room->guests.sim == NULL) return 0;
  HOLT_LIST_EACH(&room->guests.all, node, next)
    holt_guest_free(HOLT_CONTAINER(node, struct holt_guest, node), true);
  holt_sim_free(room->guests.sim);
  room->guests.sim = NULL;
  holt_writer_free(&room->guests.mail);
  holt_writer_free(&room->guests.answer);
  holt_writer_free(&room->trace);
  return 0;
}

static int l_free_chunks(lua_State *L) {
  struct holt_writer *chunks = lua_touserdata(L, 1);
  for (size_t i = 0; i < holt_lua_source_count; i++) holt_writer_free(&chunks[i]);
  return 0;
}

static int write_chunk(lua_State *L, const void *data, size_t len, void *chunk) {
  (void)L;
  holt_write_bytes(chunk, data, len);
  return 0;
}

/* Compiled once, as a run starts many states. May leave a value on the stack. */
static struct holt_writer *compile_modules(lua_State *L) {
  if (lua_getfield(L, LUA_REGISTRYINDEX, CHUNKS) == LUA_TUSERDATA) return lua_touserdata(L, -1);
  size_t count = holt_lua_source_count;
  struct holt_writer *chunks =
      memset(lua_newuserdatauv(L, count * sizeof *chunks, 0), 0, count * sizeof *chunks);
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, l_free_chunks);
  lua_setmetatable(L, -2);
  for (size_t i = 0; i < count; i++) {
    holt__module_load(L, &holt_lua_sources[i]);
    lua_dump(L, write_chunk, &chunks[i], 0);
    lua_pop(L, 1);
  }
  lua_setfield(L, LUA_REGISTRYINDEX, CHUNKS);
  return chunks;
}

/* sim_room(seed, longest delay of the network, of a disk, trace) -> room. `trace`: true, or the one to expect
 */
static int l_sim_room(lua_State *L) {
  static const luaL_Reg methods[] = {{"start", l_start},
                                     {"ask", l_ask},
                                     {"crash", l_crash},
                                     {"pause", l_pause},
                                     {"skew", l_skew},
                                     {"way", l_way},
                                     {"drop", l_drop},
                                     {"run", l_run},
                                     {"result", l_result},
                                     {"blocker", l_blocker},
                                     {"disturb", l_disturb},
                                     {"throttle", l_throttle},
                                     {"bytes", l_bytes},
                                     {"close", l_close},
                                     {"delay_disk", l_delay_disk},
                                     {"wipe", l_wipe},
                                     {"keys", l_keys},
                                     {"copy_disk", l_copy_disk},
                                     {"limit_disk", l_limit_disk},
                                     {"disk_usage", l_disk_usage},
                                     {"__gc", l_close},
                                     {NULL, NULL}};
  struct holt_sim_config config = {.seed = (uint64_t)luaL_checkinteger(L, 1), .turn_us = TURN_US};
  config.delay_max_us = (uint32_t)luaL_checkinteger(L, 2);
  config.disk_max_us = (uint32_t)luaL_checkinteger(L, 3);
  config.delay_min_us = 1 + config.delay_max_us / 10;
  config.disk_min_us = 1 + config.disk_max_us / 10;
  lua_settop(L, 4);
  struct holt_writer *chunks = holt__modules_have_bytecode(L) ? NULL : compile_modules(L);
  struct room *room = lua_newuserdatauv(L, sizeof *room, 1);
  *room = (struct room){.guests.chunks = chunks, .is_traced = lua_toboolean(L, 4)};
  room->guests.open_core = *(open_cb *)lua_touserdata(L, lua_upvalueindex(1));
  room->expected.data = (const uint8_t *)lua_tolstring(L, 4, &room->expected.len);
  lua_pushvalue(L, 4);
  lua_setiuservalue(L, -2, 1);
  if (luaL_newmetatable(L, ROOM)) {
    luaL_setfuncs(L, methods, 0);
    lua_pushvalue(L, -1);
    lua_setfield(L, -2, "__index");
  }
  lua_setmetatable(L, -2);
  holt_list_init(&room->guests.all);
  room->guests.sim = holt_sim_new(&config);
  room->began_us = holt_sim_now_us(room->guests.sim);
  return 1;
}

/* sim_judge(text of a history) -> the word of the verdict, why | nil, err */
static int l_sim_judge(lua_State *L) {
  struct holt_history history = {0};
  struct holt_verdict verdict = {0};
  struct holt_err err;
  int rc = holt_history_read(&history, holt_buf_text(luaL_checkstring(L, 1)), &err);
  if (rc == 0) holt_history_check_fifo(&history, &verdict);
  if (rc == 0 && verdict.kind == HOLT_VERDICT_OK)
    holt_history_check_map(&history, HOLT_HISTORY_STEPS, &verdict);
  holt_history_free(&history);
  if (rc != 0) return holt_lua_fail(L, &err);
  lua_pushstring(L, holt_verdict_word(verdict.kind));
  lua_pushstring(L, verdict.why);
  return 2;
}

void holt_binding_rooms(lua_State *L, open_cb open_core) {
  static const luaL_Reg functions[] = {{"sim_room", l_sim_room}, {"sim_judge", l_sim_judge}, {NULL, NULL}};
  *(open_cb *)lua_newuserdatauv(L, sizeof open_core, 0) = open_core;
  luaL_setfuncs(L, functions, 1);
}
