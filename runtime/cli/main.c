/* main.c - the executable: an env, a script, and `require("holt.cli").main(...)` in its first task.
 *
 * - main returns a number: the process ends with it. It returns nothing: the process lives while anything is
 * left that could happen (a node, a timer, a connection), then runs the hooks of holt.on_stop and ends with
 * 0, or with 1 if the script has an unhandled failure.
 * - main raises: message and traceback on stderr, exit code 1.
 * - holt.exit(code) ends the process after the present turn. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "cli/edit.h"
#include "cli/init.h"
#include "cli/screen.h"
#include "env/limits.h"
#include "env/uv.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/sources.h"

static const char start[] = "require('holt.script.loader').install()\n"
                            "return require('holt.cli').main(...)\n";

static const char finish[] = "local drain = package.loaded['holt.script.drain']\n"
                             "if drain then drain.idle() end\n";

struct program {
  struct holt_script *script;
  int argc;
  char **argv;
  bool has_ended;
};

/* Calls its upvalue, a Lua function that starts a shell. The shell gets the original limit of open files,
 * and SIGPIPE ends it. */
static int l_start_shell(lua_State *L) {
  lua_pushvalue(L, lua_upvalueindex(1));
  lua_insert(L, 1);
  holt_env_uv_survive_writes();
  bool is_lent = holt_limits_lend();
  int rc = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  if (is_lent) holt_limits_return();
  return rc == LUA_OK ? lua_gettop(L) : lua_error(L);
}

/* Runs its upvalue, a C function of `io`, and keeps the files that it returns from child processes. It runs
 * in this frame, so its errors name the script's call. */
static int l_open_file(lua_State *L) {
  int count = lua_tocfunction(L, lua_upvalueindex(1))(L);
  luaL_checkstack(L, 2, NULL);
  for (int i = 1; i <= count; i++) {
    const luaL_Stream *stream = luaL_testudata(L, -i, LUA_FILEHANDLE);
    if (stream == NULL || stream->closef == NULL) continue;
    int fd = fileno(stream->f);
    if (fd > STDERR_FILENO) (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
  }
  return count;
}

static void wrap(lua_State *L, const char *library, const char *name, lua_CFunction wrapper) {
  lua_getglobal(L, library);
  lua_getfield(L, -1, name);
  lua_pushcclosure(L, wrapper, 1);
  lua_setfield(L, -2, name);
  lua_pop(L, 1);
}

static void prepare(lua_State *L, void *arg) {
  struct program *program = arg;
  holt_binding_open(L);
  lua_pushstring(L, holt_commit);
  lua_setfield(L, -2, "commit");
  holt_cli_edit(L);
  holt_cli_screen(L);
  luaL_getsubtable(L, LUA_REGISTRYINDEX, LUA_LOADED_TABLE);
  lua_pushvalue(L, -2);
  lua_setfield(L, -2, "holt.core");
  holt_binding_add_searcher(L, true);
  lua_createtable(L, program->argc, 1);
  for (int i = 0; i < program->argc; i++) {
    lua_pushstring(L, program->argv[i]);
    lua_rawseti(L, -2, i);
  }
  lua_setglobal(L, "arg");
  static const char *const openers[] = {"open", "lines", "input", "output", "tmpfile", "popen", NULL};
  for (int i = 0; openers[i] != NULL; i++) wrap(L, "io", openers[i], l_open_file);
  wrap(L, "os", "execute", l_start_shell);
  wrap(L, "io", "popen", l_start_shell);
}

static int main_push(lua_State *L, void *arg) {
  struct program *program = arg;
  if (luaL_loadbuffer(L, start, sizeof start - 1, "=holt") != LUA_OK) return lua_error(L);
  luaL_checkstack(L, program->argc, "too many arguments");
  for (int i = 1; i < program->argc; i++) lua_pushstring(L, program->argv[i]);
  return program->argc > 0 ? program->argc - 1 : 0;
}

struct failure {
  lua_State *co;
};

static void print_failure(lua_State *L, void *arg) {
  struct failure *failure = arg;
  holt_lua_push_failure(L, failure->co);
  holt_lua_push_text(L, 1);
  const char *lines = lua_pushfstring(L, "holt: %s\n%s\n", lua_tostring(L, -1), lua_tostring(L, 2));
  holt_log_put(HOLT_LOG_ERROR, lines, strlen(lines));
}

static void main_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  struct program *program = arg;
  program->has_ended = true;
  if (holt_script_is_exiting(program->script, NULL)) return;
  if (!ok && lua_isnil(co, -1)) return; /* never ended: the script is being closed */
  if (!ok) {
    struct failure failure = {.co = co};
    holt_lua_call(program->script, print_failure, &failure, NULL);
    holt_script_exit(program->script, 1);
  } else if (count > 0 && lua_isinteger(co, -count)) {
    holt_script_exit(program->script, (int)lua_tointeger(co, -count));
  } else if (count > 0 && lua_isboolean(co, -count)) {
    holt_script_exit(program->script, lua_toboolean(co, -count) ? 0 : 1);
  }
}

