/* sessions.c - the table of clients: each holds its answers in the order of their numbers. */
#include "consensus/raft/sessions.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/err.h"
#include "base/mem.h"
#include "base/rand.h"
#include "consensus/raft/bug.h"

/* In a snapshot, this bit of an answer's length marks it as evictable. Its index u64 then follows its bytes.
 */
enum { EVICTABLE_BIT = 1 << 30 };
enum { LARGE_ANSWER_BYTES = 1024 };

/* The list has no sentinel, because a table is moved by assignment. */
struct holt__evictable {
  struct holt__evictable *older, *newer;
  uint64_t index, client, seq;
};

struct answer {
  uint64_t seq;
  uint64_t hash; /* What it has added to the hash of the sessions. */
  uint32_t len;
  bool is_unhashed;
  uint8_t *data;                     /* Owned. It lacks the part that `loan` has. */
  struct holt_session_loan *loan;    /* Owned, or NULL. */
  struct holt__evictable *evictable; /* Owned, or NULL. */
};

struct holt__session {
  uint64_t id, low;
  struct answer *answers; /* by seq, all at or above low; answers[head] is the first */
  size_t head, count, cap;
};

static uint64_t client_hash(uint64_t id, uint64_t low) {
  return holt_hash_u64(holt_hash_u64(id) + low);
}

static void end_loan(struct answer *answer) {
  answer->loan->release_cb(answer->loan->owner);
  free(answer->loan);
  answer->loan = NULL;
}

static void write_answer(struct holt_writer *out, const struct answer *answer) {
  size_t at = answer->loan ? answer->loan->at : answer->len;
  struct holt_buf lent = answer->loan ? answer->loan->bytes : holt_buf(NULL, 0);
  holt_write_bytes(out, answer->data, at);
  holt_write_bytes(out, lent.data, lent.len);
  holt_write_bytes(out, answer->data + at, answer->len - at - lent.len);
}

/* The answer in one piece. */
static struct holt_buf bytes_of(struct answer *answer) {
  if (answer->loan) {
    struct holt_writer whole = {.data = holt_realloc(NULL, answer->len), .cap = answer->len};
    write_answer(&whole, answer);
    free(answer->data);
    answer->data = whole.data;
    end_loan(answer);
  }
  return holt_buf(answer->data, answer->len);
}

static void hash_answer(struct holt_sessions *sessions, uint64_t id, struct answer *a) {
  uint64_t key[2] = {id, a->seq};
  sessions->hash -= a->hash;
  struct holt_buf bytes = bytes_of(a);
  a->hash = holt_hash_bytes(holt_hash_bytes(1, key, sizeof key), bytes.data, bytes.len);
  sessions->hash += a->hash;
}

static void hash_large_answers(struct holt_sessions *sessions, struct holt__session *session) {
  for (size_t i = 0; i < session->count; i++) {
    struct answer *answer = &session->answers[session->head + i];
    if (!answer->is_unhashed) continue;
    answer->is_unhashed = false;
    sessions->unhashed_count--;
    hash_answer(sessions, session->id, answer);
  }
}

uint64_t holt_sessions_hash(struct holt_sessions *sessions) {
  size_t cursor = 0;
  uint64_t id;
  void *session;
  while (sessions->unhashed_count > 0 && holt_map_next(&sessions->clients, &cursor, &id, &session))
    hash_large_answers(sessions, session);
  return sessions->hash;
}

static void link_newest(struct holt_sessions *sessions, struct holt__evictable *item) {
  item->older = sessions->newest;
  item->newer = NULL;
  *(item->older ? &item->older->newer : &sessions->oldest) = item;
  sessions->newest = item;
}

static void free_result(struct holt_sessions *sessions, struct answer *answer) {
  struct holt__evictable *item = answer->evictable;
  free(answer->data);
  if (answer->loan) end_loan(answer);
  if (answer->is_unhashed) sessions->unhashed_count--;
  if (item == NULL) return;
  *(item->older ? &item->older->newer : &sessions->oldest) = item->newer;
  *(item->newer ? &item->newer->older : &sessions->newest) = item->older;
  sessions->evictable_bytes -= answer->len;
  sessions->hash -= holt_hash_u64(item->index);
  free(item);
}

