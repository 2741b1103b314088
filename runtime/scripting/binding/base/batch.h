/* batch.h - the request with a batch of `emitter:notify`:
 * { emitter, false, false, false, events, false, publisher, stamp }.
 *
 * Its events stay in MessagePack until the inbox copies them, so they make no garbage in Lua. */
#ifndef HOLT_BINDING_BASE_BATCH_H
#define HOLT_BINDING_BASE_BATCH_H

#include <lua.h>

#include "base/buf.h"

struct holt__batch {
  struct holt_buf events; /* The name and the bytes of each. They are borrowed from the request. */
  size_t count;
};

/* Push that request with nil for false, a struct holt__batch as `events`, and a field `count`. `payload` is
 * borrowed for as long as Lua uses the result. False, and nothing is pushed: it is no such request. */
bool holt__batch_push(lua_State *L, struct holt_buf payload);
/* Take the next string off `rest`. False: something else comes next. */
bool holt__batch_next(struct holt_buf *rest, struct holt_buf *text);

#endif /* HOLT_BINDING_BASE_BATCH_H */
