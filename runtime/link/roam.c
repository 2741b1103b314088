/* roam.c - the one link of a client, which leads to one member after another.
 *
 * A client has one peer and one link, whatever addresses it knows. The link takes the name of the member that
 * answers, and keeps its buffers: to the bus another member is a new boot of the same neighbour.
 *
 * - The addresses that were given come first, in their order. Those that members told follow.
 * - After a loss the client dials at once, from a random place in the list, so that the clients of a dead
 * member spread over the others. Back-off begins after a round through all addresses. */
#include <stdlib.h>

#include "base/mem.h"
#include "link/link_impl.h"

static size_t place_of(const struct holt_roam *roam, const char *address) {
  size_t place = 0;
  while (place < roam->count && strcmp(roam->addresses[place], address) != 0) place++;
  return place;
}

static void add(struct holt_roam *roam, const char *address) {
  if (place_of(roam, address) < roam->count) return;
  roam->addresses = holt_realloc(roam->addresses, (roam->count + 1) * sizeof *roam->addresses);
  roam->addresses[roam->count++] = holt_strdup(address);
}

static void keep_first(struct holt_roam *roam, size_t count) {
  while (roam->count > count) free(roam->addresses[--roam->count]);
}

void holt__roam_free(struct holt_roam *roam) {
  keep_first(roam, 0);
  free(roam->addresses);
  *roam = (struct holt_roam){0};
}

void holt__roam_give(struct holt_roam *roam, const char *address) {
  add(roam, address);
  size_t place = place_of(roam, address);
  if (place < roam->given) return;
  char *kept = roam->addresses[place];
  roam->addresses[place] = roam->addresses[roam->given];
  roam->addresses[roam->given++] = kept;
}

void holt_links_learn(struct holt_links *links, const char *const *addresses, size_t count,
                      const char *present) {
  struct holt_roam *roam = &links->roam;
  const struct holt_peer *peer = holt_links_first_peer(links);
  bool is_given = peer != NULL && place_of(roam, peer->address) < roam->given;
  keep_first(roam, roam->given);
  for (size_t i = 0; i < count; i++)
    if (!is_given || strcmp(addresses[i], present) != 0) add(roam, addresses[i]);
}

size_t holt_links_choices(const struct holt_links *links) {
  return links->roam.count;
}

void holt_links_move(struct holt_links *links) {
  struct holt_link *link = holt_links_first(links);
  struct holt_err err;
  if (link == NULL || link->conn == NULL) return;
  holt_err_set(&err, HOLT_ECLOSED, "the client moves on to another member");
  holt__link_ack_now(link);
  holt__conn_flush(link->conn);
  if (link->conn != NULL) holt__conn_close(link->conn, &err, true);
}

bool holt__roam_next(struct holt_peer *peer) {
  struct holt_roam *roam = &peer->links->roam;
  if (roam->count == 0) return false;
  size_t place = place_of(roam, peer->address), step = 1;
  if (peer->attempts == 1 && peer->link->connects > 0 && roam->count > 1)
    step += holt_env_random(peer->links->env) % (roam->count - 1);
  free(peer->address);
  peer->address = holt_strdup(roam->addresses[(place + step) % roam->count]);
  return peer->attempts < roam->count;
}
