/* Any bytes into the reader of an emitter's batch. What it accepts, the MessagePack decoder must read as
 * the same emitter, events, publisher and stamp. */
/* Inputs: 20000 */
#include <stdint.h>
#include <string.h>

#include "base/assert.h"
#include "scripting/binding/base/batch.h"
#include "scripting/script/codec.h"
#include "scripting/script/script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { BATCH = 1, DECODED = 2 };                            /* on the stack */
enum { EMITTER = 1, EVENTS = 5, PUBLISHER = 7, STAMP = 8 }; /* in a request */

static struct holt_script *script;

static void compare_field(lua_State *L, int field) {
  lua_rawgeti(L, BATCH, field);
  lua_rawgeti(L, DECODED, field);
  HOLT_ASSERT(lua_rawequal(L, -1, -2));
  lua_pop(L, 2);
}

static void compare_events(lua_State *L) {
  lua_rawgeti(L, BATCH, EVENTS);
  struct holt__batch batch = *(struct holt__batch *)lua_touserdata(L, -1);
  lua_rawgeti(L, DECODED, EVENTS);
  HOLT_ASSERT(lua_rawlen(L, -1) == 2 * batch.count);
  struct holt_buf text;
  for (lua_Integer i = 1; holt__batch_next(&batch.events, &text); i++) {
    lua_rawgeti(L, -1, i);
    lua_pushlstring(L, (const char *)text.data, text.len);
    HOLT_ASSERT(lua_rawequal(L, -1, -2));
    lua_pop(L, 2);
  }
  HOLT_ASSERT(batch.events.len == 0);
}

static void compare(lua_State *L, void *arg) {
  struct holt_buf bytes = *(const struct holt_buf *)arg;
  if (!holt__batch_push(L, bytes)) {
    HOLT_ASSERT(lua_gettop(L) == 0);
    return;
  }
  struct holt_err err;
  int count = holt_msgpack_decode(L, bytes, &err);
  HOLT_ASSERT(count == 1);
  compare_field(L, EMITTER);
  compare_field(L, PUBLISHER);
  compare_field(L, STAMP);
  compare_events(L);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (script == NULL) {
    script = holt_script_new(NULL); /* nothing here waits */
    HOLT_ASSERT(script != NULL);
  }
  struct holt_buf bytes = holt_buf(data, size);
  struct holt_err err;
  int rc = holt_lua_call(script, compare, &bytes, &err);
  HOLT_ASSERT(rc == 0);
  return 0;
}