static void erase(struct holt_sessions *sessions, uint64_t client, struct answer *answer) {
  free_result(sessions, answer);
  *answer = (struct answer){.seq = answer->seq, .hash = answer->hash, .data = holt_alloc(1)};
  hash_answer(sessions, client, answer);
}

static void session_free(struct holt_sessions *sessions, struct holt__session *session) {
  for (size_t i = 0; i < session->count; i++) free_result(sessions, &session->answers[session->head + i]);
  free(session->answers);
  free(session);
}

void holt_sessions_free(struct holt_sessions *sessions) {
  size_t cursor = 0;
  uint64_t id;
  void *value;
  while (holt_map_next(&sessions->clients, &cursor, &id, &value)) session_free(sessions, value);
  holt_map_free(&sessions->clients);
  *sessions = (struct holt_sessions){0};
}

static struct holt__session *session_new(struct holt_sessions *sessions, uint64_t client, uint64_t low) {
  struct holt__session *session = holt_alloc(sizeof *session);
  session->id = client;
  session->low = low;
  holt_map_set(&sessions->clients, client, session);
  sessions->hash += client_hash(client, low);
  return session;
}

bool holt_sessions_open(struct holt_sessions *sessions, uint64_t client) {
  HOLT_ASSERT(client != 0);
  if (holt_map_get(&sessions->clients, client) != NULL) return false;
  session_new(sessions, client, 1);
  return true;
}

bool holt_sessions_has(const struct holt_sessions *sessions, uint64_t client) {
  return holt_map_get(&sessions->clients, client) != NULL;
}

size_t holt_sessions_count(const struct holt_sessions *sessions) {
  return sessions->clients.count;
}

static void forget_below(struct holt_sessions *sessions, struct holt__session *session, uint64_t low) {
  sessions->hash += client_hash(session->id, low) - client_hash(session->id, session->low);
  session->low = low;
  while (session->count > 0 && session->answers[session->head].seq < low) {
    struct answer *first = &session->answers[session->head];
    sessions->hash -= first->hash;
    free_result(sessions, first);
    session->head++;
    session->count--;
  }
}

bool holt_sessions_close(struct holt_sessions *sessions, uint64_t client) {
  struct holt__session *session = holt_map_remove(&sessions->clients, client);
  if (session == NULL) return false;
  forget_below(sessions, session, UINT64_MAX);
  sessions->hash -= client_hash(client, session->low);
  session_free(sessions, session);
  return true;
}

/* The place of `seq`, or where it belongs; looked for from the end, where it nearly always is. */
static size_t place_of(const struct holt__session *session, uint64_t seq) {
  size_t at = session->count;
  while (at > 0 && session->answers[session->head + at - 1].seq >= seq) at--;
  return at;
}

enum holt_session_verdict holt_sessions_begin(struct holt_sessions *sessions, uint64_t client, uint64_t seq,
                                              uint64_t low, struct holt_buf *result) {
  struct holt__session *session = holt_map_get(&sessions->clients, client);
  if (session == NULL && HOLT_BUG(136)) session = session_new(sessions, client, 1);
  if (session == NULL) return HOLT_SESSION_UNKNOWN;
  if (low > session->low && low <= seq) forget_below(sessions, session, low);
  if (seq < session->low && !HOLT_BUG(236)) return HOLT_SESSION_FORGOTTEN;
  if (seq - session->low >= HOLT_SESSION_WINDOW && seq >= session->low) return HOLT_SESSION_TOO_FAR;
  size_t at = place_of(session, seq);
  if (at == session->count || session->answers[session->head + at].seq != seq) return HOLT_SESSION_NEW;
  *result = bytes_of(&session->answers[session->head + at]);
  return HOLT_BUG(135) ? HOLT_SESSION_NEW : HOLT_SESSION_DUPLICATE;
}

struct holt_buf holt_sessions_answer(const struct holt_sessions *sessions, uint64_t client, uint64_t seq) {
  const struct holt__session *session = holt_map_get(&sessions->clients, client);
  size_t at = session ? place_of(session, seq) : 0;
  if (session == NULL || at == session->count) return holt_buf(NULL, 0);
  struct answer *found = &session->answers[session->head + at];
  return found->seq == seq ? bytes_of(found) : holt_buf(NULL, 0);
}

