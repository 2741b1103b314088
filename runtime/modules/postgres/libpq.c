/* libpq.c - the calls of libpq that do not wait, as the Lua module holt.postgres.libpq.
 *
 *     local sockets, descriptor = libpq.sockets()   an epoll descriptor, for core.poller
 *     local conn = libpq.connect(keywords, values)  then conn:advance() until it is logged in
 *     conn:send(sql, values?, is_binary?)           then conn:transfer() and conn:next() until "end"
 *     conn:watch(sockets, number, "r"|"w"|"rw")     sockets:ready() names the number, once
 *
 * All values are text, and rows come one by one, so that the caller can bound a result. A userdata owns the
 * memory of libpq while Lua may raise. lua/holt/postgres/connection.lua drives all this. */
#include <errno.h>
#include <lauxlib.h>
#include <libpq-fe.h>
#include <limits.h>
#include <lua.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "postgres/cancel.h"

#define SOCKETS    "holt.postgres.sockets"
#define CONNECTION "holt.postgres.connection"
#define HELD       "holt.postgres.held"

enum {
  EVENT_COUNT_MAX = 64,
  WORD_COUNT_MAX = 65535, /* the protocol's limit for parameters */
  ROW_BYTES = 64,         /* about what Lua needs for a row, and for a field, besides the texts */
  FIELD_BYTES = 48,
};

/* --- Memory of libpq ------------------------------------------------------------------------------------ */

struct held {
  void *memory;
  PQconninfoOption *options;
  PGconn *conn;
};

static int l_release(lua_State *L) {
  struct held *held = luaL_checkudata(L, 1, HELD);
  PQfreemem(held->memory);
  PQconninfoFree(held->options);
  if (held->conn != NULL) PQfinish(held->conn);
  *held = (struct held){0};
  return 0;
}

/* Pushes an owner that frees its contents when the running function ends, in whatever way. */
static struct held *push_held(lua_State *L) {
  struct held *held = lua_newuserdatauv(L, sizeof *held, 0);
  *held = (struct held){0};
  luaL_setmetatable(L, HELD);
  lua_toclose(L, -1);
  return held;
}

static void set_text(lua_State *L, const char *name, const char *text) {
  lua_pushstring(L, text); /* nil for NULL */
  lua_setfield(L, -2, name);
}

static int push_options(lua_State *L, const PQconninfoOption *options) {
  lua_newtable(L);
  for (const PQconninfoOption *option = options; option->keyword != NULL; option++)
    set_text(L, option->keyword, option->val);
  return 1;
}

/* parse(text?) -> { keyword = value } | nil, problem. Without a text: the defaults, from the environment. */
static int l_parse(lua_State *L) {
  const char *text = luaL_optstring(L, 1, NULL);
  struct held *held = push_held(L);
  char *problem = NULL;
  held->options = text != NULL ? PQconninfoParse(text, &problem) : PQconndefaults();
  held->memory = problem;
  if (held->options == NULL) {
    lua_pushnil(L);
    lua_pushstring(L, problem != NULL ? problem : "out of memory");
    return 2;
  }
  return push_options(L, held->options);
}

/* service(name) -> the defaults with this connection service | nil, problem.
 * libpq reads a service only for a connection. The invalid option ends that one before any look-up or dial.
 */
static int l_service(lua_State *L) {
  const char *keywords[] = {"service", "channel_binding", NULL};
  const char *values[] = {luaL_checkstring(L, 1), "invalid", NULL};
  struct held *held = push_held(L);
  held->conn = PQconnectStartParams(keywords, values, 0);
  held->options = PQconninfo(held->conn);
  if (held->options == NULL) return luaL_error(L, "out of memory");
  push_options(L, held->options);
  bool was_read = lua_getfield(L, -1, "channel_binding") != LUA_TNIL;
  if (!was_read) {
    lua_pushstring(L, PQerrorMessage(held->conn));
    return 2;
  }
  lua_pop(L, 1);
  set_text(L, "channel_binding", NULL);
  return 1;
}

/* unescape(text) -> the bytes of a bytea */
static int l_unescape(lua_State *L) {
  const char *text = luaL_checkstring(L, 1);
  struct held *held = push_held(L);
  size_t size;
  held->memory = PQunescapeBytea((const unsigned char *)text, &size);
  if (held->memory == NULL) return luaL_error(L, "out of memory");
  lua_pushlstring(L, held->memory, size);
  return 1;
}

