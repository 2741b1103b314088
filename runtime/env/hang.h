/* hang.h - precautions for work on the loop that a hanging disk would hold up. A simulated env needs none. */
#ifndef HOLT_ENV_HANG_H
#define HOLT_ENV_HANG_H

#include "env/env.h"

/* For a worker's thread: return once the disk of the folder has answered a write, even with an error. The
 * folder need not exist yet. No file is left. */
void holt_hang_probe(const struct holt_env *env, const char *path);

/* A thread logs `text` (copied) as a warning, unless the alarm is stopped within `after_ms`. The result may
 * be NULL, which can be stopped too. */
struct holt_hang_alarm *holt_hang_alarm_start(const struct holt_env *env, uint64_t after_ms,
                                              const char *text);
void holt_hang_alarm_stop(struct holt_hang_alarm *alarm);

/* Around a read of a file by the loop's thread. A thread warns while the read hangs. `path` is borrowed until
 * the end. Pairs do not nest, and the end leaves errno as it is. */
void holt_hang_read_begin(const char *path);
void holt_hang_read_end(void);
/* Nanoseconds since the end of the last read that was logged as slow; UINT64_MAX if there was none. */
uint64_t holt_hang_since_slow_read_ns(void);

#endif /* HOLT_ENV_HANG_H */
