/* stream.c - byte streams and listeners for Lua: read, read_line, write, close; accept.
 *
 * - What arrives is gathered; a read takes it or parks until there is something.
 * - A write is handed to the system; when that asks us to wait, the next write parks first.
 * - The other side ends: what is gathered can still be read, then end_of_stream.
 * - A paced stream, such as standard input, is paused while HOLD_MAX bytes wait: it is read on demand.
 *
 * No task reads and more than HOLT__UNREAD_MAX bytes have come: the stream is cut and reads say buffer_full.
 * The box in Lua is one pointer; the struct lives until the collector takes the box or close() lets go of the
 * stream inside. */
#include <stdlib.h>

#include "base/mem.h"
#include "net/transport/tls.h"
#include "scripting/binding/outside/stream_impl.h"

#define HOLD_MAX    (64u << 10)
#define BACKLOG_MAX 1024 /* connections that wait for accept, unless listener:pace allows more */
#define STREAM      "holt.stream"
#define LISTENER    "holt.listener"

struct holt__handles holt__handles;

/* --- The stream itself ---------------------------------------------------------------------------- */

struct holt_stream *holt__stream_detach(struct holt__lua_stream *s, int why) {
  struct holt_stream *stream = s->stream;
  s->stream = NULL;
  holt__handles.streams--;
  if (s->end == 0 || why == HOLT_ECLOSED) s->end = why;
  holt__pending_wake(&s->readers);
  holt__pending_wake(&s->writers);
  return stream;
}

static void let_go(struct holt__lua_stream *s, bool abort, int why) {
  if (s->stream == NULL) return;
  s->stream->is_patient = true;
  holt_stream_close(holt__stream_detach(s, why), abort);
}

static void on_data(void *arg, const uint8_t *data, size_t len) {
  struct holt__lua_stream *s = arg;
  if (len == 0) return; /* Only a part of a TLS record has come. */
  if (s->in.len - s->start + len > HOLT__UNREAD_MAX) {
    let_go(s, true, HOLT_EFULL);
    return;
  }
  if (s->start > 0 && s->start >= s->in.len / 2) {
    memmove(s->in.data, s->in.data + s->start, s->in.len - s->start);
    s->in.len -= s->start;
    s->scanned -= s->start;
    s->start = 0;
  }
  holt_write_bytes(&s->in, data, len);
  s->received += len;
  if (s->is_paced && s->in.len - s->start > HOLD_MAX) holt_stream_hold(s->stream, true);
  holt__pending_wake(&s->readers);
}

static void on_end(void *arg, int status) {
  struct holt__lua_stream *s = arg;
  s->end = status;
  if (status == HOLT_ETIMEOUT && s->is_paced) { /* `timeout` would tell the script to read again */
    s->end = HOLT_ERESET;
    s->why = holt_strdup("the other side has stopped answering");
  } else if (s->tls != NULL && status != HOLT_EEOF) {
    s->why = holt_strdup(s->stream->why);
  }
  if (status != HOLT_EEOF) let_go(s, true, status);
  holt__pending_wake(&s->readers);
}

static void on_writable(void *arg) {
  struct holt__lua_stream *s = arg;
  s->is_choked = false;
  holt__pending_wake(&s->writers);
}

void holt__stream_attach(struct holt__lua_stream *s, struct holt_stream *stream) {
  s->stream = stream;
  stream->on_data = on_data;
  stream->on_end = on_end;
  stream->on_writable = on_writable;
  stream->arg = s;
}

struct holt__lua_stream *holt__stream_adopt(struct holt_stream *stream) {
  struct holt__lua_stream *s = holt_alloc(sizeof *s);
  holt_list_init(&s->node);
  holt_list_init(&s->readers);
  holt_list_init(&s->writers);
  memcpy(s->peer, stream->peer, sizeof s->peer);
  holt__stream_attach(s, stream);
  holt__handles.streams++;
  return s;
}

/* Whoever waits has the stream on its stack, so only at the end of the state there may be waiters left: they
 * are canceled later, and must not find their way back here. */
