/* kv_numbers.h - for the tests of ordered keys: a list whose values follow from their numbers. */
#ifndef HOLT_SPEC_KV_NUMBERS_H
#define HOLT_SPEC_KV_NUMBERS_H

#include "base/log.h"
#include "kv_machine.h"

static inline struct holt_buf value_of(uint64_t number) {
  static uint8_t bytes[9000];
  size_t len = number % 97 == 0 ? sizeof bytes : 100 + number % 200;
  holt_put_u64(memset(bytes, (int)(number % 251), len), number);
  return holt_buf(bytes, len);
}

static inline bool is_number(const char *table, struct holt_buf key, struct holt_buf value) {
  if (strcmp(table, "numbers") != 0 || key.len != 8) return false;
  struct holt_buf right = value_of(__builtin_bswap64(holt_get_u64(key.data)));
  return value.len == right.len && memcmp(value.data, right.data, right.len) == 0;
}

static inline int open_numbers(struct machine *m) {
  struct holt_kv_options options = {
      .path = m->path, .kind = "test", .version = INT32_MAX, .is_whole = is_number};
  m->kv = NULL;
  int rc = holt_kv_open(m->env, &options, &m->kv, &m->err);
  return rc == 0 ? holt_kv_list(m->kv, "numbers", &m->table, &m->err) : rc;
}

struct numbers {
  uint32_t table;
  int64_t from, to;
};

static inline int write_range(void *arg, struct holt_kv_txn *txn) {
  const struct numbers *range = arg;
  uint8_t key[8];
  int rc = 0;
  for (int64_t n = range->from; n < range->to && rc == 0; n++)
    rc = holt_kv_put(txn, range->table, holt__kv_list_key(key, n), value_of((uint64_t)n));
  return rc;
}

static inline int put_numbers(struct machine *m, int64_t from, int64_t to) {
  return holt_kv_run(m->kv, write_range, &(struct numbers){m->table, from, to}, &m->err);
}

/* How many are there and right. */
static inline int64_t numbers_below(struct machine *m, int64_t to) {
  struct holt_kv_txn *txn;
  struct holt_buf value;
  uint8_t key[8];
  int64_t count = 0;
  assert_int_equal(holt_kv_begin(m->kv, &txn), 0);
  for (int64_t n = 0; n < to; n++)
    count += holt_kv_get(txn, m->table, holt__kv_list_key(key, n), &value) == 0 &&
             is_number("numbers", holt_buf(key, 8), value);
  holt_kv_end(txn);
  return count;
}

static inline void cut_power(struct machine *m) {
  holt_env_free(m->env);
  if (m->kv != NULL) holt_kv_forget(m->kv);
  new_env(m);
}

/* Returns the host's disk. */
static inline struct holt_sim_disk *begin_seeded(struct machine *m, struct holt_rand *rand, uint64_t seed) {
  *m = (struct machine){
      .kind = ON_HOST, .sim = holt_sim_new(&(struct holt_sim_config){.seed = seed}), .path = "data"};
  holt_log_set_level(HOLT_LOG_SILENT);
  holt_rand_seed(rand, seed);
  new_env(m);
  return holt_sim_disk_of(m->sim, "n1", m->path);
}

#endif /* HOLT_SPEC_KV_NUMBERS_H */
