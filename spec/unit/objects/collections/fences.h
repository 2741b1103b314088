/* fences.h - locks and fenced writes at a replica. A higher folder includes its replica.h first. */
#ifndef HOLT_UNIT_COLLECTIONS_FENCES_H
#define HOLT_UNIT_COLLECTIONS_FENCES_H

#include "objects/collections/replica.h"

struct turn {
  uint64_t ticket, fence;
};

static struct turn acquire(struct replica *r, const char *name, uint64_t ttl_ms, uint64_t wait_ms) {
  struct holt_op_args args = {.numbers = {ttl_ms, wait_ms, 1, 1}, .texts = {holt_buf_text("n1")}};
  struct holt_result result = replica_run(r, HOLT_KIND_SEMAPHORE, name, HOLT_OP_ACQUIRE, &args, 0, NULL);
  return (struct turn){result_number(result, 0), result_number(result, 1)};
}

static struct holt_result with_ticket(struct replica *r, uint8_t op, const char *name, uint64_t ticket) {
  struct holt_op_args args = {.numbers = {ticket, 1000}};
  return replica_run(r, HOLT_KIND_SEMAPHORE, name, op, &args, 0, NULL);
}

static struct turn take_once(struct replica *r, const char *name) {
  struct turn turn = acquire(r, name, 1000, 0);
  assert_true(with_ticket(r, HOLT_OP_RELEASE, name, turn.ticket).is_done);
  return turn;
}

static bool writes(struct replica *r, uint64_t fence) {
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, MODEL, &out, false);
  uint8_t map = holt_command_object(&command, HOLT_KIND_MAP, "map", holt_buf(NULL, 0));
  holt_command_condition(&command, map, HOLT_IF_FENCE, holt_buf(NULL, 0), holt_buf(NULL, 0), fence);
  holt_command_op_args(&command, map, HOLT_OP_FENCE, &(struct holt_op_args){.numbers = {fence}});
  holt_command_end(&command);
  r->answer.len = 0;
  replica_pass(r, 0);
  holt_collections_apply(r->c, r->revision, holt_buf(out.data, out.len), &r->answer);
  holt_writer_free(&out);
  return r->answer.data[0] == HOLT_ANSWER_DONE;
}

/* The replica goes on from a snapshot of itself. */
static void restart(struct replica *r) {
  struct holt_collections *copy = replica_copy(r->c);
  holt_collections_stand(copy, r->revision, r->now_ms);
  holt_collections_free(r->c);
  r->c = copy;
}

#endif /* HOLT_UNIT_COLLECTIONS_FENCES_H */