static void forget_all(struct holt_list *waiters) {
  while (holt_list_shift(waiters) != NULL) {
  }
}

static void stream_drop(struct holt__lua_stream *s) {
  let_go(s, false, HOLT_ECLOSED);
  forget_all(&s->readers);
  forget_all(&s->writers);
  holt_list_remove(&s->node);
  holt_writer_free(&s->in);
  holt__tls_context_release(s->tls);
  holt__tls_context_release(s->listener_tls);
  free(s->why);
  free(s);
}

void holt__stream_push(lua_State *L, struct holt__lua_stream *s) {
  struct holt__lua_stream **box = lua_newuserdatauv(L, sizeof *box, 1);
  *box = s;
  luaL_setmetatable(L, STREAM);
}

struct holt__lua_stream *holt__stream_check_at(lua_State *L, int index) {
  struct holt__lua_stream **box = luaL_checkudata(L, index, STREAM);
  luaL_argcheck(L, *box != NULL, index, "stream has been garbage-collected");
  return *box;
}

struct holt__lua_stream *holt__stream_check(lua_State *L) {
  return holt__stream_check_at(L, 1);
}

static int l_stream_gc(lua_State *L) {
  struct holt__lua_stream **box = luaL_checkudata(L, 1, STREAM);
  if (*box != NULL) stream_drop(*box);
  *box = NULL;
  return 0;
}

static int l_stream_close(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  let_go(s, lua_toboolean(L, 2), HOLT_ECLOSED);
  if (!s->is_paced) return 0;
  holt_writer_free(&s->in); /* the collector does not know of this memory, and may come late */
  s->start = s->scanned = 0;
  return 0;
}

static int l_stream_pace(lua_State *L) {
  holt__stream_check(L)->is_paced = true;
  return 0;
}

/* stream:hold(): nothing more arrives, and the stream keeps no loop alive, until a read has to wait */
static int l_stream_hold(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  if (s->stream != NULL && holt_list_is_empty(&s->readers)) holt_stream_hold(s->stream, true);
  return 0;
}

static int l_stream_peer(lua_State *L) {
  lua_pushstring(L, holt__stream_check(L)->peer);
  return 1;
}

/* --- Reading -------------------------------------------------------------------------------------- */

void holt__stream_take(lua_State *L, struct holt__lua_stream *s, size_t len, size_t skip) {
  lua_pushlstring(L, (const char *)s->in.data + s->start, len);
  s->start += len + skip;
  s->searched = 0;
  if (s->scanned < s->start) s->scanned = s->start;
  if (s->start < s->in.len) return;
  s->start = s->scanned = s->in.len = 0;
  if (s->in.cap > 65536) {
    holt_writer_free(&s->in);
    s->in = (struct holt_writer){0};
  }
}

int holt__stream_fail(lua_State *L, struct holt__lua_stream *s, int status) {
  if (status == 0 && s->why != NULL) {
    struct holt_err err;
    holt_err_set(&err, s->end, "%s", s->why);
    return holt_lua_fail(L, &err);
  }
  return holt_lua_fail_code(L, status != 0 ? status : s->end != 0 ? s->end : HOLT_ECLOSED);
}

static int go_read(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct holt__lua_stream *s = owner;
  size_t left = s->in.len - s->start;
  if (left > 0 && s->end != HOLT_ECLOSED) {
    lua_Integer most = luaL_optinteger(L, 2, 1 << 20);
    holt__stream_take(L, s, left < (uint64_t)most ? left : (size_t)most, 0);
    return 1;
  }
  if (status != 0 || s->end != 0 || s->stream == NULL) return holt__stream_fail(L, s, status);
  holt_stream_hold(s->stream, false);
  return holt__pend(L, &s->readers, deadline_ms, go_read, s);
}

/* stream:read(most?, timeout?) */
static int l_stream_read(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  luaL_argcheck(L, luaL_optinteger(L, 2, 1) > 0, 2, "the number of bytes must be above 0");
  holt_wait_check_take(L);
  return go_read(L, s, 0, holt__deadline(L, 3));
}

