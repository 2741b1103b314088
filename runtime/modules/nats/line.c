/* line.c - the Lua module holt.nats.line: a client's buffer of messages, and its present session.
 *
 * Messages wait in the buffer, which outlasts sessions, and go to a session in pieces. What a session was
 * given may have reached the server, and is never given again. Lua bounds the buffer. */
#include <lauxlib.h>
#include <lua.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/err.h"
#include "nats/session.h"

#define LINE "holt.nats.line"

enum { PIECE_BYTES = 128 * 1024, SUBJECT_BYTES = 1024, BODY_BYTES = 64 * 1024 * 1024 };

struct line {
  int news; /* -1 once it is collected */
  struct holt_nats_session *session;
  struct holt_writer buffer;  /* PUBLISH records, from buffer_at on */
  struct holt_writer piece;   /* for the session; changes of subscriptions gather here */
  struct holt_writer arrived; /* from the session, from arrived_at on */
  size_t buffer_at, arrived_at;
};

/* The methods have the metatable as their upvalue, which spares each message a search of the registry. */
static struct line *check_line(lua_State *L) {
  struct line *line = lua_touserdata(L, 1);
  luaL_argexpected(L, line != NULL && lua_getmetatable(L, 1) && lua_rawequal(L, -1, lua_upvalueindex(1)), 1,
                   LINE);
  lua_pop(L, 1);
  luaL_argcheck(L, line->news >= 0, 1, "the NATS connection has been garbage-collected");
  return line;
}

static struct holt_buf check_text(lua_State *L, int index) {
  size_t len;
  const char *text = luaL_checklstring(L, index, &len);
  return holt_buf(text, len);
}

static struct holt_buf optional_text(lua_State *L, int index) {
  return lua_isnoneornil(L, index) ? holt_buf("", 0) : check_text(L, index);
}

/* Words between dots, without spaces, control characters and wildcards. */
static bool is_subject(struct holt_buf text) {
  size_t word = 0;
  for (size_t i = 0; i <= text.len; i++) {
    if (i < text.len && text.data[i] != '.') {
      if (text.data[i] <= ' ' || text.data[i] == 127) return false;
      word++;
    } else if (word == 0 || (word == 1 && (text.data[i - 1] == '*' || text.data[i - 1] == '>'))) {
      return false;
    } else {
      word = 0;
    }
  }
  return text.len <= SUBJECT_BYTES;
}

/* line:put(subject, body, reply?, name, value, ...) -> bytes in the buffer; nothing if the subject is none */
static int l_put(lua_State *L) {
  struct line *line = check_line(L);
  struct holt_buf subject = check_text(L, 2), body = check_text(L, 3), reply = optional_text(L, 4);
  int top = lua_gettop(L);
  luaL_argcheck(L, body.len <= BODY_BYTES, 3, "too large");
  for (int i = 5; i <= top; i += 2) (void)check_text(L, i), (void)check_text(L, i + 1);
  if (!is_subject(subject) || (reply.len > 0 && !is_subject(reply))) return 0;
  size_t place = holt__nats_begin(&line->buffer, HOLT__NATS_PUBLISH);
  holt__nats_write_text(&line->buffer, subject);
  holt__nats_write_text(&line->buffer, reply);
  holt__nats_write_text(&line->buffer, body);
  for (int i = 5; i <= top; i++) holt__nats_write_text(&line->buffer, check_text(L, i));
  holt__nats_end(&line->buffer, place);
  lua_pushinteger(L, (lua_Integer)(line->buffer.len - line->buffer_at));
  return 1;
}

/* line:change("subscribe" | "drain" | "unsubscribe", number, subject?, queue?): for this session only */
static int l_change(lua_State *L) {
  static const char *const names[] = {"subscribe", "drain", "unsubscribe", NULL};
  struct line *line = check_line(L);
  enum holt__nats_record type = HOLT__NATS_SUBSCRIBE + luaL_checkoption(L, 2, NULL, names);
  uint32_t number = (uint32_t)luaL_checkinteger(L, 3);
  struct holt_buf subject = optional_text(L, 4), queue = optional_text(L, 5);
  size_t place = holt__nats_begin(&line->piece, type);
  holt_write_u32(&line->piece, number);
  holt__nats_write_text(&line->piece, subject);
  holt__nats_write_text(&line->piece, queue);
  holt__nats_end(&line->piece, place);
  return 0;
}

