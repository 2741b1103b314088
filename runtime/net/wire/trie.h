/* trie.h - an index of patterns by their words. Finding those that cover a subject takes time by its length
 * and by the patterns that begin like it, not by how many there are. */
#ifndef HOLT_WIRE_TRIE_H
#define HOLT_WIRE_TRIE_H

#include "base/buf.h"
#include "base/list.h"
#include "base/map.h"

/* A part of whatever is indexed. */
struct holt_trie_item {
  struct holt_list node; /* among those of its pattern, oldest first */
  struct holt_trie_node *at;
};

/* Zero-initialised it is empty, and an empty one holds no memory. */
struct holt_trie {
  struct holt_trie_node *root;
  struct holt_map edges; /* hash of parent and word -> chain of nodes */
  bool is_flat;          /* for holt_trie_exact only: a subject is one word, which takes less memory */
};

void holt_trie_add(struct holt_trie *trie, const char *pattern, size_t len, struct holt_trie_item *item);
void holt_trie_remove(struct holt_trie *trie, struct holt_trie_item *item);
/* The oldest item of this very pattern, and the one after an item; NULL: none. */
struct holt_trie_item *holt_trie_exact(const struct holt_trie *trie, const char *pattern, size_t len);
struct holt_trie_item *holt_trie_next(const struct holt_trie_item *item);
/* The pattern of an item; it lies in `room`. */
struct holt_buf holt_trie_pattern(const struct holt_trie_item *item, char room[256]);
/* Every item whose pattern covers a valid subject. `each` must not change the trie. */
void holt_trie_match(const struct holt_trie *trie, const char *subject, size_t len,
                     void (*each)(void *arg, struct holt_trie_item *item), void *arg);

#endif /* HOLT_WIRE_TRIE_H */
