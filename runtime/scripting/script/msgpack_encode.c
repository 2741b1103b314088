/* msgpack_encode.c - values of Lua to canonical MessagePack, by msgpack-c's packer: its template, so that
 * what it writes goes straight into our buffer.
 *
 * Scripts send tables of the same few shapes again and again: the keys of recent maps are kept in shapes.c,
 * encoded and with their order, so that only the values are to be encoded. A map that differs from its
 * shape is encoded as the table gives it, and then sorted. */
#include <float.h>
#include <math.h>
#include <msgpack/pack_define.h>
#include <msgpack/timestamp.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/utf8.h"
#include "scripting/script/codec.h"
#include "scripting/script/proxy.h"
#include "scripting/script/script_impl.h"
#include "scripting/script/shapes.h"

#define TABLES_MAX  (16u << 20)
#define TABLE_SLOTS 16 /* on the stack for each table: enough for all entries of a small map */

struct encoder {
  lua_State *L;
  struct holt_writer *out;
  struct holt_err *err;
  struct holt_shapes *shapes;
  unsigned tables; /* number written so far: limits a table that is referenced 2^50 times */
  bool is_key;     /* kept maps are written as any other table */
};

static HOLT_COLD void enlarge(struct holt_writer *out, size_t len) {
  holt_writer_grow(out, len);
  out->len -= len;
}

/* As holt_writer_grow, without a call while there is room; `writable` bytes may be written, `len` count. */
static inline uint8_t *wide_room(struct holt_writer *out, size_t len, size_t writable) {
  if (out->cap - out->len < writable) enlarge(out, writable);
  uint8_t *at = out->data + out->len;
  out->len += len;
  return at;
}

static inline uint8_t *room(struct holt_writer *out, size_t len) {
  return wide_room(out, len, len);
}

static inline int append(struct holt_writer *out, const void *data, size_t len) {
  if (len > 0) memcpy(room(out, len), data, len);
  return 0;
}

#define msgpack_pack_inline_func(name)             static inline __attribute__((unused)) int pack##name
#define msgpack_pack_inline_func_cint(name)        static inline __attribute__((unused)) int pack##name
#define msgpack_pack_inline_func_fixint(name)      static inline __attribute__((unused)) int pack_fix##name
#define msgpack_pack_user                          struct holt_writer *
#define msgpack_pack_append_buffer(user, buf, len) return append(user, buf, len)
#define msgpack_pack_ext                           pack_ext /* version 6 calls it by its public name */
#include <msgpack/pack_template.h>

#define HIGH_BITS 0x8080808080808080u

/* Up to 16 bytes, looked at in two pieces that may overlap. */
static inline bool is_short_ascii(const unsigned char *at, size_t len) {
  uint64_t head = 0, tail = 0;
  if (len >= 8) {
    memcpy(&head, at, 8);
    memcpy(&tail, at + len - 8, 8);
  } else if (len >= 4) {
    memcpy(&head, at, 4);
    memcpy(&tail, at + len - 4, 4);
  } else if (len > 0) {
    head = (uint64_t)(at[0] | at[len / 2] | at[len - 1]);
  }
  return ((head | tail) & HIGH_BITS) == 0;
}

/* Text or bytes: other languages tell them apart, and the same string must always give the same form. */
static HOLT_NOINLINE void put_any_string(struct holt_writer *out, const uint8_t *text, size_t len) {
  if (holt_utf8_is_valid(text, len))
    pack_str(out, len);
  else
    pack_bin(out, len);
  append(out, text, len);
}

static HOLT_INLINE void put_string(struct encoder *e, int at) {
  size_t len;
  const uint8_t *text = (const uint8_t *)lua_tolstring(e->L, at, &len);
  if (len > 16 || !is_short_ascii(text, len)) {
    put_any_string(e->out, text, len);
    return;
  }
  uint8_t *to = room(e->out, len + 1);
  holt_copy_short(to + 1, text, len);
  *to = (uint8_t)(0xa0 | len);
}

static inline void put_integer(struct holt_writer *out, lua_Integer v) {
  if (v >= 0 && v < 128)
    *room(out, 1) = (uint8_t)v;
  else
    pack_int64(out, v);
}

static inline void put_float(struct holt_writer *out, double v) {
  if (fabs(v) <= FLT_MAX ? (double)(float)v == v : isinf(v))
    pack_float(out, (float)v);
  else if (isnan(v)) /* one form for all of them */
    append(out, "\xca\x7f\xc0\x00\x00", 5);
  else
    pack_double(out, v);
}

