/* control.c - the control socket for Lua: a task takes requests with next() and answers them when it likes.
 *
 * Requests nobody has taken yet are bounded by what each client may have unanswered (control/control.h). */
#include "node/control/control.h"

#include <stdlib.h>

#include "base/mem.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/outside/outside.h"

#define CONTROL "holt.control"

enum { PEEK_BYTES_MAX = 256 };

struct request {
  struct holt_list node;
  uint64_t client;
  int64_t uid; /* The client may be gone when its request is taken. */
  size_t len;
  char text[];
};

struct lua_control {
  struct holt_control *control; /* NULL once closed */
  struct holt_list requests;
  struct holt_list waiters;
};

static void on_line(void *arg, uint64_t client, struct holt_buf line) {
  struct lua_control *c = arg;
  struct request *request = holt_alloc(sizeof *request + line.len);
  request->client = client;
  request->uid = holt_control_uid(c->control, client);
  request->len = line.len;
  memcpy(request->text, line.data, line.len);
  holt_list_init(&request->node);
  holt_list_push(&c->requests, &request->node);
  holt__pending_wake(&c->waiters);
}

static struct lua_control *check_control(lua_State *L) {
  return luaL_checkudata(L, 1, CONTROL);
}

static int l_control_close(lua_State *L) {
  struct lua_control *c = check_control(L);
  if (c->control == NULL) return 0;
  holt_control_close(c->control);
  c->control = NULL;
  for (struct holt_list *node; (node = holt_list_shift(&c->requests)) != NULL;) {
    free(HOLT_CONTAINER(node, struct request, node));
  }
  holt__pending_wake(&c->waiters);
  return 0;
}

