/* silence.c - which offers are silent. Silence lowers the rank of an offer (paths.c, groups.c).
 *
 * An offer is silent if the route to it begins at a silent neighbour, or if it stands for clients that are
 * all silent. Their member then announces a *mark*: a service in one of its annexes, whose subject has the
 * hash of the offer. */
#include <stdio.h>

#include "bus/graph/graph_impl.h"

struct holt_buf holt__mark_of(const struct holt_offer *offer, char room[256]) {
  struct holt_buf text = holt_trie_pattern(&offer->item, room);
  uint64_t group = offer->kind == HOLT_OFFER_MEMBERSHIP ? offer->group : 0;
  uint64_t hash = holt_hash_bytes(holt_hash_u64(offer->vertex->boot) + group, text.data, text.len);
  snprintf(room, 256, HOLT_MARK_PREFIX "%016llx", (unsigned long long)hash);
  return holt_buf_text(room);
}

bool holt__is_marked(const struct holt_graph *graph, const struct holt_offer *offer) {
  if (!offer->is_pool && !holt_graph_is_annex(offer->vertex)) return false;
  char room[256];
  struct holt_buf mark = holt__mark_of(offer, room);
  return holt_trie_exact(&graph->offers[HOLT_OFFER_SERVICE], (const char *)mark.data, mark.len) != NULL;
}

void holt_graph_set_silent(struct holt_neighbour *neighbour, bool is_silent) {
  neighbour->is_silent = is_silent;
}
