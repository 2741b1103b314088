/* transfers.c - the Lua module holt.http.curl: libcurl's multi interface, for a loop that Lua drives.
 *
 * - libcurl's sockets are gathered in one epoll descriptor, which the loop watches. When it is readable, or
 *   libcurl's time has come, Lua calls multi:step, and learns which transfers have news.
 * - libcurl calls back into C buffers only. Lua takes from them, and gives pieces of a streamed body.
 * - BUFFER_BYTES of a response wait: the transfer is paused until Lua takes them.
 * - a kept connection ends without a response: libcurl sends the request again, which on_request allows only
 *   for idempotent methods.
 * - the server had closed a kept connection, so no byte left, and libcurl gives up: the transfer begins anew.
 * - a transfer is closed midway: its connection is cut; a name that is being looked up is not waited for. */
#include <curl/curl.h>
#include <fcntl.h>
#include <lauxlib.h>
#include <limits.h>
#include <lua.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"

#define MULTI    "holt.http.multi"
#define TRANSFER "holt.http.transfer"

enum { BUFFER_BYTES = 256 * 1024, HEAD_BYTES = 256 * 1024, EVENTS_MAX = 64, CONNECTIONS_KEPT = 64 };

/* Transfers of HTTP/2 share a connection in the first pool. In the second each has one to itself: libcurl
 * goes on reading for a paused transfer while another uses its connection, and fails it after 64 MiB. */
enum pool { MULTIPLEXED, EXCLUSIVE, POOLS };

struct multi {
  CURLM *pools[POOLS]; /* NULL once collected */
  int epoll;
  int hangups;           /* an epoll descriptor that lists the connections which their servers have closed */
  struct holt_list news; /* struct transfer */
};

/* Its user value keeps the multi, which is older, so Lua finalises that one later. */
struct transfer {
  struct multi *multi;
  CURLM *pool;
  struct holt_list node; /* in multi->news, or alone */
  lua_Integer number;
  CURL *handle; /* NULL once closed */
  struct curl_slist *headers, *routes;
  struct holt_writer head, in, out; /* head: of the latest response */
  size_t out_at;
  int paused;          /* CURLPAUSE_* */
  bool is_out_whole;   /* no piece follows `out` */
  bool has_final_head; /* of a response that no other can follow */
  bool has_acted;      /* a request that is not idempotent has gone out */
  bool is_unanswered;  /* and no byte of its response has come */
  bool is_cut;         /* on_request has shut its connection before a byte left */
  bool is_committed;   /* it cannot begin anew: it has done so once, or has asked for its streamed body */
  int result;          /* a CURLcode; -1 while it runs */
  char why[CURL_ERROR_SIZE];
};

/* --- What libcurl calls ----------------------------------------------------------------------------------
 */

static void has_news(struct transfer *t) {
  if (holt_list_is_empty(&t->node)) holt_list_push(&t->multi->news, &t->node);
}

static int on_socket(CURL *handle, curl_socket_t fd, int what, void *arg, void *socket_arg) {
  const struct multi *m = arg;
  (void)handle, (void)socket_arg;
  struct epoll_event event = {.data.fd = fd};
  if (what == CURL_POLL_REMOVE) {
    (void)epoll_ctl(m->epoll, EPOLL_CTL_DEL, fd, &event); /* it may be closed already */
    return 0;
  }
  event.events = (what & CURL_POLL_IN ? EPOLLIN : 0) | (what & CURL_POLL_OUT ? EPOLLOUT : 0);
  return epoll_ctl(m->epoll, EPOLL_CTL_MOD, fd, &event) == 0 ? 0
                                                             : epoll_ctl(m->epoll, EPOLL_CTL_ADD, fd, &event);
}

static int on_new_socket(void *arg, curl_socket_t fd, curlsocktype purpose) {
  const struct multi *m = arg;
  struct epoll_event event = {.events = EPOLLRDHUP, .data.fd = fd};
  (void)purpose;
  bool is_ready =
      fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 && epoll_ctl(m->hangups, EPOLL_CTL_ADD, fd, &event) == 0;
  return is_ready ? CURL_SOCKOPT_OK : CURL_SOCKOPT_ERROR;
}

