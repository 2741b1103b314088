/* guest.h - a simulated process: a host of a machine room with a Lua state, which runs holt.test.sim.guest.
 * It shares nothing with the state of the spec; the two exchange bytes. */
#ifndef HOLT_BINDING_GUEST_H
#define HOLT_BINDING_GUEST_H

#include "env/sim.h"
#include "scripting/script/replay.h"

enum holt_mail_kind { HOLT_MAIL_PARCEL, HOLT_MAIL_LOG, HOLT_MAIL_EXIT };

/* What the guests of one room share. */
struct holt_guests {
  struct holt_sim *sim;
  void (*open_core)(lua_State *L); /* makes and pushes holt.core */
  struct holt_list all;
  struct holt_writer mail;   /* for the spec: kind u8, name text8, length u32, bytes */
  struct holt_writer answer; /* of the last holt_guest_ask */
  /* Borrowed: our modules as this Lua compiles them, in the order of holt_lua_sources. NULL if it takes the
   * bytecode that we carry. */
  struct holt_writer *chunks;
};

struct holt_guest {
  struct holt_list node;
  struct holt_guests *guests;
  struct holt_env *env;
  struct holt_script *script;
  struct holt_replay replay;
  struct holt_post again; /* keeps the host awake while Lua is ready */
  int receive_ref;
  bool is_mute;
  char name[HOLT_SIM_NAME_MAX + 1];
};

int holt_guest_start(struct holt_guests *guests, const char *name, uint64_t seed, struct holt_err *err);
/* After a crash nothing leaves the host any more. */
void holt_guest_free(struct holt_guest *guest, bool is_crash);
/* Hand over a parcel. The guest cannot wait before it answers. */
int holt_guest_ask(struct holt_guest *guest, struct holt_buf parcel, struct holt_err *err);
/* The next event of the room, which is on this guest's host, and the Lua that it makes ready. A guest that
 * exits is freed. */
void holt_guest_step(struct holt_guest *guest);

#endif /* HOLT_BINDING_GUEST_H */
