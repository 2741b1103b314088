/* copy_entries.c - the entries of a map, or of a prefix of it, as a copy-on-write tree that Lua holds.
 *
 * Entries go in and out as the pages of object_page; in a page, revision 0 removes the key. Each method does
 * a bounded amount of work, so that its caller can let the loop turn. */
#include <string.h>

#include "base/rand.h"
#include "objects/collections/key_range.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/copy.h"

#define ENTRIES "holt.entries"

enum { PAGE_BYTES = 128 << 10, SCAN_BYTES = 1 << 20, STEP = 8192, FREE_NODES = 256 };

struct entries {
  struct holt_tree tree;
  struct holt_grave grave;
  struct holt_writer page;
  struct holt_key_filter filter;
  uint8_t prefix[];
};

static struct entries *check(lua_State *L, int index) {
  return luaL_checkudata(L, index, ENTRIES);
}

/* `data` is NULL for nil and false. */
static struct holt_buf opt_bytes(lua_State *L, int index) {
  struct holt_buf bytes = {0};
  if (lua_toboolean(L, index)) bytes.data = (const uint8_t *)luaL_checklstring(L, index, &bytes.len);
  return bytes;
}

static void push_key(lua_State *L, const struct holt_item *item) {
  if (item == NULL)
    lua_pushboolean(L, 0);
  else
    lua_pushlstring(L, (const char *)item->bytes, item->key_len);
}

static void push_page(lua_State *L, struct entries *self) {
  size_t len = self->page.len;
  self->page.len = 0;
  lua_pushlstring(L, (const char *)self->page.data, len);
}

static void write_item(struct holt_writer *out, const struct holt_item *item, bool is_removed) {
  uint32_t value_len = is_removed ? 0 : item->value_len;
  holt_write_u32(out, item->key_len);
  if (item->key_len > 0) holt_write_bytes(out, item->bytes, item->key_len);
  holt_write_u32(out, value_len);
  if (value_len > 0) holt_write_bytes(out, holt_item_value(item).data, value_len);
  holt_write_u64(out, is_removed ? 0 : item->revision);
}

static struct entries *push_new(lua_State *L, struct holt_key_filter filter) {
  struct entries *self = lua_newuserdatauv(L, sizeof *self + filter.prefix.len, 0);
  *self = (struct entries){.filter = filter};
  if (filter.prefix.data != NULL) memcpy(self->prefix, filter.prefix.data, filter.prefix.len);
  self->filter.prefix.data = self->prefix;
  luaL_setmetatable(L, ENTRIES);
  return self;
}

/* object_entries(box, prefix, is_filled) -> no entries, or those that this member has now | nil, err */
static int l_new(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_key_filter filter = {.form = HOLT_KEYS_OPAQUE, .prefix = opt_bytes(L, 2)};
  if (object->key.encode_ref == LUA_NOREF)
    filter.form = object->key.id == HOLT_CODEC_RAW ? HOLT_KEYS_RAW : HOLT_KEYS_MSGPACK;
  filter.has_prefix = filter.prefix.data != NULL;
  bool is_filled = lua_toboolean(L, 3);
  struct entries *self = push_new(L, filter);
  struct holt_object *there = NULL;
  struct holt_err err;
  if (is_filled && holt__object_find(object, &there, &err) != 0) return holt_lua_fail(L, &err);
  if (there != NULL) self->tree = holt_tree_share(&there->tree);
  return 1;
}

/* entries:share(prefix) -> the same entries, which change apart from these; a prefix narrows their scans */
static int l_share(lua_State *L) {
  const struct entries *self = check(L, 1);
  struct holt_key_filter filter = self->filter;
  if (lua_toboolean(L, 2)) {
    filter.has_prefix = true;
    filter.prefix = opt_bytes(L, 2);
  }
  struct entries *other = push_new(L, filter);
  other->tree = holt_tree_share(&self->tree);
  return 1;
}

/* entries:covers(key) -> whether the key has the prefix */
static int l_covers(lua_State *L) {
  luaL_checktype(L, 2, LUA_TSTRING);
  lua_pushboolean(L, holt_key_filter_passes(&check(L, 1)->filter, opt_bytes(L, 2)));
  return 1;
}

/* entries:get(key) -> revision, value | nothing */
static int l_get(lua_State *L) {
  luaL_checktype(L, 2, LUA_TSTRING);
  const struct holt_item *item = holt_tree_get(&check(L, 1)->tree, opt_bytes(L, 2));
  if (item == NULL) return 0;
  lua_pushinteger(L, (lua_Integer)item->revision);
  lua_pushlstring(L, (const char *)holt_item_value(item).data, item->value_len);
  return 2;
}

/* entries:size() -> count, bytes of keys and values */
static int l_size(lua_State *L) {
  const struct entries *self = check(L, 1);
  lua_pushinteger(L, (lua_Integer)self->tree.count);
  lua_pushinteger(L, (lua_Integer)self->tree.bytes);
  return 2;
}