static bool has_address(int fd, bool is_local, const char *ip, int port) {
  struct sockaddr_storage storage;
  struct sockaddr *address = (struct sockaddr *)&storage;
  socklen_t len = sizeof storage;
  char host[NI_MAXHOST], service[NI_MAXSERV];
  return (is_local ? getsockname(fd, address, &len) : getpeername(fd, address, &len)) == 0 &&
         getnameinfo(address, len, host, sizeof host, service, sizeof service,
                     NI_NUMERICHOST | NI_NUMERICSERV) == 0 &&
         strcmp(host, ip) == 0 && strtol(service, NULL, 10) == port;
}

/* The socket of this connection, if its server has closed it; else -1. libcurl 7.88 takes the close_notify of
 * TLS on a kept connection for a sign of life. */
static int find_hangup(const struct multi *m, const char *ip, int port, const char *local_ip,
                       int local_port) {
  struct epoll_event events[POOLS * CONNECTIONS_KEPT];
  int count = epoll_wait(m->hangups, events, POOLS * CONNECTIONS_KEPT, 0);
  for (int i = 0; i < count; i++) {
    int fd = events[i].data.fd;
    if (has_address(fd, true, local_ip, local_port) && has_address(fd, false, ip, port)) return fd;
  }
  return -1;
}

static bool is_idempotent(const char *method) {
  static const char *const methods[] = {"GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"}; /* RFC 9110 */
  for (size_t i = 0; i < sizeof methods / sizeof *methods; i++)
    if (strcmp(method, methods[i]) == 0) return true;
  return false;
}

/* Runs before each request that a transfer sends: the first, one after a redirect, and a repetition. */
// NOLINTNEXTLINE(readability-non-const-parameter): libcurl sets the type
static int on_request(void *arg, char *ip, char *local_ip, int port, int local_port) {
  struct transfer *t = arg;
  const char *method = NULL;
  if (t->is_unanswered) return CURL_PREREQFUNC_ABORT;
  if (curl_easy_getinfo(t->handle, CURLINFO_EFFECTIVE_METHOD, &method) == CURLE_OK && is_idempotent(method))
    return CURL_PREREQFUNC_OK;
  int closed = find_hangup(t->multi, ip, port, local_ip, local_port);
  t->is_cut = closed >= 0 && shutdown(closed, SHUT_WR) == 0;
  if (t->is_cut) return CURL_PREREQFUNC_OK; /* no byte can leave, so libcurl may try again */
  t->has_acted = t->is_unanswered = true;
  return CURL_PREREQFUNC_OK;
}

static size_t on_header(char *line, size_t one, size_t len, void *arg) {
  struct transfer *t = arg;
  long status = 0;
  (void)one;
  t->is_unanswered = false;
  if (t->has_final_head) return len; /* a trailer */
  if (len > 5 && memcmp(line, "HTTP/", 5) == 0) t->head.len = 0;
  if (t->head.len + len > HEAD_BYTES) return 0;
  holt_write_bytes(&t->head, line, len);
  if (len > 2 || curl_easy_getinfo(t->handle, CURLINFO_RESPONSE_CODE, &status) != CURLE_OK) return len;
  t->has_final_head =
      status / 100 == 2 || (status >= 400 && status != 417); /* of others the body or the end tells it */
  has_news(t);
  return len;
}

static size_t on_data(char *data, size_t one, size_t len, void *arg) {
  struct transfer *t = arg;
  (void)one;
  t->has_final_head = true;
  has_news(t);
  if (t->in.len >= BUFFER_BYTES) {
    t->paused |= CURLPAUSE_RECV;
    return CURL_WRITEFUNC_PAUSE;
  }
  holt_write_bytes(&t->in, data, len);
  return len;
}

