/* replies.c - encodes commands and decodes replies of Redis, with hiredis. It does no input or output itself.
 *
 *     local talk = require("holt.redis.replies").new(on_error)
 *     talk:command { "GET", "k" } -> bytes to send
 *     talk:feed(bytes)            received bytes, in pieces of any size
 *     talk:next()                 -> true, reply | false: more bytes are needed | nil, the protocol error
 *
 * A null reply becomes nil, and within a list a light userdata NULL (holt.null). An error becomes the result
 * of on_error(text). The userdata owns the memory of hiredis while Lua may raise, and frees it. */
#include <hiredis/hiredis.h>
#include <lauxlib.h>
#include <lua.h>
#include <stdbool.h>

#define TALK "holt.redis.replies"

struct talk {
  redisReader *reader;
  void *reply;   /* being pushed */
  char *command; /* the same */
};

static struct talk *check_talk(lua_State *L) {
  struct talk *talk = luaL_checkudata(L, 1, TALK);
  luaL_argcheck(L, talk->reader != NULL, 1, "the Redis reply parser has been garbage-collected");
  return talk;
}

static void let_go(struct talk *talk) {
  if (talk->reply != NULL) freeReplyObject(talk->reply);
  if (talk->command != NULL) redisFreeCommand(talk->command);
  talk->reply = NULL;
  talk->command = NULL;
}

static int l_gc(lua_State *L) {
  struct talk *talk = luaL_checkudata(L, 1, TALK);
  let_go(talk);
  if (talk->reader != NULL) redisReaderFree(talk->reader);
  talk->reader = NULL;
  return 0;
}

static int l_new(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  struct talk *talk = lua_newuserdatauv(L, sizeof *talk, 1);
  *talk = (struct talk){0};
  luaL_setmetatable(L, TALK);
  lua_pushvalue(L, 1);
  lua_setiuservalue(L, -2, 1);
  talk->reader = redisReaderCreate();
  return talk->reader != NULL ? 1 : luaL_error(L, "out of memory");
}

static int l_command(lua_State *L) {
  struct talk *talk = check_talk(L);
  luaL_checktype(L, 2, LUA_TTABLE);
  int count = (int)lua_rawlen(L, 2);
  luaL_argcheck(L, count > 0, 2, "a Redis command must not be empty");
  const char **words = lua_newuserdatauv(L, sizeof *words * (size_t)count, 0);
  size_t *lens = lua_newuserdatauv(L, sizeof *lens * (size_t)count, 0);
  for (int i = 0; i < count; i++) {
    luaL_argcheck(L, lua_rawgeti(L, 2, i + 1) == LUA_TSTRING, 2, "every word of a command must be a string");
    words[i] = lua_tolstring(L, -1, &lens[i]); /* lives as long as the table */
    lua_pop(L, 1);
  }
  let_go(talk);
  int len = redisFormatCommandArgv(&talk->command, count, words, lens);
  if (len < 0) return luaL_error(L, "out of memory");
  lua_pushlstring(L, talk->command, (size_t)len);
  let_go(talk);
  return 1;
}

static int l_feed(lua_State *L) {
  struct talk *talk = check_talk(L);
  size_t len;
  const char *bytes = luaL_checklstring(L, 2, &len);
  redisReaderFeed(talk->reader, bytes, len); /* the next l_next reports a failure */
  return 0;
}

/* hiredis limits the nesting of lists to a few levels. */
static void push_reply(lua_State *L, const redisReply *reply, bool is_inside) {
  luaL_checkstack(L, 4, "a reply");
  switch (reply->type) {
  case REDIS_REPLY_INTEGER:
    lua_pushinteger(L, reply->integer);
    break;
  case REDIS_REPLY_STRING:
  case REDIS_REPLY_STATUS:
    lua_pushlstring(L, reply->str, reply->len);
    break;
  case REDIS_REPLY_ERROR:
    lua_getiuservalue(L, 1, 1);
    lua_pushlstring(L, reply->str, reply->len);
    lua_call(L, 1, 1);
    break;
  case REDIS_REPLY_ARRAY:
    lua_createtable(L, (int)reply->elements, 0);
    for (size_t i = 0; i < reply->elements; i++) {
      push_reply(L, reply->element[i], true);
      lua_rawseti(L, -2, (lua_Integer)i + 1);
    }
    break;
  default:
    if (is_inside)
      lua_pushlightuserdata(L, NULL);
    else
      lua_pushnil(L);
  }
}

static int l_next(lua_State *L) {
  struct talk *talk = check_talk(L);
  let_go(talk);
  if (redisReaderGetReply(talk->reader, &talk->reply) != REDIS_OK) {
    talk->reply = NULL;
    lua_pushnil(L);
    lua_pushstring(L, talk->reader->errstr);
    return 2;
  }
  lua_pushboolean(L, talk->reply != NULL);
  if (talk->reply == NULL) return 1;
  push_reply(L, talk->reply, false);
  let_go(talk);
  return 2;
}

__attribute__((visibility("default"))) int luaopen_holt_redis_replies(lua_State *L);

int luaopen_holt_redis_replies(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"command", l_command}, {"feed", l_feed}, {"next", l_next}, {"__gc", l_gc}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"new", l_new}, {NULL, NULL}};
  luaL_newmetatable(L, TALK);
  luaL_setfuncs(L, methods, 0);
  lua_pushvalue(L, -1);
  lua_setfield(L, -2, "__index");
  luaL_newlib(L, functions);
  return 1;
}
