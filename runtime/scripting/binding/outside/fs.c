/* fs.c - files for scripts: each call is a worker job, and its task waits.
 *
 * - The job has copies of all it needs, a descriptor of its own included.
 * - The task is canceled, or the script ends: the job runs to its end, and is freed then. */
#include "env/fs.h"

#include <stdlib.h>

#include "base/mem.h"
#include "scripting/binding/outside/outside.h"

#define DESCRIPTOR "holt.descriptor"

struct job {
  struct holt_wait wait;
  struct holt_work work;
  struct holt_env_end end;
  struct holt_fs_call call;
  bool is_abandoned;
};

static void job_free(void *arg) {
  struct job *job = arg;
  holt_env_end_cancel(&job->end);
  holt_fs_call_close(&job->call);
  free(job);
}

static void run(void *arg) {
  holt_fs_run(&((struct job *)arg)->call);
}

static void on_done(void *arg) {
  struct job *job = arg;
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

static int l_close(lua_State *L) {
  int *fd = luaL_checkudata(L, 1, DESCRIPTOR);
  holt_fs_close(*fd);
  *fd = -1;
  return 0;
}

static int push_result(lua_State *L, struct holt_fs_call *call) {
  if (call->code != 0) {
    struct holt_err err;
    holt_err_set(&err, call->code, "%s", call->why);
    return holt_lua_fail(L, &err);
  }
  bool has_bytes = call->op == HOLT_FS_READ || call->op == HOLT_FS_LIST || call->kind != NULL;
  lua_pushlstring(L, (const char *)call->bytes.data, has_bytes ? call->bytes.len : 0);
  if (call->kind == NULL) return 1;
  lua_pushstring(L, call->kind);
  lua_pushinteger(L, (lua_Integer)call->size);
  lua_pushnumber(L, call->modified_s);
  if (call->fd < 0) return 4;
  *(int *)lua_newuserdatauv(L, sizeof(int), 0) = call->fd;
  call->fd = -1;
  luaL_setmetatable(L, DESCRIPTOR);
  return 5;
}

/* Should Lua run out of memory here, the end of the env frees the job. */
static int finish(lua_State *L, struct holt_wait *wait) {
  struct job *job = HOLT_CONTAINER(wait, struct job, wait);
  int count = push_result(L, &job->call);
  job_free(job);
  return count;
}

/* fs(op, path | descriptor, bytes?, offset?, size?) -> bytes, kind, size, modified, descriptor | nil, err */
static int l_fs(lua_State *L) {
  static const char *const ops[] = {"open", "create", "append", "read",   "write",  "sync", "replace",
                                    "stat", "list",   "mkdir",  "remove", "rename", NULL};
  struct holt_fs_call call = {.op = (enum holt_fs_op)luaL_checkoption(L, 1, NULL, ops), .fd = -1};
  bool has_fd = call.op >= HOLT_FS_READ && call.op <= HOLT_FS_SYNC;
  const char *path = has_fd ? NULL : luaL_checkstring(L, 2);
  size_t len;
  const char *bytes = luaL_optlstring(L, 3, "", &len);
  call.offset = (uint64_t)luaL_optinteger(L, 4, 0);
  call.size = (uint64_t)luaL_optinteger(L, 5, 0);
  holt_wait_check(L);
  if (has_fd) {
    int fd = *(int *)luaL_checkudata(L, 2, DESCRIPTOR);
    call.fd = holt_fs_share(fd);
    if (call.fd < 0) return holt_lua_fail_code(L, fd < 0 ? HOLT_ECLOSED : HOLT_ENOFILES);
  }
  struct holt_env *env = holt_script_env(holt_script_of(L));
  call.path = holt_strdup(path);
  if (call.op == HOLT_FS_REPLACE) call.nonce = holt_env_random(env);
  holt_write_bytes(&call.bytes, bytes, len + (call.op == HOLT_FS_RENAME));
  struct job *job = holt_alloc(sizeof *job);
  job->call = call;
  job->work = (struct holt_work){.run = run, .done = on_done, .arg = job};
  job->end = (struct holt_env_end){.cb = job_free, .arg = job};
  holt_env_at_end(env, &job->end);
  holt_wait_init(&job->wait, L, finish, cancel);
  holt_env_work(env, &job->work);
  return holt_wait_park(L, &job->wait);
}

void holt__binding_fs(lua_State *L) {
  static const luaL_Reg methods[] = {{"close", l_close}, {NULL, NULL}};
  holt__make_type(L, DESCRIPTOR, methods, l_close);
  holt__set_function(L, "fs", l_fs);
}
