/* kv_list.c - lists: neighbouring values share a row, a pack, of at most one page.
 *
 * A row is the first number, where each value starts (a JSON array, so that SQL can take the row apart), and
 * the values. The pack used last is in memory, and its changes are written when another is needed or the
 * transaction ends. So reading, appending and deleting in order cost one statement a page. */
#include "journal/kv/kv_impl.h"

enum { PAGE_ROOM = HOLT__KV_PAGE - 24, ROW_COST = 20, ITEM_COST = 5 }; /* bytes, with headers and `starts` */

int holt__kv_pack_read(struct holt__kv_pack *pack, sqlite3_stmt *row) {
  struct holt_buf starts = holt__kv_column(row, 1), items = holt__kv_column(row, 2);
  uint32_t count = 0;
  uint64_t start = 0;
  pack->count = 0;
  pack->first = sqlite3_column_int64(row, 0);
  if (pack->first < 0 || pack->first > INT64_MAX - HOLT__KV_PACK_ITEMS) return HOLT_ECORRUPT;
  for (size_t i = 1; i < starts.len; i++) {
    if (starts.data[i] >= '0' && starts.data[i] <= '9') {
      start = start * 10 + starts.data[i] - '0';
      continue;
    }
    if (count == HOLT__KV_PACK_ITEMS || start > items.len || (count > 0 && start < pack->starts[count - 1]))
      return HOLT_ECORRUPT;
    pack->starts[count++] = (uint32_t)start;
    start = 0;
  }
  pack->starts[count] = (uint32_t)items.len;
  pack->count = count;
  pack->items.len = 0;
  holt_write_bytes(&pack->items, items.data, items.len);
  return count > 0 ? 0 : HOLT_ECORRUPT;
}

/* Backward from `end`; returns where the text begins. */
static char *write_starts(char *end, const struct holt__kv_pack *pack, uint32_t count) {
  *--end = ']';
  while (count-- > 0) {
    uint32_t start = pack->starts[count] - pack->starts[0];
    do *--end = (char)('0' + start % 10);
    while ((start /= 10) > 0);
    *--end = count > 0 ? ',' : '[';
  }
  return end;
}

/* The first `count` values of the pack take the place of its row. */
static int store(struct holt__kv_table *t, uint32_t count) {
  const struct holt__kv_pack *pack = &t->pack;
  char text[HOLT__KV_PACK_ITEMS * 11 + 1], *end = text + sizeof text;
  sqlite3_stmt *change;
  int rc = 0;
  if (t->stored_at >= 0 && (rc = holt__kv_query(t, HOLT__KV_DELETE, &change)) == 0) {
    sqlite3_bind_int64(change, 1, t->stored_at);
    rc = holt__kv_do(t->txn, change);
  }
  t->stored_at = -1;
  if (rc != 0 || count == 0 || (rc = holt__kv_query(t, HOLT__KV_PUT, &change)) != 0) return rc;
  const char *starts = write_starts(end, pack, count);
  sqlite3_bind_int64(change, 1, pack->first);
  sqlite3_bind_text(change, 2, starts, (int)(end - starts), SQLITE_STATIC);
  sqlite3_bind_blob(change, 3, pack->items.data + pack->starts[0],
                    (int)(pack->starts[count] - pack->starts[0]), SQLITE_STATIC);
  return holt__kv_do(t->txn, change);
}

int holt__kv_list_flush(struct holt__kv_table *t) {
  if (!t->is_dirty) return 0;
  int rc = store(t, t->pack.count);
  if (rc != 0) return rc;
  t->is_dirty = false;
  t->pack.count = 0;
  return 0;
}

/* --- Finding -------------------------------------------------------------------------------------- */

static bool has(const struct holt__kv_pack *pack, int64_t number) {
  return number >= pack->first && pack->count > 0 && number - pack->first < pack->count;
}

