/* status.c - the figures of a node's events, and the subjects that it knows. */
#include <string.h>

#include "scripting/binding/base/types.h"
#include "scripting/binding/calls/calls.h"
#include "scripting/binding/node/node_impl.h"

static int l_stats(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_events_stats stats;
  holt_events_stats(holt_node_events(node->node), &stats);
  lua_createtable(L, 0, 10);
  holt__set_integer(L, "emitted", stats.emitted);
  holt__set_integer(L, "received", stats.received);
  holt__set_integer(L, "delivered", stats.delivered);
  holt__set_integer(L, "forwarded", stats.forwarded);
  holt__set_integer(L, "duplicates", stats.duplicates);
  holt__set_integer(L, "lost", stats.lost);
  holt__set_integer(L, "dropped", holt_links_dropped(holt_node_links(node->node)));
  holt__set_integer(L, "denied", stats.denied);
  holt__set_integer(L, "expired", stats.expired);
  holt__set_integer(L, "repaired", stats.repaired);
  holt__set_integer(L, "no_peer", stats.no_peer);
  holt__set_integer(L, "queued", holt_dispatcher_queued(node->dispatcher));
  holt__set_integer(L, "unacknowledged", holt_links_unacknowledged(holt_node_links(node->node)));
  return 1;
}

/* node_forbidden_emits(node) -> how many of its own events its certificate has forbidden; 0 once it is closed
 */
static int l_forbidden_emits(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_events_stats stats = {0};
  if (node->node != NULL) holt_events_stats(holt_node_events(node->node), &stats);
  lua_pushinteger(L, (lua_Integer)stats.forbidden);
  return 1;
}

static void add_slow(void *arg, const char *name, uint64_t lag_ms) {
  lua_State *L = arg;
  lua_createtable(L, 0, 2);
  holt__set_text(L, "name", name);
  holt__set_number(L, "lag", (lua_Number)lag_ms / 1000);
  lua_rawseti(L, -2, (lua_Integer)lua_rawlen(L, -2) + 1);
}

/* node_slow(node) -> { { name, lag }, … } */
static int l_slow(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_newtable(L);
  if (node->node != NULL) holt_events_slow(holt_node_events(node->node), add_slow, L);
  return 1;
}

/* --- Subjects ------------------------------------------------------------------------------------------- */

static void count_subject(void *arg, const char *subject) {
  *(size_t *)arg += strlen(subject) + 1;
}

struct gathered {
  char *at, *end;
};

static void gather_subject(void *arg, const char *subject) {
  struct gathered *gathered = arg;
  size_t size = strlen(subject) + 1;
  if ((size_t)(gathered->end - gathered->at) < size) return;
  memcpy(gathered->at, subject, size);
  gathered->at += size;
}

static void each_subject(const struct lua_node *node, bool only_served,
                         void (*cb)(void *arg, const char *subject), void *arg) {
  struct holt_handler *handler = NULL;
  while (!only_served && (handler = holt_dispatcher_next(node->dispatcher, handler)) != NULL)
    cb(arg, handler->pattern);
  holt__services_each(node, cb, arg);
  if (!only_served) holt__codecs_each_subject(node->codecs, cb, arg);
  if (node->node != NULL) holt_graph_services(holt_node_overlay(node->node)->graph, cb, arg);
}

/* subjects(node, only_served) -> { pattern or subject … }, some more than once: what this node listens to and
 * serves, what it emitted lately, what others serve. It looks twice, so that no memory is held while Lua may
 * raise. */
static int l_subjects(lua_State *L) {
  const struct lua_node *node = holt__check_node(L, 1);
  bool only_served = lua_toboolean(L, 2);
  size_t room = 1;
  each_subject(node, only_served, count_subject, &room);
  char *texts = lua_newuserdatauv(L, room, 0);
  struct gathered gathered = {.at = texts, .end = texts + room};
  each_subject(node, only_served, gather_subject, &gathered);
  lua_newtable(L);
  lua_Integer count = 0;
  for (const char *at = texts; at < gathered.at; at += strlen(at) + 1) {
    lua_pushstring(L, at);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

void holt__binding_status(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_subjects", l_subjects},
                                       {"node_stats", l_stats},
                                       {"node_forbidden_emits", l_forbidden_emits},
                                       {"node_slow", l_slow},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
