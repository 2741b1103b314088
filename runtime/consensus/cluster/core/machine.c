
/* machine.c - all that is replicated: collections, who may ask (sessions), who is called what (labels).
 *
 * An entry of the log either opens a client's session, carries one operation of a client, labels a member, or
 * changes the membership. When a member is gone its clients are closed, its label and its subscriptions go.
 * The clients here are the members' own; client nodes have their sessions in the roster. */
#include <stdlib.h>
#include <string.h>

#include "base/bounds.h"
#include "base/size.h"
#include "consensus/cluster/core/machine.h"
#include "consensus/cluster/core/shared_entry.h"
#include "consensus/cluster/quota.h"
#include "objects/jobs/format/unique_key.h"

/* The bound on the old values that sessions keep. All members must use the same numbers. */
enum { EVICTION_VERSION = 8, LARGE_ANSWER_BYTES = 256, KEPT_QUOTA_SHARE = 4, KEPT_BYTES_MIN = 16 << 20 };

void holt__machine_init(struct holt__machine *machine) {
  memset(machine, 0, sizeof *machine);
  machine->collections = holt_collections_new(HOLT_CLUSTER_MODEL);
}

void holt__machine_free(struct holt__machine *machine) {
  holt_collections_free(machine->collections);
  holt_sessions_free(&machine->sessions);
  holt__roster_free(&machine->roster);
  holt__marks_free(&machine->marks);
  free(machine->labels);
  free(machine->clients);
  memset(machine, 0, sizeof *machine);
}

/* --- Labels and clients -------------------------------------------------------------------------------- */

const struct holt__label *holt__machine_label(const struct holt__machine *machine, uint64_t id) {
  for (size_t i = 0; i < machine->label_count; i++)
    if (machine->labels[i].id == id) return &machine->labels[i];
  return NULL;
}

static struct holt__label *label_for(struct holt__machine *machine, uint64_t id) {
  struct holt__label *known = (struct holt__label *)(uintptr_t)holt__machine_label(machine, id);
  if (known) return known;
  if (machine->label_count == machine->label_cap) {
    machine->label_cap = machine->label_cap ? 2 * machine->label_cap : 8;
    machine->labels = holt_realloc(machine->labels, machine->label_cap * sizeof *machine->labels);
  }
  struct holt__label *label = &machine->labels[machine->label_count++];
  memset(label, 0, sizeof *label);
  label->id = id;
  return label;
}

static void copy_text(char *out, size_t cap, const char *text) {
  size_t len = strlen(text);
  if (len >= cap) len = cap - 1;
  memcpy(out, text, len);
  out[len] = 0;
}

bool holt__label_read(struct holt__label *label, struct holt_reader *in) {
  char name[256], address[256];
  label->id = holt_read_u64(in);
  holt_read_text8(in, name);
  holt_read_text8(in, address);
  if (in->failed || label->id == 0) return false;
  copy_text(label->name, sizeof label->name, name);
  copy_text(label->address, sizeof label->address, address);
  return true;
}

void holt__label_write(struct holt_writer *out, uint64_t id, const char *name, const char *address) {
  holt_write_u8(out, HOLT__ENTRY_LABEL);
  holt_write_u64(out, id);
  holt_write_text8(out, name);
  holt_write_text8(out, address);
}

static void set_label(struct holt__machine *machine, struct holt_reader *in) {
  struct holt__label read;
  if (!holt__label_read(&read, in)) return;
  *label_for(machine, read.id) = read;
}

static void add_client(struct holt__machine *machine, uint64_t id, uint64_t member, uint64_t boot) {
  if (machine->client_count == machine->client_cap) {
    machine->client_cap = machine->client_cap ? 2 * machine->client_cap : 8;
    machine->clients = holt_realloc(machine->clients, machine->client_cap * sizeof *machine->clients);
  }
  machine->clients[machine->client_count++] = (struct holt__client){.id = id, .member = member, .boot = boot};
}

