/* lsa.h - vertices as bytes, and the lists of versions that neighbours exchange (docs/internals/protocol.md).
 * Only lsa.c knows these encodings. Readers return false for malformed bytes. */
#ifndef HOLT_GRAPH_LSA_H
#define HOLT_GRAPH_LSA_H

#include "base/map.h"
#include "graph/graph.h"

#define HOLT_KEYS_MAX    8192 /* of one vertex */
#define HOLT_ANNEXES_MAX 2048
#define HOLT_ANY_NODE    0 /* among the links of an interest: a neighbour that wants everything */

enum { HOLT_LSA_HELLO = 1, HOLT_LSA_SYNCED, HOLT_LSA_ADVERT }; /* first byte of HOLT_GRAPH_GOSSIP */
enum holt__hello { HOLT_HELLO_FIRST, HOLT_HELLO_AGAIN, HOLT_HELLO_ANSWER };

struct holt_service {
  struct holt_trie_item item;
  struct holt_list node;
  struct holt_vertex *vertex;
};

/* An LSA as it travels. The caller frees the sets, also after a failure. */
struct holt__update {
  uint64_t boot, version;
  struct holt_set links;
  /* Of a ROUTE: */
  char name[HOLT_NAME_MAX + 1];
  size_t entry_count;
  struct holt_reader entries; /* for holt__entry_read */
  /* Of an ADVERT: */
  uint32_t id;
  bool is_delta; /* the sets have what was added or removed since the version before */
  struct holt_set keys;
  size_t link_count; /* of a ROUTE whose head has been read */
};

/* A service, or with `is_membership` a membership. */
struct holt__entry {
  char room[256];
  struct holt_buf text; /* the subject or pattern: NUL-terminated, in `room` */
  bool is_membership, is_pool, is_leaving;
  uint64_t group, weight;
};

/* Boots and versions of the LSAs that a neighbour has, within a range of boots. The caller frees the map. */
struct holt__versions {
  uint64_t lowest, highest;
  struct holt_map by_boot; /* points into the message */
};

/* The head has boot and version, so a duplicate costs no more than its head. */
bool holt__update_read_head(enum holt_lsa_kind kind, struct holt_reader *in, struct holt__update *update);
bool holt__update_read_rest(enum holt_lsa_kind kind, struct holt_reader *in, struct holt__update *update);
bool holt__entry_read(struct holt__update *update, struct holt__entry *entry); /* false: no more */

enum { HOLT_WITH_SERVICES = 1, HOLT_WITH_GROUPS = 2, HOLT_ALL_LEAVING = 4 };
void holt__route_write(struct holt_writer *out, const struct holt_vertex *vertex, unsigned flags);
void holt__advert_write(struct holt_writer *out, const struct holt__update *update);
/* The nearest weight that a ROUTE can express. */
uint64_t holt__weight_round(size_t count);
uint64_t holt__annex_boot(uint64_t member, size_t index);
bool holt__annex_is_of(uint64_t member, uint64_t boot);

struct holt__version {
  uint64_t boot, version;
};
/* Write a KNOWN with versions from `at` on, or a HELLO. `all` ascends by boot. Returns where the next KNOWN
 * begins; a HELLO leaves out what does not fit, which its receiver then sends again. */
size_t holt__versions_write(struct holt_writer *out, enum holt_lsa_kind kind, enum holt__hello hello,
                            const struct holt__version *all, size_t count, size_t at, size_t frame_max);
bool holt__versions_read(enum holt_lsa_kind kind, struct holt_reader *in, struct holt__versions *versions);
uint64_t holt__versions_get(const struct holt__versions *versions, uint64_t boot); /* 0: not listed */

#endif /* HOLT_GRAPH_LSA_H */