static HOLT_INLINE void put_number(struct encoder *e, int at) {
  if (lua_isinteger(e->L, at))
    put_integer(e->out, lua_tointeger(e->L, at));
  else
    put_float(e->out, lua_tonumber(e->L, at));
}

/* See holt_json_is_kept_list. */
static int pack_kept_list(struct holt_writer *out) {
  holt_write_bytes(out, "\xdc\0\0", 3);
  return 0;
}

/* The header of a table with the keys 1..count. See holt_json_is_kept_map. */
static void put_array_header(struct holt_writer *out, size_t count, bool is_kept_map) {
  if (is_kept_map) {
    const uint8_t header[] = {0xdd, 0, 0, (uint8_t)(count >> 8), (uint8_t)count};
    append(out, header, sizeof header);
  } else {
    pack_array(out, count);
  }
}

/* Whether the keys, of which there are some, are exactly 1..n; then n is in *count. */
static bool is_array(lua_State *L, int table, size_t *count) {
  lua_Unsigned length = lua_rawlen(L, table);
  *count = length;
  if (length == 0) return false;
  lua_Unsigned found = 0;
  lua_pushnil(L);
  while (lua_next(L, table) != 0) {
    lua_pop(L, 1);
    bool fits = lua_isinteger(L, -1) && (lua_Unsigned)lua_tointeger(L, -1) - 1 < length;
    if (!fits) {
      lua_pop(L, 1);
      return false;
    }
    found++;
  }
  return found == length;
}

static HOLT_INLINE int encode(struct encoder *e, int at, struct holt_codec_path *path);

static int encode_array(struct encoder *e, int table, size_t count, bool is_kept_map,
                        struct holt_codec_path *path) {
  put_array_header(e->out, count, is_kept_map);
  struct holt_codec_path inner = {.outer = path, .L = e->L};
  int rc = 0;
  for (size_t i = 1; i <= count && rc == 0; i++) {
    inner.index = (lua_Integer)i;
    lua_rawgeti(e->L, table, (lua_Integer)i);
    rc = encode(e, lua_gettop(e->L), &inner);
    lua_pop(e->L, 1);
  }
  return rc;
}

/* The same, when lua_next gives the places in order and there is no table among the values (which would have
 * to be encoded twice): then one walk does. False, and nothing written, when it does not. The key and the
 * value of place 1 lie on the stack; afterwards neither. */
static bool encode_list(struct encoder *e, int table, struct holt_codec_path *path, int *rc) {
  lua_State *L = e->L;
  struct holt_codec_path inner = {.outer = path, .L = L};
  int key = lua_gettop(L) - 1;
  lua_Integer length = (lua_Integer)lua_rawlen(L, table);
  size_t before = e->out->len;
  pack_array(e->out, (size_t)length);
  *rc = 0;
  do {
    bool is_next = inner.index < length && lua_isinteger(L, key) && lua_tointeger(L, key) == inner.index + 1;
    if (!is_next || lua_istable(L, key + 1)) {
      e->out->len = before;
      lua_settop(L, key - 1);
      return false;
    }
    inner.index++;
    *rc = encode(e, key + 1, &inner);
    lua_settop(L, key);
  } while (*rc == 0 && lua_next(L, table) != 0);
  lua_settop(L, key - 1);
  if (*rc != 0 || inner.index == length) return true;
  e->out->len = before;
  return false;
}

#define FEW 16 /* entries that need no allocation */

struct entry {
  size_t start, key_end, end; /* places in the output */
};

static inline int compare(const uint8_t *base, const struct entry *a, const struct entry *b) {
  const uint8_t *at_a = base + a->start, *at_b = base + b->start;
  if (*at_a != *at_b) return *at_a < *at_b ? -1 : 1; /* a key has one byte at least */
  size_t a_len = a->key_end - a->start, b_len = b->key_end - b->start;
  int order = memcmp(at_a, at_b, a_len < b_len ? a_len : b_len);
  return order != 0 ? order : a_len < b_len ? -1 : a_len > b_len;
}

static void sort_few(const uint8_t *base, struct entry *entries, size_t count) {
  for (size_t i = 1; i < count; i++) {
    struct entry moved = entries[i];
    size_t at = i;
    for (; at > 0 && compare(base, &entries[at - 1], &moved) > 0; at--) entries[at] = entries[at - 1];
    entries[at] = moved;
  }
}

