/* names.c - see names.h. */
#include "base/names.h"

#include <string.h>

#include "base/rand.h"

static uint64_t hash_of(const char *text) {
  return holt_hash_bytes(1, text, strlen(text));
}

void *holt_names_get(const struct holt_map *map, const char *text) {
  struct holt_name *name = holt_map_get(map, hash_of(text));
  while (name != NULL && strcmp(name->text, text) != 0) name = name->same_hash;
  return name;
}

void holt_names_add(struct holt_map *map, struct holt_name *name, const char *text) {
  name->text = text;
  name->same_hash = holt_map_set(map, hash_of(text), name);
}

void holt_names_remove(struct holt_map *map, struct holt_name *name) {
  uint64_t hash = hash_of(name->text);
  struct holt_name *first = holt_map_remove(map, hash), **link = &first;
  while (*link != name) link = &(*link)->same_hash;
  *link = name->same_hash;
  if (first != NULL) holt_map_set(map, hash, first);
}
