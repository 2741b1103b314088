/* guest.c - see guest.h. While a guest runs, the log of the process goes into the mail. */
#include "scripting/binding/sim/guest.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/script/modules.h"

static void mail(struct holt_guest *guest, enum holt_mail_kind kind, struct holt_buf bytes) {
  struct holt_writer *out = &guest->guests->mail;
  if (guest->is_mute) return;
  holt_write_u8(out, (uint8_t)kind);
  holt_write_text8(out, guest->name);
  holt_write_sized(out, bytes);
}

static void on_log(void *guest, enum holt_log_level level, const char *text) {
  (void)level;
  mail(guest, HOLT_MAIL_LOG, holt_buf_text(text));
}

/* --- Within the state of the guest, which is upvalue 1 -------------------------------------------- */

/* send(parcel) */
static int l_send(lua_State *L) {
  struct holt_guest *guest = lua_touserdata(L, lua_upvalueindex(1));
  struct holt_buf parcel = holt__check_buf(L, 1);
  holt_sim_note(guest->guests->sim, parcel);
  mail(guest, HOLT_MAIL_PARCEL, parcel);
  return 0;
}

/* searcher(name) -> loader, path */
static int l_search(lua_State *L) {
  const struct holt_guest *guest = lua_touserdata(L, lua_upvalueindex(1));
  const struct holt_lua_source *source = holt__module_find(luaL_checkstring(L, 1));
  if (source == NULL) return 0;
  if (guest->guests->chunks == NULL) {
    holt__module_load(L, source);
  } else {
    const struct holt_writer *chunk = &guest->guests->chunks[source - holt_lua_sources];
    if (luaL_loadbufferx(L, (const char *)chunk->data, chunk->len, source->module, "b") != LUA_OK)
      return lua_error(L);
  }
  lua_pushstring(L, source->path);
  return 2;
}

static void open_guest(lua_State *L, void *arg) {
  static const luaL_Reg functions[] = {{"send", l_send},
                                       {"search", l_search},
                                       {"keys", holt_replay_keys},
                                       {"first", holt_replay_first},
                                       {NULL, NULL}};
  static const char start[] = "local core, host = ...\n"
                              "package.loaded['holt.core'] = core\n"
                              "table.insert(package.searchers, 2, host.search)\n"
                              "return require('holt.test.sim.guest')(host)\n";
  struct holt_guest *guest = arg;
  if (luaL_loadbuffer(L, start, sizeof start - 1, "=holt") != LUA_OK) lua_error(L);
  guest->guests->open_core(L);
  lua_newtable(L);
  lua_pushlightuserdata(L, guest);
  luaL_setfuncs(L, functions, 1);
  holt__set_integer(L, "seed", guest->replay.seed);
  lua_call(L, 2, 1);
  guest->receive_ref = luaL_ref(L, LUA_REGISTRYINDEX);
}

struct asking {
  struct holt_guest *guest;
  struct holt_buf parcel;
};

static void receive(lua_State *L, void *arg) {
  const struct asking *asking = arg;
  size_t len;
  lua_rawgeti(L, LUA_REGISTRYINDEX, asking->guest->receive_ref);
  lua_pushlstring(L, (const char *)asking->parcel.data, asking->parcel.len);
  lua_call(L, 1, 1);
  const char *answer = luaL_optlstring(L, -1, "", &len);
  holt_write_bytes(&asking->guest->guests->answer, answer, len);
  holt_sim_note(asking->guest->guests->sim, holt_buf(answer, len));
}

/* --- From outside --------------------------------------------------------------------------------- */

static void stay_awake(void *arg) {
  (void)arg;
}

static void leave(struct holt_guest *guest) {
  if (holt_script_has_ready(guest->script)) holt_env_post(guest->env, &guest->again);
  holt_sim_touch(guest->env);
  holt_log_set_sink(NULL, NULL);
}

int holt_guest_start(struct holt_guests *guests, const char *name, uint64_t seed, struct holt_err *err) {
  struct holt_guest *guest = holt_alloc(sizeof *guest);
  guest->guests = guests;
  snprintf(guest->name, sizeof guest->name, "%s", name);
  holt_list_push(&guests->all, &guest->node);
  holt_post_init(&guest->again, stay_awake, NULL);
  guest->env = holt_sim_host(guests->sim, name);
  guest->script = holt_script_new(guest->env);
  if (guest->script != NULL) holt_replay_init(&guest->replay, guest->script, seed);
  int rc = guest->script == NULL ? holt_err_code(err, HOLT_ENOMEM)
                                 : holt_lua_call(guest->script, open_guest, guest, err);
  if (rc != 0) holt_guest_free(guest, true);
  return rc;
}

void holt_guest_free(struct holt_guest *guest, bool is_crash) {
  guest->is_mute = true;
  holt_log_set_sink(on_log, guest);
  if (is_crash) holt_sim_unplug(guest->env);
  holt_post_cancel(&guest->again);
  holt_script_free(guest->script);
  holt_env_free(guest->env);
  holt_log_set_sink(NULL, NULL);
  holt_replay_close(&guest->replay);
  holt_list_remove(&guest->node);
  free(guest);
}

int holt_guest_ask(struct holt_guest *guest, struct holt_buf parcel, struct holt_err *err) {
  guest->guests->answer.len = 0;
  holt_log_set_sink(on_log, guest);
  holt_sim_touch(guest->env);
  holt_replay_step(&guest->replay, holt_script_state(guest->script));
  int rc = holt_lua_call(guest->script, receive, &(struct asking){guest, parcel}, err);
  leave(guest);
  return rc;
}

void holt_guest_step(struct holt_guest *guest) {
  int code = 0;
  holt_log_set_sink(on_log, guest);
  holt_sim_step(guest->guests->sim);
  if (holt_script_has_ready(guest->script)) {
    holt_replay_step(&guest->replay, holt_script_state(guest->script));
    holt_sim_script(guest->env, true);
    holt_script_run_ready(guest->script);
    holt_sim_script(guest->env, false);
  }
  leave(guest);
  if (!holt_script_is_exiting(guest->script, &code) || holt_script_is_lingering(guest->script)) return;
  mail(guest, HOLT_MAIL_EXIT, holt_buf(&(uint8_t){(uint8_t)code}, 1));
  holt_guest_free(guest, false);
}