static int go_read_line(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct holt__lua_stream *s = owner;
  if (s->end != HOLT_ECLOSED) {
    size_t left = s->in.len - s->scanned;
    const uint8_t *newline = left == 0 ? NULL : memchr(s->in.data + s->scanned, '\n', left);
    if (newline != NULL) {
      holt__stream_take(L, s, (size_t)(newline - s->in.data) - s->start, 1);
      return 1;
    }
    s->scanned = s->in.len;
    if (s->end == HOLT_EEOF && s->in.len > s->start) { /* at a clean end, a line needs no newline */
      holt__stream_take(L, s, s->in.len - s->start, 0);
      return 1;
    }
  }
  if (status != 0 || s->end != 0 || s->stream == NULL) return holt__stream_fail(L, s, status);
  holt_stream_hold(s->stream, false);
  return holt__pend(L, &s->readers, deadline_ms, go_read_line, s);
}

/* stream:read_line(timeout?) */
static int l_stream_read_line(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  holt_wait_check_take(L);
  return go_read_line(L, s, 0, holt__deadline(L, 2));
}

/* --- Writing -------------------------------------------------------------------------------------- */

static int go_write(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct holt__lua_stream *s = owner;
  size_t len;
  const char *text = luaL_checklstring(L, 2, &len);
  if (s->stream == NULL || (s->end != 0 && s->end != HOLT_EEOF)) return holt__stream_fail(L, s, 0);
  if (s->is_shut) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (s->is_choked) {
    if (status != 0) return holt_lua_fail_code(L, status);
    return holt__pend(L, &s->writers, deadline_ms, go_write, s);
  }
  int rc = len == 0 ? 0 : holt_stream_write(s->stream, text, len);
  if (rc < 0) return holt_lua_fail_code(L, rc);
  s->is_choked = rc == 1;
  lua_pushboolean(L, 1);
  return 1;
}

/* stream:write(text, timeout?) */
static int l_stream_write(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  luaL_checkstring(L, 2);
  return go_write(L, s, 0, holt__deadline(L, 3));
}

/* --- Connecting ----------------------------------------------------------------------------------- */

struct dial {
  struct holt_dial *dial; /* NULL once answered */
  struct holt__lua_stream *stream;
  struct holt_err err;
  struct holt_list waiters;
};

static void on_dialed(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct dial *d = arg;
  d->dial = NULL;
  if (stream != NULL)
    d->stream = holt__stream_adopt(stream);
  else
    d->err = *err;
  holt__pending_wake(&d->waiters);
}

static void end_dial(void *arg) {
  struct dial *d = arg;
  if (d->dial != NULL) holt_dial_cancel(d->dial);
  if (d->stream != NULL) stream_drop(d->stream);
  d->dial = NULL;
  d->stream = NULL;
}

/* The dial lies in a userdata on the stack, so an error cannot lose it. */
static int l_dial_gc(lua_State *L) {
  end_dial(lua_touserdata(L, 1));
  return 0;
}

static int go_connect(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct dial *d = owner;
  if (d->stream != NULL) {
    struct holt__lua_stream *s = d->stream;
    holt__stream_push(L, s);
    d->stream = NULL;
    return 1;
  }
  if (d->dial == NULL) return holt_lua_fail(L, &d->err);
  if (status != 0) {
    holt_dial_cancel(d->dial);
    d->dial = NULL;
    struct holt_err err;
    holt_err_set(&err, status, "no answer from %s in time", lua_tostring(L, 2));
    return holt_lua_fail(L, &err);
  }
  return holt__pend_or_cancel(L, &d->waiters, deadline_ms, go_connect, end_dial, d);
}

/* connect(address, timeout?) */
static int l_connect(lua_State *L) {
  const char *address = luaL_checkstring(L, 1);
  uint64_t deadline_ms = holt__deadline(L, 2);
  lua_settop(L, 1);
  struct dial *d = lua_newuserdatauv(L, sizeof *d, 0);
  memset(d, 0, sizeof *d);
  holt_list_init(&d->waiters);
  luaL_setmetatable(L, "holt.dial");
  lua_insert(L, 1);
  holt_wait_check(L);
  d->dial = holt_env_dial(holt_script_env(holt_script_of(L)), address, on_dialed, d);
  return go_connect(L, d, 0, deadline_ms);
}

