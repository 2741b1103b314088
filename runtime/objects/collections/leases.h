/* leases.h - entries of maps that expire when one hold of a lock ends. The hold's fence names the lease. */
#ifndef HOLT_COLLECTIONS_LEASES_H
#define HOLT_COLLECTIONS_LEASES_H

#include "objects/collections/collections.h"

struct holt__run;

/* Whether any entry has a lease. */
bool holt_leases_exist(const struct holt_collections *c);

bool holt__lease_is_held(const struct holt_collections *c, uint64_t fence);
/* The lease must be held, and the entry must have none. `key` is copied. */
void holt__lease_attach(struct holt__run *run, struct holt_object *map, struct holt_buf key, uint64_t fence);
/* Remove the entry's lease, if it has one. */
void holt__lease_detach(struct holt__run *run, struct holt_object *map, struct holt_buf key);
/* The hold has ended, so its entries become due. */
void holt__lease_end(struct holt_collections *c, uint64_t fence);

bool holt__leases_are_due(const struct holt_collections *c);
/* Expire one entry. Leases must be due. */
void holt__leases_expire_one(struct holt__run *run);

/* All entries of the map are about to be removed. */
void holt__leases_forget_map(struct holt_collections *c, const struct holt_object *map);
/* All objects of a snapshot are loaded: build the index. */
void holt__leases_restore(struct holt_collections *c);

#endif /* HOLT_COLLECTIONS_LEASES_H */
