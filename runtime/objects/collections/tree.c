/* tree.c - the B-tree: top-down splitting and merging (Cormen et al., "Introduction to Algorithms", ch. 18),
 * each node on the way made our own first. A node keeps the first eight bytes of every key as a number, so
 * that most comparisons do not touch the item. */
#include "objects/collections/tree.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

enum { T = 16, ITEMS_MAX = 2 * T - 1 };

struct slot {
  uint64_t prefix;
  struct holt_item *item;
};

struct holt_tree_node {
  uint32_t refs;
  uint16_t count;
  bool is_leaf;
  struct slot slots[ITEMS_MAX];
  struct holt_tree_node *children[]; /* count + 1 of them, unless it is a leaf */
};

/* --- Items --------------------------------------------------------------------------------------------- */

struct holt_item *holt_item_new_room(struct holt_buf key, size_t value_len, uint64_t revision) {
  size_t spare_bytes = value_len >= HOLT_LARGE_VALUE_BYTES ? sizeof(uint64_t) : 0;
  struct holt_item *item = holt_realloc(NULL, sizeof *item + key.len + value_len + spare_bytes);
  item->refs = 1;
  item->key_len = (uint32_t)key.len;
  item->value_len = (uint32_t)value_len;
  item->revision = revision;
  holt_copy_short(item->bytes, key.data, key.len);
  return item;
}

struct holt_item *holt_item_new(struct holt_buf key, struct holt_buf value, uint64_t revision) {
  struct holt_item *item = holt_item_new_room(key, value.len, revision);
  if (value.len > 0) holt_copy(item->bytes + key.len, value.data, value.len);
  return item;
}

struct holt_item *holt_item_hold(struct holt_item *item) {
  item->refs++;
  return item;
}

void holt_item_drop(struct holt_item *item) {
  if (item && --item->refs == 0) free(item);
}

/* --- Keys ---------------------------------------------------------------------------------------------- */

static inline uint64_t prefix_of(struct holt_buf key) {
  if (key.len >= 8) return __builtin_bswap64(holt_get_u64(key.data));
  uint64_t prefix = 0;
  for (size_t i = 0; i < key.len; i++) prefix |= (uint64_t)key.data[i] << (56 - 8 * i);
  return prefix;
}

/* As memcmp, for keys with the same prefix. A key that ends within it is the beginning of the other. */
static inline int compare_rest(struct holt_buf a, struct holt_buf b) {
  if (a.len <= 8 || b.len <= 8) return (a.len > b.len) - (a.len < b.len);
  /* Keys such as "user:00000000017" share their prefix. The next word decides for them without a call. */
  size_t common = a.len < b.len ? a.len : b.len;
  size_t at = common < 16 ? common - 8 : 8;
  uint64_t first = __builtin_bswap64(holt_get_u64(a.data + at));
  uint64_t second = __builtin_bswap64(holt_get_u64(b.data + at));
  if (first != second) return first < second ? -1 : 1;
  if (common <= 16) return (a.len > b.len) - (a.len < b.len);
  return holt_buf_compare(a, b);
}

/* Where a search looks first. Queues and deadlines grow at the back, and are read and taken at the front. */
enum guess { FRONT, BACK };

/* The first place whose key is not less than `key`; `found` tells whether it is equal. */
static inline uint32_t place_of(const struct holt_tree_node *node, uint64_t prefix, struct holt_buf key,
                                enum guess guess, bool *found) {
  size_t low = 0, high = node->count;
  *found = false;
  for (size_t middle = guess == FRONT ? 0 : high - 1; low < high; middle = (low + high) / 2) {
    const struct slot *slot = &node->slots[middle];
    bool is_less = slot->prefix < prefix;
    if (slot->prefix == prefix) {
      int order = compare_rest(holt_item_key(slot->item), key);
      *found = order == 0;
      if (*found) return (uint32_t)middle;
      is_less = order < 0;
    }
    if (is_less)
      low = middle + 1;
    else
      high = middle;
  }
  return (uint32_t)low;
}

/* --- Nodes --------------------------------------------------------------------------------------------- */

