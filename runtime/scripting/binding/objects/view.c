/* view.c - a snapshot of a map, record or counter, read as bytes in pieces: for export.
 *
 * A view shares the object's trees, so it costs no memory until the object changes; then it retains the old
 * items. Each entry is key, value and marks, each with its length in four bytes, little-endian. The marks:
 * eight bytes with the time at which it expires, if it does; then one byte if `initial` has set the key.
 * Leased entries are left out, because their locks are not exported. */
#include <string.h>

#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/cluster/hand_over.h"
#include "scripting/binding/objects/object_impl.h"

#define VIEW "holt.view"

enum { PIECE_MAX = 3 << 20 };

enum { ENTRIES, INITIAL, ENDS, LEASED, TREES }; /* the first two are read in turn */

struct view {
  struct holt_tree trees[TREES];
  struct holt_cursor cursor;
  int at;                   /* of the trees */
  struct holt_writer piece; /* owned by the view, so that it is freed when Lua raises */
};

static int l_view_close(lua_State *L) {
  struct view *view = luaL_checkudata(L, 1, VIEW);
  for (int i = 0; i < TREES; i++) holt_tree_clear(&view->trees[i]);
  holt_writer_free(&view->piece);
  view->at = TREES;
  return 0;
}

static void write_item(const struct view *view, const struct holt_item *item, struct holt_writer *out) {
  struct holt_buf key = holt_item_key(item);
  bool is_leased = holt_tree_get(&view->trees[LEASED], key) != NULL;
  if (view->at == ENTRIES && is_leased) return;
  if (view->at == INITIAL && !is_leased && holt_tree_get(&view->trees[ENTRIES], key) != NULL) return;
  const struct holt_item *ends = holt_tree_get(&view->trees[ENDS], key);
  uint8_t marks[9] = {0};
  size_t len = ends != NULL && ends->value_len == 8 ? 8 : 0;
  if (len > 0) memcpy(marks, holt_item_value(ends).data, len);
  if (holt_tree_get(&view->trees[INITIAL], key) != NULL) len++;
  holt_write_sized(out, key);
  holt_write_sized(out, holt_item_value(item));
  holt_write_sized(out, holt_buf(marks, len));
}

static void begin_tree(struct view *view) {
  holt_cursor_seek(&view->cursor, &view->trees[view->at], holt_buf(NULL, 0));
}

/* view:read(bytes) -> entries of about that many bytes as one text, is_removed | "" at the end. is_removed:
 * they are keys that `initial` has set, and that have no entry. */
static int l_view_read(lua_State *L) {
  struct view *view = luaL_checkudata(L, 1, VIEW);
  lua_Integer most = luaL_checkinteger(L, 2);
  luaL_argcheck(L, most > 0 && most <= PIECE_MAX, 2, "internal error: invalid piece size");
  struct holt_writer *out = &view->piece;
  out->len = 0;
  int tree = view->at;
  while (view->at <= INITIAL && out->len == 0) {
    const struct holt_item *item = NULL;
    tree = view->at;
    while (out->len < (uint64_t)most && (item = holt_cursor_next(&view->cursor)) != NULL)
      write_item(view, item, out);
    if (item != NULL) break;
    if (++view->at == INITIAL) begin_tree(view);
  }
  lua_pushlstring(L, out->len > 0 ? (const char *)out->data : "", out->len);
  lua_pushboolean(L, tree == INITIAL);
  return 2;
}

/* object_view(node, name, with_initial?) -> view, { kind, options, size, marks, leased, number, now } | nil:
 * there is no such object | nil, err */
static int l_object_view(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  const char *name = luaL_checkstring(L, 2);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "object_view", 3);
  bool with_initial = lua_toboolean(L, 3);
  struct holt_err err;
  struct view *view = lua_newuserdatauv(L, sizeof *view, 0);
  memset(view, 0, sizeof *view);
  luaL_setmetatable(L, VIEW);
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return holt_lua_fail(L, &err);
  struct holt_collections *all = holt_cluster_collections(cluster);
  const struct holt_object *object = holt_collections_find(all, name);
  if (object == NULL) return 0;
  if (holt_kind_form(object->kind) == HOLT_FORM_ENTRIES) {
    view->trees[ENTRIES] = holt_tree_share(&object->tree);
    view->trees[ENDS] = holt_tree_share(&object->sides[0]);
    view->trees[LEASED] = holt_tree_share(&object->sides[HOLT_SIDE_LEASED]);
    if (with_initial) view->trees[INITIAL] = holt_tree_share(&object->sides[HOLT_SIDE_INITIAL]);
  }
  begin_tree(view);
  lua_createtable(L, 0, 5);
  holt__set_text(L, "kind", holt_kind_name(object->kind));
  holt__set_buf(L, "options", object->options);
  holt__set_integer(L, "size", object->tree.count);
  holt__set_integer(L, "marks", view->trees[ENDS].count + view->trees[INITIAL].count);
  if (view->trees[LEASED].count > 0) holt__set_integer(L, "leased", view->trees[LEASED].count);
  holt__set_integer(L, "number", object->numbers[0]);
  holt__set_integer(L, "now", holt_collections_now_ms(all));
  return 2;
}

void holt_binding_views(lua_State *L) {
  static const luaL_Reg methods[] = {{"read", l_view_read}, {"close", l_view_close}, {NULL, NULL}};
  holt__make_closable(L, VIEW, methods, l_view_close);
  holt__set_function(L, "object_view", l_object_view);
}
