/* request.c - requests of HTTP/1.1 out of the bytes of a connection, by llhttp.
 *
 * llhttp has no limits, so they are here. It pauses after each head and each message, which lets this file
 * count the bytes of both. Trailers are skipped. A refusal is final. */
#include <llhttp.h>

#include "base/buf.h"
#include "base/size.h"
#include "http/http.h"

#define PARSER "holt.http.parser"

enum { FIELDS_MAX = 200 };
enum part { HEAD, BODY, DONE };

struct parser {
  llhttp_t http;
  enum part part;
  struct holt_writer head; /* the target, then names and values, each with a zero behind it */
  struct holt_writer body;
  size_t head_max, body_max;
  size_t part_bytes; /* of the present part, as they came */
  unsigned texts;    /* in `head` */
  bool is_after_cr, keeps_alive;
  int refusal; /* a status code; 0: none */
  const char *why;
};

static int refuse(struct parser *p, int status, const char *why) {
  if (p->refusal == 0) {
    p->refusal = status;
    p->why = why;
  }
  return -1;
}

static int on_text(llhttp_t *http, const char *at, size_t len) {
  struct parser *p = http->data;
  if (memchr(at, 0, len) != NULL) return refuse(p, 400, "a zero byte in a header");
  if (p->part == HEAD) holt_write_bytes(&p->head, at, len);
  return 0;
}

static int on_text_end(llhttp_t *http) {
  struct parser *p = http->data;
  if (p->part != HEAD) return 0;
  while (p->head.len > 0 && (p->head.data[p->head.len - 1] == ' ' || p->head.data[p->head.len - 1] == '\t'))
    p->head.len--;
  holt_write_u8(&p->head, 0);
  return ++p->texts > 1 + 2 * FIELDS_MAX ? refuse(p, 431, "more than 200 headers") : 0;
}

static int on_head_end(llhttp_t *http) {
  struct parser *p = http->data;
  if (http->http_major != 1) return refuse(p, 505, "this server speaks HTTP/1.0 and HTTP/1.1");
  if (http->content_length > p->body_max) return refuse(p, 413, "the body is too large");
  http->upgrade = 0; /* Lua decides that; a request that offers one, such as h2c, has its body read */
  p->keeps_alive = llhttp_should_keep_alive(http);
  p->part = BODY;
  return HPE_PAUSED;
}

static int on_body(llhttp_t *http, const char *at, size_t len) {
  struct parser *p = http->data;
  if (len > p->body_max - p->body.len) return refuse(p, 413, "the body is too large");
  holt_write_bytes(&p->body, at, len);
  return 0;
}

static int on_end(llhttp_t *http) {
  ((struct parser *)http->data)->part = DONE;
  return HPE_PAUSED;
}

static const llhttp_settings_t settings = {
    .on_url = on_text,
    .on_url_complete = on_text_end,
    .on_header_field = on_text,
    .on_header_field_complete = on_text_end,
    .on_header_value = on_text,
    .on_header_value_complete = on_text_end,
    .on_headers_complete = on_head_end,
    .on_body = on_body,
    .on_message_complete = on_end,
};

/* llhttp before version 9 takes a lone CR for the end of a line, where a proxy may not. */
static void check_lines(struct parser *p, const char *at, size_t len) {
  for (const char *end = at + len; at < end;) {
    if (p->is_after_cr && *at != '\n') refuse(p, 400, "a carriage return without a line feed");
    const char *cr = memchr(at, '\r', (size_t)(end - at));
    p->is_after_cr = cr != NULL;
    at = cr != NULL ? cr + 1 : end;
  }
}

/* Parse up to the end of the present part. Returns how many bytes that took. */
static size_t parse(struct parser *p, const char *at, size_t len) {
  enum part part = p->part;
  uint64_t framed_max = p->head_max + 8 * (uint64_t)p->body_max; /* chunks may be of one byte */
  size_t most = part == HEAD ? p->head_max : holt_size(framed_max);
  size_t taken = len < most - p->part_bytes ? len : most - p->part_bytes;
  llhttp_errno_t code = llhttp_execute(&p->http, at, taken);
  if (code == HPE_PAUSED) {
    taken = (size_t)(llhttp_get_error_pos(&p->http) - at);
    llhttp_resume(&p->http);
  } else if (code == HPE_INVALID_URL) {
    refuse(p, 400, "the URL is malformed; write spaces and letters outside ASCII with %");
  } else if (code != HPE_OK) {
    refuse(p, 400, llhttp_get_error_reason(&p->http));
  } else if (taken < len && part == BODY) {
    refuse(p, 413, "the body is too large");
  } else if (taken < len) {
    refuse(p, p->texts == 0 ? 414 : 431, p->texts == 0 ? "the URL is too long" : "the headers are too large");
  }
  if (part == HEAD) check_lines(p, at, taken);
  p->part_bytes = p->part == part ? p->part_bytes + taken : 0;
  return taken;
}

