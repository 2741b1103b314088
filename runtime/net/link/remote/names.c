/* names.c - links by name: a map from the hash of a name to the chain of links that have that hash. */
#include <stdio.h>

#include "base/assert.h"
#include "base/rand.h"
#include "net/link/remote/remote_impl.h"

static uint64_t hash_of(const struct holt_links *links, const char *name) {
  return holt_hash_bytes(links->config.boot, name, strlen(name));
}

struct holt_link *holt__links_find(const struct holt_links *links, const char *name) {
  struct holt_link *link = holt_map_get(&links->remotes->by_name, hash_of(links, name));
  while (link != NULL && (holt__link_is_ending(link) || strcmp(link->name, name) != 0))
    link = link->same_hash;
  return link;
}

static void take_out(struct holt_link *link) {
  struct holt_map *by_name = &link->links->remotes->by_name;
  uint64_t hash = hash_of(link->links, link->name);
  struct holt_link *first = holt_map_remove(by_name, hash), **at = &first;
  for (; *at != link; at = &(*at)->same_hash) HOLT_ASSERT(*at != NULL);
  *at = link->same_hash;
  if (first != NULL) holt_map_set(by_name, hash, first);
}

void holt__link_set_name(struct holt_link *link, const char *name) {
  struct holt_links *links = link->links;
  if (link->name[0] != '\0') take_out(link);
  snprintf(link->name, sizeof link->name, "%s", name);
  if (link->name[0] != '\0')
    link->same_hash = holt_map_set(&links->remotes->by_name, hash_of(links, link->name), link);
}
