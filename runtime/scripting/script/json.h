/* json.h - JSON text from values of Lua (json_encode.c), and values from text by lua-cjson (json.c). */
#ifndef HOLT_SCRIPT_JSON_H
#define HOLT_SCRIPT_JSON_H

#include <locale.h>
#include <lua.h>

#include "base/buf.h"
#include "base/err.h"

/* Whether a table had both an integer and its text as keys, so that the text's value was left out. */
struct holt_json_collision {
  bool is_found;
  lua_Integer key; /* The least such integer. */
};

/* Append the value on top of the stack to `out`. Returns 0, or HOLT_ECODEC with a sentence that says where in
 * `argument` the offending value is; then `out` ends with a part of the text. Never raises. */
int holt_json_encode(lua_State *L, lua_Integer argument, int depth_max, struct holt_writer *out,
                     struct holt_json_collision *collision, struct holt_err *err);

/* Whether every reader of JSON gets the value on top of the stack back unchanged. lua/holt/util/jsonable.lua
 * lists the values for which this is false. */
bool holt_json_is_exact(lua_State *L);

/* Whether the table at `at` is marked as an array. */
bool holt__json_is_array(lua_State *L, int at);

/* Give numbers a decimal point on this thread. Pass the result to uselocale() afterwards. */
locale_t holt__json_use_c_locale(void);

#endif /* HOLT_SCRIPT_JSON_H */
