/* estimate.h - the growth of a command, which estimate.c and the kinds estimate before it runs. */
#ifndef HOLT_COLLECTIONS_ESTIMATE_H
#define HOLT_COLLECTIONS_ESTIMATE_H

#include "objects/collections/kind.h"

/* What a command does to one of its objects. */
struct holt__target {
  const struct holt_object *object; /* NULL: it does not exist, or the command has emptied it */
  uint64_t freed;
  uint32_t pops; /* of jobs that were there before the command */
  bool is_new, has_puts;
};

struct holt__estimate {
  struct holt__target targets[HOLT_COMMAND_OBJECTS_MAX];
  struct holt_map seen; /* hashes of the keys and jobs that earlier operations named */
  struct holt_collections *c;
  uint64_t added;
  uint64_t result_bytes; /* The large results of jobs that have an owner. They have limits of their own. */
  bool lacks_room;       /* One of these results exceeds its limit. */
  uint8_t version;
  bool adds_data; /* to a map, record, queue or counter */
  bool has_ack;
  bool follows_write; /* the previous operation may have put an entry */
  bool follows_put;   /* or a job */
  bool is_put;        /* Set by the kind: this operation puts a job. */
};

static inline uint64_t holt__item_bytes(const struct holt_item *item) {
  return item ? (uint64_t)HOLT__ITEM_BYTES + item->key_len + item->value_len : 0;
}

/* Whether the quota admits the operations of a command whose conditions are read. */
bool holt__quota_admits(struct holt__run *run, struct holt__command_view *view);
/* Only for the first operation on a key does the state tell what it finds. */
bool holt__estimate_is_first(struct holt__estimate *e, const struct holt__op *op, struct holt_buf key);
/* The operation empties its object. */
void holt__estimate_empty(struct holt__estimate *e, const struct holt__op *op);

#endif /* HOLT_COLLECTIONS_ESTIMATE_H */
