/* heard.h - when the other side of a link last gave a sign of life. */
#ifndef HOLT_LINK_HEARD_H
#define HOLT_LINK_HEARD_H

#include <stdint.h>

struct holt_link;

/* By the env's clock; 0 without a connection. */
uint64_t holt_link_heard_ms(const struct holt_link *link);

#endif /* HOLT_LINK_HEARD_H */
