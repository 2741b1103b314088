/* forms.c - see forms.h. enum holt_op lists the arguments of each operation. */
#include "objects/jobs/format/format.h"

#define ABSENT UINT64_MAX /* The number of an option that is not stored, not named, or removed. */

/* HOLT_OP_SET_OPTIONS carries the options of the second page from FIRST_TAGGED on. */
enum {
  FIRST_TAGGED = HOLT_OPTION_MAX_JOBS,
  TAGGED_END = HOLT_PAGE_OPTIONS + HOLT_PAGE_NUMBERS,
  TAGGED_BYTES = 9
};

uint8_t holt_op_family(uint8_t op) {
  static const uint8_t OLDEST[UINT8_MAX + 1] = {
      [HOLT_OP_PUT_AT] = HOLT_OP_PUT,
      [HOLT_OP_PUT_FOR] = HOLT_OP_PUT,
      [HOLT_OP_PUT_UNTIL] = HOLT_OP_PUT,
      [HOLT_OP_PUT_BACK_FOR] = HOLT_OP_PUT_BACK,
      [HOLT_OP_CONFIGURE_MORE] = HOLT_OP_CONFIGURE,
      [HOLT_OP_SET_OPTIONS] = HOLT_OP_CONFIGURE, /* It may also declare. */
      [HOLT_OP_DECLARE_MORE] = HOLT_OP_DECLARE,
      [HOLT_OP_DECLARE_BACK_MORE] = HOLT_OP_DECLARE_BACK,
  };
  return OLDEST[op] != 0 ? OLDEST[op] : op;
}

/* --- Puts ---------------------------------------------------------------------------------------------- */

struct holt_job_put holt__job_put_read(const struct holt__op *op) {
  const uint64_t *numbers = op->numbers;
  struct holt_job_put put = {.priority = (int64_t)numbers[1], .key = op->texts[0], .id = op->texts[1]};
  put.is_back = holt_op_family(op->op) == HOLT_OP_PUT_BACK;
  if (put.is_back) {
    put.number = numbers[0];
    put.attempts = numbers[2];
    put.delay_ms = numbers[3];
    put.at_ms = numbers[4];
    put.age_ms = numbers[5];
    put.error = op->texts[2];
    put.traceback = op->texts[3];
    put.from = op->texts[4];
    put.tenant = op->texts[5];
  } else {
    put.delay_ms = op->op == HOLT_OP_PUT_AT ? 0 : numbers[0];
    put.at_ms = op->op == HOLT_OP_PUT_AT ? numbers[0] : numbers[3];
    put.has_remember = numbers[2] != HOLT_REMEMBER_DEFAULT_MS;
    put.remember_ms = put.has_remember ? numbers[2] : 0;
    put.has_expiry = op->op == HOLT_OP_PUT_UNTIL;
    put.expires_ms = numbers[4];
    put.tenant = op->texts[2];
  }
  put.has_at = op->op == HOLT_OP_PUT_AT || put.at_ms != 0;
  return put;
}

/* The default time stands for an absent one, so a put that names this time adds a millisecond. */
static uint64_t remember_number(const struct holt_job_put *put) {
  if (!put->has_remember) return HOLT_REMEMBER_DEFAULT_MS;
  return put->remember_ms == HOLT_REMEMBER_DEFAULT_MS ? put->remember_ms + 1 : put->remember_ms;
}

uint8_t holt_job_put_write(const struct holt_job_put *put, struct holt_op_args *args) {
  uint64_t priority = (uint64_t)put->priority;
  if (put->is_back) {
    *args = (struct holt_op_args){
        .numbers = {put->number, priority, put->attempts, put->delay_ms, put->at_ms, put->age_ms},
        .texts = {put->key, put->id, put->error, put->traceback, put->from, put->tenant}};
    return put->tenant.len > 0 ? HOLT_OP_PUT_BACK_FOR : HOLT_OP_PUT_BACK;
  }
  *args = (struct holt_op_args){
      .numbers = {put->delay_ms, priority, remember_number(put), put->at_ms, put->expires_ms},
      .texts = {put->key, put->id, put->tenant}};
  if (put->has_expiry) return HOLT_OP_PUT_UNTIL;
  if (put->tenant.len > 0) return HOLT_OP_PUT_FOR;
  if (put->has_at) args->numbers[0] = put->at_ms;
  return put->has_at ? HOLT_OP_PUT_AT : HOLT_OP_PUT;
}

