/* stream_impl.h - what the files of a stream in Lua share:
 *
 *   stream.c         its life, plain reads and writes; connecting and listening
 *   stream_socket.c  what holt.net adds: reads by count and delimiter, flush, half-close
 *   stream_tls.c     TLS that begins on an open stream
 *   stream_websocket.c  it leaves Lua to carry a link
 *   tls_context.c    the keys and authorities for that
 */
#ifndef HOLT_BINDING_STREAM_IMPL_H
#define HOLT_BINDING_STREAM_IMPL_H

#include "scripting/binding/outside/outside.h"

#define HOLT__UNREAD_MAX (256u << 20) /* bytes; more cut the stream */

/* Counted, because Lua may finalise a context before a stream that is older. */
struct holt__tls_context {
  struct holt_transport *transport;
  unsigned references;
};

struct holt__lua_stream {
  struct holt_list node;      /* among the accepted ones of a listener */
  struct holt_stream *stream; /* NULL once closed */
  struct holt_writer in;
  size_t start, scanned; /* bytes [start, len) are unread; no newline before `scanned` */
  size_t searched;       /* so many unread bytes do not begin `delimiter` */
  const void *delimiter; /* of the latest search; only compared */
  uint64_t received;     /* bytes in all */
  int end;               /* 0 while more may come */
  char *why;             /* a sentence for `end`, or NULL */
  bool is_choked;
  bool is_paced;                          /* held while many bytes are unread */
  bool is_shut;                           /* its own half is closed */
  bool is_hurried;                        /* a read fails instead of waiting */
  struct holt__tls_context *tls;          /* counted; NULL unless stream:start_tls was called */
  struct holt__tls_context *listener_tls; /* counted; that of the listener that has accepted it, or NULL */
  struct holt_list readers, writers;
  char peer[128];
};

/* The stream at index 1. May raise. */
struct holt__lua_stream *holt__stream_check(lua_State *L);
struct holt__lua_stream *holt__stream_check_at(lua_State *L, int index);
/* End `s`, which is open, for the reason `why`. Returned: its stream. */
struct holt_stream *holt__stream_detach(struct holt__lua_stream *s, int why);
/* From now on `s` reads from and writes to `stream`, which is taken. */
void holt__stream_attach(struct holt__lua_stream *s, struct holt_stream *stream);
/* Push `len` unread bytes, and drop `skip` more. May raise; then nothing is taken. */
void holt__stream_take(lua_State *L, struct holt__lua_stream *s, size_t len, size_t skip);
/* Push nil and the error `status`, or with 0 the reason why the stream has ended; returns 2. */
int holt__stream_fail(lua_State *L, struct holt__lua_stream *s, int status);
void holt__stream_add_methods(lua_State *L, const luaL_Reg *methods);

/* Returned, with one reference. `transport` is taken. */
struct holt__tls_context *holt__tls_context_new(struct holt_transport *transport);
/* Borrowed; NULL once it has been collected. May raise. */
struct holt__tls_context *holt__check_tls_context(lua_State *L, int index);
/* Harmless for NULL. */
void holt__tls_context_release(struct holt__tls_context *context);

void holt__binding_stream_socket(lua_State *L);
void holt__binding_stream_tls(lua_State *L);
/* Adds tls_context to the table on top of the stack. */
void holt__binding_tls_contexts(lua_State *L);

#endif /* HOLT_BINDING_STREAM_IMPL_H */