/* Close the clients of `member` from starts before `boot`. */
static void close_earlier(struct holt__machine *machine, uint64_t member, uint64_t boot) {
  size_t kept = 0;
  for (size_t i = 0; i < machine->client_count; i++) {
    struct holt__client client = machine->clients[i];
    if (client.member == member && client.boot < boot)
      holt_sessions_close(&machine->sessions, client.id);
    else
      machine->clients[kept++] = client;
  }
  machine->client_count = kept;
}

/* A request of an earlier start that comes late opens nothing. */
static bool is_outdated(const struct holt__machine *machine, uint64_t member, uint64_t boot) {
  for (size_t i = 0; i < machine->client_count; i++)
    if (machine->clients[i].member == member && machine->clients[i].boot > boot) return true;
  return false;
}

static bool is_in(const struct holt_raft_conf *conf, uint64_t id) {
  for (uint32_t i = 0; i < conf->count; i++)
    if (conf->members[i].id == id) return true;
  return false;
}

/* Nor does one of a member that is gone. */
static void open_client(struct holt__machine *machine, struct holt_reader *in) {
  uint64_t id = holt_read_u64(in), member = holt_read_u64(in), boot = holt_read_u64(in);
  if (in->failed || id == 0 || is_outdated(machine, member, boot)) return;
  if (!is_in(&machine->conf, member)) return;
  if (holt_sessions_open(&machine->sessions, id)) add_client(machine, id, member, boot);
  close_earlier(machine, member, boot);
}

static void forget_member(struct holt__machine *machine, uint64_t revision, uint64_t id) {
  holt_collections_member_left(machine->collections, revision, id);
  close_earlier(machine, id, UINT64_MAX);
  size_t kept = 0;
  for (size_t i = 0; i < machine->label_count; i++)
    if (machine->labels[i].id != id) machine->labels[kept++] = machine->labels[i];
  machine->label_count = kept;
}

static void change_conf(struct holt__machine *machine, const struct holt_raft_entry *entry) {
  struct holt_raft_conf before = machine->conf;
  if (holt_raft_conf_decode(holt_buf(entry->data, entry->len), &machine->conf) != 0) return;
  for (uint32_t i = 0; i < before.count; i++)
    if (!is_in(&machine->conf, before.members[i].id))
      forget_member(machine, entry->index, before.members[i].id);
}

static uint64_t quota_bytes(const struct holt__machine *machine) {
  return machine->set_bytes != 0 ? machine->set_bytes : machine->voters_bytes;
}

/* Evict the oldest answers, of members and clients alike, until the rest is within the bound. */
static void bound_answers(struct holt__machine *machine) {
  struct holt_sessions *members = &machine->sessions;
  struct holt_sessions *clients = &machine->roster.sessions;
  uint64_t bytes_max = holt_max(quota_bytes(machine) / KEPT_QUOTA_SHARE, KEPT_BYTES_MIN);
  while (members->evictable_bytes + clients->evictable_bytes > bytes_max) {
    bool is_of_member = holt_sessions_oldest_evictable(members) < holt_sessions_oldest_evictable(clients);
    holt_sessions_evict(is_of_member ? members : clients);
  }
}

static void set_quota(struct holt__machine *machine, uint8_t whose, struct holt_reader *in) {
  struct holt_collections *collections = machine->collections;
  uint64_t bytes = holt_read_u64(in), before = quota_bytes(machine);
  if (in->failed || bytes > HOLT_CLUSTER_QUOTA_MAX || holt_collections_version(collections) < 3) return;
  *(whose == HOLT__QUOTA_SET ? &machine->set_bytes : &machine->voters_bytes) = bytes;
  if (quota_bytes(machine) != before)
    holt_collections_set_quota(collections, holt_quota_begin(collections, quota_bytes(machine)));
  bound_answers(machine);
}