static int go_next(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lua_control *c = owner;
  if (!holt_list_is_empty(&c->requests)) {
    struct request *request = HOLT_CONTAINER(c->requests.next, struct request, node);
    lua_pushinteger(L, (lua_Integer)request->client);
    lua_pushlstring(L, request->text, request->len);
    lua_pushinteger(L, request->uid);
    holt_list_remove(&request->node);
    free(request);
    return 3;
  }
  if (c->control == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (status != 0) return holt_lua_fail_code(L, status);
  return holt__pend(L, &c->waiters, deadline_ms, go_next, c);
}

/* control:next(timeout?) -> client, line, uid | nil, err; the uid is -1 if it is unknown */
static int l_control_next(lua_State *L) {
  return go_next(L, check_control(L), 0, holt__deadline(L, 2));
}

/* control:take(client) -> the next line of this client, if one has come; never waits, for what holds the loop
 */
static int l_control_take(lua_State *L) {
  struct lua_control *c = check_control(L);
  uint64_t client = (uint64_t)luaL_checkinteger(L, 2);
  HOLT_LIST_EACH(&c->requests, node, next) {
    struct request *request = HOLT_CONTAINER(node, struct request, node);
    if (request->client != client) continue;
    lua_pushlstring(L, request->text, request->len);
    holt_list_remove(&request->node);
    free(request);
    return 1;
  }
  return 0;
}

/* control:peek() -> { [client] = the line that take would give }; a long line is given as an empty one */
static int l_control_peek(lua_State *L) {
  struct lua_control *c = check_control(L);
  lua_newtable(L);
  for (struct holt_list *node = c->requests.prev; node != &c->requests; node = node->prev) {
    const struct request *request = HOLT_CONTAINER(node, struct request, node);
    lua_Integer client = (lua_Integer)request->client;
    lua_pushlstring(L, request->text, request->len <= PEEK_BYTES_MAX ? request->len : 0);
    lua_rawseti(L, -2, client);
    if (c->control == NULL) break; /* A finaliser has closed it. */
  }
  return 1;
}

/* control:is_there(client) -> whether it may still send */
static int l_control_is_there(lua_State *L) {
  const struct lua_control *c = check_control(L);
  uint64_t client = (uint64_t)luaL_checkinteger(L, 2);
  lua_pushboolean(L, c->control != NULL && holt_control_is_there(c->control, client));
  return 1;
}

/* control:answer(client, text) -> true | nil, err */
static int l_control_answer(lua_State *L) {
  struct lua_control *c = check_control(L);
  uint64_t client = (uint64_t)luaL_checkinteger(L, 2);
  struct holt_buf text = holt__check_buf(L, 3);
  int rc = c->control == NULL ? HOLT_ECLOSED : holt_control_answer(c->control, client, text);
  if (rc != 0) return holt_lua_fail_code(L, rc);
  lua_pushboolean(L, 1);
  return 1;
}

/* control_open(path) -> control | nil, err */
static int l_control_open(lua_State *L) {
  const char *path = luaL_checkstring(L, 1);
  struct holt_err err = {0};
  struct lua_control *c = lua_newuserdatauv(L, sizeof *c, 0);
  memset(c, 0, sizeof *c);
  holt_list_init(&c->requests);
  holt_list_init(&c->waiters);
  luaL_setmetatable(L, CONTROL);
  if (holt_control_open(holt_script_env(holt_script_of(L)), path, on_line, c, &c->control, &err) != 0) {
    c->control = NULL;
    return holt_lua_fail(L, &err);
  }
  return 1;
}

/* control_path(name) -> path | nil, err */
static int l_control_path(lua_State *L) {
  char path[HOLT_CONTROL_PATH_MAX + 1];
  struct holt_err err = {0};
  if (holt_control_default_path(luaL_checkstring(L, 1), path, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushstring(L, path);
  return 1;
}

/* control_pid(path) -> pid | nil */
static int l_control_pid(lua_State *L) {
  int pid = holt_control_pid(luaL_checkstring(L, 1));
  if (pid == 0)
    lua_pushnil(L);
  else
    lua_pushinteger(L, pid);
  return 1;
}

struct found {
  char *at, *end;    /* the next free byte for names and paths, each with its terminating NUL */
  size_t size_bytes; /* what all of them take */
};

static void on_found(void *arg, const char *name, const char *path) {
  struct found *found = arg;
  size_t name_size = strlen(name) + 1, path_size = strlen(path) + 1;
  found->size_bytes += name_size + path_size;
  if ((size_t)(found->end - found->at) < name_size + path_size) return;
  memcpy(found->at, name, name_size);
  memcpy(found->at + name_size, path, path_size);
  found->at += name_size + path_size;
}

/* control_find(name?, folder?) -> { { name =, path = } … }; searches twice, so that no memory is held while
 * Lua may raise */
static int l_control_find(lua_State *L) {
  const char *name = luaL_optstring(L, 1, NULL);
  const char *folder = luaL_optstring(L, 2, NULL);
  char nowhere = 0;
  struct found found = {.at = &nowhere, .end = &nowhere};
  holt_control_find_in(folder, name, on_found, &found);
  size_t room = found.size_bytes + 1;
  char *texts = lua_newuserdatauv(L, room, 0);
  found = (struct found){.at = texts, .end = texts + room};
  holt_control_find_in(folder, name, on_found, &found);
  lua_newtable(L);
  int count = 0;
  for (const char *at = texts; at < found.at; at += strlen(at) + 1) {
    lua_createtable(L, 0, 2);
    holt__set_text(L, "name", at);
    at += strlen(at) + 1;
    holt__set_text(L, "path", at);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

void holt__binding_control(lua_State *L) {
  static const luaL_Reg control[] = {{"next", l_control_next},
                                     {"take", l_control_take},
                                     {"is_there", l_control_is_there},
                                     {"answer", l_control_answer},
                                     {"peek", l_control_peek},
                                     {"close", l_control_close},
                                     {NULL, NULL}};
  static const luaL_Reg functions[] = {{"control_open", l_control_open},
                                       {"control_path", l_control_path},
                                       {"control_pid", l_control_pid},
                                       {"control_find", l_control_find},
                                       {NULL, NULL}};
  holt__make_type(L, CONTROL, control, l_control_close);
  luaL_setfuncs(L, functions, 0);
}