/* --- The set of sockets --------------------------------------------------------------------------------- */

static int l_sockets(lua_State *L) {
  int *epoll = lua_newuserdatauv(L, sizeof *epoll, 0);
  *epoll = epoll_create1(EPOLL_CLOEXEC);
  if (*epoll < 0) return luaL_fileresult(L, 0, NULL);
  luaL_setmetatable(L, SOCKETS);
  lua_pushinteger(L, *epoll);
  return 2;
}

static int l_sockets_close(lua_State *L) {
  int *epoll = luaL_checkudata(L, 1, SOCKETS);
  if (*epoll >= 0) close(*epoll);
  *epoll = -1;
  return 0;
}

/* sockets:ready() -> { number, ... } */
static int l_ready(lua_State *L) {
  const int *epoll = luaL_checkudata(L, 1, SOCKETS);
  struct epoll_event events[EVENT_COUNT_MAX];
  int count = epoll_wait(*epoll, events, EVENT_COUNT_MAX, 0);
  lua_createtable(L, count > 0 ? count : 0, 0);
  for (int i = 0; i < count; i++) {
    lua_pushinteger(L, (lua_Integer)events[i].data.u64);
    lua_rawseti(L, -2, i + 1);
  }
  return 1;
}

/* --- Connecting ----------------------------------------------------------------------------------------- */

/* Whose results come next, when a statement has a trailer. */
enum stage { NO_TRAILER, STATEMENT, COMMITTING, COMMITTED };

struct connection {
  PGconn *conn;
  PGresult *result; /* being pushed */
  bool is_broken;
  bool has_rows;           /* the present statement has given a row */
  bool has_repeated_names; /* two columns of the present statement have one name */
  enum stage stage;
  char trailer_tag[16]; /* of the trailer's last statement; empty after a failure */
  char warning[256];    /* the server's last one since the statement was sent */
};

static struct connection *check_connection(lua_State *L) {
  struct connection *c = luaL_checkudata(L, 1, CONNECTION);
  luaL_argcheck(L, c->conn != NULL, 1, "the PostgreSQL connection is closed");
  return c;
}

static void clear_result(struct connection *c) {
  PQclear(c->result);
  c->result = NULL;
}

static int l_close(lua_State *L) {
  struct connection *c = luaL_checkudata(L, 1, CONNECTION);
  clear_result(c);
  if (c->conn != NULL) PQfinish(c->conn);
  c->conn = NULL;
  return 0;
}

static void on_notice(void *arg, const PGresult *notice) {
  struct connection *c = arg;
  const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);
  const char *message = PQresultErrorField(notice, PG_DIAG_MESSAGE_PRIMARY);
  if (severity != NULL && message != NULL && strcmp(severity, "WARNING") == 0)
    (void)snprintf(c->warning, sizeof c->warning, "%s", message);
}

/* A list of strings as C sees it. It lives as long as the list and the two userdata that this pushes. */
struct words {
  int count;
  const char **texts; /* NULL for `false`, and behind the last */
  int *sizes;
};

static struct words push_words(lua_State *L, int index) {
  luaL_checktype(L, index, LUA_TTABLE);
  size_t count = lua_rawlen(L, index);
  luaL_argcheck(L, count <= WORD_COUNT_MAX, index, "a statement can have at most 65535 parameters");
  struct words words = {.count = (int)count};
  words.texts = (const char **)lua_newuserdatauv(L, sizeof *words.texts * (count + 1), 0);
  words.sizes = lua_newuserdatauv(L, sizeof *words.sizes * count, 0);
  for (int i = 0; i < words.count; i++) {
    size_t size = 0;
    bool is_text = lua_rawgeti(L, index, i + 1) == LUA_TSTRING;
    luaL_argcheck(L, is_text || !lua_toboolean(L, -1), index, "internal error: a parameter is not encoded");
    words.texts[i] = is_text ? lua_tolstring(L, -1, &size) : NULL;
    luaL_argcheck(L, size <= INT_MAX, index, "a value is too large");
    words.sizes[i] = (int)size;
    lua_pop(L, 1);
  }
  words.texts[count] = NULL;
  return words;
}

