/* codec.h - values of Lua to bytes and back. The id of the codec travels in each event's frame.
 *
 * msgpack: nil, booleans, integers, floats, strings and plain tables come back as they were; canonical: keys
 * sorted by their encoded bytes, shortest forms, so that equal values have equal bytes on every node. Several
 * values stand one behind the other. json: helpers for lua/holt/json.lua, which closes the traps of
 * lua-cjson. See docs/use/codecs.md. */
#ifndef HOLT_SCRIPT_CODEC_H
#define HOLT_SCRIPT_CODEC_H

#include <lua.h>

#include "base/buf.h"
#include "base/err.h"

enum holt_codec {
  HOLT_CODEC_RAW = 0,
  HOLT_CODEC_MSGPACK = 1,
  HOLT_CODEC_JSON = 2,
  HOLT_CODEC_PROTOBUF = 3, /* with a schema only: see lua/holt/codec.lua */
  HOLT_CODEC_CUSTOM = 16   /* this one and those above: named by the node's options */
};

#define HOLT_CODEC_VALUES_MAX 200         /* values in one message */
#define HOLT_CODEC_DEPTH_MAX  100         /* tables within tables */
#define HOLT_CODEC_BYTES_MAX  (64u << 20) /* of one message */

/* Write the values at stack places first..last into `out`, which is empty. Returns 0; HOLT_ECODEC with a
 * sentence that says where the offending value is ("argument 2, field 'x.y': a function cannot be sent");
 * HOLT_ETOOLARGE. Never raises. It runs Lua only for a value with proxies (script/proxy.h), which it replaces
 * on the stack. After an error `out` is empty. */
int holt_msgpack_encode(lua_State *L, int first, int last, struct holt_writer *out, struct holt_err *err);
/* The same for one key of a shared object. A kept map (below) is the same key as the list of its values. */
int holt_msgpack_encode_key(lua_State *L, int at, struct holt_writer *out, struct holt_err *err);

/* Push the values of `bytes` and return their number, or HOLT_ECODEC with nothing pushed. nil inside a table
 * becomes holt.null. Bounds depth and size before it builds tables. Raises only when memory is out. */
int holt_msgpack_decode(lua_State *L, struct holt_buf bytes, struct holt_err *err);

/* Functions for lua/holt/json.lua, set on the table on top: see json.c. */
void holt_json_open(lua_State *L);
/* Push the metatable of holt.array: a table that has it is an array, even while it is empty. */
void holt_json_push_array_metatable(lua_State *L);
/* An empty list that stays distinct from an empty table in MessagePack: it is written in the long form dc 00
 * 00, which every reader accepts as an empty array. The first function tests the table at `at`, the other one
 * marks the table on top. */
bool holt_json_is_kept_list(lua_State *L, int at);
void holt_json_mark_kept_list(lua_State *L);
/* A kept map is a table that another language has sent as a map, and gets back as one even if its keys are 1
 * to n. Scripts cannot see the mark. MessagePack has it as an array with the header dd, longer than needed,
 * so every reader builds the same table. From 65,536 entries on all arrays have that header, and it is a map.
 * The first function tests the table at `at`, the other one marks the table on top. Both need 4 free slots.
 */
bool holt_json_is_kept_map(lua_State *L, int at);
void holt_json_mark_kept_map(lua_State *L);

/* --- Within this folder --------------------------------------------------------------------------- */

/* Push the registry's table at `key`, whose keys are weak. It is made if it is missing. Needs 3 free slots.
 */
void holt__push_weak_table(lua_State *L, const void *key);

/* Where a value lies, from the outside in; built on the C stack while walking. */
struct holt_codec_path {
  const struct holt_codec_path *outer;
  lua_State *L;
  int key;           /* stack place of the key within `outer`; 0: the argument itself */
  lua_Integer index; /* argument number, or place in an array when `key` is 0 and `outer` is set */
  int table;         /* stack place of the table that is being walked */
  int depth;         /* of that table; set by holt_codec_enter */
};

/* Fill `err` with "argument 1, field 'a.b[3]': what". Returns HOLT_ECODEC. */
int holt_codec_fail(const struct holt_codec_path *path, struct holt_err *err, const char *what);
/* `path` leads to the table at this stack place, whose values come next. HOLT_ECODEC if tables are nested too
 * deeply. This also detects a table that contains itself: the error then says `cycle`. */
int holt_codec_enter(struct holt_codec_path *path, int table, const char *cycle, struct holt_err *err);

#endif /* HOLT_SCRIPT_CODEC_H */
