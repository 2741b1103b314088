/* keys.c - the Lua functions for `holt keys`: an authority, certificates, the revocation list, and a folder
 * whose files are whole or not there.
 *
 * What C has made stays in a box that Lua collects, so that an error of Lua (out of memory) leaks nothing. */
#include "base/memory_file.h"
#include "env/file.h"
#include "env/shared.h"
#include "net/access/authority.h"
#include "net/access/certificate.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"

#define BOX    "holt.keys_box"
#define FOLDER "holt.keys_folder"

#define PART "unfinished" /* a file that is being written; one is left by a process that was killed */

struct box {
  struct holt_writer texts[2];
  struct holt_certificates certificates;
};

static int l_box_gc(lua_State *L) {
  struct box *box = lua_touserdata(L, 1);
  for (size_t i = 0; i < 2; i++) holt_writer_free(&box->texts[i]);
  holt_certificates_free(&box->certificates);
  return 0;
}

/* On top of the stack; it stays there while it is used. */
static struct box *push_box(lua_State *L) {
  struct box *box = lua_newuserdatauv(L, sizeof *box, 0);
  *box = (struct box){0};
  luaL_setmetatable(L, BOX);
  return box;
}

static int64_t now_s(lua_State *L) {
  return (int64_t)holt_env_wall_s(holt_script_env(holt_script_of(L)));
}

static void push_text(lua_State *L, const struct holt_writer *text) {
  lua_pushlstring(L, (const char *)text->data, text->len);
}

/* --- Making ------------------------------------------------------------------------------------------- */

/* keys_authority() -> certificate, private key */
static int l_authority(lua_State *L) {
  struct box *box = push_box(L);
  holt_authority_new(now_s(L), &box->texts[0], &box->texts[1]);
  push_text(L, &box->texts[0]);
  push_text(L, &box->texts[1]);
  return 2;
}

/* The strings of the list at `index`, in a block that Lua collects. Their bytes belong to the list. */
static const char **check_hosts(lua_State *L, int index, size_t *count) {
  luaL_checktype(L, index, LUA_TTABLE);
  *count = lua_rawlen(L, index);
  const char **hosts = lua_newuserdatauv(L, (*count + 1) * sizeof *hosts, 0);
  for (size_t i = 0; i < *count; i++) {
    luaL_argcheck(L, lua_rawgeti(L, index, (lua_Integer)i + 1) == LUA_TSTRING, index,
                  "expected a list of strings");
    hosts[i] = lua_tostring(L, -1);
    lua_pop(L, 1);
  }
  return hosts;
}

/* keys_issue(authority, name, rules, days, hosts?) -> certificate and private key | nil, err */
static int l_issue(lua_State *L) {
  struct holt_buf authority = holt__check_buf(L, 1);
  lua_Integer days = luaL_checkinteger(L, 4);
  struct holt_grant grant = {.name = luaL_checkstring(L, 2),
                             .rules = holt__check_buf(L, 3),
                             .days = days < 0           ? 0
                                     : days > INT32_MAX ? INT32_MAX
                                                        : (unsigned)days};
  if (!lua_isnoneornil(L, 5)) grant.hosts = check_hosts(L, 5, &grant.host_count);
  struct holt_err err;
  struct box *box = push_box(L);
  if (holt_authority_issue(authority, &grant, now_s(L), &box->texts[0], &err) != 0)
    return holt_lua_fail(L, &err);
  push_text(L, &box->texts[0]);
  return 1;
}

/* The revocations of the table at `index`, a list of { serial, at }, in a block that Lua collects. Their
 * texts belong to the table. */
