/* bound.c - the option `max_jobs`: a command is refused if it grows a queue beyond that many jobs.
 *
 * Only pushes and puts count as growth, so retries, dead letters and replies always get in. So do imports.
 * All members must use the same rules: a change needs a new version of the cluster. */
#include "base/rand.h"
#include "objects/jobs/operations/operations.h"

enum { BOUND_VERSION = 8 };

/* What the operations so far would make of the queue. */
struct forecast {
  const struct holt_object *queue; /* NULL once the command has emptied it. */
  uint64_t job_count;
  uint64_t added_count;
  struct holt_map ended;    /* The jobs that this command removes, keyed by their number plus one. */
  struct holt_map new_ids;  /* The hashes of the ids that were put. */
  struct holt_cursor ready; /* It stands before the job of the next pop. */
  bool is_import;
};

static uint64_t count_jobs(const struct holt_object *queue) {
  const uint64_t *tallies = queue->tallies;
  return queue->tree.count + tallies[HOLT_JOB_WAITING] + tallies[HOLT_JOB_DELAYED] + tallies[HOLT_JOB_LEASED];
}

/* The id of a job that the command has ended may be free again, so it counts as new. */
static void note_put(struct forecast *f, struct holt_buf id) {
  uint64_t number;
  bool is_known = f->queue && holt__id_is_duplicate(f->queue, BOUND_VERSION, id, &number);
  if (is_known && !holt_map_get(&f->ended, number + 1)) return;
  if (id.len > 0 && holt_map_set(&f->new_ids, holt_hash_bytes(0, id.data, id.len) | 1, f)) return;
  f->job_count++;
  f->added_count++;
}

/* Load the job that the operation ends, if there is one. Close it either way. */
static bool load_ended(struct forecast *f, const struct holt__op *op, struct holt__job *job) {
  if (op->op == HOLT_OP_CANCEL) return holt__job_find(f->queue, op->texts[0], op->numbers[0], job);
  if (op->op != HOLT_OP_POP) return holt__job_load_leased(f->queue, op->numbers[0], op->numbers[1], job);
  struct holt_item *item = holt_cursor_next(&f->ready);
  if (item) holt__job_load_ready(f->queue, item, job);
  return item != NULL;
}

static void note_end(struct forecast *f, const struct holt__op *op) {
  if (!f->queue) return;
  struct holt__job job = {0};
  if (load_ended(f, op, &job) && !holt_map_set(&f->ended, job.number + 1, f)) f->job_count--;
  holt__job_close(&job);
}

static void note_operation(struct forecast *f, const struct holt__op *op) {
  switch (holt_op_family(op->op)) {
  case HOLT_OP_PUSH:
  case HOLT_OP_PUT:
    note_put(f, holt__job_put_read(op).id);
    break;
  case HOLT_OP_ACK:
  case HOLT_OP_FINISH:
  case HOLT_OP_FAIL:
  case HOLT_OP_CANCEL:
  case HOLT_OP_POP:
    note_end(f, op);
    break;
  case HOLT_OP_CLEAR:
  case HOLT_OP_DESTROY:
    f->queue = NULL;
    f->job_count = 0;
    f->added_count = 0;
    holt_map_free(&f->new_ids);
    f->new_ids = (struct holt_map){0};
    break;
  case HOLT_OP_REPLACE:
  case HOLT_OP_IDENTIFY:
  case HOLT_OP_DESCRIBE:
  case HOLT_OP_SKIP_TO:
    f->is_import = true;
    break;
  default:
    break;
  }
}

uint64_t holt_queue_duplicate(const struct holt_object *queue, struct holt_buf id) {
  uint64_t number;
  return holt__id_is_duplicate(queue, BOUND_VERSION, id, &number) ? number : HOLT_JOB_NONE;
}

enum holt__fit holt__queue_check_bound(struct holt__run *run, struct holt__command_view *view, uint32_t at) {
  struct holt_object *queue = run->objects[at];
  uint64_t count_before = count_jobs(queue);
  if (run->c->version < BOUND_VERSION || count_before + view->op_count <= queue->bound) return HOLT__FITS;
  struct forecast f = {.queue = queue, .job_count = count_before};
  holt_cursor_seek(&f.ready, &queue->tree, holt_buf(NULL, 0));
  holt__ops_begin(view);
  for (uint32_t i = 0; i < view->op_count; i++) {
    struct holt__op op;
    holt__op_next(view, &op);
    if (op.object == at) note_operation(&f, &op);
  }
  holt_map_free(&f.ended);
  holt_map_free(&f.new_ids);
  if (f.is_import || f.job_count <= count_before || f.job_count <= queue->bound) return HOLT__FITS;
  holt__flow_refused(run->c, queue);
  return f.added_count > queue->bound ? HOLT__NEVER_FITS : HOLT__FITS_LATER;
}
