/* trie.c - one node a word. The edges of all nodes are in one hash map, but for those of wildcards. */
#include "net/wire/trie.h"

#include <stdlib.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/rand.h"

struct holt_trie_node {
  struct holt_trie_node *parent, *same_hash;
  struct holt_trie_node *any, *rest; /* the children '*' and '>' */
  struct holt_list items;
  uint32_t children; /* the others */
  uint8_t len;
  char word[];
};

static struct holt_buf word_at(const struct holt_trie *trie, const char *text, size_t len, size_t at) {
  size_t end = trie->is_flat ? len : at;
  while (end < len && text[end] != '.') end++;
  return holt_buf(text + at, end - at);
}

static uint64_t hash_of(const struct holt_trie_node *parent, struct holt_buf word) {
  return holt_hash_bytes(holt_hash_u64((uintptr_t)parent), word.data, word.len);
}

static struct holt_trie_node **wildcard(struct holt_trie_node *parent, struct holt_buf word) {
  if (word.len != 1) return NULL;
  return word.data[0] == '*' ? &parent->any : word.data[0] == '>' ? &parent->rest : NULL;
}

static struct holt_trie_node *child_of(const struct holt_trie *trie, struct holt_trie_node *parent,
                                       struct holt_buf word) {
  struct holt_trie_node **place = wildcard(parent, word);
  if (place != NULL) return *place;
  struct holt_trie_node *node =
      parent->children == 0 ? NULL : holt_map_get(&trie->edges, hash_of(parent, word));
  while (node != NULL &&
         (node->parent != parent || node->len != word.len || memcmp(node->word, word.data, word.len) != 0))
    node = node->same_hash;
  return node;
}

/* --- Changing ------------------------------------------------------------------------------------- */

static struct holt_trie_node *node_new(struct holt_trie *trie, struct holt_trie_node *parent,
                                       struct holt_buf word) {
  struct holt_trie_node *node = holt_alloc(sizeof *node + word.len);
  struct holt_trie_node **place = parent == NULL ? NULL : wildcard(parent, word);
  node->parent = parent;
  node->len = (uint8_t)word.len;
  memcpy(node->word, word.data, word.len);
  holt_list_init(&node->items);
  if (parent == NULL) return trie->root = node;
  if (place != NULL) return *place = node;
  node->same_hash = holt_map_set(&trie->edges, hash_of(parent, word), node);
  parent->children++;
  return node;
}

void holt_trie_add(struct holt_trie *trie, const char *pattern, size_t len, struct holt_trie_item *item) {
  struct holt_trie_node *node = trie->root != NULL ? trie->root : node_new(trie, NULL, holt_buf("", 0));
  for (size_t at = 0; at < len; at += node->len + 1u) {
    struct holt_buf word = word_at(trie, pattern, len, at);
    struct holt_trie_node *child = child_of(trie, node, word);
    node = child != NULL ? child : node_new(trie, node, word);
  }
  item->at = node;
  holt_list_push(&node->items, &item->node);
}

static void detach(struct holt_trie *trie, struct holt_trie_node *node) {
  struct holt_buf word = holt_buf(node->word, node->len);
  struct holt_trie_node **place = wildcard(node->parent, word);
  if (place != NULL) {
    *place = NULL;
    return;
  }
  uint64_t hash = hash_of(node->parent, word);
  struct holt_trie_node *chain = holt_map_remove(&trie->edges, hash);
  for (place = &chain; *place != node;) place = &(*place)->same_hash;
  *place = node->same_hash;
  if (chain != NULL) holt_map_set(&trie->edges, hash, chain);
  node->parent->children--;
}

void holt_trie_remove(struct holt_trie *trie, struct holt_trie_item *item) {
  holt_list_remove(&item->node);
  for (struct holt_trie_node *node = item->at, *parent; node != NULL; node = parent) {
    if (!holt_list_is_empty(&node->items) || node->children > 0 || node->any != NULL || node->rest != NULL)
      return;
    parent = node->parent;
    if (parent != NULL) detach(trie, node);
    free(node);
  }
  trie->root = NULL;
  holt_map_free(&trie->edges);
}

/* --- Finding -------------------------------------------------------------------------------------- */

static struct holt_trie_item *first_of(const struct holt_trie_node *node) {
  return node == NULL || holt_list_is_empty(&node->items)
             ? NULL
             : HOLT_CONTAINER(node->items.next, struct holt_trie_item, node);
}

struct holt_trie_item *holt_trie_next(const struct holt_trie_item *item) {
  return item->node.next == &item->at->items ? NULL
                                             : HOLT_CONTAINER(item->node.next, struct holt_trie_item, node);
}

struct holt_buf holt_trie_pattern(const struct holt_trie_item *item, char room[256]) {
  char *end = room + 256, *at = end;
  for (const struct holt_trie_node *node = item->at; node->parent != NULL; node = node->parent) {
    if (at != end) *--at = '.';
    at = memcpy(at - node->len, node->word, node->len);
  }
  return holt_buf(at, (size_t)(end - at));
}

struct holt_trie_item *holt_trie_exact(const struct holt_trie *trie, const char *pattern, size_t len) {
  struct holt_trie_node *node = trie->root;
  for (size_t at = 0; at <= len && node != NULL;) {
    struct holt_buf word = word_at(trie, pattern, len, at);
    node = child_of(trie, node, word);
    at += word.len + 1;
  }
  return first_of(node);
}

void holt_trie_match(const struct holt_trie *trie, const char *subject, size_t len,
                     void (*each)(void *arg, struct holt_trie_item *item), void *arg) {
  struct place {
    struct holt_trie_node *node;
    size_t at;
  } open[UINT8_MAX]; /* at most one waits for each word */
  size_t count = 0;
  if (trie->root != NULL) open[count++] = (struct place){trie->root, 0};
  while (count > 0) {
    struct place p = open[--count];
    for (struct holt_trie_item *item = first_of(p.at < len ? p.node->rest : p.node); item != NULL;
         item = holt_trie_next(item))
      each(arg, item);
    if (p.at >= len) continue;
    struct holt_buf word = word_at(trie, subject, len, p.at);
    struct holt_trie_node *child = child_of(trie, p.node, word);
    if (child != NULL) open[count++] = (struct place){child, p.at + word.len + 1};
    if (p.node->any != NULL) open[count++] = (struct place){p.node->any, p.at + word.len + 1};
  }
}
