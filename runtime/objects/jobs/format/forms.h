/* forms.h - a put, and a change of a queue's options, as structs.
 *
 * Releases have added an operation for each new field, and some numbers in these stand for an absent value.
 * Stored logs have them, so they never change. Only forms.c knows them. All texts are borrowed. */
#ifndef HOLT_JOBS_FORMAT_FORMS_H
#define HOLT_JOBS_FORMAT_FORMS_H

#include "objects/jobs/jobs.h"

/* The columns are those of the other operations in queue.c, which names the handlers. */
#define HOLT_JOB_FORMS(X, put, put_back, configure, declare, declare_back, set_options)                      \
  X(HOLT_OP_PUT, "put", put, true, 3, 2, 2, true)                                                            \
  X(HOLT_OP_PUT_AT, "put_at", put, true, 3, 2, 3, true)                                                      \
  X(HOLT_OP_PUT_FOR, "put_for", put, true, 4, 3, 4, true)                                                    \
  X(HOLT_OP_PUT_UNTIL, "put_until", put, true, 5, 3, 6, true)                                                \
  X(HOLT_OP_PUT_BACK, "put_back", put_back, true, 6, 5, 3, true)                                             \
  X(HOLT_OP_PUT_BACK_FOR, "put_back_for", put_back, true, 6, 6, 4, true)                                     \
  X(HOLT_OP_CONFIGURE, "configure", configure, false, 2, 1, 4, false)                                        \
  X(HOLT_OP_CONFIGURE_MORE, "configure_more", configure, false, 2, 0, 6, false)                              \
  X(HOLT_OP_SET_OPTIONS, "set_options", set_options, false, 2, 2, 8, false)                                  \
  X(HOLT_OP_DECLARE, "declare", declare, false, 1, 3, 5, false)                                              \
  X(HOLT_OP_DECLARE_MORE, "declare_more", declare, false, 1, 3, 6, false)                                    \
  X(HOLT_OP_DECLARE_BACK, "declare_back", declare_back, false, 0, 1, 5, false)                               \
  X(HOLT_OP_DECLARE_BACK_MORE, "declare_back_more", declare_back, false, 0, 1, 6, false)

enum { HOLT_OPTIONS_ROOM_BYTES = HOLT_PAGE_BYTES + HOLT_PAGE_NUMBERS }; /* A page with its tags. */
enum { HOLT_REMEMBER_DEFAULT_MS = 86400000 };

struct holt_job_put {
  bool is_back; /* The job returns from an export, or from another queue. */
  bool has_at, has_expiry, has_remember;
  int64_t priority;
  uint64_t delay_ms, at_ms, expires_ms, remember_ms; /* An absent one is 0. */
  struct holt_buf key, id, tenant;
  uint64_t number, attempts, age_ms; /* Only a job that returns has these and the next three. */
  struct holt_buf error, traceback, from;
};

struct holt_options_change {
  uint8_t family;                    /* HOLT_OP_CONFIGURE, HOLT_OP_DECLARE or HOLT_OP_DECLARE_BACK. */
  int page, option;                  /* A change concerns one page, and a configure one option of it. */
  struct holt_queue_options options; /* A configure removes its option if that is absent here. */
  struct holt_buf node;              /* The name of the node that declares. */
  bool is_member;
  struct holt_buf digests; /* Those that an import brings back: see declared.h. */
};

struct holt__op;

/* The oldest form of an operation, such as HOLT_OP_PUT for all puts. Most operations have only one. */
uint8_t holt_op_family(uint8_t op);
/* Whether the arguments are valid. It is true for the operations of other families. */
bool holt__form_is_fitting(const struct holt__op *op);
struct holt_job_put holt__job_put_read(const struct holt__op *op); /* A push is a put without fields. */
struct holt_options_change holt__options_change_read(const struct holt__op *op);
/* Both fill `args`, and return the oldest operation that can carry the struct. `args` borrows `room`. */
uint8_t holt_job_put_write(const struct holt_job_put *put, struct holt_op_args *args);
uint8_t holt_options_change_write(const struct holt_options_change *change,
                                  uint8_t room[HOLT_OPTIONS_ROOM_BYTES], struct holt_op_args *args);
/* The numbers of one page, as the state and declarations have them. Only the first page has `dead`. */
void holt_options_page_read(struct holt_queue_options *out, int page, const uint8_t bytes[HOLT_PAGE_BYTES],
                            struct holt_buf dead);
/* Returns the text that belongs to the page. */
struct holt_buf holt__options_page_write(const struct holt_queue_options *options, int page,
                                         uint8_t bytes[HOLT_PAGE_BYTES]);

#endif /* HOLT_JOBS_FORMAT_FORMS_H */
