/* model.h - the data model of a machine: its kinds of objects, and the policies for them.
 *
 * The layer above gives the model when it makes a machine, and to each function that reads or writes
 * commands. A model is constant. All members must use the same one: a change needs a new version of the
 * cluster. jobs/ adds queues to the plain model, and runs/ adds policies to that. */
#ifndef HOLT_COLLECTIONS_MODEL_H
#define HOLT_COLLECTIONS_MODEL_H

#include "objects/collections/kind.h"

/* A model without policies leaves all four functions NULL. */
struct holt_data_model {
  const struct holt__kind *kinds[HOLT_KINDS]; /* NULL: commands and snapshots with this kind are invalid. */
  /* The policy of a new object, or NULL. The kind defines its type, such as struct holt__map_policy. */
  const void *(*policy_of)(uint8_t kind, const char *name);
  /* Empty the machine's tree `deferred`, after a command during which a policy has added to it. */
  void (*check_deferred)(struct holt__run *run);
  /* Shrink one item, near the quota. False: none is left, until a policy sets the machine's `may_compact`. */
  bool (*compact)(struct holt__run *run);
  /* The state has passed from an earlier version to version 5, with which these policies begin. */
  void (*upgrade)(struct holt__run *run);
};

/* The kinds of this folder, for the initializer of `kinds`. */
#define HOLT__PLAIN_KINDS                                                                                    \
  [HOLT_KIND_MAP] = &holt__map, [HOLT_KIND_RECORD] = &holt__record, [HOLT_KIND_EMITTER] = &holt__emitter,    \
  [HOLT_KIND_COUNTER] = &holt__counter, [HOLT_KIND_SEMAPHORE] = &holt__semaphore,                            \
  [HOLT_KIND_REMOTE_MAP] = &holt__remote_map

/* NULL: the model has no kind of this number. */
static inline const struct holt__kind *holt__kind(const struct holt_data_model *model, uint8_t kind) {
  return kind < HOLT_KINDS ? model->kinds[kind] : NULL;
}

enum holt__map_event {
  HOLT__KEY_INSERTED,
  HOLT__VALUE_ADDED,   /* Also when a snapshot is loaded. */
  HOLT__VALUE_ENDING,  /* The entry, if there is one, is about to be overwritten, removed, or to expire. */
  HOLT__EXPIRY_ADDED,  /* Also when a snapshot is loaded. */
  HOLT__EXPIRY_ENDING, /* The entry is about to lose its expiry, or to expire. */
};

struct holt__map_policy {
  /* The entry under `key` (borrowed) exists, unless its event says otherwise or a snapshot is damaged.
   * A trigger changes no entry. */
  void (*trigger)(struct holt_collections *c, struct holt_object *map, struct holt_buf key,
                  enum holt__map_event event);
};

#endif /* HOLT_COLLECTIONS_MODEL_H */
