/* udp.c - UDP sockets for Lua, each with a bounded queue of what it has received.
 *
 * - A datagram waits in the queue; a receive takes the oldest, or parks until one comes.
 * - The queue is full: the new datagram is dropped and counted; a warning says so once a minute at most.
 * - The system's buffer was full: the same, noticed while that buffer is read.
 * - The peer of a connected socket refuses a datagram: the next receive says so, unless a send comes first.
 * - The socket keeps the loop alive only while a task waits for it. */
#include "env/udp.h"
#include "base/log_limit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "scripting/binding/outside/outside.h"

#define SOCKET "holt.udp"

enum {
  CHECK_BYTES = 32768, /* The system is asked for its drops after so many bytes, well within one buffer. */
  DATAGRAM_COST = 512  /* The bytes that a datagram takes there at least, beside its data. */
};

struct datagram {
  struct holt_list node;
  size_t len;
  char bytes[]; /* the data, then `from` and `near` (or ""), each with its zero */
};

struct udp_socket {
  struct holt_env *env;
  struct holt_udp *udp; /* NULL once closed */
  struct holt_list queue, waiters;
  uint64_t count, bytes, count_max, bytes_max;
  uint64_t received, dropped;
  uint64_t unchecked_bytes, system_drops; /* Since the system was last asked, and its answer. */
  struct holt_log_limit queue_warning, system_warning;
  int refusal;
  char address[128];
};

static void check_system(struct udp_socket *s, size_t len) {
  s->unchecked_bytes += len + DATAGRAM_COST;
  if (s->unchecked_bytes < CHECK_BYTES) return;
  s->unchecked_bytes = 0;
  uint64_t now_ms = holt_env_now_ms(s->env);
  if (holt_log_limit_wait_ms(&s->system_warning, now_ms) > 0) return;
  uint64_t drops = holt_udp_dropped(s->udp);
  if (drops == s->system_drops) return;
  s->system_drops = drops;
  holt_log_limit_note(&s->system_warning, now_ms);
  holt_log(HOLT_LOG_WARN,
           "UDP %s drops datagrams (%llu so far), as the system's receive buffer was full; send them more "
           "slowly, or raise net.core.rmem_max",
           s->address, (unsigned long long)drops);
}

static void drop(struct udp_socket *s) {
  uint64_t now_ms = holt_env_now_ms(s->env);
  s->dropped++;
  if (s->count_max == 0 || !holt_log_limit_admits(&s->queue_warning, now_ms)) return;
  holt_log(HOLT_LOG_WARN,
           "UDP %s drops datagrams (%llu so far), as its queue is full; read them faster, or raise max_queue "
           "and max_queue_bytes",
           s->address, (unsigned long long)s->dropped);
}

static void on_datagram(void *arg, int status, struct holt_buf data, const char *from, const char *near) {
  struct udp_socket *s = arg;
  check_system(s, data.len);
  if (status != 0) {
    s->refusal = status;
  } else if (s->count >= s->count_max || s->bytes + data.len > s->bytes_max) {
    drop(s);
    return;
  } else {
    if (near == NULL) near = "";
    size_t from_size = strlen(from) + 1, near_size = strlen(near) + 1;
    struct datagram *d = holt_alloc(sizeof *d + data.len + from_size + near_size);
    d->len = data.len;
    if (data.len > 0) memcpy(d->bytes, data.data, data.len);
    memcpy(d->bytes + data.len, from, from_size);
    memcpy(d->bytes + data.len + from_size, near, near_size);
    holt_list_push(&s->queue, &d->node);
    s->count++;
    s->bytes += data.len;
    s->received++;
  }
  holt__pending_wake(&s->waiters);
}

