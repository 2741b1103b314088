/* writing_impl.h - what the stages of writing know of each other. Only for writing/ itself. */
#ifndef HOLT_JOURNAL_WRITING_WRITING_IMPL_H
#define HOLT_JOURNAL_WRITING_WRITING_IMPL_H

#include "journal/writing/writing.h"

/* One entry of a batch. */
struct holt__item {
  struct holt_journal_emit *emit; /* NULL: no caller waits */
  uint8_t kind;                   /* enum holt_dag_kind */
  uint32_t offset, name_len, payload_len, key_len;
  uint64_t time_ms;
};

/* Own entries that are sealed together. */
struct holt__batch {
  struct holt_list node;
  struct holt__item *items;
  uint32_t count, cap;
  struct holt_writer bytes; /* names, payloads and keys */
  uint64_t last;            /* number of its last entry, once sealed */
};

/* --- emits.c -------------------------------------------------------------------------------------------- */

void holt__emit_queue_init(struct holt_journal *j);
void holt__emit_queue_free(struct holt_journal *j);
/* Queue an entry of holt's own, which no caller waits for. */
void holt__emit_queue_add_own(struct holt_journal *j, uint8_t kind, const char *name,
                              struct holt_buf payload);
/* Whether any is queued, or sealed and not durable. */
bool holt__emit_queue_are_pending(const struct holt_journal *j);
/* The oldest queued batch, or NULL. The caller hands it back by one of the next three functions. */
struct holt__batch *holt__emit_queue_take(struct holt_journal *j);
void holt__emit_queue_sealed(struct holt_journal *j, struct holt__batch *batch);
/* Nothing of it is or will be durable. */
void holt__emit_queue_fail(struct holt_journal *j, struct holt__batch *batch, int code);
/* The same without answers. */
void holt__emit_queue_discard(struct holt__batch *batch);
/* The chain of this start is durable up to `number`. */
void holt__emit_queue_durable(struct holt_journal *j, uint64_t number);
void holt__emit_queue_fail_all(struct holt_journal *j, int code);

/* --- admit.c -------------------------------------------------------------------------------------------- */

/* What the index has admitted is written with the next commit, and told. `own` is the run that was offered,
 * which `inbound` brought, or NULL; `inbound` is done with once that is written, or now. */
void holt__writing_enqueue(struct holt_journal *j, const struct holt_dag_result *result,
                           const struct holt_dag_run *own, struct holt__inbound *inbound);

/* --- seal.c --------------------------------------------------------------------------------------------- */

void holt__sealing_init(struct holt_journal *j);
void holt__sealing_free(struct holt_journal *j);
bool holt__sealing_is_busy(const struct holt_journal *j);
/* The index was replaced: go on behind the last own entry that it has, or behind none unless `is_loaded`. */
void holt__sealing_rewind(struct holt_journal *j, bool is_loaded);

/* --- check.c -------------------------------------------------------------------------------------------- */

void holt__checking_init(struct holt_journal *j);
void holt__checking_free(struct holt_journal *j);
bool holt__checking_is_busy(const struct holt_journal *j);

/* --- commit.c ------------------------------------------------------------------------------------------- */

void holt__commit_init(struct holt_journal *j);
void holt__commit_free(struct holt_journal *j);
bool holt__commit_is_busy(const struct holt_journal *j);

#endif /* HOLT_JOURNAL_WRITING_WRITING_IMPL_H */
