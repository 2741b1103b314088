/* stream_socket.c - what holt.net needs of a stream besides stream.c.
 *
 * - A read takes its bytes when all of them are there; one that fails takes nothing.
 * - The stream keeps the process alive only while a read waits. */
#include "base/size.h"
#include "scripting/binding/outside/stream_impl.h"

static size_t unread(const struct holt__lua_stream *s) {
  return s->end == HOLT_ECLOSED ? 0 : s->in.len - s->start;
}

static size_t check_size(lua_State *L, int index) {
  lua_Integer size = luaL_checkinteger(L, index);
  luaL_argcheck(L, size >= 0, index, "the number of bytes must not be negative");
  return holt_size((uint64_t)size);
}

static void settle_ref(void *arg) {
  struct holt__lua_stream *s = arg;
  if (s->stream != NULL) holt_stream_ref(s->stream, !holt_list_is_empty(&s->readers));
}

/* --- Reading -------------------------------------------------------------------------------------- */

static int give(lua_State *L, struct holt__lua_stream *s, size_t len, size_t skip) {
  settle_ref(s);
  if (len + skip == 0)
    lua_pushliteral(L, "");
  else
    holt__stream_take(L, s, len, skip);
  return 1;
}

static int wait_for_more(lua_State *L, struct holt__lua_stream *s, int status, uint64_t deadline_ms,
                         holt__go_on go_on) {
  if (s->end != 0 || status != 0 || s->is_hurried) {
    settle_ref(s);
    return holt__stream_fail(L, s, s->end != 0 ? 0 : status != 0 ? status : HOLT_ECLOSED);
  }
  holt_wait_check(L);
  holt_stream_hold(s->stream, false);
  holt_stream_ref(s->stream, true);
  return holt__pend_or_cancel(L, &s->readers, deadline_ms, go_on, settle_ref, s);
}

static int go_read_between(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct holt__lua_stream *s = owner;
  size_t least = check_size(L, 2), most = check_size(L, 3), left = unread(s);
  if (left >= least) return give(L, s, left < most ? left : most, 0);
  return wait_for_more(L, s, status, deadline_ms, go_read_between);
}

/* stream:read_between(least, most, timeout?): waits for `least` bytes, and takes up to `most` */
static int l_read_between(lua_State *L) {
  holt_wait_check_take(L);
  return go_read_between(L, holt__stream_check(L), 0, holt__deadline(L, 4));
}

static int go_read_until(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct holt__lua_stream *s = owner;
  size_t len, most = check_size(L, 3), left = unread(s);
  const char *delimiter = lua_tolstring(L, 2, &len);
  if (s->delimiter != delimiter) s->searched = 0;
  s->delimiter = delimiter;
  size_t reach = left < most + len ? left : most + len;
  if (reach >= s->searched + len) {
    const uint8_t *first = s->in.data + s->start;
    const uint8_t *found = memmem(first + s->searched, reach - s->searched, delimiter, len);
    if (found != NULL) return give(L, s, (size_t)(found - first), len);
    s->searched = reach - len + 1;
  }
  if (left < most + len) return wait_for_more(L, s, status, deadline_ms, go_read_until);
  settle_ref(s);
  return holt_lua_fail_code(L, HOLT_ETOOLARGE);
}

/* stream:read_until(delimiter, most, timeout?): up to `most` bytes in front of the delimiter, which is
 * dropped */
static int l_read_until(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  size_t len;
  luaL_checklstring(L, 2, &len);
  luaL_argcheck(L, len > 0, 2, "the delimiter is empty");
  holt_wait_check_take(L);
  s->searched = 0;
  return go_read_until(L, s, 0, holt__deadline(L, 4));
}

/* stream:hurry(): from now on a read that would wait fails with `closed` */
static int l_hurry(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  s->is_hurried = true;
  holt__pending_wake(&s->readers);
  return 0;
}

/* stream:state() -> unread bytes, bytes received in all, whether a read waits, whether it has ended,
 * whether a write would wait */
static int l_state(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  settle_ref(s);
  lua_pushinteger(L, (lua_Integer)unread(s));
  lua_pushinteger(L, (lua_Integer)s->received);
  lua_pushboolean(L, !holt_list_is_empty(&s->readers));
  lua_pushboolean(L, s->end != 0);
  lua_pushboolean(L, s->is_choked && s->stream != NULL);
  return 5;
}

/* --- Writing -------------------------------------------------------------------------------------- */

static int go_flush(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct holt__lua_stream *s = owner;
  if (s->is_choked && s->stream == NULL) return holt__stream_fail(L, s, 0);
  if (s->is_choked)
    return status != 0 ? holt_lua_fail_code(L, status) : holt__pend(L, &s->writers, deadline_ms, go_flush, s);
  lua_pushboolean(L, 1);
  return 1;
}

/* stream:flush(timeout?): waits until the system has taken what was written */
static int l_flush(lua_State *L) {
  return go_flush(L, holt__stream_check(L), 0, holt__deadline(L, 2));
}

/* stream:is_delivering() -> whether the other side's system has yet to confirm bytes that were written */
static int l_is_delivering(lua_State *L) {
  const struct holt_stream *stream = holt__stream_check(L)->stream;
  lua_pushboolean(L,
                  stream != NULL && stream->ops->is_delivering != NULL && stream->ops->is_delivering(stream));
  return 1;
}

static int l_shutdown(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  if (s->stream == NULL) return holt__stream_fail(L, s, 0);
  int rc = s->is_shut ? 0 : holt_stream_shutdown(s->stream);
  if (rc != 0) return holt_lua_fail_code(L, rc);
  s->is_shut = true;
  lua_pushboolean(L, 1);
  return 1;
}

/* stream:tune(keepalive): see holt_stream_tune; before start_tls */
static int l_tune(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  lua_Integer seconds = luaL_checkinteger(L, 2);
  luaL_argcheck(L, seconds >= 0 && seconds <= INT16_MAX, 2, "keepalive must be 0 to 32767 seconds");
  if (s->stream != NULL) holt_stream_tune(s->stream, (int)seconds);
  return 0;
}

/* stream:peer_pid() -> the process at the other end of a Unix socket | nil */
static int l_peer_pid(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  int64_t pid = s->stream != NULL ? holt_stream_peer_process(s->stream).pid : -1;
  if (pid < 0) return 0;
  lua_pushinteger(L, pid);
  return 1;
}

/* stream:shun(): see holt_stream_shun */
static int l_shun(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  if (s->stream != NULL) (void)holt_stream_shun(s->stream);
  return 0;
}

/* stream:near() -> its own IP address and port; "" and 0 when it has none */
static int l_near(lua_State *L) {
  const struct holt_stream *stream = holt__stream_check(L)->stream;
  char host[64] = "";
  if (stream != NULL && stream->ops->near_host != NULL) stream->ops->near_host(stream, host);
  lua_pushstring(L, host);
  lua_pushinteger(L, stream != NULL && stream->ops->near_port != NULL ? stream->ops->near_port(stream) : 0);
  return 2;
}

void holt__binding_stream_socket(lua_State *L) {
  static const luaL_Reg methods[] = {{"read_between", l_read_between},
                                     {"read_until", l_read_until},
                                     {"hurry", l_hurry},
                                     {"state", l_state},
                                     {"flush", l_flush},
                                     {"is_delivering", l_is_delivering},
                                     {"shutdown", l_shutdown},
                                     {"near", l_near},
                                     {"peer_pid", l_peer_pid},
                                     {"shun", l_shun},
                                     {"tune", l_tune},
                                     {NULL, NULL}};
  holt__stream_add_methods(L, methods);
}