static void sift(const uint8_t *base, struct entry *entries, size_t at, size_t count) {
  for (size_t child; (child = 2 * at + 1) < count; at = child) {
    if (child + 1 < count && compare(base, &entries[child], &entries[child + 1]) < 0) child++;
    if (compare(base, &entries[at], &entries[child]) >= 0) return;
    struct entry moved = entries[at];
    entries[at] = entries[child];
    entries[child] = moved;
  }
}

/* A heap sort: never quadratic, and needs no global for its context as qsort would. */
static void sort_many(const uint8_t *base, struct entry *entries, size_t count) {
  for (size_t i = count / 2; i-- > 0;) sift(base, entries, i, count);
  for (size_t last = count - 1; last > 0; last--) {
    struct entry moved = entries[0];
    entries[0] = entries[last];
    entries[last] = moved;
    sift(base, entries, 0, last);
  }
}

/* True when they were in order already. */
static bool sort(const uint8_t *base, struct entry *entries, size_t count) {
  bool was_sorted = true;
  for (size_t i = 1; i < count && was_sorted; i++)
    was_sorted = compare(base, &entries[i - 1], &entries[i]) < 0;
  if (was_sorted) return true;
  if (count <= FEW)
    sort_few(base, entries, count);
  else
    sort_many(base, entries, count);
  return false;
}

/* Put the entries, which fill the output from `start` on, into the order that stands in `entries`. */
static int reorder(struct encoder *e, size_t start, const struct entry *entries, size_t count) {
  size_t len = e->out->len - start;
  uint8_t little[1024];
  uint8_t *copy = len <= sizeof little ? little : malloc(len);
  if (copy == NULL) return holt_err_code(e->err, HOLT_ENOMEM);
  memcpy(copy, e->out->data + start, len);
  uint8_t *to = e->out->data + start;
  for (size_t i = 0; i < count; i++) {
    holt_copy_short(to, copy + (entries[i].start - start), entries[i].end - entries[i].start);
    to += entries[i].end - entries[i].start;
  }
  if (copy != little) free(copy);
  return 0;
}

/* A key that is no string. */
static HOLT_NOINLINE int encode_key(struct encoder *e, int key, struct holt_codec_path *path) {
  int type = lua_type(e->L, key);
  if (type == LUA_TNUMBER || type == LUA_TBOOLEAN) return encode(e, key, path);
  char what[80];
  snprintf(what, sizeof what, "a %s cannot be a key; use a string or a number", lua_typename(e->L, type));
  return holt_codec_fail(path, e->err, what);
}

/* Room for one more; the first FEW are on the caller's stack. */
static struct entry *more_entries(struct entry *entries, struct entry *few, size_t count) {
  if (count < FEW || (count & (count - 1)) != 0) return entries;
  struct entry *larger = realloc(entries == few ? NULL : entries, 2 * count * sizeof *larger);
  if (larger == NULL) {
    if (entries != few) free(entries);
    return NULL;
  }
  if (entries == few) memcpy(larger, few, count * sizeof *few);
  return larger;
}

/* The header was left one byte; a longer one moves the entries. */
static void put_map_header(struct encoder *e, size_t at, size_t count) {
  if (count < 16) {
    e->out->data[at] = (uint8_t)(0x80 | count);
    return;
  }
  size_t len = e->out->len - at - 1, header = count < 65536 ? 3 : 5;
  holt_writer_grow(e->out, header - 1);
  memmove(e->out->data + at + header, e->out->data + at + 1, len);
  struct holt_writer in_place = {.data = e->out->data + at, .cap = header};
  pack_map(&in_place, count);
}

/* --- Maps ----------------------------------------------------------------------------------------- */

/* A map on its way: its entries so far, in the order in which the table gives them. */
struct map {
  int table, key; /* stack places; the value lies above its key */
  size_t header;  /* place of the header in the output */
  size_t count;
  struct holt_codec_path inner;
  struct entry *entries; /* `few`, or allocated */
  struct entry few[FEW];
};

/* Whether the table has the keys of the shape, in that order. Key and value of its first entry lie on the
 * stack, at `key`; that key has the address `id`. True: all other entries follow them there. */
static HOLT_INLINE bool push_entries(lua_State *L, int table, int key, const void *id,
                                     const struct holt_shape *shape) {
  int slots = 2 * shape->count + 2;
  if (slots > TABLE_SLOTS && !lua_checkstack(L, slots)) return false;
  const void *const *expected = shape->ids, *const *end = expected + shape->count;
  for (int at = key; expected != end && id == *expected++; id = lua_topointer(L, at += 2)) {
    lua_pushvalue(L, at);
    if (lua_next(L, table) != 0) continue;
    if (expected == end) return true;
    break;
  }
  lua_settop(L, key + 1);
  return false;
}