static void set_version(struct holt__machine *machine, struct holt_reader *in) {
  uint8_t version = holt_read_u8(in);
  if (version <= holt_collections_version(machine->collections) || version > HOLT_COLLECTIONS_VERSION) return;
  holt_collections_set_version(machine->collections, version);
  set_quota(machine, HOLT__QUOTA_OF_VOTERS, in);
}

/* An answer can hold a value that was deleted since, and an idle session keeps its last answers for good. */
static void scrub(struct holt__machine *machine, uint64_t index) {
  if (holt_collections_version(machine->collections) < HOLT__SCRUB_VERSION) return;
  machine->scrub_index = index;
  holt_sessions_erase_answers(&machine->sessions);
  holt_sessions_erase_answers(&machine->roster.sessions);
}

/* --- Applying ------------------------------------------------------------------------------------------ */

static int code_of(enum holt_session_verdict verdict) {
  switch (verdict) {
  case HOLT_SESSION_FORGOTTEN:
    return HOLT_ENOTFOUND;
  case HOLT_SESSION_UNKNOWN:
    return HOLT_ECLOSED;
  case HOLT_SESSION_TOO_FAR:
    return HOLT_EBUSY;
  default:
    return 0;
  }
}

static const char *name_of(void *arg, uint64_t id) {
  const struct holt__machine *machine = arg;
  const struct holt__label *label = holt__machine_label(machine, id);
  const struct holt__enrolled *client = label || id == 0 ? NULL : holt_map_get(&machine->roster.by_id, id);
  return label ? label->name : client ? client->name : "";
}

/* Each member draws the id of its session when it starts. So a cluster that is restored, also from copied
 * folders, has other ids than the one that went on from that state. */
static uint64_t chance_of(const struct holt__machine *machine) {
  uint64_t chance = machine->applied_term << 40;
  for (size_t i = 0; i < machine->client_count; i++) chance += machine->clients[i].id;
  return chance;
}

/* An operation by its session. */
struct named {
  struct holt_sessions *sessions;
  uint64_t client, seq, low;
};

/* Evictable answers are ordered by log index. So of a shared entry, only the first operation can have one. */
static bool is_evictable(const struct holt__machine *machine, struct holt_buf command,
                         struct holt_buf answer) {
  if (answer.len < LARGE_ANSWER_BYTES || machine->part != 0) return false;
  if (holt_collections_version(machine->collections) < EVICTION_VERSION) return false;
  return holt_command_only_stores(HOLT_CLUSTER_MODEL, command);
}

static void release_item(void *item) {
  holt_item_drop(item);
}

/* The session holds the entry of a large old value, instead of a copy of that value. */
static void keep_answer(struct holt__machine *machine, struct named named, struct holt_buf answer) {
  struct holt_answered_item old = holt_collections_take_answered(machine->collections);
  if (!old.item || answer.len == 0) {
    holt_item_drop(old.item);
    holt_sessions_end(named.sessions, named.client, named.seq, answer);
    return;
  }
  struct holt_session_loan loan = {
      .at = old.at, .bytes = holt_item_value(old.item), .owner = old.item, .release_cb = release_item};
  holt_sessions_end_with_loan(named.sessions, named.client, named.seq, answer, loan);
}

