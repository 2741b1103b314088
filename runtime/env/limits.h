/* limits.h - how many files and connections this process may have open at a time.
 *
 * The system gives a soft limit, which a process may raise up to a hard one. The usual soft limit of 1,024 is
 * for programs that use select(2), which breaks with larger descriptors. holt does not use it; children may,
 * so they get the original limit. Call it only from the thread that runs the loop. */
#ifndef HOLT_ENV_LIMITS_H
#define HOLT_ENV_LIMITS_H

#include <stdbool.h>

/* Raise the soft limit to the hard one. Only for a program that owns its process: the limit applies to the
 * whole process. */
void holt_limits_raise_files(void);
/* Log the result at `debug`. */
void holt_limits_tell(void);

/* Call before the start of a child that inherits the limit: restores the original limit until
 * holt_limits_return. False: the limit is unchanged, because it was not raised, or too many files are open
 * for the original one. Then do not call holt_limits_return. */
bool holt_limits_lend(void);
void holt_limits_return(void);
/* Set the original limit for good. A child calls this between fork and exec. */
void holt_limits_restore(void);

#endif /* HOLT_ENV_LIMITS_H */
