/* outside.h - the Lua face of streams, listeners, child processes and the control socket.
 *
 * Every call that waits parks its coroutine through base/pending.h, and takes an optional time limit in
 * seconds. */
#ifndef HOLT_BINDING_OUTSIDE_H
#define HOLT_BINDING_OUTSIDE_H

#include "scripting/binding/base/pending.h"
#include "scripting/binding/base/types.h"

/* Add spawn, connect, listen, stdio, control_open, control_path, handles to the table on top of the
 * stack (holt.core). The state must have its script. */
void holt_binding_outside(lua_State *L);

/* What Lua holds open in this process; a spec compares it before and after. */
struct holt__handles {
  unsigned streams, listeners, processes;
};
extern struct holt__handles holt__handles;

/* Push a new stream object for `stream`, which is taken. May raise, then the stream is closed by the
 * collector. */
struct holt__lua_stream;
struct holt__lua_stream *holt__stream_adopt(struct holt_stream *stream);
void holt__stream_push(lua_State *L, struct holt__lua_stream *adopted);

/* Take the socket out of the stream at `index`, on which a WebSocket has just begun. The framing of
 * holt.http.wire is at `index` + 1. May raise. Errors, with a sentence: HOLT_ERESET; HOLT_EBUSY: flush it. */
int holt__stream_to_websocket(lua_State *L, int index, bool is_client, struct holt_stream **out,
                              struct holt_err *err);

void holt__binding_fs(lua_State *L);
void holt__binding_poll(lua_State *L);
void holt__binding_resolve(lua_State *L);
void holt__binding_udp(lua_State *L);
void holt__binding_stream(lua_State *L);
void holt__binding_process(lua_State *L);
void holt__binding_control(lua_State *L);

#endif /* HOLT_BINDING_OUTSIDE_H */
