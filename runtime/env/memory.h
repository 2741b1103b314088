/* memory.h - how much memory this process may use, and giving it back. */
#ifndef HOLT_ENV_MEMORY_H
#define HOLT_ENV_MEMORY_H

#include "env/env.h"

/* The smallest of the machine's memory, the limits of the process's cgroups, its resource limits and its
 * address space, in whole MiB. It reads a few small files of the kernel, and blocks for that. A simulated
 * host has 4 GiB. */
uint64_t holt_env_memory_bytes(struct holt_env *env);

/* The smallest memory limit of the cgroups (versions 1 and 2) that the file `listing` names, as
 * /proc/self/cgroup does, and of their ancestors under the folder `mount`. UINT64_MAX: none. */
uint64_t holt_cgroup_memory_bytes(const char *listing, const char *mount);

/* Call `cb` once after `delay_ms`, in place of what was planned before; NULL cancels. Unlike a timer, this
 * does not keep the loop alive, and never comes in a simulation. `arg` is borrowed until then. */
void holt_env_plan_reclaim(struct holt_env *env, uint64_t delay_ms, holt_timer_cb cb, void *arg);

/* Make the allocator give its free pages back to the system. That of musl does so by itself. */
void holt_memory_trim(void);
/* Trim only the calling thread's heap of mimalloc, which the trim of another thread does not reach. */
void holt_memory_trim_thread(void);
/* Set for how long mimalloc keeps a page that becomes free, and return the previous delay. Version 2.0 checks
 * the delay only when it next uses a nearby page, and a trim does not reach such pages. */
long holt_memory_swap_delay(long delay_ms);
/* Release the pages that mimalloc 2.0 still keeps after a trim. Call it while the delay is 0. `kept_bytes` is
 * the result of the previous call, or 0: the resident memory that it could not release. It does nothing
 * unless there is much more by now. */
size_t holt_memory_release_delayed(size_t kept_bytes);

/* Take the whole pages of this range out of the resident set. It must lie in the program's read-only data,
 * which the kernel maps again from the file when it is next read. */
void holt_memory_release_constants(const char *begin, const char *end);

#endif /* HOLT_ENV_MEMORY_H */