static size_t on_wanted(char *into, size_t one, size_t len, void *arg) {
  struct transfer *t = arg;
  size_t left = t->out.len - t->out_at;
  (void)one;
  t->is_committed = true;
  if (left == 0 && t->is_out_whole) return 0;
  if (left == 0) {
    t->paused |= CURLPAUSE_SEND;
    has_news(t);
    return CURL_READFUNC_PAUSE;
  }
  if (len > left) len = left;
  memcpy(into, t->out.data + t->out_at, len);
  t->out_at += len;
  return len;
}

/* --- One transfer ----------------------------------------------------------------------------------------
 */

static int code_of(int result) {
  switch (result) {
  case CURLE_UNSUPPORTED_PROTOCOL:
  case CURLE_URL_MALFORMAT:
    return HOLT_EADDRESS;
  case CURLE_COULDNT_RESOLVE_PROXY:
  case CURLE_COULDNT_RESOLVE_HOST:
    return HOLT_EHOST;
  case CURLE_COULDNT_CONNECT:
    return HOLT_EREFUSED;
  case CURLE_OPERATION_TIMEDOUT:
    return HOLT_ETIMEOUT;
  case CURLE_PEER_FAILED_VERIFICATION:
    return HOLT_EAUTHORITY;
  case CURLE_SSL_CACERT_BADFILE:
  case CURLE_SSL_CERTPROBLEM:
    return HOLT_EINVAL;
  case CURLE_TOO_MANY_REDIRECTS:
    return HOLT_ELIMIT;
  case CURLE_WRITE_ERROR:
    return HOLT_ETOOLARGE;
  case CURLE_ABORTED_BY_CALLBACK:
  case CURLE_GOT_NOTHING:
  case CURLE_PARTIAL_FILE:
  case CURLE_SEND_ERROR:
  case CURLE_RECV_ERROR:
    return HOLT_ERESET;
  default:
    return HOLT_EPROTOCOL;
  }
}

static struct transfer *check_transfer(lua_State *L) {
  struct transfer *t = luaL_checkudata(L, 1, TRANSFER);
  luaL_argcheck(L, t->handle != NULL, 1, "the HTTP transfer is closed");
  return t;
}

static void resume(struct transfer *t, int direction) {
  if (!(t->paused & direction) || t->result > 0) return;
  t->paused &= ~direction;
  CURLcode code = curl_easy_pause(t->handle, t->paused); /* may call back at once */
  if (code != CURLE_OK && t->result < 0) t->result = (int)code;
}

/* transfer:state() -> "running" | "wanting" (a piece of the body) | "done" | "failed", code, message,
 * whether a request that is not idempotent has gone out */
static int l_state(lua_State *L) {
  const struct transfer *t = check_transfer(L);
  if (t->result <= 0) {
    lua_pushstring(L, t->result == 0 ? "done" : t->paused & CURLPAUSE_SEND ? "wanting" : "running");
    return 1;
  }
  lua_pushliteral(L, "failed");
  lua_pushstring(L, holt_err_word(code_of(t->result)));
  if (t->result == CURLE_ABORTED_BY_CALLBACK)
    lua_pushliteral(L, "the connection ended without a response");
  else
    lua_pushstring(L, t->why[0] != '\0' ? t->why : curl_easy_strerror((CURLcode)t->result));
  lua_pushboolean(L, t->has_acted);
  return 4;
}

/* transfer:head() -> status line and headers of the last response, its URL, where it redirects to | nothing
 * yet */
static int l_head(lua_State *L) {
  const struct transfer *t = check_transfer(L);
  char *url = NULL;
  if (!t->has_final_head && t->result != 0) return 0;
  lua_pushlstring(L, (const char *)t->head.data, t->head.len);
  lua_pushstring(L, curl_easy_getinfo(t->handle, CURLINFO_EFFECTIVE_URL, &url) == CURLE_OK ? url : NULL);
  lua_pushstring(L, curl_easy_getinfo(t->handle, CURLINFO_REDIRECT_URL, &url) == CURLE_OK ? url : NULL);
  return 3;
}