/* connect(keywords, values) -> conn. libpq looks a host name up, and blocks, unless it gets `hostaddr`. */
static int l_connect(lua_State *L) {
  lua_settop(L, 2);
  struct words keywords = push_words(L, 1);
  struct words values = push_words(L, 2);
  luaL_argcheck(L, keywords.count == values.count, 2, "internal error: each keyword must have one value");
  struct connection *c = lua_newuserdatauv(L, sizeof *c, 0);
  *c = (struct connection){0};
  luaL_setmetatable(L, CONNECTION);
  c->conn = PQconnectStartParams(keywords.texts, values.texts, 0);
  if (c->conn == NULL) return luaL_error(L, "out of memory");
  PQsetNoticeReceiver(c->conn, on_notice, c);
  PQsetErrorVerbosity(c->conn, PQERRORS_VERBOSE); /* only this shows the SQLSTATE of a refused login */
  return 1;
}

/* conn:advance() -> "r" | "w": call again when the socket is ready for that | "ok" | "failed" */
static int l_advance(lua_State *L) {
  struct connection *c = check_connection(L);
  PostgresPollingStatusType status = PQconnectPoll(c->conn);
  if (status == PGRES_POLLING_READING || status == PGRES_POLLING_WRITING) {
    lua_pushstring(L, status == PGRES_POLLING_READING ? "r" : "w");
  } else {
    lua_pushstring(L, status == PGRES_POLLING_OK && PQsetnonblocking(c->conn, 1) == 0 ? "ok" : "failed");
  }
  return 1;
}

/* conn:problem() -> libpq's message, whether the server asked for a password and there was none */
static int l_problem(lua_State *L) {
  struct connection *c = check_connection(L);
  lua_pushstring(L, PQerrorMessage(c->conn));
  lua_pushboolean(L, PQconnectionNeedsPassword(c->conn));
  return 2;
}

/* conn:watch(sockets, number, events) -> false if there is no socket to watch */
static int l_watch(lua_State *L) {
  static const char *const names[] = {"r", "w", "rw", NULL};
  static const uint32_t events[] = {EPOLLIN, EPOLLOUT, EPOLLIN | EPOLLOUT};
  int fd = PQsocket(check_connection(L)->conn);
  const int *epoll = luaL_checkudata(L, 2, SOCKETS);
  struct epoll_event event = {.data.u64 = (uint64_t)luaL_checkinteger(L, 3)};
  event.events = events[luaL_checkoption(L, 4, NULL, names)] | EPOLLONESHOT;
  int rc = epoll_ctl(*epoll, EPOLL_CTL_MOD, fd, &event);
  if (rc != 0 && errno == ENOENT) rc = epoll_ctl(*epoll, EPOLL_CTL_ADD, fd, &event); /* a new socket */
  lua_pushboolean(L, rc == 0);
  return 1;
}

/* conn:is_quiet() -> whether nothing has arrived, not the end of the stream either */
static int l_is_quiet(lua_State *L) {
  struct pollfd socket = {.fd = PQsocket(check_connection(L)->conn), .events = POLLIN};
  int count;
  do { /* A signal interrupts even a poll that does not wait. */
    count = poll(&socket, 1, 0);
  } while (count < 0 && errno == EINTR);
  lua_pushboolean(L, socket.fd >= 0 && count == 0);
  return 1;
}

/* conn:pid() -> the process id that the server has named at the login */
static int l_pid(lua_State *L) {
  lua_pushinteger(L, PQbackendPID(check_connection(L)->conn));
  return 1;
}

/* conn:parameter(name) -> the last value that the server has reported for a setting | nil */
static int l_parameter(lua_State *L) {
  const PGconn *conn = check_connection(L)->conn;
  lua_pushstring(L, PQparameterStatus(conn, luaL_checkstring(L, 2)));
  return 1;
}

/* --- Statements ----------------------------------------------------------------------------------------- */

/* Returns whether there is more to write. */
static int push_flush(lua_State *L, struct connection *c) {
  int rc = c->is_broken ? 0 : PQflush(c->conn);
  if (rc < 0) c->is_broken = true;
  lua_pushboolean(L, rc > 0);
  return 1;
}

static bool send_trailer(PGconn *conn, struct words names) {
  for (int i = 0; i < names.count; i++)
    if (!PQsendQueryPrepared(conn, names.texts[i], 0, NULL, NULL, NULL, 0)) return false;
  return PQpipelineSync(conn);
}

/* conn:send(sql, values?, is_binary?, name?, trailer?) -> as transfer. Without values the text may have
 * several statements. With a name the prepared statement runs in its place. The trailer names prepared
 * statements that follow in the same pipeline. One of them is COMMIT, and an error behind it is not the
 * statement's. */