/* Move messages from the buffer to the piece. Returns how many. */
static lua_Integer fill_piece(struct line *line) {
  struct holt_writer *buffer = &line->buffer;
  size_t from = line->buffer_at, to = from;
  lua_Integer count = 0;
  for (; to < buffer->len && to - from < PIECE_BYTES; count++) to += 4 + holt_get_u32(buffer->data + to);
  if (count == 0) return 0;
  holt_write_bytes(&line->piece, buffer->data + from, to - from);
  line->buffer_at = to;
  if (to >= buffer->len - to) {
    buffer->len -= to;
    line->buffer_at = 0;
    memmove(buffer->data, buffer->data + to, buffer->len);
  }
  return count;
}

/* line:give(has_ping, keeps_messages) -> messages given, bytes left; nothing while the session has no room */
static int l_give(lua_State *L) {
  struct line *line = check_line(L);
  if (line->session == NULL || !holt_nats_session_has_room(line->session)) return 0;
  lua_Integer count = lua_toboolean(L, 3) ? 0 : fill_piece(line);
  if (lua_toboolean(L, 2)) holt__nats_end(&line->piece, holt__nats_begin(&line->piece, HOLT__NATS_PING));
  if (line->piece.len > 0) holt_nats_session_give(line->session, &line->piece);
  lua_pushinteger(L, count);
  lua_pushinteger(L, (lua_Integer)(line->buffer.len - line->buffer_at));
  return 2;
}

/* line:take(): fetch what has arrived, for `next` */
static int l_take(lua_State *L) {
  struct line *line = check_line(L);
  eventfd_t count;
  (void)eventfd_read(line->news, &count);
  if (line->session == NULL) return 0;
  line->arrived_at = 0;
  holt_nats_session_take(line->session, &line->arrived);
  return 0;
}

static void push_text(lua_State *L, const uint8_t **at) {
  size_t len;
  const char *text = holt__nats_read_text(at, &len);
  lua_pushlstring(L, text, len);
}

/* Stack: headers, name, value. A name that comes again has a list of values. */
static void add_header(lua_State *L) {
  lua_pushvalue(L, -2);
  int type = lua_rawget(L, -4);
  if (type == LUA_TNIL) {
    lua_pop(L, 1);
  } else {
    if (type == LUA_TSTRING) {
      lua_newtable(L);
      lua_insert(L, -2);
      lua_rawseti(L, -2, 1);
    }
    lua_insert(L, -2);
    lua_rawseti(L, -2, (lua_Integer)lua_rawlen(L, -2) + 1);
  }
  lua_rawset(L, -3);
}

static int push_message(lua_State *L, const uint8_t *at, const uint8_t *end) {
  lua_pushinteger(L, holt__nats_read_number(&at));
  push_text(L, &at);
  if (holt_get_u32(at) > 0) {
    push_text(L, &at);
  } else {
    (void)holt__nats_read_text(&at, NULL);
    lua_pushnil(L);
  }
  push_text(L, &at);
  if (at == end) return 4;
  lua_newtable(L);
  while (at < end) {
    push_text(L, &at);
    push_text(L, &at);
    add_header(L);
  }
  return 5;
}

/* line:next() -> number, subject, reply?, body, headers? | "up", bytes | "pong" | "refused", code,
 *              text, ordinal | "down", code, text | nothing */