/* transfer:take() -> what has come of the body | nothing */
static int l_take(lua_State *L) {
  struct transfer *t = check_transfer(L);
  if (t->in.len == 0) return 0;
  lua_pushlstring(L, (const char *)t->in.data, t->in.len);
  t->in.len = 0;
  resume(t, CURLPAUSE_RECV);
  return 1;
}

/* transfer:give(piece | nil at the end), while it is "wanting" */
static int l_give(lua_State *L) {
  struct transfer *t = check_transfer(L);
  size_t len = 0;
  const char *piece = luaL_optlstring(L, 2, NULL, &len);
  t->is_out_whole = piece == NULL;
  t->out.len = t->out_at = 0;
  if (piece != NULL) holt_write_bytes(&t->out, piece, len);
  resume(t, CURLPAUSE_SEND);
  return 0;
}

static int l_transfer_close(lua_State *L) {
  struct transfer *t = luaL_checkudata(L, 1, TRANSFER);
  if (t->handle == NULL) return 0;
  (void)curl_multi_remove_handle(t->pool, t->handle); /* it may never have been added */
  curl_easy_cleanup(t->handle);
  t->handle = NULL;
  curl_slist_free_all(t->headers);
  curl_slist_free_all(t->routes);
  holt_list_remove(&t->node);
  holt_writer_free(&t->head);
  holt_writer_free(&t->in);
  holt_writer_free(&t->out);
  return 0;
}

/* --- All of them -----------------------------------------------------------------------------------------
 */

static struct multi *check_multi(lua_State *L) {
  struct multi *m = luaL_checkudata(L, 1, MULTI);
  luaL_argcheck(L, m->pools[0] != NULL, 1, "the HTTP client has been garbage-collected");
  return m;
}

static bool set_callbacks(struct transfer *t) {
  CURL *h = t->handle;
  return !(
      curl_easy_setopt(h, CURLOPT_PRIVATE, t) || curl_easy_setopt(h, CURLOPT_ERRORBUFFER, t->why) ||
      curl_easy_setopt(h, CURLOPT_SOCKOPTFUNCTION, on_new_socket) ||
      curl_easy_setopt(h, CURLOPT_SOCKOPTDATA, t->multi) ||
      curl_easy_setopt(h, CURLOPT_PREREQFUNCTION, on_request) || curl_easy_setopt(h, CURLOPT_PREREQDATA, t) ||
      curl_easy_setopt(h, CURLOPT_HEADERFUNCTION, on_header) || curl_easy_setopt(h, CURLOPT_HEADERDATA, t) ||
      curl_easy_setopt(h, CURLOPT_WRITEFUNCTION, on_data) || curl_easy_setopt(h, CURLOPT_WRITEDATA, t) ||
      curl_easy_setopt(h, CURLOPT_READFUNCTION, on_wanted) || curl_easy_setopt(h, CURLOPT_READDATA, t) ||
      curl_easy_setopt(h, CURLOPT_NOSIGNAL, 1L) || curl_easy_setopt(h, CURLOPT_QUICK_EXIT, 1L));
}