static int l_send(lua_State *L) {
  struct connection *c = check_connection(L);
  const char *sql = luaL_checkstring(L, 2);
  const char *name = luaL_optstring(L, 5, NULL);
  lua_settop(L, 6);
  struct words trailer = lua_isnil(L, 6) ? (struct words){0} : push_words(L, 6);
  c->stage = trailer.count > 0 ? STATEMENT : NO_TRAILER;
  if (c->stage == STATEMENT && !PQenterPipelineMode(c->conn)) c->is_broken = true;
  int is_sent;
  if (lua_isnil(L, 3)) {
    is_sent = PQsendQuery(c->conn, sql);
  } else {
    luaL_checktype(L, 4, LUA_TTABLE);
    struct words values = push_words(L, 3);
    int *formats = lua_newuserdatauv(L, sizeof *formats * (size_t)values.count, 0);
    for (int i = 0; i < values.count; i++) {
      lua_rawgeti(L, 4, i + 1);
      formats[i] = lua_toboolean(L, -1);
      lua_pop(L, 1);
    }
    is_sent =
        name != NULL
            ? PQsendQueryPrepared(c->conn, name, values.count, values.texts, values.sizes, formats, 0)
            : PQsendQueryParams(c->conn, sql, values.count, NULL, values.texts, values.sizes, formats, 0);
  }
  if (!is_sent || !PQsetSingleRowMode(c->conn)) c->is_broken = true;
  if (c->stage == STATEMENT && !send_trailer(c->conn, trailer)) c->is_broken = true;
  c->warning[0] = '\0';
  return push_flush(L, c);
}

/* conn:describe(sql, name?, names?, texts?) -> as transfer. Prepares it, and asks for the types of its
 * parameters. With names it prepares the texts, too. */
static int l_describe(lua_State *L) {
  struct connection *c = check_connection(L);
  const char *sql = luaL_checkstring(L, 2);
  const char *name = luaL_optstring(L, 3, "");
  lua_settop(L, 5);
  struct words names = {0};
  struct words texts = {0};
  if (!lua_isnil(L, 4)) {
    names = push_words(L, 4);
    texts = push_words(L, 5);
    luaL_argcheck(L, names.count == texts.count, 5, "internal error: each name must have one value");
  }
  c->stage = NO_TRAILER;
  bool is_sent = PQenterPipelineMode(c->conn) && PQsendPrepare(c->conn, name, sql, 0, NULL);
  for (int i = 0; is_sent && i < names.count; i++)
    is_sent = PQsendPrepare(c->conn, names.texts[i], texts.texts[i], 0, NULL);
  if (!is_sent || !PQsendDescribePrepared(c->conn, name) || !PQpipelineSync(c->conn)) c->is_broken = true;
  c->warning[0] = '\0';
  return push_flush(L, c);
}

/* conn:transfer() -> whether there is more to write. Reads and writes what the socket allows. */
static int l_transfer(lua_State *L) {
  struct connection *c = check_connection(L);
  const SSL *tls;
  do { /* the socket does not show what OpenSSL has decrypted and libpq has not taken */
    if (!PQconsumeInput(c->conn)) c->is_broken = true;
    tls = PQsslStruct(c->conn, "OpenSSL");
  } while (!c->is_broken && tls != NULL && SSL_pending(tls) > 0);
  return push_flush(L, c);
}

/* The name of a column whose value the row on top of the stack lacks, because a later column of that name has
 * another value; NULL if there is none. */
static const char *find_hidden_column(lua_State *L, const PGresult *result) {
  for (int i = 0; i < PQnfields(result); i++) {
    lua_getfield(L, -1, PQfname(result, i));
    const char *kept = lua_tostring(L, -1);
    bool is_null = PQgetisnull(result, 0, i);
    bool is_kept = kept == NULL ? is_null : !is_null && strcmp(kept, PQgetvalue(result, 0, i)) == 0;
    lua_pop(L, 1);
    if (!is_kept) return PQfname(result, i);
  }
  return NULL;
}

static void push_column_types(lua_State *L, struct connection *c) {
  int count = PQnfields(c->result);
  c->has_repeated_names = false;
  lua_createtable(L, 0, count);
  for (int i = 0; i < count; i++) {
    const char *name = PQfname(c->result, i);
    if (lua_getfield(L, -1, name) != LUA_TNIL) c->has_repeated_names = true;
    lua_pop(L, 1);
    lua_pushinteger(L, PQftype(c->result, i));
    lua_setfield(L, -2, name);
  }
}

