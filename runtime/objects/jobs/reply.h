/* reply.h - noticing a reply that has no queue to go to. */
#ifndef HOLT_JOBS_REPLY_H
#define HOLT_JOBS_REPLY_H

#include "objects/collections/collections.h"

/* Told during apply: an object of another kind has the name `reply`. All is borrowed. `cb` may be NULL. */
typedef void (*holt_lost_reply_cb)(void *arg, const char *queue, struct holt_buf id, struct holt_buf reply);
void holt_collections_on_lost_reply(struct holt_collections *c, holt_lost_reply_cb cb, void *arg);

#endif /* HOLT_JOBS_REPLY_H */
