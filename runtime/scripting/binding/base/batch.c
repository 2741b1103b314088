#include "scripting/binding/base/batch.h"

#include <string.h>

static struct holt_buf take(struct holt_buf *rest, size_t len) {
  struct holt_buf taken = holt_buf(rest->data, len);
  *rest = holt_buf(rest->data + len, rest->len - len);
  return taken;
}

/* Take a type byte and a length of `width` bytes behind it. Without those, `mask` selects it from that byte.
 */
static bool take_length(struct holt_buf *rest, size_t width, uint8_t mask, size_t *len) {
  if (rest->len <= width) return false;
  const uint8_t *head = take(rest, 1 + width).data;
  *len = width == 0 ? head[0] & mask : 0;
  for (size_t i = 1; i <= width; i++) *len = *len << 8 | head[i];
  return *len <= rest->len;
}

bool holt__batch_next(struct holt_buf *rest, struct holt_buf *text) {
  if (rest->len == 0) return false;
  uint8_t type = rest->data[0];
  size_t width = 0, len;
  if (type >= 0xc4 && type <= 0xc6) /* bin 8, 16 and 32 */
    width = (size_t)1 << (type - 0xc4);
  else if (type >= 0xd9 && type <= 0xdb) /* str 8, 16 and 32 */
    width = (size_t)1 << (type - 0xd9);
  else if ((type & 0xe0) != 0xa0) /* fixstr */
    return false;
  if (!take_length(rest, width, 0x1f, &len)) return false;
  *text = take(rest, len);
  return true;
}

/* Whether `rest` is one integer of Lua that is not negative, and nothing else. */
static bool read_stamp(struct holt_buf rest, uint64_t *stamp) {
  if (rest.len == 0) return false;
  uint8_t type = take(&rest, 1).data[0];
  if (type < 0x80) { /* positive fixint */
    *stamp = type;
    return rest.len == 0;
  }
  if (type < 0xcc || type > 0xcf || rest.len != (size_t)1 << (type - 0xcc)) return false; /* uint 8 to 64 */
  *stamp = 0;
  for (size_t i = 0; i < rest.len; i++) *stamp = *stamp << 8 | rest.data[i];
  return *stamp <= LUA_MAXINTEGER;
}

bool holt__batch_push(lua_State *L, struct holt_buf payload) {
  static const uint8_t THREE_FALSES[] = {0xc2, 0xc2, 0xc2};
  struct holt_buf name, text, publisher;
  uint64_t stamp;
  if (payload.len == 0 || take(&payload, 1).data[0] != 0x98) return false; /* an array of eight */
  if (!holt__batch_next(&payload, &name) || payload.len <= sizeof THREE_FALSES) return false;
  if (memcmp(take(&payload, sizeof THREE_FALSES).data, THREE_FALSES, sizeof THREE_FALSES) != 0) return false;
  uint8_t type = payload.data[0];
  size_t width = type == 0xdc ? 2 : 0; /* array 16 */
  size_t len;
  if (width == 0 && (type & 0xf0) != 0x90) return false; /* fixarray */
  if (!take_length(&payload, width, 0x0f, &len) || len % 2 != 0) return false;
  struct holt__batch batch = {.events = payload, .count = len / 2};
  for (size_t i = 0; i < len; i++)
    if (!holt__batch_next(&payload, &text)) return false;
  batch.events.len -= payload.len;
  if (payload.len == 0 || take(&payload, 1).data[0] != THREE_FALSES[0]) return false;
  if (!holt__batch_next(&payload, &publisher) || !read_stamp(payload, &stamp)) return false;
  lua_createtable(L, 8, 1);
  lua_pushlstring(L, (const char *)publisher.data, publisher.len);
  lua_rawseti(L, -2, 7);
  lua_pushinteger(L, (lua_Integer)stamp);
  lua_rawseti(L, -2, 8);
  lua_pushlstring(L, (const char *)name.data, name.len);
  lua_rawseti(L, -2, 1);
  *(struct holt__batch *)lua_newuserdatauv(L, sizeof batch, 0) = batch;
  lua_rawseti(L, -2, 5);
  lua_pushinteger(L, (lua_Integer)batch.count);
  lua_setfield(L, -2, "count");
  return true;
}
