/* json.h - JSON text from values of Lua (json_encode.c), and values from text by lua-cjson (json.c). */
#ifndef HOLT_SCRIPT_JSON_H
#define HOLT_SCRIPT_JSON_H

#include <locale.h>
#include <lua.h>

#include "base/buf.h"
#include "base/err.h"

struct holt_json_options {
  lua_Integer argument; /* The value's place among the arguments, for messages. */
  int depth_max;
  bool keeps_keys; /* Refuse a table that would be read back with other keys. */
  bool sorts_keys; /* Write the fields of each object in the order of their names. */
};

/* Append the value on top of the stack to `out`. Returns 0, or HOLT_ECODEC with a sentence that says where in
 * the argument the offending value is; then `out` ends with a part of the text. Never raises. */
int holt_json_encode(lua_State *L, const struct holt_json_options *options, struct holt_writer *out,
                     struct holt_err *err);

/* Whether every reader of JSON gets the value on top of the stack back unchanged. lua/holt/util/jsonable.lua
 * lists the values for which this is false. */
bool holt_json_is_exact(lua_State *L);

/* Whether the table at `at` is marked as an array. */
bool holt__json_is_array(lua_State *L, int at);

/* Give numbers a decimal point on this thread. Pass the result to uselocale() afterwards. */
locale_t holt__json_use_c_locale(void);

#endif /* HOLT_SCRIPT_JSON_H */
