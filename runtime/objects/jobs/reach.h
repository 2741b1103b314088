/* reach.h - the objects that a command may change besides those that it lists. */
#ifndef HOLT_JOBS_REACH_H
#define HOLT_JOBS_REACH_H

#include "objects/collections/collections.h"

/* Their names, until `each` returns false: the dead letter queue of a reserve or of stored options, the
 * queue for a reply, and the queues into which a retry puts letters back. For a retry that names no origin
 * these are the origins of the letters that are in `c` now. Bytes that are no command reach nothing. */
void holt_command_reach(struct holt_collections *c, struct holt_buf command,
                        bool (*each)(void *arg, struct holt_buf name), void *arg);

#endif /* HOLT_JOBS_REACH_H */