/* The nearest row that begins at `number`, or in that direction. */
static int load(struct holt__kv_table *t, enum holt__kv_query direction, int64_t number) {
  bool is_forward = direction == HOLT__KV_FORWARD;
  sqlite3_stmt *rows = t->txn->walk;
  if (!is_forward || t->txn->walker != t) {
    int rc = holt__kv_query(t, direction, &rows);
    if (rc != 0) return rc;
    sqlite3_bind_int64(rows, 1, number);
  }
  int rc = holt__kv_step(t->txn, rows);
  if (rc == 0) rc = holt__kv_pack_read(&t->pack, rows);
  if (rc == 0 && (is_forward ? t->pack.first < number : t->pack.first > number)) rc = HOLT_ECORRUPT;
  if (rc == HOLT_ECORRUPT) holt_kv_suspect(t->txn->kv);
  if (rc != 0) t->pack.count = 0;
  t->stored_at = t->pack.first;
  t->txn->walker = rc == 0 && is_forward ? t : NULL;
  return rc;
}

int holt__kv_list_find(struct holt__kv_table *t, enum holt__kv_query direction, int64_t *number) {
  const struct holt__kv_pack *pack = &t->pack;
  if (*number < 0) return HOLT_ENOTFOUND;
  if (has(pack, *number)) return 0;
  int rc = holt__kv_list_flush(t);
  if (rc != 0) return rc;
  if (has(pack, *number - 1) && load(t, HOLT__KV_FORWARD, *number) == 0 && has(pack, *number)) return 0;
  rc = load(t, HOLT__KV_BACKWARD, *number);
  if (has(pack, *number) || (rc != 0 && rc != HOLT_ENOTFOUND)) return rc;
  if (direction == HOLT__KV_FORWARD) rc = load(t, direction, *number);
  if (rc == 0) *number = direction == HOLT__KV_FORWARD ? pack->first : pack->first + pack->count - 1;
  return rc;
}

/* --- Changing ------------------------------------------------------------------------------------- */

int holt__kv_list_delete(struct holt__kv_table *t, int64_t number) {
  struct holt__kv_pack *pack = &t->pack;
  int64_t found = number;
  int rc = holt__kv_list_find(t, HOLT__KV_BACKWARD, &found);
  if (rc != 0 || found != number) return rc != 0 ? rc : HOLT_ENOTFOUND;
  uint32_t before = (uint32_t)(number - pack->first);
  if (before > 0) rc = store(t, before);
  pack->first = number + 1;
  pack->count -= before + 1;
  memmove(pack->starts, pack->starts + before + 1, (pack->count + 1) * sizeof pack->starts[0]);
  t->is_dirty = true;
  if (number + 1 == t->end) t->end = 0;
  return rc;
}

static int find_end(struct holt__kv_table *t) {
  int64_t last = INT64_MAX;
  int rc = holt__kv_list_find(t, HOLT__KV_BACKWARD, &last);
  if (rc == 0) t->end = last + 1;
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

int holt__kv_list_put(struct holt__kv_table *t, int64_t number, struct holt_buf value, bool is_last) {
  struct holt__kv_pack *pack = &t->pack;
  size_t cost = value.len + ITEM_COST;
  if (number < 0 || number > INT64_MAX - HOLT__KV_PACK_ITEMS) return HOLT_EINVAL;
  int rc = t->end == 0 ? find_end(t) : 0;
  if (rc == 0 && number < t->end) rc = is_last ? HOLT_EEXISTS : holt__kv_list_delete(t, number);
  if (rc != 0 && rc != HOLT_ENOTFOUND) return rc;
  if (!t->is_dirty || !has(pack, number - 1) || pack->count == HOLT__KV_PACK_ITEMS || cost > t->room) {
    rc = holt__kv_list_flush(t);
    if (rc != 0) return rc;
    cost += ROW_COST;
    if (cost > t->room) t->room = PAGE_ROOM;
    pack->first = number;
    pack->items.len = pack->count = pack->starts[0] = 0;
    t->stored_at = -1;
    t->is_dirty = true;
  }
  holt_write_bytes(&pack->items, value.data, value.len);
  pack->starts[++pack->count] = (uint32_t)pack->items.len;
  t->room -= cost < t->room ? cost : t->room;
  if (number >= t->end) t->end = number + 1;
  return 0;
}