static struct holt_tree_node *node_new(bool is_leaf) {
  size_t size = sizeof(struct holt_tree_node) + (is_leaf ? 0 : 2 * T * sizeof(struct holt_tree_node *));
  struct holt_tree_node *node = holt_realloc(NULL, size);
  node->refs = 1;
  node->count = 0;
  node->is_leaf = is_leaf;
  return node;
}

static struct holt_tree_node *copy_of(struct holt_tree_node *node) {
  struct holt_tree_node *copy = node_new(node->is_leaf);
  copy->count = node->count;
  memcpy(copy->slots, node->slots, node->count * sizeof node->slots[0]);
  for (uint32_t i = 0; i < node->count; i++) holt_item_hold(node->slots[i].item);
  if (!node->is_leaf)
    for (uint32_t i = 0; i <= node->count; i++) {
      copy->children[i] = node->children[i];
      copy->children[i]->refs++;
    }
  return copy;
}

/* The node at `link` as one that only we hold: itself, or a copy put in its place. */
static inline struct holt_tree_node *own(struct holt_tree_node **link) {
  if ((*link)->refs == 1) return *link;
  (*link)->refs--;
  return *link = copy_of(*link);
}

static void node_drop(struct holt_tree_node *node) {
  if (--node->refs > 0) return;
  for (uint32_t i = 0; i < node->count; i++) holt_item_drop(node->slots[i].item);
  if (!node->is_leaf)
    for (uint32_t i = 0; i <= node->count; i++) node_drop(node->children[i]);
  free(node);
}

/* Move `count` items (and their prefixes) within or between nodes. */
static void move_items(struct holt_tree_node *to, uint32_t to_at, const struct holt_tree_node *from,
                       uint32_t at, uint32_t count) {
  if (count > 0) memmove(&to->slots[to_at], &from->slots[at], count * sizeof to->slots[0]);
}

static void move_children(struct holt_tree_node *to, uint32_t to_at, const struct holt_tree_node *from,
                          uint32_t at, uint32_t count) {
  memmove(&to->children[to_at], &from->children[at], count * sizeof to->children[0]);
}

/* --- Putting ------------------------------------------------------------------------------------------- */

/* Split the full child at `at` around its middle item, which moves up. Both are ours. */
static void split(struct holt_tree_node *parent, uint32_t at) {
  struct holt_tree_node *left = own(&parent->children[at]);
  struct holt_tree_node *right = node_new(left->is_leaf);
  HOLT_ASSERT(left->count == ITEMS_MAX);
  right->count = T - 1;
  move_items(right, 0, left, T, T - 1);
  if (!left->is_leaf) move_children(right, 0, left, T, T);
  left->count = T - 1;
  move_items(parent, at + 1, parent, at, parent->count - at);
  move_children(parent, at + 2, parent, at + 1, parent->count - at);
  parent->slots[at] = left->slots[T - 1];
  parent->children[at + 1] = right;
  parent->count++;
}

static void count_in(struct holt_tree *tree, const struct holt_item *item) {
  tree->count++;
  tree->bytes += item->key_len + item->value_len;
}

static void count_out(struct holt_tree *tree, const struct holt_item *item) {
  tree->count--;
  tree->bytes -= item->key_len + item->value_len;
}

struct holt_item *holt_tree_put(struct holt_tree *tree, struct holt_item *item) {
  struct holt_buf key = holt_item_key(item);
  uint64_t prefix = prefix_of(key);
  count_in(tree, item);
  if (!tree->root) tree->root = node_new(true);
  struct holt_tree_node *node = own(&tree->root);
  if (node->count == ITEMS_MAX) {
    struct holt_tree_node *root = node_new(false);
    root->children[0] = node;
    tree->root = root;
    split(root, 0);
    node = root;
  }
  for (;;) {
    bool found;
    uint32_t at = place_of(node, prefix, key, BACK, &found);
    if (found) {
      struct holt_item *old = node->slots[at].item;
      node->slots[at].item = item;
      count_out(tree, old);
      return old;
    }
    if (node->is_leaf) {
      move_items(node, at + 1, node, at, node->count - at);
      node->slots[at] = (struct slot){prefix, item};
      node->count++;
      return NULL;
    }
    if (node->children[at]->count == ITEMS_MAX) {
      split(node, at);
      continue; /* the key may now be here, or in either half */
    }
    node = own(&node->children[at]);
  }
}

/* --- Removing ------------------------------------------------------------------------------------------ */