/* The entries lie on the stack, from `key` on. */
static HOLT_INLINE int encode_shaped(struct encoder *e, int key, struct holt_shape *shape,
                                     struct holt_codec_path *path) {
  struct holt_codec_path inner = {.outer = path, .L = e->L};
  struct holt_writer *out = e->out;
  int rc = pack_map(out, shape->count);
  shape->misses = 0;
  shape->users++;
  for (const struct holt_shape_key *k = shape->keys, *end = k + shape->count; k != end && rc == 0; k++) {
    memcpy(wide_room(out, k->len, sizeof k->bytes), k->bytes, sizeof k->bytes); /* a fixed size is quickest */
    inner.key = key + 2 * k->entry;
    rc = encode(e, inner.key + 1, &inner);
  }
  shape->users--;
  return rc;
}

/* Keys and values, as the table gives them. */
static int encode_entries(struct encoder *e, struct map *map) {
  lua_State *L = e->L;
  int rc = 0;
  do {
    map->entries = more_entries(map->entries, map->few, map->count);
    if (map->entries == NULL) {
      map->entries = map->few;
      return holt_err_code(e->err, HOLT_ENOMEM);
    }
    struct entry *entry = &map->entries[map->count++];
    entry->start = e->out->len;
    if (lua_type(L, map->key) == LUA_TSTRING)
      put_string(e, map->key);
    else
      rc = encode_key(e, map->key, &map->inner);
    entry->key_end = e->out->len;
    if (rc == 0) rc = encode(e, map->key + 1, &map->inner);
    entry->end = e->out->len;
    lua_settop(L, map->key);
  } while (rc == 0 && lua_next(L, map->table) != 0);
  return rc;
}

/* The map is none of the shape that its first key led to. */
static void tell_missed(struct encoder *e, const struct map *map, struct holt_shape *shape) {
  struct holt_buf keys[HOLT_SHAPE_KEYS_MAX];
  if (map->count > HOLT_SHAPE_KEYS_MAX) return;
  for (size_t i = 0; i < map->count; i++) {
    const struct entry *entry = &map->entries[i];
    keys[i] = holt_buf(e->out->data + entry->start, entry->key_end - entry->start);
  }
  holt_shape_missed(e->L, e->shapes, shape, map->table, keys, map->count);
}

static int sort_entries(struct encoder *e, const struct map *map) {
  if (sort(e->out->data, map->entries, map->count)) return 0;
  return reorder(e, map->header + 1, map->entries, map->count);
}

/* Key and value of the first entry lie on the stack, at `key`. */
static HOLT_NOINLINE int encode_unshaped(struct encoder *e, int table, int key, struct holt_shape *shape,
                                         struct holt_codec_path *path) {
  struct map map; /* `few` is filled as it is needed */
  map.table = table;
  map.key = key;
  map.header = e->out->len;
  map.count = 0;
  map.inner = (struct holt_codec_path){.outer = path, .L = e->L, .key = key};
  map.entries = map.few;
  *room(e->out, 1) = 0;
  int rc = encode_entries(e, &map);
  if (rc == 0) {
    tell_missed(e, &map, shape);
    rc = sort_entries(e, &map);
  }
  if (rc == 0) put_map_header(e, map.header, map.count);
  if (map.entries != map.few) free(map.entries);
  return rc;
}

/* Key and value of the first entry lie on the stack; afterwards neither. That key has the address `id`. */
static HOLT_INLINE int encode_map(struct encoder *e, int table, const void *id,
                                  struct holt_codec_path *path) {
  lua_State *L = e->L;
  int key = lua_gettop(L) - 1;
  struct holt_shape *shape = holt_shape_of(e->shapes, id);
  int rc = push_entries(L, table, key, id, shape) ? encode_shaped(e, key, shape, path)
                                                  : encode_unshaped(e, table, key, shape, path);
  lua_settop(L, key - 1);
  return rc;
}

/* A table whose first key has no address, such as a number. Its first entry lies on the stack. */
static HOLT_NOINLINE int encode_numbered(struct encoder *e, int table, struct holt_codec_path *path) {
  int rc;
  bool is_kept_map = !e->is_key && holt_json_is_kept_map(e->L, table);
  if (is_kept_map)
    lua_pop(e->L, 2);
  else if (encode_list(e, table, path, &rc))
    return rc;
  size_t count;
  bool needs_map = is_kept_map && lua_rawlen(e->L, table) > UINT16_MAX;
  if (!needs_map && is_array(e->L, table, &count)) return encode_array(e, table, count, is_kept_map, path);
  lua_pushnil(e->L);
  lua_next(e->L, table); /* it is not empty */
  return encode_map(e, table, NULL, path);
}

