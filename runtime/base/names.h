/* names.h - structs by their names: a holt_map from the hash of a name to a chain. */
#ifndef HOLT_BASE_NAMES_H
#define HOLT_BASE_NAMES_H

#include "base/map.h"

/* The first field of the struct that has the name. */
struct holt_name {
  struct holt_name *same_hash;
  const char *text; /* borrowed while the name is in the map */
};

/* The struct of this name, or NULL. */
void *holt_names_get(const struct holt_map *map, const char *text);
/* The map must not have that name. */
void holt_names_add(struct holt_map *map, struct holt_name *name, const char *text);
void holt_names_remove(struct holt_map *map, struct holt_name *name);

#endif /* HOLT_BASE_NAMES_H */