/* --- Options ------------------------------------------------------------------------------------------- */

static void read_number(struct holt_queue_options *out, int option, uint64_t number) {
  out->has[option] = number != ABSENT;
  out->numbers[option] = number != ABSENT ? number : 0;
}

static void read_dead(struct holt_queue_options *out, struct holt_buf dead) {
  out->has[HOLT_OPTION_DEAD] = dead.len > 0;
  out->dead = dead;
}

static uint64_t number_of(const struct holt_queue_options *options, int option) {
  return options->has[option] ? options->numbers[option] : ABSENT;
}

void holt_options_page_read(struct holt_queue_options *out, int page, const uint8_t bytes[HOLT_PAGE_BYTES],
                            struct holt_buf dead) {
  for (int i = 0; i < HOLT_PAGE_NUMBERS; i++)
    read_number(out, page * HOLT_PAGE_OPTIONS + i, holt_get_u64(bytes + 8 * (size_t)i));
  if (page == 0) read_dead(out, dead);
}

struct holt_buf holt__options_page_write(const struct holt_queue_options *options, int page,
                                         uint8_t bytes[HOLT_PAGE_BYTES]) {
  for (int i = 0; i < HOLT_PAGE_NUMBERS; i++)
    holt_put_u64(bytes + 8 * (size_t)i, number_of(options, page * HOLT_PAGE_OPTIONS + i));
  return page == 0 ? options->dead : holt_buf("", 0);
}

static struct holt_options_change read_tagged(const struct holt__op *op) {
  struct holt_options_change change = {.page = 1, .node = op->texts[1], .is_member = op->numbers[1] != 0};
  change.family = op->numbers[0] != 0 ? HOLT_OP_DECLARE : HOLT_OP_CONFIGURE;
  struct holt_buf tail = op->texts[0];
  for (size_t at = 0; at < tail.len; at += TAGGED_BYTES) {
    change.option = tail.data[at];
    read_number(&change.options, change.option, holt_get_u64(tail.data + at + 1));
  }
  return change;
}

/* The result borrows from `room`. It is empty if the change names no tagged option. */
static struct holt_buf write_tagged(const struct holt_options_change *change, uint8_t *room) {
  size_t len = 0;
  for (int option = FIRST_TAGGED; option < TAGGED_END; option++) {
    if (option != change->option && !change->options.has[option]) continue;
    room[len] = (uint8_t)option;
    holt_put_u64(room + len + 1, number_of(&change->options, option));
    len += TAGGED_BYTES;
  }
  return holt_buf(room, len);
}

struct holt_options_change holt__options_change_read(const struct holt__op *op) {
  if (op->op == HOLT_OP_SET_OPTIONS) return read_tagged(op);
  struct holt_options_change change = {.family = holt_op_family(op->op)};
  change.page = op->op == change.family ? 0 : 1;
  if (change.family == HOLT_OP_CONFIGURE) {
    change.option = change.page * HOLT_PAGE_OPTIONS + (int)op->numbers[0];
    if (change.option != HOLT_OPTION_DEAD) read_number(&change.options, change.option, op->numbers[1]);
    read_dead(&change.options, op->texts[0]);
  } else if (change.family == HOLT_OP_DECLARE) {
    holt_options_page_read(&change.options, change.page, op->texts[1].data, op->texts[0]);
    change.node = op->texts[2];
    change.is_member = op->numbers[0] != 0;
  } else {
    change.digests = op->texts[0];
  }
  return change;
}

