/* blocker.c - see blocker.h. A timer of Lua is named by the script's own line, if its task has one. */
#include "scripting/binding/sim/blocker.h"

#include <stdio.h>
#include <string.h>

#include "scripting/binding/script/task.h"
#include "scripting/script/inspect.h"

static const char HOLT_FILES[] = "@lua/holt/";

static bool begins_with(const char *text, const char *prefix) {
  return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Whether a frame of the script was found. The innermost one is named. */
static bool find_line(lua_State *co, char *out, size_t cap) {
  lua_State *inner = holt_coroutine_inner(co);
  if (inner != NULL && find_line(inner, out, cap)) return true;
  lua_Debug frame;
  for (int level = 0; lua_getstack(co, level, &frame); level++) {
    lua_getinfo(co, "Sl", &frame);
    if (frame.currentline <= 0 || begins_with(frame.source, HOLT_FILES)) continue;
    snprintf(out, cap, "the wait at %s:%d", frame.short_src, frame.currentline);
    return true;
  }
  return false;
}

/* Whether a frame of holt was found. The folder of the outermost one says what the task works for. */
static bool find_part(lua_State *co, char *out, size_t cap) {
  bool is_found = false;
  lua_Debug frame;
  for (int level = 0; lua_getstack(co, level, &frame); level++) {
    lua_getinfo(co, "S", &frame);
    if (!begins_with(frame.source, HOLT_FILES)) continue;
    const char *part = frame.source + strlen(HOLT_FILES);
    if (begins_with(part, "util/") || begins_with(part, "trace/")) continue;
    snprintf(out, cap, "holt's background work for '%.*s'", (int)strcspn(part, "/."), part);
    is_found = true;
  }
  return is_found;
}

static void describe_task(const struct holt_task *task, char *out, size_t cap) {
  if (find_line(holt_task_stack(task), out, cap)) return;
  const char *where = holt__task_where(task);
  if (where != NULL && strstr(where, "task at [C]:") != NULL) where = NULL; /* A C function has no line. */
  if (where != NULL && strstr(where, "timer at [C]:") != NULL) where = "timer of a built-in function";
  bool is_of_script = where != NULL && strstr(where, " at lua/holt/") == NULL;
  if (!is_of_script && find_part(holt_task_stack(task), out, cap)) return;
  snprintf(out, cap, "the %s", where != NULL ? where : "wait of a task");
}

void holt__blocker_describe(const struct holt_sim_blocker *blocker, char *out, size_t cap) {
  const struct holt_task *task = blocker->timer ? holt__task_of_timer(blocker->timer) : NULL;
  if (task != NULL)
    describe_task(task, out, cap);
  else
    snprintf(out, cap, "%s", blocker->name ? blocker->name : "a timer of holt's runtime");
}
