/* catalog.h - finding some objects without a pass over all: by kind and name, and by whether they have work.
 *
 * It is derived from the objects, so it is in no snapshot and no hash. Only kinds with `has_work` are busy or
 * idle. Objects are borrowed until the next entry. */
#ifndef HOLT_COLLECTIONS_CATALOG_H
#define HOLT_COLLECTIONS_CATALOG_H

#include "objects/collections/collections.h"

/* The next object of a kind whose name begins with `prefix`, in the order of the names. `previous` is NULL
 * for the first one. Returns NULL after the last. */
struct holt_object *holt_catalog_next(struct holt_collections *c, uint8_t kind, const char *prefix,
                                      const struct holt_object *previous);
/* The same for the objects that have work, and for those that have none. The object that has last got its
 * work, or finished it, comes first. */
struct holt_object *holt_catalog_next_busy(struct holt_collections *c, const struct holt_object *previous);
struct holt_object *holt_catalog_next_idle(struct holt_collections *c, const struct holt_object *previous);

/* Fill `out` with the objects that follow `kind` and `name`, ordered by kind and then by name. No such object
 * has to exist, and kind 0 precedes all. Returns their number, which is below `count_max` only at the end. */
size_t holt_catalog_page(struct holt_collections *c, uint8_t kind, const char *name, struct holt_object **out,
                         size_t count_max);

/* The machine calls these when an object begins, when its items have changed, and when it ends. */
void holt__catalog_add(struct holt_collections *c, struct holt_object *object);
void holt__catalog_update(struct holt_collections *c, struct holt_object *object, bool has_work);
void holt__catalog_remove(struct holt_collections *c, struct holt_object *object);

#endif /* HOLT_COLLECTIONS_CATALOG_H */