/* The option whose name and value are on top of the stack. libcurl copies texts. */
static CURLcode set_option(lua_State *L, struct transfer *t) {
  const struct curl_easyoption *option = curl_easy_option_by_name(lua_tostring(L, -2));
  if (option == NULL) return CURLE_UNKNOWN_OPTION;
  if (option->id == CURLOPT_COPYPOSTFIELDS) {
    if (lua_type(L, -1) != LUA_TSTRING) return CURLE_BAD_FUNCTION_ARGUMENT;
    CURLcode code = curl_easy_setopt(t->handle, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)lua_rawlen(L, -1));
    return code != CURLE_OK ? code : curl_easy_setopt(t->handle, CURLOPT_COPYPOSTFIELDS, lua_tostring(L, -1));
  }
  if (option->id == CURLOPT_HTTPHEADER || option->id == CURLOPT_CONNECT_TO) {
    struct curl_slist **list = option->id == CURLOPT_HTTPHEADER ? &t->headers : &t->routes;
    if (!lua_istable(L, -1)) return CURLE_BAD_FUNCTION_ARGUMENT;
    for (lua_Integer i = 1; lua_rawgeti(L, -1, i) == LUA_TSTRING; i++, lua_pop(L, 1)) {
      struct curl_slist *longer = curl_slist_append(*list, lua_tostring(L, -1));
      if (longer == NULL) return CURLE_OUT_OF_MEMORY;
      *list = longer;
    }
    lua_pop(L, 1);
    return curl_easy_setopt(t->handle, option->id, *list);
  }
  if (option->type == CURLOT_STRING) return curl_easy_setopt(t->handle, option->id, lua_tostring(L, -1));
  if (option->type == CURLOT_OFF_T)
    return curl_easy_setopt(t->handle, option->id, (curl_off_t)lua_tointeger(L, -1));
  if (option->type != CURLOT_LONG) return CURLE_UNKNOWN_OPTION;
  /* A long may have 32 bits, which hold 24 days in milliseconds. */
  lua_Integer number = lua_tointeger(L, -1);
  return curl_easy_setopt(t->handle, option->id, number < LONG_MAX ? (long)number : LONG_MAX);
}

/* multi:start(number, { URL = "…", … }, is_exclusive) -> transfer. Options have libcurl's names; false is
 * NULL. */
static int l_start(lua_State *L) {
  struct multi *m = check_multi(L);
  lua_Integer number = luaL_checkinteger(L, 2);
  luaL_checktype(L, 3, LUA_TTABLE);
  CURLM *pool = m->pools[lua_toboolean(L, 4) ? EXCLUSIVE : MULTIPLEXED];
  struct transfer *t = lua_newuserdatauv(L, sizeof *t, 1);
  *t = (struct transfer){.multi = m, .pool = pool, .number = number, .result = -1};
  holt_list_init(&t->node);
  luaL_setmetatable(L, TRANSFER);
  lua_pushvalue(L, 1);
  lua_setiuservalue(L, -2, 1);
  t->handle = curl_easy_init();
  if (t->handle == NULL || !set_callbacks(t)) return luaL_error(L, "libcurl cannot create a transfer");
  for (lua_pushnil(L); lua_next(L, 3) != 0; lua_pop(L, 1)) {
    luaL_argcheck(L, lua_type(L, -2) == LUA_TSTRING, 3, "option names must be strings");
    const char *name = lua_tostring(L, -2);
    CURLcode code = set_option(L, t);
    if (code != CURLE_OK) return luaL_error(L, "libcurl refuses %s: %s", name, curl_easy_strerror(code));
  }
  CURLMcode code = curl_multi_add_handle(pool, t->handle);
  return code == CURLM_OK ? 1 : luaL_error(L, "libcurl: %s", curl_multi_strerror(code));
}

/* With HTTP/2, libcurl 7.88 does not always try again when a request could not be sent. */
static bool begin_anew(struct transfer *t) {
  if (!t->is_cut || t->is_committed || t->has_acted || t->head.len > 0) return false;
  t->is_committed = true;
  return curl_multi_remove_handle(t->pool, t->handle) == CURLM_OK &&
         curl_easy_setopt(t->handle, CURLOPT_FRESH_CONNECT, 1L) == CURLE_OK &&
         curl_multi_add_handle(t->pool, t->handle) == CURLM_OK;
}

/* A pool ignores the sockets of the other. A failure of the pool itself ends each transfer by its time-out.
 */
static void act(CURLM *pool, const struct epoll_event *events, int count) {
  int left;
  for (int i = 0; i < count; i++) (void)curl_multi_socket_action(pool, events[i].data.fd, 0, &left);
  (void)curl_multi_socket_action(pool, CURL_SOCKET_TIMEOUT, 0, &left);
  for (CURLMsg *message; (message = curl_multi_info_read(pool, &left)) != NULL;) {
    char *owner = NULL;
    if (curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &owner) != CURLE_OK) continue;
    struct transfer *t = (struct transfer *)owner;
    CURLcode result = message->data.result;
    if (t->result < 0 && result != CURLE_OK && begin_anew(t)) continue;
    if (t->result < 0) t->result = (int)result;
    has_news(t);
  }
}

