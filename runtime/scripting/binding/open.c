/* open.c - puts holt.core together. */
#include "scripting/binding/binding.h"
#include "scripting/binding/outside/outside.h"
#include "scripting/binding/script/encoding.h"
#include "scripting/binding/script/task.h"
#include "scripting/binding/script/trace.h"
#include "scripting/binding/script/trace_handlers.h"

static char core_key; /* place of the core table in the registry */

void holt_binding_open(lua_State *L) {
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &core_key) == LUA_TTABLE) return;
  lua_pop(L, 1);
  lua_newtable(L);
  holt__set_text(L, "version", HOLT_VERSION);
  holt_binding_tasks(L);
  holt_binding_task_scan(L);
  holt_binding_records(L);
  holt_binding_codecs(L);
  holt_binding_system(L);
  holt_binding_outside(L);
  holt_binding_crypto(L);
  holt__binding_encoding(L);
  holt__binding_trace(L);
  holt__binding_trace_handlers(L);
  holt_binding_nodes(L);
  holt_binding_objects(L);
  holt_binding_schemas(L);
  holt_binding_journals(L);
  holt_binding_rebuild(L);
  holt_binding_keys(L);
  holt_binding_rules(L);
  holt_binding_profile(L);
  holt_binding_tunnels(L);
  holt_binding_probes(L);
  holt_binding_rooms(L, holt_binding_open);
  holt_binding_views(L);
  holt_binding_defaults(L);
  holt_binding_determinism(L);
  holt_binding_language(L);
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &core_key);
}
