/* replica.h - the collections of one member, with an index and a clock of the log, for unit tests. */
#ifndef HOLT_UNIT_REPLICA_H
#define HOLT_UNIT_REPLICA_H

#include <stdlib.h>

#include "objects/collections/collections.h"
#include "unit.h"

#ifndef MODEL /* The replica.h of a higher folder names its own. */
#define MODEL (&holt_plain_model)
#endif

struct replica {
  struct holt_collections *c;
  uint64_t revision, now_ms;
  struct holt_writer answer;
  struct holt_answer read;
};

static struct replica replica_new(uint8_t version) {
  struct replica b = {.c = holt_collections_new(MODEL), .now_ms = 1000};
  if (version > 1) holt_collections_set_version(b.c, version);
  return b;
}

static void replica_free(struct replica *b) {
  holt_collections_free(b->c);
  holt_writer_free(&b->answer);
}

static void replica_pass(struct replica *b, uint64_t ms) {
  b->now_ms += ms;
  holt_collections_advance(b->c, ++b->revision, b->now_ms);
}

/* Apply one operation of an object; with `more` a second one of the same command. The first one's result. */
static struct holt_result replica_run(struct replica *b, uint8_t kind, const char *name, uint8_t op,
                                      const struct holt_op_args *args, uint8_t more,
                                      const struct holt_op_args *more_args) {
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, MODEL, &out, false);
  uint8_t object = holt_command_object(&command, kind, name, holt_buf(NULL, 0));
  holt_command_op_args(&command, object, op, args);
  if (more) holt_command_op_args(&command, object, more, more_args);
  holt_command_end(&command);
  b->answer.len = 0;
  replica_pass(b, 0);
  holt_collections_apply(b->c, b->revision, holt_buf(out.data, out.len), &b->answer);
  holt_writer_free(&out);
  assert_int_equal(holt_answer_read(&b->read, holt_buf(b->answer.data, b->answer.len)), 0);
  struct holt_result result = {0};
  if (b->read.type == HOLT_ANSWER_DONE) assert_int_equal(holt_answer_next(&b->read, &result), 0);
  return result;
}

/* The number at this place, from 0, among those of a result's value. */
static inline uint64_t result_number(struct holt_result result, size_t place) {
  assert_non_null(result.value.data);
  assert_true(result.value.len >= 8 * (place + 1));
  return holt_get_u64(result.value.data + 8 * place);
}

/* What another member makes of a snapshot. */
static inline struct holt_collections *replica_copy(struct holt_collections *c) {
  struct holt_frozen *frozen = holt_collections_freeze(c);
  struct holt_restore *restore = holt_restore_new(MODEL);
  uint8_t piece[97];
  uint64_t total = 0;
  for (size_t len; (len = holt_frozen_read(frozen, piece, sizeof piece)) > 0; total += len)
    assert_int_equal(holt_restore_feed(restore, holt_buf(piece, len)), 0);
  assert_true(total == holt_frozen_size(frozen));
  struct holt_collections *copy;
  assert_int_equal(holt_restore_finish(restore, &copy), 0);
  holt_restore_free(restore);
  holt_frozen_free(frozen);
  return copy;
}

#endif /* HOLT_UNIT_REPLICA_H */
