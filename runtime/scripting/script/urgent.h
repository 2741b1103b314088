/* urgent.h - work of the loop that takes several turns and has a deadline, such as the renewal of a lease.
 *
 * Between two calls of C functions the watchdog (watch.c) turns the loop once. If urgent work could miss its
 * deadline at that pace, the watchdog keeps turning the loop until the work has ended. */
#ifndef HOLT_SCRIPT_URGENT_H
#define HOLT_SCRIPT_URGENT_H

#include "scripting/script/script.h"

/* The caller owns the memory, initialises `node`, and calls holt_urgent_end before it frees that memory. */
struct holt_urgent {
  struct holt_list node;
  uint64_t deadline_ns; /* of holt_env_clock_ns */
};

/* Both may be called at any time, also twice. */
void holt_urgent_begin(struct holt_script *script, struct holt_urgent *work, uint64_t deadline_ns);
static inline void holt_urgent_end(struct holt_urgent *work) {
  holt_list_remove(&work->node);
}

#endif /* HOLT_SCRIPT_URGENT_H */