/* entries:apply(page, is_removal) -> true | nil, err. Keys without the prefix are left out. */
static int l_apply(lua_State *L) {
  struct entries *self = check(L, 1);
  struct holt_reader in = holt_reader(opt_bytes(L, 2));
  while (holt_reader_left(&in) > 0) {
    struct holt_buf key = holt_read_sized(&in);
    struct holt_buf value = holt_read_sized(&in);
    uint64_t revision = holt_read_u64(&in);
    if (in.failed) return holt_lua_fail_code(L, HOLT_EPROTOCOL);
    if (revision == 0 || lua_toboolean(L, 3))
      holt_item_drop(holt_tree_remove(&self->tree, key));
    else if (holt_key_filter_passes(&self->filter, key))
      holt_item_drop(holt_tree_put(&self->tree, holt_item_new(key, value, revision)));
  }
  lua_pushboolean(L, 1);
  return 1;
}

static struct holt_key_range *range_after(const struct entries *self, struct holt_buf key) {
  return holt_key_range_new(&self->tree, &self->filter, key.data != NULL ? &key : NULL, false);
}

static const struct holt_item *first_after(const struct entries *self, struct holt_buf key) {
  struct holt_key_range *range = range_after(self, key);
  const struct holt_item *item = holt_key_range_next(range);
  holt_key_range_free(range);
  return item;
}

/* entries:scan(after, upto, limit, since) -> page, last, count, hash. Walks the first entries of a range in
 * the order of key_range.h. The page has those with a revision above `since`, and none without it. `last` is
 * the key after which to go on, or false at the end of the range. */
static int l_scan(lua_State *L) {
  struct entries *self = check(L, 1);
  struct holt_buf after = opt_bytes(L, 2), upto = opt_bytes(L, 3);
  lua_Integer limit = luaL_optinteger(L, 4, STEP), count = 0;
  uint64_t since = (uint64_t)luaL_optinteger(L, 5, LUA_MAXINTEGER), hash = 0, bytes = 0;
  luaL_argcheck(L, limit > 0 && limit <= STEP, 4, "internal error: the limit is out of range");
  const struct holt_item *end = upto.data != NULL ? first_after(self, upto) : NULL, *item, *last = NULL;
  struct holt_key_range *range = range_after(self, after);
  while ((item = holt_key_range_next(range)) != NULL && item != end) {
    if (count == limit || bytes >= SCAN_BYTES || self->page.len >= PAGE_BYTES) break;
    size_t len = (size_t)item->key_len + item->value_len;
    hash = holt_hash_bytes(holt_hash_u64(hash ^ item->revision) + item->key_len, item->bytes, len);
    if (item->revision > since) write_item(&self->page, item, false);
    bytes += len;
    count++;
    last = item;
  }
  holt_key_range_free(range);
  push_page(L, self);
  push_key(L, item == NULL || item == end ? NULL : last);
  lua_pushinteger(L, count);
  lua_pushinteger(L, (lua_Integer)hash);
  return 4;
}

/* The order of a tree; NULL is after all keys. */
static int compare_keys(const struct holt_item *a, const struct holt_item *b) {
  if (a == NULL || b == NULL) return (a == NULL) - (b == NULL);
  int order = memcmp(a->bytes, b->bytes, a->key_len < b->key_len ? a->key_len : b->key_len);
  return order != 0 ? order : (a->key_len > b->key_len) - (a->key_len < b->key_len);
}

static bool is_same(const struct holt_item *a, const struct holt_item *b) {
  if (a->revision != b->revision || a->value_len != b->value_len) return false;
  return a == b || memcmp(holt_item_value(a).data, holt_item_value(b).data, a->value_len) == 0;
}

/* entries:diff(old, from) -> the next page of those that turn `old` into these entries; the key from which to
 * go on, or false */
static int l_diff(lua_State *L) {
  struct entries *self = check(L, 1);
  struct holt_cursor ours, theirs;
  holt_cursor_seek(&ours, &self->tree, opt_bytes(L, 3));
  holt_cursor_seek(&theirs, &check(L, 2)->tree, opt_bytes(L, 3));
  const struct holt_item *now = holt_cursor_next(&ours), *old = holt_cursor_next(&theirs);
  for (int i = 0; i < STEP && self->page.len < PAGE_BYTES; i++) {
    if (now == NULL && old == NULL) break;
    int order = compare_keys(now, old);
    if (order > 0)
      write_item(&self->page, old, true);
    else if (order < 0 || !is_same(now, old))
      write_item(&self->page, now, false);
    if (order <= 0) now = holt_cursor_next(&ours);
    if (order >= 0) old = holt_cursor_next(&theirs);
  }
  push_page(L, self);
  push_key(L, compare_keys(now, old) < 0 ? now : old);
  return 2;
}

/* entries:drain() -> whether memory is left for another call to free. The first call removes all entries. */
static int l_drain(lua_State *L) {
  struct entries *self = check(L, 1);
  holt_writer_free(&self->page);
  holt_tree_bury(&self->tree, &self->grave);
  lua_pushboolean(L, holt_grave_dig(&self->grave, FREE_NODES));
  return 1;
}

static int l_close(lua_State *L) {
  struct entries *self = check(L, 1);
  holt_tree_clear(&self->tree);
  holt_grave_free(&self->grave);
  holt_writer_free(&self->page);
  self->grave = (struct holt_grave){0};
  return 0;
}

void holt__binding_copy_entries(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"share", l_share}, {"covers", l_covers}, {"get", l_get},     {"size", l_size},   {"apply", l_apply},
      {"scan", l_scan},   {"diff", l_diff},     {"drain", l_drain}, {"close", l_close}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"object_entries", l_new}, {NULL, NULL}};
  holt__make_type(L, ENTRIES, methods, l_close);
  holt__object_functions(L, functions);
}
