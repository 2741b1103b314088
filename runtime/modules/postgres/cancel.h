/* cancel.h - asks the server to cancel the statement of a connection, without waiting. */
#ifndef HOLT_POSTGRES_CANCEL_H
#define HOLT_POSTGRES_CANCEL_H
#include <libpq-fe.h>
#include <stdbool.h>

/* Send the request from a thread of its own. Its effect shows on the connection, as an error of the
 * statement; a late request may hit a later statement.
 * Ownership: `conn` is borrowed until return.
 * False: nothing is sent, because the connection is broken, or 256 requests are under way. */
bool holt__postgres_cancel(PGconn *conn);
#endif /* HOLT_POSTGRES_CANCEL_H */
