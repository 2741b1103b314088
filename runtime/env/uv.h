/* uv.h - the seam on the real machine, by libuv. */
#ifndef HOLT_ENV_UV_H
#define HOLT_ENV_UV_H

#include "env/env.h"

/* A new env with a loop of its own, or NULL when the system has no file descriptors left. A standard stream
 * that is closed is opened on /dev/null. */
struct holt_env *holt_env_uv_new(void);

/* Make a write to a closed pipe, or beyond the limit of a file's size, fail with an error instead of ending
 * the process; in child programs both signals keep their default. A program's own handler for SIGXFSZ stays.
 * A new env does this. Call it again before system(3), because some libraries ignore SIGPIPE. */
void holt_env_uv_survive_writes(void);

/* Streams, listeners, child processes and directories that are open: what a test must have closed at its end.
 */
struct holt_env_uv_open {
  unsigned streams, listeners, processes, dirs, timers;
};
struct holt_env_uv_open holt_env_uv_open(struct holt_env *env);

/* Before holt_env_free, which waits for the disk without a limit: wait until no job of a folder is under way.
 * Returns the path of a folder whose job has not ended in that time (borrowed), or NULL. No callback runs. */
const char *holt_env_uv_await_disks(struct holt_env *env, uint64_t timeout_ms);

#endif /* HOLT_ENV_UV_H */
