/* kinds.c - what the numbers of kinds and of changes mean, in every data model. */
#include "objects/collections/collections.h"

static const struct {
  const char *name;
  enum holt_form form;
  uint8_t version; /* The first version of the cluster that supports the kind. */
} KINDS[HOLT_KINDS] = {
    [HOLT_KIND_MAP] = {"map", HOLT_FORM_ENTRIES, 1},
    [HOLT_KIND_QUEUE] = {"queue", HOLT_FORM_ITEMS, 1},
    [HOLT_KIND_RECORD] = {"record", HOLT_FORM_ENTRIES, 1},
    [HOLT_KIND_EMITTER] = {"emitter", HOLT_FORM_OWN, 1},
    [HOLT_KIND_COUNTER] = {"counter", HOLT_FORM_OWN, 2},
    [HOLT_KIND_SEMAPHORE] = {"semaphore", HOLT_FORM_OWN, 2},
    [HOLT_KIND_REMOTE_MAP] = {"remote_map", HOLT_FORM_OWN, 2},
};

const char *holt_kind_name(uint8_t kind) {
  return kind < HOLT_KINDS ? KINDS[kind].name : NULL;
}

enum holt_form holt_kind_form(uint8_t kind) {
  return holt_kind_name(kind) ? KINDS[kind].form : HOLT_FORM_OWN;
}

uint8_t holt_kind_version(uint8_t kind) {
  return holt_kind_name(kind) ? KINDS[kind].version : UINT8_MAX;
}

const char *holt_change_name(enum holt_change_type type) {
  static const char *const NAMES[HOLT_CHANGES] = {
      [HOLT_CHANGE_INSERT] = "insert", [HOLT_CHANGE_UPDATE] = "update", [HOLT_CHANGE_REMOVE] = "remove",
      [HOLT_CHANGE_CLEAR] = "clear",   [HOLT_CHANGE_EXPIRE] = "expire", [HOLT_CHANGE_DESTROY] = "destroy",
      [HOLT_CHANGE_FINISH] = "finish", [HOLT_CHANGE_REVOKE] = "revoke",
  };
  return NAMES[type];
}