/* The item at `at` and both its neighbours' T - 1 items become one child. */
static struct holt_tree_node *merge(struct holt_tree_node *node, uint32_t at) {
  struct holt_tree_node *left = own(&node->children[at]), *right = own(&node->children[at + 1]);
  left->slots[left->count] = node->slots[at];
  move_items(left, left->count + 1u, right, 0, right->count);
  if (!left->is_leaf) move_children(left, left->count + 1u, right, 0, right->count + 1u);
  left->count = (uint16_t)(left->count + 1 + right->count);
  move_items(node, at, node, at + 1, node->count - at - 1);
  move_children(node, at + 1, node, at + 2, node->count - at - 1);
  node->count--;
  free(right);
  return left;
}

static void borrow_left(struct holt_tree_node *node, uint32_t at) {
  struct holt_tree_node *child = own(&node->children[at]), *left = own(&node->children[at - 1]);
  move_items(child, 1, child, 0, child->count);
  child->slots[0] = node->slots[at - 1];
  if (!child->is_leaf) {
    move_children(child, 1, child, 0, child->count + 1u);
    child->children[0] = left->children[left->count];
  }
  node->slots[at - 1] = left->slots[left->count - 1];
  child->count++;
  left->count--;
}

static void borrow_right(struct holt_tree_node *node, uint32_t at) {
  struct holt_tree_node *child = own(&node->children[at]), *right = own(&node->children[at + 1]);
  child->slots[child->count] = node->slots[at];
  if (!child->is_leaf) {
    child->children[child->count + 1] = right->children[0];
    move_children(right, 0, right, 1, right->count);
  }
  node->slots[at] = right->slots[0];
  move_items(right, 0, right, 1, right->count - 1u);
  child->count++;
  right->count--;
}

/* The child at `at`, ours, with at least T items, so that one may be taken from below it. */
static struct holt_tree_node *descend(struct holt_tree_node *node, uint32_t at) {
  if (node->children[at]->count >= T) return own(&node->children[at]);
  if (at > 0 && node->children[at - 1]->count >= T) {
    borrow_left(node, at);
    return node->children[at];
  }
  if (at < node->count && node->children[at + 1]->count >= T) {
    borrow_right(node, at);
    return node->children[at];
  }
  return merge(node, at < node->count ? at : at - 1);
}

static struct slot take_at(struct holt_tree_node *leaf, uint32_t at) {
  struct slot taken = leaf->slots[at];
  move_items(leaf, at, leaf, at + 1, leaf->count - at - 1);
  leaf->count--;
  return taken;
}

/* The first or last item below `node`, which is ours and has one to spare. */
static struct slot take_edge(struct holt_tree_node *node, bool is_last) {
  while (!node->is_leaf) node = descend(node, is_last ? node->count : 0);
  return take_at(node, is_last ? node->count - 1u : 0);
}

static struct holt_item *take(struct holt_tree_node *node, uint64_t prefix, struct holt_buf key) {
  for (;;) {
    bool found;
    uint32_t at = place_of(node, prefix, key, FRONT, &found);
    if (node->is_leaf) return found ? take_at(node, at).item : NULL;
    if (!found) {
      node = descend(node, at);
      continue;
    }
    bool left_spares = node->children[at]->count >= T;
    if (!left_spares && node->children[at + 1]->count < T) {
      node = merge(node, at); /* the item moved into it */
      continue;
    }
    struct holt_item *item = node->slots[at].item;
    node->slots[at] = take_edge(own(&node->children[left_spares ? at : at + 1]), left_spares);
    return item;
  }
}

struct holt_item *holt_tree_remove(struct holt_tree *tree, struct holt_buf key) {
  if (!tree->root) return NULL;
  struct holt_item *item = take(own(&tree->root), prefix_of(key), key);
  struct holt_tree_node *root = tree->root;
  if (root->count == 0) {
    tree->root = root->is_leaf ? NULL : root->children[0];
    free(root);
  }
  if (item) count_out(tree, item);
  return item;
}

/* --- Whole trees --------------------------------------------------------------------------------------- */

struct holt_tree holt_tree_share(const struct holt_tree *tree) {
  if (tree->root) tree->root->refs++;
  return *tree;
}

