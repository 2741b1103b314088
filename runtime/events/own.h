/* own.h - own events that the subscriptions of this node hear too: what a bridge imports. */
#ifndef HOLT_BUS_OWN_H
#define HOLT_BUS_OWN_H

#include "events/events.h"

/* As holt_bus_emit. An event that was sent also goes to the subscriptions of this node, with 0 hops. */
int holt_bus_emit_to_all(struct holt_bus *bus, const char *subject, size_t subject_len, uint8_t codec,
                         struct holt_buf payload, struct holt_err *err);
/* Bytes of such events that are not done. The caller bounds them. */
size_t holt_bus_own_backlog(const struct holt_bus *bus);

#endif /* HOLT_BUS_OWN_H */