static int push_row(lua_State *L, struct connection *c) {
  int count = PQnfields(c->result);
  lua_Integer size = ROW_BYTES;
  lua_pushliteral(L, "row");
  if (c->has_rows)
    lua_pushnil(L);
  else
    push_column_types(L, c);
  c->has_rows = true;
  lua_createtable(L, 0, count);
  for (int i = 0; i < count; i++) {
    size += FIELD_BYTES + PQgetlength(c->result, 0, i);
    set_text(L, PQfname(c->result, i), PQgetisnull(c->result, 0, i) ? NULL : PQgetvalue(c->result, 0, i));
  }
  const char *hidden = c->has_repeated_names ? find_hidden_column(L, c->result) : NULL;
  lua_pushinteger(L, size);
  lua_rotate(L, -3, -1); /* The types follow the row and its size. */
  lua_pushstring(L, hidden);
  return 5;
}

static int push_types(lua_State *L, const PGresult *result) {
  lua_pushliteral(L, "types");
  lua_createtable(L, PQnparams(result), 0);
  for (int i = 0; i < PQnparams(result); i++) {
    lua_pushinteger(L, PQparamtype(result, i));
    lua_rawseti(L, -2, i + 1);
  }
  return 2;
}

static int push_error(lua_State *L, const PGresult *result) {
  static const struct {
    const char *name;
    int code;
  } fields[] = {{"severity", PG_DIAG_SEVERITY_NONLOCALIZED},
                {"sqlstate", PG_DIAG_SQLSTATE},
                {"routine", PG_DIAG_SOURCE_FUNCTION},
                {"message", PG_DIAG_MESSAGE_PRIMARY},
                {"detail", PG_DIAG_MESSAGE_DETAIL},
                {"hint", PG_DIAG_MESSAGE_HINT},
                {"table", PG_DIAG_TABLE_NAME},
                {"column", PG_DIAG_COLUMN_NAME},
                {"constraint", PG_DIAG_CONSTRAINT_NAME}};
  lua_pushliteral(L, "error");
  lua_newtable(L);
  for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
    set_text(L, fields[i].name, PQresultErrorField(result, fields[i].code));
  return 2;
}

static int push_word(lua_State *L, const char *word) {
  lua_pushstring(L, word);
  return 1;
}

static int push_end(lua_State *L, const struct connection *c) {
  PGTransactionStatusType status = PQtransactionStatus(c->conn);
  const char *encoding = PQparameterStatus(c->conn, "client_encoding");
  lua_pushliteral(L, "end");
  lua_pushboolean(L, status != PQTRANS_IDLE);
  lua_pushstring(L, c->warning[0] != '\0' ? c->warning : NULL);
  lua_pushboolean(L, encoding != NULL && strcmp(encoding, "UTF8") != 0);
  lua_pushstring(L, c->stage == COMMITTED ? c->trailer_tag : NULL);
  return 5;
}

static int push_result(lua_State *L, struct connection *c) {
  ExecStatusType status = PQresultStatus(c->result);
  if (status == PGRES_SINGLE_TUPLE) return push_row(L, c);
  bool had_rows = c->has_rows;
  c->has_rows = false;
  switch (status) {
  case PGRES_COMMAND_OK:
  case PGRES_TUPLES_OK:
  case PGRES_EMPTY_QUERY:
    if (c->stage == STATEMENT) c->stage = COMMITTING;
    if (c->stage == NO_TRAILER && PQpipelineStatus(c->conn) != PQ_PIPELINE_OFF)
      return push_types(L, c->result);
    lua_pushliteral(L, "done");
    lua_pushstring(L, PQcmdStatus(c->result));
    lua_pushboolean(L, had_rows);
    return 3;
  case PGRES_PIPELINE_ABORTED:
    return push_word(L, "more");
  case PGRES_PIPELINE_SYNC:
    return PQexitPipelineMode(c->conn) ? push_end(L, c) : push_word(L, "lost");
  case PGRES_COPY_IN:
  case PGRES_COPY_OUT:
  case PGRES_COPY_BOTH:
    lua_pushliteral(L, "copy");
    lua_pushboolean(L, status != PGRES_COPY_IN);
    return 2;
  default: /* an error without SQLSTATE is libpq's own */
    return PQresultErrorField(c->result, PG_DIAG_SQLSTATE) ? push_error(L, c->result) : push_word(L, "lost");
  }
}