static struct holt_revocation *check_revocations(lua_State *L, int index, size_t *count) {
  luaL_checktype(L, index, LUA_TTABLE);
  *count = lua_rawlen(L, index);
  struct holt_revocation *list = lua_newuserdatauv(L, (*count + 1) * sizeof *list, 0);
  for (size_t i = 0; i < *count; i++) {
    luaL_argcheck(L, lua_rawgeti(L, index, (lua_Integer)i + 1) == LUA_TTABLE, index,
                  "expected a list of tables");
    luaL_argcheck(L, lua_getfield(L, -1, "serial") == LUA_TSTRING, index, "'serial' must be a string");
    luaL_argcheck(L, lua_getfield(L, -2, "at") == LUA_TNUMBER, index, "'at' must be a number");
    luaL_argcheck(L, lua_tonumber(L, -1) > -9e18 && lua_tonumber(L, -1) < 9e18, index,
                  "'at' must be a Unix time");
    list[i] = (struct holt_revocation){.serial = lua_tostring(L, -2), .at_s = (int64_t)lua_tonumber(L, -1)};
    lua_pop(L, 3);
  }
  return list;
}

/* keys_revoke(authority, { { serial, at }, ... }, number) -> revocation list | nil, err */
static int l_revoke(lua_State *L) {
  struct holt_buf authority = holt__check_buf(L, 1);
  lua_Integer number = luaL_checkinteger(L, 3);
  size_t count;
  const struct holt_revocation *list = check_revocations(L, 2, &count);
  struct holt_err err;
  struct box *box = push_box(L);
  if (holt_authority_revoke(authority, list, count, (uint64_t)number, now_s(L), &box->texts[0], &err) != 0)
    return holt_lua_fail(L, &err);
  push_text(L, &box->texts[0]);
  return 1;
}

/* --- Reading ------------------------------------------------------------------------------------------ */

static void push_certificate(lua_State *L, const struct holt_certificate *certificate) {
  lua_createtable(L, 0, 11);
  holt__set_text(L, "name", certificate->name);
  holt__set_text(L, "issuer", certificate->issuer);
  holt__set_text(L, "serial", certificate->serial);
  holt__set_text(L, "rules", certificate->rules);
  holt__set_integer(L, "from", (uint64_t)certificate->from_s);
  holt__set_integer(L, "expires", (uint64_t)certificate->until_s);
  holt__set_integer(L, "chain_expires", (uint64_t)certificate->chain_until_s);
  holt__set_bool(L, "is_authority", certificate->is_authority);
  holt__set_bool(L, "has_key", certificate->has_key);
  holt__set_bool(L, "is_vouched", certificate->is_vouched);
  holt__set_bool(L, "is_revoked", certificate->is_revoked);
}