/* --- Listening ------------------------------------------------------------------------------------ */

struct lua_listener {
  struct holt_listener *listener; /* NULL once closed */
  struct holt__tls_context *tls;  /* counted; NULL: plain */
  struct holt_list accepted;      /* of struct holt__lua_stream */
  lua_Integer count, count_max;
  bool is_paced; /* its streams are, also before Lua takes them */
  struct holt_list waiters;
  char address[128];
};

static void on_accept(void *arg, struct holt_stream *stream) {
  struct lua_listener *l = arg;
  if (l->count >= BACKLOG_MAX && l->count >= l->count_max) {
    holt_stream_close(stream, true);
    return;
  }
  struct holt__lua_stream *s =
      holt__stream_adopt(l->tls != NULL ? holt_transport_tls_accept(l->tls->transport, stream) : stream);
  s->listener_tls = l->tls;
  if (l->tls != NULL) l->tls->references++;
  s->is_paced = l->is_paced;
  holt_list_push(&l->accepted, &s->node);
  l->count++;
  holt__pending_wake(&l->waiters);
}

static struct lua_listener *check_listener(lua_State *L) {
  return luaL_checkudata(L, 1, LISTENER);
}

static void stop_listening(struct lua_listener *l) {
  if (l->listener == NULL) return;
  holt_listener_close(l->listener);
  l->listener = NULL;
  holt__handles.listeners--;
  holt__pending_wake(&l->waiters);
}

/* listener:stop(): give up the port. `accept` still returns the connections that the system has made. */
static int l_listener_stop(lua_State *L) {
  struct lua_listener *l = check_listener(L);
  l->count_max = LUA_MAXINTEGER;
  if (l->listener != NULL) holt_listener_flush(l->listener);
  stop_listening(l);
  return 0;
}

static int l_listener_close(lua_State *L) {
  struct lua_listener *l = check_listener(L);
  stop_listening(l);
  for (struct holt_list *node; (node = holt_list_shift(&l->accepted)) != NULL;)
    stream_drop(HOLT_CONTAINER(node, struct holt__lua_stream, node));
  l->count = 0;
  return 0;
}

static int l_listener_gc(lua_State *L) {
  struct lua_listener *l = check_listener(L);
  l_listener_close(L);
  holt__tls_context_release(l->tls);
  l->tls = NULL;
  return 0;
}

