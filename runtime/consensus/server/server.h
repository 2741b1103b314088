/* server.h - how a member serves its clients (clients/clients.h). See docs/internals/clients.md.
 *
 *   sessions/  the *server*, for their shared objects
 *   broker/    the *broker*, for their events
 *   relay.c    the *relay*, for their calls
 *
 * The first two share only the relay. Call from the loop's thread only. */
#ifndef HOLT_SERVER_SERVER_H
#define HOLT_SERVER_SERVER_H

#include "consensus/server/broker/broker.h"
#include "consensus/server/relay.h"
#include "consensus/server/sessions/sessions.h"

#endif /* HOLT_SERVER_SERVER_H */