void holt_sessions_erase_answers(struct holt_sessions *sessions) {
  size_t cursor = 0;
  uint64_t id;
  void *value;
  while (holt_map_next(&sessions->clients, &cursor, &id, &value)) {
    struct holt__session *session = value;
    for (size_t i = 0; i < session->count; i++) erase(sessions, id, &session->answers[session->head + i]);
  }
}

static void make_room(struct holt__session *session) {
  if (session->head + session->count < session->cap) return;
  if (session->head > session->cap / 2) {
    memmove(session->answers, session->answers + session->head, session->count * sizeof *session->answers);
    session->head = 0;
    return;
  }
  session->cap = session->cap == 0 ? 4 : session->cap * 2;
  session->answers = holt_realloc(session->answers, session->cap * sizeof *session->answers);
}

/* `data` and `loan` are taken. */
static void insert(struct holt_sessions *sessions, uint64_t client, uint64_t seq, size_t len, uint8_t *data,
                   struct holt_session_loan *loan) {
  HOLT_ASSERT(len <= HOLT_SESSION_RESULT_MAX);
  struct holt__session *session = holt_map_get(&sessions->clients, client);
  HOLT_ASSERT(session != NULL);
  make_room(session);
  size_t at = place_of(session, seq);
  struct answer *slot = &session->answers[session->head + at];
  if (at < session->count) memmove(slot + 1, slot, (session->count - at) * sizeof *slot);
  *slot = (struct answer){.seq = seq, .len = (uint32_t)len, .data = data, .loan = loan};
  session->count++;
  slot->is_unhashed = len >= LARGE_ANSWER_BYTES;
  if (slot->is_unhashed)
    sessions->unhashed_count++;
  else
    hash_answer(sessions, client, slot);
}

void holt_sessions_end(struct holt_sessions *sessions, uint64_t client, uint64_t seq,
                       struct holt_buf result) {
  uint8_t *data = holt_realloc(NULL, result.len + 1);
  if (result.len > 0) holt_copy(data, result.data, result.len);
  insert(sessions, client, seq, result.len, data, NULL);
}

void holt_sessions_end_with_loan(struct holt_sessions *sessions, uint64_t client, uint64_t seq,
                                 struct holt_buf result, struct holt_session_loan loan) {
  size_t end = loan.at + loan.bytes.len;
  HOLT_ASSERT(loan.bytes.len > 0);
  HOLT_ASSERT(end <= result.len);
  uint8_t *rest = holt_realloc(NULL, result.len - loan.bytes.len + 1);
  holt_copy(rest, result.data, loan.at);
  holt_copy(rest + loan.at, result.data + end, result.len - end);
  struct holt_session_loan *kept = holt_alloc(sizeof *kept);
  *kept = loan;
  insert(sessions, client, seq, result.len, rest, kept);
}

/* --- Eviction ------------------------------------------------------------------------------------------ */

static int by_seq(const void *seq, const void *answer) {
  uint64_t a = *(const uint64_t *)seq, b = ((const struct answer *)answer)->seq;
  return a < b ? -1 : a > b;
}

static struct answer *stored_answer(const struct holt_sessions *sessions, uint64_t client, uint64_t seq) {
  const struct holt__session *session = holt_map_get(&sessions->clients, client);
  HOLT_ASSERT(session != NULL);
  struct answer *answer =
      bsearch(&seq, session->answers + session->head, session->count, sizeof *answer, by_seq);
  HOLT_ASSERT(answer != NULL);
  return answer;
}

void holt_sessions_allow_eviction(struct holt_sessions *sessions, uint64_t client, uint64_t seq,
                                  uint64_t index) {
  struct answer *answer = stored_answer(sessions, client, seq);
  HOLT_ASSERT(answer->evictable == NULL);
  answer->evictable = holt_alloc(sizeof *answer->evictable);
  *answer->evictable = (struct holt__evictable){.index = index, .client = client, .seq = seq};
  link_newest(sessions, answer->evictable);
  sessions->evictable_bytes += answer->len;
  sessions->hash += holt_hash_u64(index);
}

uint64_t holt_sessions_oldest_evictable(const struct holt_sessions *sessions) {
  return sessions->oldest ? sessions->oldest->index : UINT64_MAX;
}

void holt_sessions_evict(struct holt_sessions *sessions) {
  const struct holt__evictable *oldest = sessions->oldest;
  HOLT_ASSERT(oldest != NULL);
  erase(sessions, oldest->client, stored_answer(sessions, oldest->client, oldest->seq));
}