void holt_tree_clear(struct holt_tree *tree) {
  if (tree->root) node_drop(tree->root);
  memset(tree, 0, sizeof *tree);
}

static void bury(struct holt_grave *grave, struct holt_tree_node *node) {
  if (!node) return;
  if (grave->count == grave->cap) {
    grave->cap = grave->cap ? 2 * grave->cap : 64;
    grave->nodes = holt_realloc(grave->nodes, grave->cap * sizeof(struct holt_tree_node *));
  }
  grave->nodes[grave->count++] = node;
}

void holt_tree_bury(struct holt_tree *tree, struct holt_grave *grave) {
  bury(grave, tree->root);
  memset(tree, 0, sizeof *tree);
}

bool holt_grave_dig(struct holt_grave *grave, size_t node_max) {
  for (; node_max > 0 && grave->count > 0; node_max--) {
    struct holt_tree_node *node = grave->nodes[--grave->count];
    if (--node->refs > 0) continue;
    for (uint32_t i = 0; i < node->count; i++) holt_item_drop(node->slots[i].item);
    if (!node->is_leaf)
      for (uint32_t i = 0; i <= node->count; i++) bury(grave, node->children[i]);
    free(node);
  }
  return grave->count > 0;
}

void holt_grave_free(struct holt_grave *grave) {
  while (holt_grave_dig(grave, 1024)) continue;
  free(grave->nodes);
  memset(grave, 0, sizeof *grave);
}

/* --- Looking ------------------------------------------------------------------------------------------- */

struct holt_item *holt_tree_get(const struct holt_tree *tree, struct holt_buf key) {
  if (!tree->root) return NULL;
  uint64_t prefix = prefix_of(key);
  for (const struct holt_tree_node *node = tree->root; node;) {
    bool found;
    uint32_t at = place_of(node, prefix, key, FRONT, &found);
    if (found) return node->slots[at].item;
    node = node->is_leaf ? NULL : node->children[at];
  }
  return NULL;
}

struct holt_item *holt_tree_first(const struct holt_tree *tree) {
  const struct holt_tree_node *node = tree->root;
  if (!node) return NULL;
  while (!node->is_leaf) node = node->children[0];
  return node->slots[0].item;
}

static void push(struct holt_cursor *cursor, const struct holt_tree_node *node, uint32_t at) {
  HOLT_ASSERT(cursor->depth < HOLT_TREE_DEPTH_MAX);
  cursor->path[cursor->depth].node = node;
  cursor->path[cursor->depth++].at = at;
}

void holt_cursor_seek(struct holt_cursor *cursor, const struct holt_tree *tree, struct holt_buf key) {
  uint64_t prefix = prefix_of(key);
  cursor->depth = 0;
  for (const struct holt_tree_node *node = tree->root; node;) {
    bool found;
    uint32_t at = place_of(node, prefix, key, FRONT, &found);
    push(cursor, node, at);
    node = found || node->is_leaf ? NULL : node->children[at];
  }
}

struct holt_item *holt_cursor_next(struct holt_cursor *cursor) {
  while (cursor->depth > 0) {
    const struct holt_tree_node *node = cursor->path[cursor->depth - 1].node;
    uint32_t at = cursor->path[cursor->depth - 1].at++;
    if (at >= node->count) {
      cursor->depth--;
      continue;
    }
    if (!node->is_leaf) { /* after this item comes all that is below it to the right */
      const struct holt_tree_node *below = node->children[at + 1];
      for (; !below->is_leaf; below = below->children[0]) push(cursor, below, 0);
      push(cursor, below, 0);
    }
    return node->slots[at].item;
  }
  return NULL;
}

/* Below a node that another tree shares there is nothing to free. */
void holt_tree_bury_passed(struct holt_tree *tree, const struct holt_cursor *cursor,
                           struct holt_grave *grave) {
  struct holt_tree_node *node = tree->root;
  for (int depth = 0; depth < cursor->depth; depth++) {
    HOLT_ASSERT(node == cursor->path[depth].node);
    if (node->is_leaf || node->refs > 1) return;
    uint32_t at = cursor->path[depth].at;
    for (uint32_t i = 0; i < at; i++) {
      bury(grave, node->children[i]);
      node->children[i] = NULL;
    }
    node = node->children[at];
  }
}