/* listener:secure(pem) -> true | nil, err: further connections speak TLS with these keys, as a web server */
static int l_listener_secure(lua_State *L) {
  struct lua_listener *l = check_listener(L);
  struct holt_tls_config config = {.is_web = true};
  struct holt_err err;
  config.keys.data = (const uint8_t *)luaL_checklstring(L, 2, &config.keys.len);
  struct holt_transport *made = NULL;
  int rc = l->tls != NULL ? holt_transport_tls_renew(l->tls->transport, NULL, config.keys, &err)
                          : holt_transport_tls(holt_script_env(holt_script_of(L)), &config, &made, &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  if (made != NULL) l->tls = holt__tls_context_new(made);
  lua_pushboolean(L, 1);
  return 1;
}

static int go_accept(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lua_listener *l = owner;
  if (!holt_list_is_empty(&l->accepted)) {
    struct holt__lua_stream *s = HOLT_CONTAINER(l->accepted.next, struct holt__lua_stream, node);
    holt__stream_push(L, s);
    lua_pushvalue(L, 1);
    lua_setiuservalue(L, -2, 1);
    holt_list_remove(&s->node);
    l->count--;
    return 1;
  }
  if (l->listener == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (status != 0) return holt_lua_fail_code(L, status);
  return holt__pend(L, &l->waiters, deadline_ms, go_accept, l);
}

/* listener:accept(timeout?) */
static int l_listener_accept(lua_State *L) {
  return go_accept(L, check_listener(L), 0, holt__deadline(L, 2));
}

/* listener:pace(backlog?) */
static int l_listener_pace(lua_State *L) {
  struct lua_listener *l = check_listener(L);
  l->count_max = luaL_optinteger(L, 2, 0);
  l->is_paced = true;
  return 0;
}

static int l_listener_address(lua_State *L) {
  lua_pushstring(L, check_listener(L)->address);
  return 1;
}

/* listen(address, is_shared?) */
static int l_listen(lua_State *L) {
  const char *address = luaL_checkstring(L, 1);
  bool is_shared = lua_toboolean(L, 2);
  struct holt_err err = {0};
  struct lua_listener *l = lua_newuserdatauv(L, sizeof *l, 0);
  memset(l, 0, sizeof *l);
  holt_list_init(&l->accepted);
  holt_list_init(&l->waiters);
  luaL_setmetatable(L, LISTENER);
  struct holt_env *env = holt_script_env(holt_script_of(L));
  int rc = (is_shared ? holt_env_listen_shared : holt_env_listen)(env, address, on_accept, l, &l->listener,
                                                                  l->address, &err);
  if (rc != 0) {
    l->listener = NULL;
    return holt_lua_fail(L, &err);
  }
  holt__handles.listeners++;
  return 1;
}

static int l_address_is_local(lua_State *L) {
  lua_pushboolean(L, holt_address_is_local(luaL_checkstring(L, 1)));
  return 1;
}

static int l_unsent_bytes(lua_State *L) {
  uint64_t reply_count;
  lua_pushinteger(L, (lua_Integer)holt_env_unsent_bytes(holt_script_env(holt_script_of(L)), &reply_count));
  lua_pushinteger(L, (lua_Integer)reply_count);
  return 2;
}

static int l_stdio(lua_State *L) {
  struct holt_err err = {0};
  struct holt_stream *stream = NULL;
  lua_Integer number = luaL_checkinteger(L, 1);
  luaL_argcheck(L, number >= 0 && number <= 2, 1, "expected 0 (stdin), 1 (stdout) or 2 (stderr)");
  int rc = holt_env_stdio(holt_script_env(holt_script_of(L)), (int)number, &stream, &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  struct holt__lua_stream *s = holt__stream_adopt(stream);
  s->is_paced = true;
  holt__stream_push(L, s);
  return 1;
}

void holt__stream_add_methods(lua_State *L, const luaL_Reg *methods) {
  luaL_getmetatable(L, STREAM);
  lua_getfield(L, -1, "__index");
  luaL_setfuncs(L, methods, 0);
  lua_pop(L, 2);
}

void holt__binding_stream(lua_State *L) {
  static const luaL_Reg stream[] = {{"read", l_stream_read},   {"read_line", l_stream_read_line},
                                    {"write", l_stream_write}, {"close", l_stream_close},
                                    {"peer", l_stream_peer},   {"pace", l_stream_pace},
                                    {"hold", l_stream_hold},   {NULL, NULL}};
  static const luaL_Reg listener[] = {{"accept", l_listener_accept},
                                      {"close", l_listener_close},
                                      {"address", l_listener_address},
                                      {"secure", l_listener_secure},
                                      {"pace", l_listener_pace},
                                      {"stop", l_listener_stop},
                                      {NULL, NULL}};
  static const luaL_Reg none[] = {{NULL, NULL}};
  static const luaL_Reg functions[] = {{"connect", l_connect},
                                       {"listen", l_listen},
                                       {"stdio", l_stdio},
                                       {"unsent_bytes", l_unsent_bytes},
                                       {"address_is_local", l_address_is_local},
                                       {NULL, NULL}};
  holt__make_type(L, STREAM, stream, l_stream_gc);
  holt__make_type(L, LISTENER, listener, l_listener_gc);
  holt__make_type(L, "holt.dial", none, l_dial_gc);
  luaL_setfuncs(L, functions, 0);
}