/* Returns whether the result belongs to the trailer, and says nothing about the statement. */
static bool skip_trailer(struct connection *c) {
  if (c->stage < COMMITTING) return false;
  if (c->result == NULL)
    return !c->is_broken && PQstatus(c->conn) == CONNECTION_OK &&
           PQpipelineStatus(c->conn) != PQ_PIPELINE_OFF;
  ExecStatusType status = PQresultStatus(c->result);
  if (status == PGRES_PIPELINE_SYNC) return false;
  if (status == PGRES_FATAL_ERROR && c->stage == COMMITTING) return false;
  const char *tag = PQcmdStatus(c->result);
  if (strcmp(tag, "COMMIT") == 0) c->stage = COMMITTED;
  (void)snprintf(c->trailer_tag, sizeof c->trailer_tag, "%s", tag);
  return true;
}

/* conn:next() -> the next part of the answer:
 *   "row", { name = text }, bytes, { name = type } with the first row of a statement, and the name of two
 *                                       columns whose values differ in this row
 *   "done", tag, had_rows               a statement has run; an error may still undo it
 *   "types", { type, ... }              of the parameters; the last such list counts
 *   "error", fields
 *   "end", is_in_transaction, warning?, has_other_encoding, trailer_tag?   the server is ready
 *   "copy", is_to_client                COPY has begun
 *   "wait": transfer first | "more": call again | "lost": see conn:problem() */
static int l_next(lua_State *L) {
  struct connection *c = check_connection(L);
  do {
    clear_result(c);
    if (PQisBusy(c->conn)) return push_word(L, c->is_broken ? "lost" : "wait");
    c->result = PQgetResult(c->conn);
  } while (skip_trailer(c));
  if (c->result != NULL) {
    int count = push_result(L, c);
    clear_result(c);
    return count;
  }
  if (c->is_broken || PQstatus(c->conn) != CONNECTION_OK) return push_word(L, "lost");
  return PQpipelineStatus(c->conn) != PQ_PIPELINE_OFF ? push_word(L, "more") : push_end(L, c);
}

/* conn:notification() -> channel, payload | false: none has arrived | nil: the connection is lost */
static int l_notification(lua_State *L) {
  struct connection *c = check_connection(L);
  struct held *held = push_held(L);
  PGnotify *notification = PQnotifies(c->conn);
  held->memory = notification;
  if (notification == NULL) {
    if (c->is_broken) return 0;
    lua_pushboolean(L, false);
    return 1;
  }
  lua_pushstring(L, notification->relname);
  lua_pushstring(L, notification->extra);
  return 2;
}

static int l_cancel(lua_State *L) {
  lua_pushboolean(L, holt__postgres_cancel(check_connection(L)->conn));
  return 1;
}

static void make_type(lua_State *L, const char *name, const luaL_Reg *methods) {
  luaL_newmetatable(L, name);
  luaL_setfuncs(L, methods, 0);
  lua_pushvalue(L, -1);
  lua_setfield(L, -2, "__index");
  lua_pop(L, 1);
}

__attribute__((visibility("default"))) int luaopen_holt_postgres_libpq(lua_State *L);

int luaopen_holt_postgres_libpq(lua_State *L) {
  static const luaL_Reg held[] = {{"__close", l_release}, {"__gc", l_release}, {NULL, NULL}};
  static const luaL_Reg sockets[] = {{"ready", l_ready}, {"__gc", l_sockets_close}, {NULL, NULL}};
  static const luaL_Reg connection[] = {{"advance", l_advance},
                                        {"problem", l_problem},
                                        {"watch", l_watch},
                                        {"is_quiet", l_is_quiet},
                                        {"pid", l_pid},
                                        {"parameter", l_parameter},
                                        {"send", l_send},
                                        {"describe", l_describe},
                                        {"transfer", l_transfer},
                                        {"next", l_next},
                                        {"notification", l_notification},
                                        {"cancel", l_cancel},
                                        {"close", l_close},
                                        {"__gc", l_close},
                                        {NULL, NULL}};
  static const luaL_Reg functions[] = {{"parse", l_parse},       {"service", l_service},
                                       {"unescape", l_unescape}, {"sockets", l_sockets},
                                       {"connect", l_connect},   {NULL, NULL}};
  make_type(L, HELD, held);
  make_type(L, SOCKETS, sockets);
  make_type(L, CONNECTION, connection);
  luaL_newlib(L, functions);
  return 1;
}