static const struct holt_job main_job = {.push = main_push, .ended = main_ended};

static int finish_push(lua_State *L, void *arg) {
  (void)arg;
  return luaL_loadbuffer(L, finish, sizeof finish - 1, "=holt") == LUA_OK ? 0 : lua_error(L);
}

static const struct holt_job finish_job = {.push = finish_push, .ended = main_ended};

static void turn_while_alive(struct holt_script *script) {
  while (!holt_script_is_exiting(script, NULL) && holt_script_turn(script, true)) {
  }
}

/* An ordinary exit would wait for the thread that hangs in the sync. To the log this end is like a crash. */
static void leave_hung_disk(struct holt_env *env) {
  enum { DISK_TIMEOUT_MS = 5000 };
  const char *path = holt_env_uv_await_disks(env, DISK_TIMEOUT_MS);
  if (path == NULL) return;
  fprintf(stderr, "%sholt: the disk of %s does not finish a write (it hangs); the process ends without it\n",
          holt_log_priority(HOLT_LOG_ERROR), path);
  fflush(NULL);
  _Exit(1);
}

/* Nothing is left that could happen, and no exit was asked for. */
static int code_of_idle(const struct program *program) {
  if (!program->has_ended) {
    fprintf(stderr,
            "%sholt: the script waits for something that can never happen: nothing is left that could "
            "wake it (no timer, no connection, no task)\n",
            holt_log_priority(HOLT_LOG_ERROR));
    return 1;
  }
  if (holt_script_failure_count(program->script) == 0) return 0;
  holt_log(HOLT_LOG_ERROR, "the script exits with code 1, because it has not handled an earlier failure; "
                           "if that does not matter, end it with holt.exit(0)");
  return 1;
}

int main(int argc, char **argv) {
  holt_cli_fork_init();
  holt_env_uv_survive_writes(); /* a reader that left shows as a failed write */
  setvbuf(stdout, NULL, _IOLBF, BUFSIZ);
  holt_limits_raise_files();
  struct holt_env *env = holt_env_uv_new();
  struct program program = {.argc = argc, .argv = argv};
  if (env == NULL || (program.script = holt_script_new(env)) == NULL) {
    fprintf(stderr, "%sholt: cannot start: no memory or no file descriptors left (see `ulimit -a`)\n",
            holt_log_priority(HOLT_LOG_ERROR));
    return 1;
  }
  struct holt_err err = {0};
  if (holt_lua_call(program.script, prepare, &program, &err) != 0 ||
      holt_task_new(program.script, &main_job, &program) == NULL) {
    fprintf(stderr, "%sholt: cannot start: %s\n", holt_log_priority(HOLT_LOG_ERROR), err.message);
    return 1;
  }
  int code = 0;
  bool is_on = holt_script_turn(program.script, true);
  holt_limits_tell(); /* the first turn has set the log level */
  if (is_on) turn_while_alive(program.script);
  if (program.has_ended && holt_task_new(program.script, &finish_job, &program) != NULL)
    turn_while_alive(program.script);
  if (!holt_script_is_exiting(program.script, &code)) code = code_of_idle(&program);
  holt_script_free(program.script);
  leave_hung_disk(env);
  holt_env_free(env);
  return code;
}
