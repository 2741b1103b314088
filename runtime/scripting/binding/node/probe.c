/* probe.c - what a node measures of itself once Lua asks for it: durations, the steps of events, the graph.
 *
 * A node without a probe reads no clock for an event, and has no memory for any of this. */
#include "base/mem.h"
#include "bus/graph/graph.h"
#include "objects/collections/catalog.h"
#include "scripting/binding/base/listed_size.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/events/events.h"

/* probe_start(node, is_tracing) */
static int l_start(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  node->probe = holt_dispatcher_measure(node->dispatcher);
  if (node->commits == NULL) node->commits = holt_alloc(sizeof *node->commits);
  if (!lua_toboolean(L, 2) || node->probe->trace != NULL || node->node == NULL) return 0;
  node->probe->trace = holt_realloc(NULL, sizeof(struct holt_trace)); /* pages are paid for as it fills */
  node->probe->trace->count = 0;
  holt_events_trace(holt_node_events(node->node), node->probe->trace);
  return 0;
}

static void set_histogram(lua_State *L, const char *name, const struct holt_histogram *histogram) {
  lua_createtable(L, HOLT_HISTOGRAM_BOUNDS + 1, 1);
  for (int i = 0; i <= HOLT_HISTOGRAM_BOUNDS; i++) {
    lua_pushinteger(L, (lua_Integer)histogram->counts[i]);
    lua_rawseti(L, -2, i + 1);
  }
  holt__set_number(L, "sum", histogram->sum_ns / 1e9);
  lua_setfield(L, -2, name);
}

/* probe_histograms(node) -> { name = { count, …, sum = seconds } }, { bound in seconds, … } */
static int l_histograms(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  luaL_argcheck(L, node->probe != NULL, 1, "internal error: the node has no probe");
  lua_createtable(L, 0, 4);
  set_histogram(L, "event", &node->probe->events);
  set_histogram(L, "handler", &node->probe->handlers);
  set_histogram(L, "commit", node->commits);
  set_histogram(L, "sync", holt_env_syncs(holt_script_env(node->script)));
  lua_createtable(L, HOLT_HISTOGRAM_BOUNDS, 0);
  for (int i = 0; i < HOLT_HISTOGRAM_BOUNDS; i++) {
    lua_pushnumber(L, holt_histogram_bounds_us[i] / 1e6);
    lua_rawseti(L, -2, i + 1);
  }
  return 2;
}

enum { PAGE_OBJECTS_MAX = 1000 };

/* probe_objects(node, most, is_whole, kind?, name?) -> { name, kind, size, … }, how many objects there are.
 * The page begins after `kind` and `name`. The size of a queue is its ready items, or with `is_whole` that of
 * holt__listed_size. */
static int l_objects(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), NULL);
  struct holt_collections *collections = cluster != NULL ? holt_cluster_collections(cluster) : NULL;
  lua_Integer most = luaL_checkinteger(L, 2);
  lua_Integer count = collections != NULL ? (lua_Integer)holt_collections_count(collections) : 0;
  bool is_whole = lua_toboolean(L, 3);
  uint8_t kind = (uint8_t)luaL_optinteger(L, 4, 0);
  size_t name_len;
  const char *name = luaL_optlstring(L, 5, "", &name_len);
  luaL_argcheck(L, most >= 0 && most <= PAGE_OBJECTS_MAX, 2, "internal error: the page size is out of range");
  luaL_argcheck(L, name_len <= UINT8_MAX, 5, "internal error: the name is too long");
  struct holt_object *page[PAGE_OBJECTS_MAX];
  most =
      collections != NULL ? (lua_Integer)holt_catalog_page(collections, kind, name, page, (size_t)most) : 0;
  lua_createtable(L, 3 * (int)most, 0);
  for (lua_Integer i = 0; i < most; i++) {
    const struct holt_object *object = page[i];
    lua_pushstring(L, object->name);
    lua_rawseti(L, -2, 3 * i + 1);
    lua_pushstring(L, holt_kind_name(object->kind));
    lua_rawseti(L, -2, 3 * i + 2);
    lua_pushinteger(L, (lua_Integer)(is_whole ? holt__listed_size(object) : object->tree.count));
    lua_rawseti(L, -2, 3 * i + 3);
  }
  lua_pushinteger(L, count);
  return 2;
}

static void push_step(lua_State *L, const struct holt_step *step) {
  static const char *const words[] = {
#define X(kind, word) word,
      HOLT_STEPS(X)
#undef X
  };
  lua_createtable(L, 0, 6);
  holt__push_event_id(L, step->boot, step->sequence);
  lua_setfield(L, -2, "id");
  holt__set_text(L, "step", words[step->kind]);
  holt__set_text(L, "detail", step->text);
  holt__set_number(L, "at", (double)step->at_ns / 1e9);
  if (step->kind >= HOLT_STEP_HANDLED) holt__set_number(L, "took", (double)step->took_ns / 1e9);
}

/* probe_steps(node, most, boot?, sequence?) -> the steps of that event, or the first step of each event; the
 * newest first */
static int l_steps(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  lua_Integer most = luaL_checkinteger(L, 2), count = 0;
  bool is_any = lua_isnoneornil(L, 3);
  uint64_t boot = (uint64_t)luaL_optinteger(L, 3, 0), sequence = (uint64_t)luaL_optinteger(L, 4, 0);
  const struct holt_trace *trace = node->probe != NULL ? node->probe->trace : NULL;
  lua_newtable(L);
  for (uint64_t i = 1; trace != NULL && i <= trace->count && i <= HOLT_TRACE_STEPS && count < most; i++) {
    const struct holt_step *step = &trace->steps[(trace->count - i) % HOLT_TRACE_STEPS];
    if (is_any ? step->kind > HOLT_STEP_RECEIVED : step->boot != boot || step->sequence != sequence) continue;
    push_step(L, step);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

static void add_vertex(lua_State *L, const struct holt_vertex *vertex) {
  const struct holt_set *links = &vertex->lsa[HOLT_LSA_ROUTE].links;
  lua_createtable(L, (int)links->count, 2);
  holt__set_text(L, "name", vertex->name);
  holt__set_bool(L, "is_reachable", vertex->way[HOLT_VIEW_ROUTES].hops > 0);
  for (size_t i = 0; i < links->count; i++) {
    lua_pushinteger(L, (lua_Integer)links->items[i]);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  lua_rawseti(L, -2, (lua_Integer)vertex->boot);
}

/* probe_graph(node) -> { [boot] = { name =, is_reachable =, boot of a neighbour, … } }, of the other nodes */
static int l_graph(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  lua_newtable(L);
  if (node->node == NULL) return 1;
  struct holt_graph *graph = holt_node_overlay(node->node)->graph;
  for (const struct holt_vertex *vertex = NULL; (vertex = holt_graph_next(graph, vertex)) != NULL;)
    if (!holt_graph_is_annex(vertex)) add_vertex(L, vertex);
  return 1;
}

void holt_binding_probes(lua_State *L) {
  static const luaL_Reg functions[] = {{"probe_start", l_start},     {"probe_histograms", l_histograms},
                                       {"probe_objects", l_objects}, {"probe_steps", l_steps},
                                       {"probe_graph", l_graph},     {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
