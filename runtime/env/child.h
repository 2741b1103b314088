/* child.h - fork and exec, with the steps between them that neither libuv nor posix_spawn offers. */
#ifndef HOLT_ENV_CHILD_H
#define HOLT_ENV_CHILD_H

#include <sys/types.h>

#include "env/env.h"

/* Start the program of `options` with `streams` as its standard streams; both are borrowed. Returns 0 once
 * the program runs, and the caller must reap `pid`. Otherwise it returns an errno, and no child is left. */
int holt__child_start(const struct holt_process_options *options, const int streams[3], pid_t *pid);

#endif /* HOLT_ENV_CHILD_H */