/* keys_read(text) -> { certificates, lists, has_key } | nil, err */
static int l_read(lua_State *L) {
  struct holt_buf text = holt__check_buf(L, 1);
  struct holt_err err;
  struct box *box = push_box(L);
  const struct holt_certificates *found = &box->certificates;
  if (holt_certificates_read(text, &box->certificates, &err) != 0) return holt_lua_fail(L, &err);
  lua_createtable(L, 0, 3);
  lua_createtable(L, (int)found->count, 0);
  for (size_t i = 0; i < found->count; i++) {
    push_certificate(L, &found->items[i]);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  lua_setfield(L, -2, "certificates");
  lua_createtable(L, (int)found->list_count, 0);
  for (size_t i = 0; i < found->list_count; i++) {
    lua_createtable(L, 0, 2);
    holt__set_text(L, "issuer", found->lists[i].issuer);
    holt__set_integer(L, "number", found->lists[i].number);
    holt__set_bool(L, "is_vouched", found->lists[i].is_vouched);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  lua_setfield(L, -2, "lists");
  holt__set_bool(L, "has_key", found->has_key);
  return 1;
}

/* --- The folder --------------------------------------------------------------------------------------- */

struct folder {
  struct holt_dir *dir; /* NULL once closed */
};

static int l_folder_close(lua_State *L) {
  struct folder *folder = luaL_checkudata(L, 1, FOLDER);
  if (folder->dir != NULL) holt_dir_drop(folder->dir);
  folder->dir = NULL;
  return 0;
}

/* keys_folder(path) -> folder | nil, err: locked until it is closed; a missing one is made */
static int l_folder(lua_State *L) {
  const char *path = luaL_checkstring(L, 1);
  struct folder *folder = lua_newuserdatauv(L, sizeof *folder, 0);
  folder->dir = NULL;
  luaL_setmetatable(L, FOLDER);
  struct holt_err err;
  int rc = holt_dir_open(holt_script_env(holt_script_of(L)), path, &folder->dir, &err);
  return rc == 0 ? 1 : holt_lua_fail(L, &err);
}

static struct holt_dir *check_dir(lua_State *L) {
  struct folder *folder = luaL_checkudata(L, 1, FOLDER);
  luaL_argcheck(L, folder->dir != NULL, 1, "internal error: the folder is closed");
  return folder->dir;
}

static const char *check_name(lua_State *L, int index) {
  const char *name = luaL_checkstring(L, index);
  bool is_name = *name != '\0' && *name != '.' && strchr(name, '/') == NULL;
  luaL_argcheck(L, is_name && strlen(name) <= HOLT_FILE_NAME_MAX, index,
                "invalid file name: empty, too long, hidden or a path");
  return name;
}

/* folder:write(name, text) -> true | nil, err: for this user alone; it replaces the old file at once */
static int l_folder_write(lua_State *L) {
  struct holt_dir *dir = check_dir(L);
  const char *name = check_name(L, 2);
  struct holt_buf text = holt__check_buf(L, 3);
  const struct holt_file_op write[] = {
      {.type = HOLT_FILE_CREATE, .name = PART},
      {.type = HOLT_FILE_WRITE, .name = PART, .data = text.data, .len = text.len},
      {.type = HOLT_FILE_SYNC, .name = PART},
      {.type = HOLT_FILE_RENAME, .name = PART, .to = name},
      {.type = HOLT_FILE_SYNC_DIR}};
  const struct holt_file_op clean = {.type = HOLT_FILE_UNLINK, .name = PART};
  struct holt_err err;
  if (holt_dir_run(dir, write, sizeof write / sizeof write[0], &err) != 0) {
    holt_dir_run(dir, &clean, 1, NULL);
    return holt_lua_fail(L, &err);
  }
  lua_pushboolean(L, 1);
  return 1;
}

/* folder:remove(name) -> true | nil, err: a missing one is no error */
static int l_folder_remove(lua_State *L) {
  const struct holt_file_op ops[] = {{.type = HOLT_FILE_UNLINK, .name = check_name(L, 2)},
                                     {.type = HOLT_FILE_SYNC_DIR}};
  struct holt_err err;
  if (holt_dir_run(check_dir(L), ops, 2, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* path_is_shared(path) -> whether other users may read it */
static int l_is_shared(lua_State *L) {
  lua_pushboolean(L, holt_path_is_shared(luaL_checkstring(L, 1)));
  return 1;
}

static int l_close_stream(lua_State *L) {
  luaL_Stream *stream = luaL_checkudata(L, 1, LUA_FILEHANDLE);
  return luaL_fileresult(L, fclose(stream->f) == 0, NULL);
}

/* memory_file(bytes) -> file, path | nil, problem */
static int l_memory_file(lua_State *L) {
  struct holt_buf bytes = holt__check_buf(L, 1);
  luaL_Stream *stream = lua_newuserdatauv(L, sizeof *stream, 0);
  *stream = (luaL_Stream){0};
  luaL_setmetatable(L, LUA_FILEHANDLE);
  char path[HOLT_MEMORY_FILE_PATH_BYTES];
  stream->f = holt_memory_file(bytes, path);
  if (stream->f == NULL) return luaL_fileresult(L, 0, NULL);
  stream->closef = l_close_stream;
  lua_pushstring(L, path);
  return 2;
}

void holt_binding_keys(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"write", l_folder_write}, {"remove", l_folder_remove}, {"close", l_folder_close}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"keys_authority", l_authority}, {"keys_issue", l_issue},
                                       {"keys_revoke", l_revoke},       {"keys_read", l_read},
                                       {"keys_folder", l_folder},       {"path_is_shared", l_is_shared},
                                       {"memory_file", l_memory_file},  {NULL, NULL}};
  luaL_newmetatable(L, BOX);
  holt_lua_set_finalizer(L, l_box_gc);
  lua_pop(L, 1);
  holt__make_closable(L, FOLDER, methods, l_folder_close);
  luaL_setfuncs(L, functions, 0);
}
