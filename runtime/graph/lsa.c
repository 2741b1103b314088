/* lsa.c - see lsa.h. A ROUTE has no field for groups, so a membership travels as a subject that no call can
 * name: a space, a sign, the group's id in hex, and the pattern. */
#include "graph/lsa.h"

#include <stdlib.h>

#include "base/assert.h"

#define ANNEX_MASK 0x616e6e6578000000u

enum {
  PREFIX = HOLT_SUBJECT_MAX - HOLT_GROUP_PATTERN_MAX,
  PAIR = 16,
  KNOWN_MAX = 64 * 1024,
  HELLO_PAIRS = 16000
};
/* Pools that stay have eight weights from each power of two to the next. */
enum { STAYS = '+', LEAVES = '-', POOL_LEAVES = '!', POOL_LIGHTEST = '0', POOL_HEAVIEST = '~' };

static const char HEX[] = "0123456789abcdef";

uint64_t holt__annex_boot(uint64_t member, size_t index) {
  return member ^ ANNEX_MASK ^ index;
}

bool holt__annex_is_of(uint64_t member, uint64_t boot) {
  return (member ^ ANNEX_MASK ^ boot) < HOLT_ANNEXES_MAX;
}

/* --- Services and memberships --------------------------------------------------------------------- */

static uint64_t weight_of(int sign) {
  unsigned step = sign < POOL_LIGHTEST ? 1 : (unsigned)(sign - POOL_LIGHTEST + 1);
  return step < 16 ? step : (uint64_t)(8 + step % 8) << (step / 8 - 1);
}

static int sign_of(uint64_t weight) {
  int sign = POOL_LIGHTEST;
  while (sign < POOL_HEAVIEST && weight_of(sign) + weight_of(sign + 1) < 2 * weight) sign++;
  return sign;
}

uint64_t holt__weight_round(size_t count) {
  return weight_of(sign_of(count));
}

static void write_membership(struct holt_writer *out, const struct holt_membership *membership,
                             bool is_leaving) {
  char room[256];
  struct holt_buf pattern = holt_trie_pattern(&membership->item, room);
  HOLT_ASSERT(pattern.len <= HOLT_GROUP_PATTERN_MAX);
  int pool_sign = is_leaving ? POOL_LEAVES : sign_of(membership->weight);
  holt_write_u8(out, (uint8_t)(PREFIX + pattern.len));
  holt_write_u8(out, ' ');
  holt_write_u8(out, (uint8_t)(membership->is_pool ? pool_sign : is_leaving ? LEAVES : STAYS));
  for (int shift = 60; shift >= 0; shift -= 4)
    holt_write_u8(out, (uint8_t)HEX[membership->group >> shift & 15]);
  holt_write_bytes(out, pattern.data, pattern.len);
}

static bool read_membership(struct holt__entry *entry) {
  struct holt_err err;
  if (entry->text.len <= PREFIX || entry->room[0] != ' ') return false;
  int sign = entry->text.data[1];
  entry->is_pool = sign == POOL_LEAVES || (sign >= POOL_LIGHTEST && sign <= POOL_HEAVIEST);
  entry->is_leaving = sign == POOL_LEAVES || sign == LEAVES;
  entry->weight = weight_of(sign);
  entry->group = 0;
  if (!entry->is_pool && sign != STAYS && sign != LEAVES) return false;
  for (size_t i = 2; i < PREFIX; i++) {
    const char *digit = entry->room[i] == 0 ? NULL : strchr(HEX, entry->room[i]);
    if (digit == NULL) return false;
    entry->group = entry->group << 4 | (uint64_t)(digit - HEX);
  }
  if (holt_subject_check(entry->room + PREFIX, entry->text.len - PREFIX, true, &err) != 0) return false;
  entry->text = holt_buf(entry->room + PREFIX, entry->text.len - PREFIX);
  return true;
}

bool holt__entry_read(struct holt__update *update, struct holt__entry *entry) {
  if (holt_reader_left(&update->entries) == 0) return false;
  holt_read_text8(&update->entries, entry->room);
  HOLT_ASSERT(!update->entries.failed); /* holt__update_read_rest has checked them */
  entry->text = holt_buf_text(entry->room);
  entry->is_membership = read_membership(entry);
  return true;
}

/* --- LSAs ----------------------------------------------------------------------------------------- */

void holt__route_write(struct holt_writer *out, const struct holt_vertex *vertex, unsigned flags) {
  const struct holt_lsa *lsa = &vertex->lsa[HOLT_LSA_ROUTE];
  struct holt_wire_route head = {
      .boot = vertex->boot, .version = lsa->version, .neighbour_count = (uint16_t)lsa->links.count};
  struct holt_writer entries = {0};
  char room[256];
  HOLT_ASSERT(lsa->links.count <= HOLT_WIRE_NEIGHBOURS_MAX);
  HOLT_LIST_EACH(&vertex->services, node, next) {
    if ((flags & HOLT_WITH_SERVICES) == 0 || head.subject_count == HOLT_WIRE_SUBJECTS_MAX) break;
    struct holt_buf subject = holt_trie_pattern(&HOLT_CONTAINER(node, struct holt_service, node)->item, room);
    holt_write_u8(&entries, (uint8_t)subject.len);
    holt_write_bytes(&entries, subject.data, subject.len);
    head.subject_count++;
  }
  HOLT_LIST_EACH(&vertex->memberships, node, next) {
    if ((flags & HOLT_WITH_GROUPS) == 0 || head.subject_count == HOLT_WIRE_SUBJECTS_MAX) break;
    const struct holt_membership *membership = HOLT_CONTAINER(node, struct holt_membership, node);
    if (membership->is_retired) continue;
    write_membership(&entries, membership, membership->is_leaving || (flags & HOLT_ALL_LEAVING) != 0);
    head.subject_count++;
  }
  memcpy(head.name, vertex->name, sizeof head.name);
  holt_wire_route_write(out, &head);
  for (size_t i = 0; i < lsa->links.count; i++) holt_write_u64(out, lsa->links.items[i]);
  holt_write_bytes(out, entries.data, entries.len);
  holt_writer_free(&entries);
}

