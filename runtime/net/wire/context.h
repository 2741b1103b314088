/* context.h - the trace context that an event or a call carries in front of its payload.
 *
 * Only handlers look at its bytes. A context is optional: it is left out for a node that does not know
 * contexts, and wherever the message would be too large with it. */
#ifndef HOLT_WIRE_CONTEXT_H
#define HOLT_WIRE_CONTEXT_H

#include "base/buf.h"

/* The bytes that the context takes in the body of a message of any type; 0 if it has none. */
size_t holt_wire_context_bytes(uint8_t type, struct holt_buf body);
/* Write the body of a message that has a context as it is without one. */
void holt_wire_strip_context(uint8_t *out, uint8_t type, struct holt_buf body);

#endif /* HOLT_WIRE_CONTEXT_H */
