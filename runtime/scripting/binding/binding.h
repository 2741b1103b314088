/* binding.h - the Lua face, for the files of this folder and cli/: each part adds its functions to the core
 * table. */
#ifndef HOLT_BINDING_BINDING_H
#define HOLT_BINDING_BINDING_H

#include "scripting/script/script.h"

/* Make `holt.core` in a state that has a script, and push it. The same table each time. May raise. */
void holt_binding_open(lua_State *L);
/* Our embedded Lua modules become findable by `require`; before the search path with `first`, else after it.
 * Then a file on the search path that equals our copy is loaded from our bytecode. */
void holt_binding_add_searcher(lua_State *L, bool first);

/* Each sets its functions on the table on top of the stack. */
void holt_binding_tasks(lua_State *L);
void holt_binding_records(lua_State *L);
/* The counters of a handler at `index`, borrowed; NULL for nil. */
struct holt_record *holt__opt_record(lua_State *L, int index);
void holt_binding_codecs(lua_State *L);
void holt_binding_crypto(lua_State *L);
void holt_binding_system(lua_State *L);
void holt_binding_nodes(lua_State *L);
void holt_binding_objects(lua_State *L);
void holt_binding_schemas(lua_State *L);
void holt_binding_journals(lua_State *L);
void holt_binding_rebuild(lua_State *L);
void holt_binding_keys(lua_State *L);
void holt_binding_rules(lua_State *L);
void holt_binding_tunnels(lua_State *L);
void holt_binding_probes(lua_State *L);
/* `open_core` makes and pushes holt.core in the state of each simulated process. */
void holt_binding_rooms(lua_State *L, void (*open_core)(lua_State *L));
void holt_binding_views(lua_State *L);
void holt_binding_defaults(lua_State *L);
void holt_binding_determinism(lua_State *L);
void holt_binding_profile(lua_State *L);
void holt_binding_language(lua_State *L);

/* task.c. A gate lives as long as its Lua value. Opening is allowed in callbacks of the env. */
struct lua_gate;
struct lua_gate *holt__check_gate(lua_State *L, int index);
void holt__lua_gate_open(struct lua_gate *gate);

#endif /* HOLT_BINDING_BINDING_H */