void holt__advert_write(struct holt_writer *out, const struct holt__update *update) {
  holt_write_u8(out, HOLT_LSA_ADVERT);
  holt_write_u64(out, update->boot);
  holt_write_u64(out, update->version);
  holt_write_u32(out, update->id);
  holt_write_u8(out, update->is_delta);
  holt_set_write(out, &update->links, 8);
  holt_set_write(out, &update->keys, 8);
}

bool holt__update_read_head(enum holt_lsa_kind kind, struct holt_reader *in, struct holt__update *update) {
  *update = (struct holt__update){0};
  if (kind == HOLT_LSA_INTEREST) {
    update->boot = holt_read_u64(in);
    update->version = holt_read_u64(in);
    update->id = holt_read_u32(in);
    update->is_delta = holt_read_u8(in) != 0;
    return !in->failed && update->boot != HOLT_ANY_NODE;
  }
  struct holt_wire_route head = {0};
  if (holt_wire_route_read(in, &head, NULL) != 0) return false;
  update->boot = head.boot;
  update->version = head.version;
  update->link_count = head.neighbour_count;
  update->entry_count = head.subject_count;
  memcpy(update->name, head.name, sizeof head.name);
  return true;
}

bool holt__update_read_rest(enum holt_lsa_kind kind, struct holt_reader *in, struct holt__update *update) {
  char text[256];
  if (kind == HOLT_LSA_INTEREST) {
    update->links = holt_set_read(in, 8, 2 * (size_t)HOLT_WIRE_NEIGHBOURS_MAX);
    update->keys = holt_set_read(in, 8, 2 * (size_t)HOLT_KEYS_MAX);
    return !in->failed;
  }
  for (size_t i = 0; i < update->link_count && !in->failed; i++)
    holt_set_append(&update->links, holt_read_u64(in));
  holt_set_sort(&update->links);
  update->entries = *in;
  for (size_t i = 0; i < update->entry_count && !in->failed; i++) holt_read_text8(in, text);
  return !in->failed && holt_reader_left(in) == 0;
}

bool holt_graph_read_services(struct holt_buf route, uint64_t boot,
                              void (*each)(void *arg, const char *subject), void *arg) {
  struct holt_reader in = holt_reader(route);
  struct holt__update update;
  bool is_valid = holt__update_read_head(HOLT_LSA_ROUTE, &in, &update) && update.boot == boot &&
                  holt__update_read_rest(HOLT_LSA_ROUTE, &in, &update);
  for (struct holt__entry entry; is_valid && holt__entry_read(&update, &entry);)
    if (!entry.is_membership) each(arg, entry.room);
  holt_set_free(&update.links);
  return is_valid;
}

/* --- Lists of versions ---------------------------------------------------------------------------- */

size_t holt__versions_write(struct holt_writer *out, enum holt_lsa_kind kind, enum holt__hello hello,
                            const struct holt__version *all, size_t count, size_t at, size_t frame_max) {
  bool is_hello = kind == HOLT_LSA_INTEREST;
  size_t pairs = (frame_max < KNOWN_MAX ? frame_max : KNOWN_MAX) / PAIR; /* the range counts as one */
  if (!is_hello && pairs < 2) return count;
  size_t end = at + (is_hello ? HELLO_PAIRS : pairs - 1);
  if (end > count) end = count;
  if (is_hello) {
    holt_write_u8(out, HOLT_LSA_HELLO);
    holt_write_u8(out, (uint8_t)hello);
  } else {
    holt_write_u64(out, at == 0 ? 0 : all[at].boot);
    holt_write_u64(out, end == count ? UINT64_MAX : all[end].boot - 1);
  }
  for (; at < end; at++) {
    holt_write_u64(out, all[at].boot);
    holt_write_u64(out, all[at].version);
  }
  return is_hello ? count : end;
}

bool holt__versions_read(enum holt_lsa_kind kind, struct holt_reader *in, struct holt__versions *versions) {
  *versions = (struct holt__versions){.highest = UINT64_MAX};
  if (kind == HOLT_LSA_ROUTE) {
    versions->lowest = holt_read_u64(in);
    versions->highest = holt_read_u64(in);
  }
  while (!in->failed && holt_reader_left(in) >= PAIR) {
    uint64_t boot = holt_read_u64(in);
    holt_map_set(&versions->by_boot, boot, (void *)holt_read_bytes(in, 8).data);
  }
  return !in->failed;
}

uint64_t holt__versions_get(const struct holt__versions *versions, uint64_t boot) {
  const uint8_t *version = holt_map_get(&versions->by_boot, boot);
  return version == NULL ? 0 : holt_get_u64(version);
}