static int encode_empty(struct encoder *e, int at) {
  if (holt_lua_is_proxy(e->L, at)) return HOLT_EAGAIN;
  return holt_json_is_kept_list(e->L, at) ? pack_kept_list(e->out) : pack_array(e->out, 0);
}

static HOLT_NOINLINE int encode_table(struct encoder *e, int at, struct holt_codec_path *path) {
  lua_State *L = e->L;
  static const char cycle[] = "this table contains itself; break the cycle before sending it";
  int rc = holt_codec_enter(path, at, cycle, e->err);
  if (rc != 0) return rc;
  if (++e->tables > TABLES_MAX)
    return holt_err_set(e->err, HOLT_ETOOLARGE,
                        "the message has more than 16 million tables; send it in pieces");
  if (!lua_checkstack(L, TABLE_SLOTS)) return holt_err_code(e->err, HOLT_ENOMEM);
  lua_pushnil(L);
  if (lua_next(L, at) == 0) return encode_empty(e, at);
  const void *id = lua_topointer(L, -2);
  return id != NULL ? encode_map(e, at, id, path) : encode_numbered(e, at, path);
}

static HOLT_COLD int refuse(struct encoder *e, int at, const struct holt_codec_path *path) {
  char what[80];
  const char *type = lua_typename(e->L, lua_type(e->L, at));
  snprintf(what, sizeof what, "a %s cannot be sent; send a table, string or number that describes it", type);
  return holt_codec_fail(path, e->err, what);
}

static HOLT_INLINE int encode(struct encoder *e, int at, struct holt_codec_path *path) {
  if (e->out->len > HOLT_CODEC_BYTES_MAX)
    return holt_err_set(e->err, HOLT_ETOOLARGE, "the message is larger than 64 MiB; send it in pieces");
  int type = lua_type(e->L, at); /* the common types first */
  if (type == LUA_TSTRING)
    put_string(e, at);
  else if (type == LUA_TNUMBER)
    put_number(e, at);
  else if (type == LUA_TTABLE)
    return encode_table(e, at, path);
  else if (type == LUA_TBOOLEAN)
    return lua_toboolean(e->L, at) ? pack_true(e->out) : pack_false(e->out);
  else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && lua_touserdata(e->L, at) == NULL))
    return pack_nil(e->out); /* or holt.null */
  else
    return refuse(e, at, path);
  return 0;
}

static HOLT_INLINE int encode_values(lua_State *L, int first, int last, bool is_key, struct holt_writer *out,
                                     struct holt_err *err) {
  struct encoder e = {.L = L, .out = out, .err = err, .shapes = holt_script_of(L)->shapes, .is_key = is_key};
  size_t before = out->len;
  if (last - first + 1 > HOLT_CODEC_VALUES_MAX)
    return holt_err_set(err, HOLT_ECODEC, "%d values in one message, and %d are allowed; send a table",
                        last - first + 1, HOLT_CODEC_VALUES_MAX);
  for (int at = first; at <= last; at++) {
    struct holt_codec_path path = {.L = L, .index = at - first + 1};
    int rc = encode(&e, at, &path);
    if (rc != 0) {
      out->len = before;
      return rc;
    }
  }
  return 0;
}

/* The script's Lua may use `out`, too. */
static HOLT_COLD int encode_resolved(lua_State *L, int first, int last, bool is_key, struct holt_writer *out,
                                     struct holt_err *err) {
  HOLT_ASSERT(out->len == 0);
  int rc = 0;
  for (int at = first; at <= last && rc == 0; at++) rc = holt_lua_resolve_proxies(L, at, err);
  out->len = 0;
  if (rc == 0) rc = encode_values(L, first, last, is_key, out, err);
  return rc == HOLT_EAGAIN ? holt_lua_refuse_proxy(err) : rc;
}

int holt_msgpack_encode(lua_State *L, int first, int last, struct holt_writer *out, struct holt_err *err) {
  int rc = encode_values(L, first, last, false, out, err);
  return rc == HOLT_EAGAIN ? encode_resolved(L, first, last, false, out, err) : rc;
}

int holt_msgpack_encode_key(lua_State *L, int at, struct holt_writer *out, struct holt_err *err) {
  int rc = encode_values(L, at, at, true, out, err);
  return rc == HOLT_EAGAIN ? encode_resolved(L, at, at, true, out, err) : rc;
}
