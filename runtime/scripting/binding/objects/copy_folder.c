/* copy_folder.c - a locked folder of env/file.h for Lua, on a real or a simulated disk.
 *
 * - Each operation is a job with copies of all that it needs, and its task waits.
 * - The task is canceled, or the script ends: the job runs to its end, and is freed then. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/size.h"
#include "env/file.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/copy.h"

#define FOLDER "holt.folder"

enum { READ_MAX = 64 << 20 };

struct folder {
  struct holt_dir *dir; /* NULL once it is closed, or the env has ended. */
  struct holt_env_end end;
};

struct job {
  struct holt_wait wait;
  struct holt_env_end end;
  struct holt_file_job file;
  struct holt_file_op op;
  int status;
  bool is_abandoned;
  char name[HOLT_FILE_NAME_MAX + 1], to[HOLT_FILE_NAME_MAX + 1];
  char bytes[];
};

static void job_free(void *arg) {
  struct job *job = arg;
  holt_env_end_cancel(&job->end);
  free(job);
}

static void on_done(struct holt_file_job *file, int status) {
  struct job *job = file->arg;
  job->status = status == HOLT_ECANCELED ? HOLT_ECLOSED : status;
  if (job->is_abandoned)
    job_free(job);
  else
    holt_wait_wake(&job->wait);
}

static void cancel(struct holt_wait *wait) {
  struct job *job = HOLT_CONTAINER(wait, struct job, wait);
  job->is_abandoned = true;
  if (wait->is_woken) job_free(job);
}

/* Should Lua run out of memory here, the end of the env frees the job. */
static int finish(lua_State *L, struct holt_wait *wait) {
  struct job *job = HOLT_CONTAINER(wait, struct job, wait);
  int status = job->status;
  if (status == 0) lua_pushlstring(L, job->bytes, job->op.type == HOLT_FILE_READ ? job->op.len : 0);
  job_free(job);
  return status == 0 ? 1 : holt_lua_fail_code(L, status);
}

static const char *check_name(lua_State *L, int index) {
  const char *name = luaL_checkstring(L, index);
  luaL_argcheck(L, name[0] != '\0' && strlen(name) <= HOLT_FILE_NAME_MAX, index,
                "internal error: the file name is empty or too long");
  luaL_argcheck(L, name[0] != '.' && strchr(name, '/') == NULL, index,
                "internal error: the file name is hidden or a path");
  return name;
}

/* folder:run(operation, name, new name | offset, bytes | length) -> the bytes that were read | nil, err */
static int l_run(lua_State *L) {
  static const char *const NAMES[] = {"create", "write",    "read",     "sync", "rename",
                                      "unlink", "sync_dir", "allocate", NULL};
  static const enum holt_file_op_type TYPES[] = {HOLT_FILE_CREATE,   HOLT_FILE_WRITE,   HOLT_FILE_READ,
                                                 HOLT_FILE_SYNC,     HOLT_FILE_RENAME,  HOLT_FILE_UNLINK,
                                                 HOLT_FILE_SYNC_DIR, HOLT_FILE_ALLOCATE};
  const struct folder *folder = luaL_checkudata(L, 1, FOLDER);
  struct holt_file_op op = {.type = TYPES[luaL_checkoption(L, 2, NULL, NAMES)]};
  const char *name = op.type != HOLT_FILE_SYNC_DIR ? check_name(L, 3) : "";
  const char *to = op.type == HOLT_FILE_RENAME ? check_name(L, 4) : "";
  const char *bytes = op.type == HOLT_FILE_WRITE ? luaL_checklstring(L, 5, &op.len) : NULL;
  if (op.type == HOLT_FILE_READ) op.len = holt_size((uint64_t)luaL_checkinteger(L, 5));
  if (op.len > 0) op.offset = (uint64_t)luaL_checkinteger(L, 4);
  size_t size_bytes = op.type == HOLT_FILE_ALLOCATE ? holt_size((uint64_t)luaL_checkinteger(L, 4)) : 0;
  if (op.len > READ_MAX) return holt_lua_fail_code(L, HOLT_ETOOLARGE);
  if (folder->dir == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  holt_wait_check(L);
  struct job *job = holt_alloc(sizeof *job + op.len);
  op.name = memcpy(job->name, name, strlen(name) + 1);
  op.to = memcpy(job->to, to, strlen(to) + 1);
  op.data = op.into = job->bytes;
  if (bytes != NULL) memcpy(job->bytes, bytes, op.len);
  if (op.type == HOLT_FILE_ALLOCATE) op.len = size_bytes; /* It has no bytes in the job. */
  job->op = op;
  job->file = (struct holt_file_job){.ops = &job->op, .count = 1, .cb = on_done, .arg = job};
  job->end = (struct holt_env_end){.cb = job_free, .arg = job};
  holt_env_at_end(holt_script_env(holt_script_of(L)), &job->end);
  holt_wait_init(&job->wait, L, finish, cancel);
  holt_dir_submit(folder->dir, &job->file);
  return holt_wait_park(L, &job->wait);
}

static void forget(void *arg) {
  struct folder *folder = arg;
  holt_env_end_cancel(&folder->end);
  folder->dir = NULL;
}

static int l_close(lua_State *L) {
  struct folder *folder = luaL_checkudata(L, 1, FOLDER);
  if (folder->dir == NULL) return 0;
  holt_dir_close(folder->dir, NULL, NULL);
  forget(folder);
  return 0;
}

/* object_folder(box, path) -> folder, the names of its files with a "/" after each | nil, err */
static int l_open(lua_State *L) {
  struct holt_writer *text = &holt__check_object(L, 1)->node->scratch.parts[1];
  const char *path = luaL_checkstring(L, 2);
  struct holt_env *env = holt_script_env(holt_script_of(L));
  struct folder *folder = lua_newuserdatauv(L, sizeof *folder, 0);
  *folder = (struct folder){.end = {.cb = forget, .arg = folder}};
  luaL_setmetatable(L, FOLDER);
  struct holt_err err;
  struct holt_dir *dir;
  char **names;
  size_t count;
  if (holt_dir_open(env, path, &dir, &err) != 0) return holt_lua_fail(L, &err);
  if (holt_dir_list(dir, &names, &count, &err) != 0) {
    holt_dir_drop(dir);
    return holt_lua_fail(L, &err);
  }
  folder->dir = dir;
  holt_env_at_end(env, &folder->end);
  text->len = 0;
  for (size_t i = 0; i < count; i++) {
    holt_write_bytes(text, names[i], strlen(names[i]));
    holt_write_u8(text, '/');
  }
  free((void *)names);
  lua_pushlstring(L, (const char *)text->data, text->len);
  return 2;
}

void holt__binding_copy_folder(lua_State *L) {
  static const luaL_Reg methods[] = {{"run", l_run}, {"close", l_close}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"object_folder", l_open}, {NULL, NULL}};
  holt__make_type(L, FOLDER, methods, l_close);
  holt__object_functions(L, functions);
}