/* multi:step() -> the numbers of transfers with news, seconds until the next step or nothing */
static int l_step(lua_State *L) {
  struct multi *m = check_multi(L);
  struct epoll_event events[EVENTS_MAX];
  int count = epoll_wait(m->epoll, events, EVENTS_MAX, 0);
  long wait_ms = -1;
  for (int i = 0; i < POOLS; i++) {
    long ms = -1;
    act(m->pools[i], events, count);
    if (curl_multi_timeout(m->pools[i], &ms) == CURLM_OK && ms >= 0 && (wait_ms < 0 || ms < wait_ms))
      wait_ms = ms;
  }
  lua_newtable(L);
  for (lua_Integer i = 1; !holt_list_is_empty(&m->news); i++) {
    lua_pushinteger(L, HOLT_CONTAINER(holt_list_shift(&m->news), struct transfer, node)->number);
    lua_rawseti(L, -2, i);
  }
  if (wait_ms < 0) return 1;
  lua_pushnumber(L, (lua_Number)wait_ms / 1000);
  return 2;
}

static int l_multi_gc(lua_State *L) {
  struct multi *m = luaL_checkudata(L, 1, MULTI);
  for (int i = 0; i < POOLS; i++) {
    if (m->pools[i] != NULL) (void)curl_multi_cleanup(m->pools[i]);
    m->pools[i] = NULL;
  }
  if (m->epoll >= 0) close(m->epoll);
  if (m->hangups >= 0) close(m->hangups);
  m->epoll = m->hangups = -1;
  return 0;
}

static bool open_pool(struct multi *m, enum pool which, long pipelining) {
  CURLM *pool = m->pools[which] = curl_multi_init();
  return pool != NULL && !(curl_multi_setopt(pool, CURLMOPT_SOCKETFUNCTION, on_socket) ||
                           curl_multi_setopt(pool, CURLMOPT_SOCKETDATA, m) ||
                           curl_multi_setopt(pool, CURLMOPT_PIPELINING, pipelining) ||
                           curl_multi_setopt(pool, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_KEPT));
}

/* () -> multi, the descriptor to watch */
static int l_multi(lua_State *L) {
  struct multi *m = lua_newuserdatauv(L, sizeof *m, 0);
  *m = (struct multi){.epoll = epoll_create1(EPOLL_CLOEXEC), .hangups = epoll_create1(EPOLL_CLOEXEC)};
  holt_list_init(&m->news);
  luaL_setmetatable(L, MULTI);
  if (m->epoll < 0 || m->hangups < 0 || !open_pool(m, MULTIPLEXED, CURLPIPE_MULTIPLEX) ||
      !open_pool(m, EXCLUSIVE, CURLPIPE_NOTHING))
    return luaL_error(L, "libcurl cannot start: no memory, or too many open files");
  lua_pushinteger(L, m->epoll);
  return 2;
}

__attribute__((visibility("default"))) int luaopen_holt_http_curl(lua_State *L);
int luaopen_holt_http_curl(lua_State *L) {
  static const luaL_Reg multi[] = {{"start", l_start}, {"step", l_step}, {"__gc", l_multi_gc}, {NULL, NULL}};
  static const luaL_Reg transfer[] = {
      {"state", l_state},          {"head", l_head},           {"take", l_take}, {"give", l_give},
      {"close", l_transfer_close}, {"__gc", l_transfer_close}, {NULL, NULL}};
  if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) return luaL_error(L, "libcurl cannot start");
  luaL_newmetatable(L, MULTI);
  luaL_setfuncs(L, multi, 0);
  lua_setfield(L, -1, "__index");
  luaL_newmetatable(L, TRANSFER);
  luaL_setfuncs(L, transfer, 0);
  lua_setfield(L, -1, "__index");
  lua_pushcfunction(L, l_multi);
  return 1;
}