static enum holt_session_verdict operate(struct holt__machine *machine, uint64_t index, struct named named,
                                         struct holt_buf command, struct holt__applied *applied) {
  struct holt_buf kept = {0};
  applied->is_operation = true;
  enum holt_session_verdict verdict =
      holt_sessions_begin(named.sessions, named.client, named.seq, named.low, &kept);
  applied->code = code_of(verdict);
  if (verdict == HOLT_SESSION_NEW) {
    applied->room.len = 0;
    holt_collections_name_by(machine->collections, name_of, machine);
    holt_collections_apply(machine->collections, index, command, &applied->room);
    size_t bare_len = applied->room.len;
    holt_answer_add_revision(&applied->room, index);
    holt_queues_add_details(machine->collections, &applied->room);
    applied->answer = holt_buf(applied->room.data, applied->room.len);
    struct holt_buf keep = applied->answer;
    /* Sessions are part of the state, and members before version 4 keep no revision. */
    if (holt_collections_version(machine->collections) < 4) keep.len = bare_len;
    /* An answer too long to be kept is given to whoever waits now, and not a second time. */
    if (keep.len > HOLT_SESSION_RESULT_MAX) keep.len = 0;
    keep_answer(machine, named, keep);
    if (is_evictable(machine, command, keep)) {
      holt_sessions_allow_eviction(named.sessions, named.client, named.seq, index);
      bound_answers(machine);
    }
  } else if (verdict == HOLT_SESSION_DUPLICATE) {
    applied->answer = kept;
    if (kept.len == 0) applied->code = HOLT_ETOOLARGE;
  }
  return verdict;
}

struct holt_buf holt__entry_command(struct holt_buf entry) {
  uint8_t what = entry.len > 0 ? entry.data[0] : 0;
  size_t head = what == HOLT__ENTRY_OPERATION ? 1
                : what == HOLT__ENTRY_RELAYED ? HOLT__RELAYED_HEAD
                                              : SIZE_MAX;
  return head < entry.len ? holt_buf(entry.data + head, entry.len - head) : holt_buf(NULL, 0);
}

uint8_t holt__entry_version(const struct holt_raft_entry *entry) {
  bool is_rise = entry->type == HOLT_RAFT_COMMAND && entry->len >= 2 && entry->data[0] == HOLT__ENTRY_VERSION;
  return is_rise ? entry->data[1] : 0;
}

static void operate_relayed(struct holt__machine *machine, uint64_t index, struct holt_reader *in,
                            struct holt__applied *applied) {
  struct named named = {.sessions = &machine->roster.sessions, .client = holt_read_u64(in)};
  named.seq = holt_read_u64(in);
  named.low = holt_read_u64(in);
  struct holt_buf command = holt_read_bytes(in, holt_reader_left(in));
  enum holt_session_verdict verdict = operate(machine, index, named, command, applied);
  if (verdict == HOLT_SESSION_NEW) holt__roster_note(&machine->roster, named.client, command);
  if (verdict == HOLT_SESSION_UNKNOWN) applied->code = HOLT_EEXPIRED; /* it is not the proposer's session */
}

static void open_session(struct holt__machine *machine, uint64_t index, struct holt_reader *in,
                         struct holt__applied *applied) {
  char name[256];
  uint64_t id = holt_read_u64(in), session = 0;
  holt_read_text8(in, name);
  applied->code = in->failed ? HOLT_EINVAL : holt__roster_open(&machine->roster, index, id, name, &session);
  applied->room.len = 0;
  holt_write_u64(&applied->room, session);
  applied->answer = holt_buf(applied->room.data, applied->room.len);
}

static void apply_for_client(struct holt__machine *machine, uint64_t index, uint8_t what,
                             struct holt_reader *in, struct holt__applied *applied) {
  applied->is_operation = true;
  if (what == HOLT__ENTRY_RELAYED) operate_relayed(machine, index, in, applied);
  if (what == HOLT__ENTRY_CLIENT_OPEN) open_session(machine, index, in, applied);
  while (what == HOLT__ENTRY_CLIENT_CLOSE && holt_reader_left(in) >= 8)
    holt__roster_close(&machine->roster, holt_read_u64(in), machine->collections, index);
}

void holt__machine_stand(struct holt__machine *machine, const struct holt_raft_snapshot *meta) {
  machine->conf = meta->conf;
  machine->applied = meta->index;
  machine->applied_term = meta->term;
  holt_collections_stand(machine->collections, meta->index, meta->stamp_ms);
}

static void clear_result(struct holt__applied *applied) {
  applied->is_operation = applied->is_postponed = false;
  applied->code = 0;
  applied->answer = holt_buf(NULL, 0);
}

