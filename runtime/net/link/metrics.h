/* metrics.h - a link's window, how far its remote is behind, and when that was last heard. */
#ifndef HOLT_LINK_METRICS_H
#define HOLT_LINK_METRICS_H

#include "net/link/link.h"

/* Bytes of frames that may be unacknowledged in one lane. */
uint64_t holt_link_window(const struct holt_link *link);
/* The age of the oldest message of the bus lane that is not acknowledged; 0 without one. */
uint64_t holt_link_lag_ms(struct holt_link *link);
/* The bytes of the bus lane that have never been written. */
uint64_t holt_link_pending_bytes(const struct holt_link *link);
/* When the remote last gave a sign of life, by the env's clock; 0 without a connection. */
uint64_t holt_link_heard_ms(const struct holt_link *link);
/* The time since then; 0 without a connection. */
uint64_t holt_link_silent_ms(const struct holt_link *link);

#endif /* HOLT_LINK_METRICS_H */