static int go_receive(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct udp_socket *s = owner;
  if (s->udp == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (s->count > 0) {
    struct datagram *d = HOLT_CONTAINER(s->queue.next, struct datagram, node);
    lua_pushlstring(L, d->bytes, d->len);
    const char *from = d->bytes + d->len, *near = from + strlen(from) + 1;
    lua_pushstring(L, from);
    lua_pushstring(L, near[0] == '\0' ? NULL : near);
    holt_list_remove(&d->node);
    s->count--;
    s->bytes -= d->len;
    free(d);
    return 3;
  }
  if (s->refusal != 0) status = s->refusal;
  s->refusal = 0;
  if (status != 0) return holt_lua_fail_code(L, status);
  holt_wait_check(L);
  holt_udp_keep_alive(s->udp, true);
  return holt__pend(L, &s->waiters, deadline_ms, go_receive, s);
}

/* socket:receive(timeout?) -> data, from, near? | nil, err. Hold the socket in a <close> variable meanwhile.
 */
static int l_receive(lua_State *L) {
  holt_wait_check_take(L);
  return go_receive(L, luaL_checkudata(L, 1, SOCKET), 0, holt__deadline(L, 2));
}

/* __close: a receive has ended, perhaps because its task was canceled. */
static int l_rest(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  if (s->udp != NULL && holt_list_is_empty(&s->waiters)) holt_udp_keep_alive(s->udp, false);
  return 0;
}

/* socket:send(data, to?, near?) -> true | nil, err */
static int l_send(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  size_t len;
  const char *data = luaL_checklstring(L, 2, &len), *to = luaL_optstring(L, 3, NULL);
  const char *near = luaL_optstring(L, 4, NULL);
  struct holt_err err = {0};
  if (s->udp == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (len > HOLT_UDP_BYTES_MAX) {
    holt_err_set(&err, HOLT_ETOOLARGE, "a datagram has %d bytes at most, but this datagram has %zu",
                 HOLT_UDP_BYTES_MAX, len);
    return holt_lua_fail(L, &err);
  }
  s->refusal = 0;
  int rc = holt_udp_send(s->udp, to, near, holt_buf(data, len), &err);
  if (rc == HOLT_EREFUSED) /* that is about an earlier datagram, and this one has not left */
    rc = holt_udp_send(s->udp, to, near, holt_buf(data, len), &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* socket:limit(count, bytes): of the queue. With a count of 0 it takes nothing new, and does not warn. */
static int l_limit(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  s->count_max = (uint64_t)luaL_checkinteger(L, 2);
  s->bytes_max = (uint64_t)luaL_checkinteger(L, 3);
  return 0;
}

/* socket:collect(): the datagrams in the system's buffer enter the queue, or count as dropped. */
static int l_collect(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  if (s->udp != NULL) holt_udp_receive_now(s->udp);
  return 0;
}

/* socket:counts() -> queued, received, dropped */
static int l_counts(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  uint64_t dropped = s->dropped + (s->udp == NULL ? 0 : holt_udp_dropped(s->udp));
  lua_pushinteger(L, (lua_Integer)s->count);
  lua_pushinteger(L, (lua_Integer)s->received);
  lua_pushinteger(L, (lua_Integer)dropped);
  return 3;
}

/* What is still queued counts as dropped. */
static int l_close(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  if (s->udp == NULL) return 0;
  s->dropped += s->count + holt_udp_dropped(s->udp);
  s->count = s->bytes = 0;
  holt_udp_close(s->udp);
  s->udp = NULL;
  HOLT_LIST_EACH(&s->queue, node, next) free(HOLT_CONTAINER(node, struct datagram, node));
  holt_list_init(&s->queue);
  holt__pending_wake(&s->waiters);
  return 0;
}

static int l_gc(lua_State *L) {
  struct udp_socket *s = luaL_checkudata(L, 1, SOCKET);
  while (holt_list_shift(&s->waiters) != NULL) continue; /* the state ends; they are canceled later */
  return l_close(L);
}

/* udp(address, is_connected) -> socket, its address | nil, err */
static int l_udp(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"receive", l_receive}, {"send", l_send},       {"limit", l_limit}, {"counts", l_counts},
      {"close", l_close},     {"collect", l_collect}, {NULL, NULL}};
  struct holt_udp_options options = {
      .address = luaL_checkstring(L, 1), .is_connected = lua_toboolean(L, 2), .cb = on_datagram};
  if (luaL_getmetatable(L, SOCKET) == LUA_TNIL) {
    holt__make_type(L, SOCKET, methods, l_gc);
    luaL_getmetatable(L, SOCKET);
    holt__set_function(L, "__close", l_rest);
  }
  struct udp_socket *s = options.arg = lua_newuserdatauv(L, sizeof *s, 0);
  *s = (struct udp_socket){.env = holt_script_env(holt_script_of(L))};
  holt_list_init(&s->queue);
  holt_list_init(&s->waiters);
  luaL_setmetatable(L, SOCKET);
  struct holt_err err = {0};
  if (holt_env_udp(s->env, &options, &s->udp, s->address, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushstring(L, s->address);
  return 2;
}

void holt__binding_udp(lua_State *L) {
  holt__set_function(L, "udp", l_udp);
}