static void apply_command(struct holt__machine *machine, const struct holt_raft_entry *entry,
                          struct holt__applied *applied) {
  struct holt_buf bytes = holt_buf(entry->data, entry->len), command = holt__entry_command(bytes);
  if (!holt_queues_expire_before(machine->collections, entry->index, command, &applied->deadlines)) {
    applied->is_operation = applied->is_postponed = true;
    return;
  }
  struct holt_reader in = holt_reader(bytes);
  uint8_t what = holt_read_u8(&in);
  if (what == HOLT__ENTRY_OPEN)
    open_client(machine, &in);
  else if (what == HOLT__ENTRY_LABEL)
    set_label(machine, &in);
  else if (what == HOLT__ENTRY_VERSION)
    set_version(machine, &in);
  else if (what == HOLT__ENTRY_QUOTA)
    set_quota(machine, holt_read_u8(&in), &in);
  else if (what == HOLT__ENTRY_TIME_OF_DAY)
    applied->deadlines += holt_collections_ring(machine->collections, entry->index, holt_read_u64(&in));
  else if (what == HOLT__ENTRY_OPERATION)
    operate(machine, entry->index, (struct named){&machine->sessions, entry->client, entry->seq, entry->low},
            holt_buf(in.at, holt_reader_left(&in)), applied);
  else if (what == HOLT__ENTRY_SCRUB)
    scrub(machine, entry->index);
  else if (what == HOLT__ENTRY_MARK && holt_collections_version(machine->collections) >= HOLT__MARKS_VERSION)
    holt__marks_add(&machine->marks, holt_read_u64(&in));
  else if (what >= HOLT__ENTRY_CLIENT_OPEN && what <= HOLT__ENTRY_RELAYED &&
           holt_collections_version(machine->collections) >= 3)
    apply_for_client(machine, entry->index, what, &in, applied);
}

static void apply_shared(struct holt__machine *machine, const struct holt_raft_entry *entry,
                         struct holt__applied *applied) {
  if (holt_collections_version(machine->collections) < HOLT__SHARED_VERSION) return;
  for (struct holt__parts parts = holt__parts_of(entry); holt__parts_next(&parts); machine->part++) {
    apply_command(machine, &parts.part, applied);
    if (applied->on_part) applied->on_part(applied->arg, &parts.part);
    clear_result(applied);
  }
  machine->part = 0;
}

/* 0 for an entry without operations, such as one of the clock. */
static size_t write_bytes_of(const struct holt_raft_entry *entry) {
  if (entry->type != HOLT_RAFT_COMMAND) return 0;
  if (holt__entry_is_shared(entry)) return entry->len;
  return holt__entry_command(holt_buf(entry->data, entry->len)).len;
}

void holt__machine_apply(struct holt__machine *machine, const struct holt_raft_entry *entry,
                         struct holt__applied *applied) {
  clear_result(applied);
  if (entry->term != machine->applied_term) holt__marks_end_term(&machine->marks, machine->applied);
  machine->applied = entry->index;
  machine->applied_term = entry->term;
  holt_collections_set_chance(machine->collections, chance_of(machine));
  applied->deadlines = holt_collections_advance_for(machine->collections, entry->index, entry->stamp_ms,
                                                    write_bytes_of(entry));
  if (entry->type == HOLT_RAFT_CONF)
    change_conf(machine, entry);
  else if (holt__entry_is_shared(entry))
    apply_shared(machine, entry, applied);
  else if (entry->type == HOLT_RAFT_COMMAND)
    apply_command(machine, entry, applied);
  applied->deadlines += holt_collections_expired_by_commands(machine->collections);
}

