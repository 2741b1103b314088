/* clash.h - noticing that workers may see one id for two jobs of a queue. From version 5 on.
 *
 * A job without an id shows the digits of its number, and a put may give the same digits as an id. Programs
 * rely on both. So a queue that has had both sorts is reported once its numbers have reached such an id. */
#ifndef HOLT_JOBS_CLASH_H
#define HOLT_JOBS_CLASH_H

#include "objects/collections/collections.h"

/* Told during apply, once for each queue in this machine. `queue` is borrowed. `cb` may be NULL. */
typedef void (*holt_id_clash_cb)(void *arg, const char *queue, uint64_t id);
void holt_collections_on_id_clash(struct holt_collections *c, holt_id_clash_cb cb, void *arg);

#endif /* HOLT_JOBS_CLASH_H */
