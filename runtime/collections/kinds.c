/* kinds.c - the list of all kinds of objects. */
#include "collections/kind.h"
#include "collections/queue_kind.h"

static const struct holt__kind *const KINDS[HOLT_KINDS] = {
    [HOLT_KIND_MAP] = &holt__map,
    [HOLT_KIND_QUEUE] = &holt_queue_kind,
    [HOLT_KIND_RECORD] = &holt__record,
    [HOLT_KIND_EMITTER] = &holt__emitter,
    [HOLT_KIND_COUNTER] = &holt__counter,
    [HOLT_KIND_SEMAPHORE] = &holt__semaphore,
    [HOLT_KIND_REMOTE_MAP] = &holt__remote_map,
};

const struct holt__kind *holt__kind(uint8_t kind) {
  return kind < HOLT_KINDS ? KINDS[kind] : NULL;
}

const struct holt__op_type *holt__op_type(const struct holt__kind *kind, uint8_t op) {
  if (op == HOLT_OP_DESTROY) return &holt__op_destroy;
  return op < HOLT_OPS ? kind->ops[op] : NULL;
}

const char *holt_kind_name(uint8_t kind) {
  const struct holt__kind *known = holt__kind(kind);
  return known ? known->name : NULL;
}

enum holt_form holt_kind_form(uint8_t kind) {
  const struct holt__kind *known = holt__kind(kind);
  return known ? known->form : HOLT_FORM_OWN;
}

uint8_t holt_kind_version(uint8_t kind) {
  const struct holt__kind *known = holt__kind(kind);
  return known ? known->version : UINT8_MAX;
}

const struct holt_op_shape *holt_op_shape(uint8_t kind, uint8_t op) {
  const struct holt__kind *known = holt__kind(kind);
  const struct holt__op_type *type = known ? holt__op_type(known, op) : NULL;
  return type ? &type->shape : NULL;
}

const char *holt_change_name(enum holt_change_type type) {
  static const char *const NAMES[HOLT_CHANGES] = {
      [HOLT_CHANGE_INSERT] = "insert", [HOLT_CHANGE_UPDATE] = "update", [HOLT_CHANGE_REMOVE] = "remove",
      [HOLT_CHANGE_CLEAR] = "clear",   [HOLT_CHANGE_EXPIRE] = "expire", [HOLT_CHANGE_DESTROY] = "destroy",
      [HOLT_CHANGE_FINISH] = "finish", [HOLT_CHANGE_REVOKE] = "revoke",
  };
  return NAMES[type];
}