/* Names in lower case; the values of a repeated one are joined. */
static void push_headers(lua_State *L, char *name, unsigned count) {
  lua_createtable(L, 0, (int)count);
  for (; count > 0; count--) {
    char *value = name;
    for (; *value != '\0'; value++)
      if (*value >= 'A' && *value <= 'Z') *value += 'a' - 'A';
    value++;
    if (lua_getfield(L, -1, name) == LUA_TNIL)
      lua_pushstring(L, value);
    else
      lua_pushfstring(L, "%s%c %s", lua_tostring(L, -1), strcmp(name, "cookie") == 0 ? ';' : ',', value);
    lua_setfield(L, -3, name);
    lua_pop(L, 1);
    name = value + strlen(value) + 1;
  }
}

static void push_request(lua_State *L, struct parser *p) {
  char *target = (char *)p->head.data;
  lua_createtable(L, 0, 8);
  lua_pushstring(L, llhttp_method_name(p->http.method));
  lua_setfield(L, -2, "method");
  lua_pushstring(L, target);
  lua_setfield(L, -2, "target");
  lua_pushstring(L, p->http.http_minor == 0 ? "1.0" : "1.1");
  lua_setfield(L, -2, "version");
  push_headers(L, target + strlen(target) + 1, (p->texts - 1) / 2);
  lua_setfield(L, -2, "headers");
}

static void begin_next(struct parser *p) {
  if (p->body.cap > HOLT_HTTP_KEPT_BYTES) holt_writer_free(&p->body);
  p->head.len = p->body.len = p->texts = 0;
  p->part = HEAD;
}

/* parser:feed(bytes, from) -> "more" | "head", request without its body | "refused", status, why |
 * "request", request, place of the first byte behind it, whether another request may follow */
static int l_feed(lua_State *L) {
  struct parser *p = luaL_checkudata(L, 1, PARSER);
  size_t len, at = (size_t)luaL_checkinteger(L, 3) - 1;
  const char *bytes = luaL_checklstring(L, 2, &len);
  luaL_argcheck(L, at <= len, 3, "internal error: the position is outside the text");
  enum part before = p->part;
  if (p->part == HEAD && p->refusal == 0) at += parse(p, bytes + at, len - at);
  if (p->part != HEAD && p->texts % 2 == 0) refuse(p, 400, "a header is incomplete");
  if (p->part == BODY && p->refusal == 0) at += parse(p, bytes + at, len - at);
  if (p->refusal != 0) {
    lua_pushliteral(L, "refused");
    lua_pushinteger(L, p->refusal);
    lua_pushstring(L, p->why);
    return 3;
  }
  if (p->part == before) {
    lua_pushliteral(L, "more");
    return 1;
  }
  lua_pushstring(L, p->part == BODY ? "head" : "request");
  push_request(L, p);
  if (p->part == BODY) return 2;
  lua_pushlstring(L, (const char *)p->body.data, p->body.len);
  lua_setfield(L, -2, "body");
  begin_next(p);
  lua_pushinteger(L, (lua_Integer)at + 1);
  lua_pushboolean(L, p->keeps_alive);
  return 4;
}

static int l_close(lua_State *L) {
  struct parser *p = luaL_checkudata(L, 1, PARSER);
  holt_writer_free(&p->head);
  holt_writer_free(&p->body);
  refuse(p, 500, "the parser is closed");
  return 0;
}

/* parser(max_header_bytes, max_body_bytes) */
static int l_parser(lua_State *L) {
  size_t head_max = holt_size((uint64_t)luaL_checkinteger(L, 1));
  size_t body_max = holt_size((uint64_t)luaL_checkinteger(L, 2));
  struct parser *p = lua_newuserdatauv(L, sizeof *p, 0);
  *p = (struct parser){.head_max = head_max, .body_max = body_max};
  llhttp_init(&p->http, HTTP_REQUEST, &settings);
  p->http.data = p;
  luaL_setmetatable(L, PARSER);
  return 1;
}

void holt__http_requests(lua_State *L) {
  static const luaL_Reg methods[] = {{"feed", l_feed}, {"__gc", l_close}, {"__close", l_close}, {NULL, NULL}};
  holt__http_type(L, PARSER, methods);
  lua_pushcfunction(L, l_parser);
  lua_setfield(L, -2, "parser");
}