uint8_t holt_options_change_write(const struct holt_options_change *change,
                                  uint8_t room[HOLT_OPTIONS_ROOM_BYTES], struct holt_op_args *args) {
  struct holt_buf tail = write_tagged(change, room);
  if (tail.len > 0) { /* Older options need a change of their own, which an older cluster accepts too. */
    *args = (struct holt_op_args){.numbers = {change->family == HOLT_OP_DECLARE, change->is_member},
                                  .texts = {tail, change->node}};
    return HOLT_OP_SET_OPTIONS;
  }
  if (change->family == HOLT_OP_CONFIGURE) {
    *args = (struct holt_op_args){.numbers = {(uint64_t)change->option % HOLT_PAGE_OPTIONS}};
    if (change->option == HOLT_OPTION_DEAD)
      args->texts[0] = change->options.dead;
    else
      args->numbers[1] = number_of(&change->options, change->option);
    return change->page == 0 ? HOLT_OP_CONFIGURE : HOLT_OP_CONFIGURE_MORE;
  }
  if (change->family == HOLT_OP_DECLARE) {
    struct holt_buf dead = holt__options_page_write(&change->options, change->page, room);
    *args = (struct holt_op_args){.numbers = {change->is_member},
                                  .texts = {dead, holt_buf(room, HOLT_PAGE_BYTES), change->node}};
    return change->page == 0 ? HOLT_OP_DECLARE : HOLT_OP_DECLARE_MORE;
  }
  *args = (struct holt_op_args){.texts = {change->digests}};
  return change->page == 0 ? HOLT_OP_DECLARE_BACK : HOLT_OP_DECLARE_BACK_MORE;
}

/* --- Checks -------------------------------------------------------------------------------------------- */

static bool has_fitting_names(const struct holt__op *op, struct holt_buf tenant) {
  struct holt_buf key = op->texts[0], id = op->texts[1];
  if (key.len > HOLT_JOB_TEXT_MAX || id.len > HOLT_JOB_TEXT_MAX) return false;
  if (key.len > 0 && memchr(key.data, 0, key.len)) return false;
  return tenant.len <= HOLT_JOB_TENANT_MAX;
}

static bool is_fitting_number(uint64_t number) {
  return number <= HOLT__FAR_MS || number == ABSENT;
}

static bool is_fitting_tail(struct holt_buf tail, bool is_declaration) {
  if (is_declaration ? tail.len % TAGGED_BYTES != 0 : tail.len != TAGGED_BYTES) return false;
  for (size_t at = 0; at < tail.len; at += TAGGED_BYTES) {
    if (tail.data[at] < FIRST_TAGGED || tail.data[at] >= TAGGED_END) return false;
    if (!is_fitting_number(holt_get_u64(tail.data + at + 1))) return false;
  }
  return true;
}

bool holt__form_is_fitting(const struct holt__op *op) {
  const uint64_t *numbers = op->numbers;
  uint8_t family = holt_op_family(op->op);
  bool is_first_page = op->op == family;
  switch (family) {
  case HOLT_OP_PUT:
    return has_fitting_names(op, op->texts[2]) && (numbers[0] == 0 || numbers[3] == 0);
  case HOLT_OP_PUT_BACK:
    if (numbers[0] >= HOLT__NUMBER_END || numbers[2] > UINT32_MAX) return false;
    return has_fitting_names(op, op->texts[5]) && op->texts[4].len <= UINT8_MAX;
  case HOLT_OP_CONFIGURE:
    if (op->op == HOLT_OP_SET_OPTIONS) return is_fitting_tail(op->texts[0], numbers[0] != 0);
    if (numbers[0] > (is_first_page ? HOLT_OPTION_DEAD : 0)) return false; /* Version 6 has one more. */
    return op->texts[0].len <= UINT8_MAX && is_fitting_number(numbers[1]);
  case HOLT_OP_DECLARE:
    if (op->texts[1].len != HOLT_PAGE_BYTES) return false;
    for (size_t at = 0; at < HOLT_PAGE_BYTES; at += 8)
      if (!is_fitting_number(holt_get_u64(op->texts[1].data + at))) return false;
    return op->texts[0].len <= (is_first_page ? UINT8_MAX : 0);
  case HOLT_OP_DECLARE_BACK:
    return op->texts[0].len == HOLT_DIGESTS_BYTES;
  default:
    return true;
  }
}