uint64_t holt__machine_hash(struct holt__machine *machine) {
  uint64_t hash =
      holt_hash_u64(holt_collections_hash(machine->collections)) ^ holt_sessions_hash(&machine->sessions);
  for (size_t i = 0; i < machine->label_count; i++)
    hash += holt_hash_bytes(machine->labels[i].id, machine->labels[i].name, strlen(machine->labels[i].name));
  for (size_t i = 0; i < machine->client_count; i++)
    hash += holt_hash_u64(machine->clients[i].id ^ holt_hash_u64(machine->clients[i].member));
  hash += machine->roster.hash + 3 * holt_sessions_hash(&machine->roster.sessions) + machine->scrub_index;
  hash += holt__marks_hash(&machine->marks);
  if (quota_bytes(machine) == 0) return hash;
  uint64_t found_bytes = holt_collections_quota(machine->collections).found_bytes;
  return hash + holt_hash_u64(machine->voters_bytes ^
                              holt_hash_u64(machine->set_bytes ^ holt_hash_u64(found_bytes)));
}

/* --- Snapshots ----------------------------------------------------------------------------------------- */

/* It holds the answers that sessions keep, and so can be large. */
struct holt__head {
  struct holt_writer bytes;
  size_t refs;
};

/* Head: its length u32, labels u32, each {id, name, address}, clients u32, each {id, member, boot}, sessions;
 * with a quota or a roster, the quota of the voters, that of an operator and its found_bytes, each u64; then
 * the roster, unless it is empty. With a scrub or marks all of these are there, then the index of the scrub
 * u64, and then the marks, if there are any. */
void holt__machine_freeze(const struct holt__machine *machine, struct holt__freeze *freeze) {
  memset(freeze, 0, sizeof *freeze);
  freeze->head = holt_alloc(sizeof *freeze->head);
  freeze->head->refs = 1;
  struct holt_writer *head = &freeze->head->bytes;
  holt_write_u32(head, 0);
  holt_write_u32(head, (uint32_t)machine->label_count);
  for (size_t i = 0; i < machine->label_count; i++) {
    holt_write_u64(head, machine->labels[i].id);
    holt_write_text8(head, machine->labels[i].name);
    holt_write_text8(head, machine->labels[i].address);
  }
  holt_write_u32(head, (uint32_t)machine->client_count);
  for (size_t i = 0; i < machine->client_count; i++) {
    holt_write_u64(head, machine->clients[i].id);
    holt_write_u64(head, machine->clients[i].member);
    holt_write_u64(head, machine->clients[i].boot);
  }
  holt_sessions_encode(&machine->sessions, head);
  bool has_scrub = machine->scrub_index != 0 || machine->marks.count > 0;
  bool has_roster = machine->roster.by_session.count > 0 || has_scrub;
  if (quota_bytes(machine) != 0 || has_roster) {
    holt_write_u64(head, machine->voters_bytes);
    holt_write_u64(head, machine->set_bytes);
    holt_write_u64(head, holt_collections_quota(machine->collections).found_bytes);
  }
  if (has_roster) holt__roster_encode(&machine->roster, head);
  if (has_scrub) holt_write_u64(head, machine->scrub_index);
  if (machine->marks.count > 0) holt__marks_encode(&machine->marks, head);
  holt_put_u32(head->data, (uint32_t)(head->len - 4));
  freeze->frozen = holt_collections_freeze(machine->collections);
}

uint64_t holt__freeze_size(const struct holt__freeze *freeze) {
  return freeze->head->bytes.len + holt_frozen_size(freeze->frozen);
}

size_t holt__freeze_read(struct holt__freeze *freeze, uint8_t *out, size_t cap) {
  size_t left = freeze->head->bytes.len - freeze->head_at;
  if (left == 0) return holt_frozen_read(freeze->frozen, out, cap);
  size_t len = left < cap ? left : cap;
  memcpy(out, freeze->head->bytes.data + freeze->head_at, len);
  freeze->head_at += len;
  return len;
}