static int l_next(lua_State *L) {
  struct line *line = check_line(L);
  if (line->arrived_at >= line->arrived.len) return 0;
  const uint8_t *at = line->arrived.data + line->arrived_at;
  size_t len = holt__nats_read_number(&at);
  const uint8_t *end = at + len;
  enum holt__nats_record type = *at++;
  line->arrived_at += 4 + len;
  switch (type) {
  case HOLT__NATS_MESSAGE:
    return push_message(L, at, end);
  case HOLT__NATS_PONG:
    lua_pushliteral(L, "pong");
    return 1;
  case HOLT__NATS_UP:
    lua_pushliteral(L, "up");
    lua_pushinteger(L, holt__nats_read_number(&at));
    return 2;
  default:
    lua_pushstring(L, type == HOLT__NATS_DOWN ? "down" : "refused");
    push_text(L, &at);
    push_text(L, &at);
    lua_pushinteger(L, holt__nats_read_number(&at));
    return 4;
  }
}

static void end_session(struct line *line) {
  if (line->session != NULL) holt_nats_session_close(line->session);
  line->session = NULL;
  line->piece.len = line->arrived.len = 0;
}

/* line:cut(): end the session; the buffer stays */
static int l_cut(lua_State *L) {
  end_session(check_line(L));
  return 0;
}

/* line:open(settings) -> true | nil, code, text */
static int l_open(lua_State *L) {
  static const char *const names[HOLT_NATS_TEXTS] = {"url",       "address",  "port",       "inbox", "name",
                                                     "user",      "password", "token",      "jwt",   "seed",
                                                     "authority", "keys",     "server_name"};
  struct holt_nats_settings settings;
  luaL_checktype(L, 2, LUA_TTABLE);
  luaL_checkstack(L, HOLT_NATS_TEXTS + 7, NULL);
  for (int i = 0; i < HOLT_NATS_TEXTS; i++) {
    settings.texts[i] = lua_getfield(L, 2, names[i]) == LUA_TSTRING ? lua_tostring(L, -1) : NULL;
    luaL_argcheck(L, settings.texts[i] != NULL || i > HOLT_NATS_INBOX, 2,
                  "url, address, port and inbox are required");
  }
  lua_getfield(L, 2, "is_tls");
  lua_getfield(L, 2, "timeout_ms");
  lua_getfield(L, 2, "is_unverified");
  lua_getfield(L, 2, "has_echo");
  settings.is_tls = lua_toboolean(L, -4);
  settings.timeout_ms = lua_tointeger(L, -3);
  settings.is_unverified = lua_toboolean(L, -2);
  settings.has_echo = lua_toboolean(L, -1);
  struct line *line = check_line(L);
  end_session(line);
  int rc = holt_nats_session_open(&settings, line->news, &line->session);
  lua_pushboolean(L, rc == 0);
  if (rc == 0) return 1;
  lua_pushstring(L, holt_err_word(rc));
  lua_pushstring(L, rc == HOLT_ELIMIT ? "earlier attempts still wait for a login" : holt_err_text(rc));
  return 3;
}

static int l_gc(lua_State *L) {
  struct line *line = luaL_checkudata(L, 1, LINE);
  end_session(line);
  holt_writer_free(&line->buffer);
  holt_writer_free(&line->piece);
  holt_writer_free(&line->arrived);
  if (line->news >= 0) close(line->news);
  line->news = -1;
  return 0;
}

/* () -> line, the descriptor to watch */
static int l_line(lua_State *L) {
  struct line *line = lua_newuserdatauv(L, sizeof *line, 0);
  *line = (struct line){.news = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  luaL_setmetatable(L, LINE);
  if (line->news < 0) return luaL_error(L, "holt.nats: too many open files");
  lua_pushinteger(L, line->news);
  return 2;
}

__attribute__((visibility("default"))) int luaopen_holt_nats_line(lua_State *L);
int luaopen_holt_nats_line(lua_State *L) {
  static const luaL_Reg methods[] = {{"open", l_open},     {"cut", l_cut},   {"put", l_put},
                                     {"change", l_change}, {"give", l_give}, {"take", l_take},
                                     {"next", l_next},     {"__gc", l_gc},   {NULL, NULL}};
  luaL_newmetatable(L, LINE);
  lua_pushvalue(L, -1);
  luaL_setfuncs(L, methods, 1);
  lua_setfield(L, -1, "__index");
  lua_pushcfunction(L, l_line);
  return 1;
}