static int by_index(const void *left, const void *right) {
  uint64_t a = (*(struct holt__evictable *const *)left)->index;
  uint64_t b = (*(struct holt__evictable *const *)right)->index;
  return a < b ? -1 : a > b;
}

/* A snapshot has the answers in the order of their clients. */
static void sort_evictable(struct holt_sessions *sessions) {
  size_t count = 0, cap = 0;
  struct holt__evictable **items = NULL;
  for (struct holt__evictable *item = sessions->oldest; item; item = item->newer) {
    items = holt_grow(items, count, &cap, sizeof(struct holt__evictable *));
    items[count++] = item;
  }
  if (items == NULL) return;
  qsort(items, count, sizeof(struct holt__evictable *), by_index);
  sessions->newest = NULL;
  for (size_t i = 0; i < count; i++) link_newest(sessions, items[i]);
  free(items);
}

/* --- Snapshots ----------------------------------------------------------------------------------------- */

static int by_id(const void *left, const void *right) {
  uint64_t a = (*(struct holt__session *const *)left)->id, b = (*(struct holt__session *const *)right)->id;
  return a < b ? -1 : a > b;
}

void holt_sessions_encode(const struct holt_sessions *sessions, struct holt_writer *out) {
  size_t count = sessions->clients.count, cursor = 0, filled = 0;
  struct holt__session **sorted = holt_alloc((count + 1) * sizeof *sorted);
  uint64_t id;
  void *value;
  while (holt_map_next(&sessions->clients, &cursor, &id, &value)) sorted[filled++] = value;
  qsort(sorted, filled, sizeof(struct holt__session *), by_id);
  holt_write_u32(out, (uint32_t)filled);
  for (size_t i = 0; i < filled; i++) {
    const struct holt__session *session = sorted[i];
    holt_write_u64(out, session->id);
    holt_write_u64(out, session->low);
    holt_write_u32(out, (uint32_t)session->count);
    for (size_t k = 0; k < session->count; k++) {
      const struct answer *a = &session->answers[session->head + k];
      holt_write_u64(out, a->seq);
      holt_write_u32(out, a->evictable ? a->len | EVICTABLE_BIT : a->len);
      write_answer(out, a);
      if (a->evictable) holt_write_u64(out, a->evictable->index);
    }
  }
  free(sorted);
}

static int decode_client(struct holt_sessions *sessions, struct holt_reader *in) {
  uint64_t id = holt_read_u64(in), low = holt_read_u64(in);
  uint32_t count = holt_read_u32(in);
  if (in->failed || id == 0 || low == 0 || count > HOLT_SESSION_WINDOW) return HOLT_EPROTOCOL;
  if (holt_map_get(&sessions->clients, id) != NULL) return HOLT_EPROTOCOL;
  session_new(sessions, id, low);
  uint64_t last = 0;
  for (uint32_t i = 0; i < count; i++) {
    uint64_t seq = holt_read_u64(in);
    uint32_t len = holt_read_u32(in);
    bool is_evictable = len & EVICTABLE_BIT;
    len &= ~(uint32_t)EVICTABLE_BIT;
    struct holt_buf bytes = holt_read_bytes(in, len);
    uint64_t index = is_evictable ? holt_read_u64(in) : 0;
    if (index == UINT64_MAX) return HOLT_EPROTOCOL;
    if (in->failed || len > HOLT_SESSION_RESULT_MAX || seq < low || seq <= last) return HOLT_EPROTOCOL;
    if (seq - low >= HOLT_SESSION_WINDOW) return HOLT_EPROTOCOL;
    holt_sessions_end(sessions, id, seq, bytes);
    if (is_evictable) holt_sessions_allow_eviction(sessions, id, seq, index);
    last = seq;
  }
  return 0;
}

int holt_sessions_decode(struct holt_sessions *sessions, struct holt_reader *in) {
  holt_sessions_free(sessions);
  uint32_t count = holt_read_u32(in);
  for (uint32_t i = 0; i < count && !in->failed; i++) {
    if (decode_client(sessions, in) != 0) in->failed = true;
  }
  sort_evictable(sessions);
  if (!in->failed) return 0;
  holt_sessions_free(sessions);
  return HOLT_EPROTOCOL;
}