void holt__freeze_share(const struct holt__freeze *from, struct holt__freeze *to) {
  memset(to, 0, sizeof *to);
  to->head = from->head;
  to->head->refs++;
  to->frozen = holt_frozen_share(from->frozen);
}

void holt__freeze_close(struct holt__freeze *freeze) {
  if (freeze->head && --freeze->head->refs == 0) {
    holt_writer_free(&freeze->head->bytes);
    free(freeze->head);
  }
  holt_frozen_free(freeze->frozen);
  memset(freeze, 0, sizeof *freeze);
}

void holt__thaw_init(struct holt__thaw *thaw) {
  memset(thaw, 0, sizeof *thaw);
  holt__machine_init(&thaw->machine);
  thaw->restore = holt_restore_new(HOLT_CLUSTER_MODEL);
}

static int read_head(struct holt__thaw *thaw, struct holt_buf bytes) {
  struct holt__machine *machine = &thaw->machine;
  struct holt_reader in = holt_reader(bytes);
  for (uint32_t left = holt_read_u32(&in); left > 0 && !in.failed; left--) set_label(machine, &in);
  for (uint32_t left = holt_read_u32(&in); left > 0 && !in.failed; left--) {
    uint64_t id = holt_read_u64(&in), member = holt_read_u64(&in), boot = holt_read_u64(&in);
    if (!in.failed) add_client(machine, id, member, boot);
  }
  if (in.failed) return HOLT_EPROTOCOL;
  int rc = holt_sessions_decode(&machine->sessions, &in);
  if (rc == 0 && holt_reader_left(&in) > 0) {
    machine->voters_bytes = holt_read_u64(&in);
    machine->set_bytes = holt_read_u64(&in);
    thaw->found_bytes = holt_read_u64(&in);
  }
  if (rc == 0 && holt_reader_left(&in) > 0) rc = holt__roster_decode(&machine->roster, &in);
  if (rc == 0 && holt_reader_left(&in) > 0) machine->scrub_index = holt_read_u64(&in);
  if (rc == 0 && holt_reader_left(&in) > 0) rc = holt__marks_decode(&machine->marks, &in);
  return rc == 0 && !in.failed && holt_reader_left(&in) == 0 ? 0 : HOLT_EPROTOCOL;
}

int holt__thaw_feed(struct holt__thaw *thaw, struct holt_buf piece) {
  if (!thaw->has_head) {
    holt_write_bytes(&thaw->head, piece.data, piece.len);
    if (thaw->head.len < 4) return 0;
    size_t whole = holt_size(4 + (uint64_t)holt_get_u32(thaw->head.data));
    if (thaw->head.len < whole) return 0;
    thaw->has_head = true;
    if (read_head(thaw, holt_buf(thaw->head.data + 4, whole - 4)) != 0) return HOLT_EPROTOCOL;
    piece = holt_buf(thaw->head.data + whole, thaw->head.len - whole);
  }
  return piece.len == 0 ? 0 : holt_restore_feed(thaw->restore, piece);
}

int holt__thaw_finish(struct holt__thaw *thaw, struct holt__machine *out) {
  struct holt_collections *collections;
  int rc = thaw->has_head ? holt_restore_finish(thaw->restore, &collections) : HOLT_EPROTOCOL;
  if (rc != 0) return rc;
  holt_collections_free(thaw->machine.collections); /* an empty one */
  thaw->machine.collections = collections;
  holt_collections_set_quota(collections,
                             (struct holt_quota){quota_bytes(&thaw->machine), thaw->found_bytes});
  *out = thaw->machine;
  holt__machine_init(&thaw->machine);
  return 0;
}

struct holt_collections *holt__thaw_close(struct holt__thaw *thaw) {
  if (!thaw->restore) return NULL;
  struct holt_collections *made = holt_restore_abandon(thaw->restore);
  holt__machine_free(&thaw->machine);
  holt_writer_free(&thaw->head);
  memset(thaw, 0, sizeof *thaw);
  return made;
}
