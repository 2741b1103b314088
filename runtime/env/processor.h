/* processor.h - the processor time of the real machine. A simulation does not replace it. */
#ifndef HOLT_ENV_PROCESSOR_H
#define HOLT_ENV_PROCESSOR_H

#include <stdint.h>

/* How long the calling thread has computed. Time in which it waited for a core does not count. */
uint64_t holt_processor_time_ns(void);

#endif /* HOLT_ENV_PROCESSOR_H */
