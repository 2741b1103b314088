/* open_run.c - see open_run.h. lua/holt/workflow/store/init.lua describes the keys. */
#include "objects/runs/open_run.h"

#include "objects/jobs/jobs.h"
#include "objects/runs/names.h"

#define OPEN_PREFIX "open:"

enum { PREFIX_BYTES = sizeof OPEN_PREFIX - 1, ENTRY_BYTES = 16, ATTEMPTS_AND_FLAGS_BYTES = 5 };

static bool is_below(const struct holt_item *item, struct holt_buf head_key) {
  return item != NULL && item->key_len >= head_key.len &&
         memcmp(item->bytes, head_key.data, head_key.len) == 0;
}

bool holt_open_run_write(const struct holt_object *map, struct holt_buf id, struct holt_writer *out) {
  if (map == NULL || map->kind != HOLT_KIND_MAP || id.len > HOLT_JOB_TEXT_MAX) return false;
  uint8_t room[PREFIX_BYTES + HOLT_JOB_TEXT_MAX + 1];
  memcpy(room, OPEN_PREFIX, PREFIX_BYTES);
  if (id.len > 0) memcpy(room + PREFIX_BYTES, id.data, id.len);
  room[PREFIX_BYTES + id.len] = '\0';
  struct holt_buf head_key = holt_buf(room, PREFIX_BYTES + id.len + 1);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &map->tree, head_key);
  const struct holt_item *item = holt_cursor_next(&cursor);
  if (!is_below(item, head_key) || item->key_len != head_key.len) return false;
  for (size_t start = out->len; is_below(item, head_key); item = holt_cursor_next(&cursor)) {
    if (out->len - start + ENTRY_BYTES + item->key_len + item->value_len > HOLT_OPEN_RUN_MAX) {
      out->len = start;
      return false;
    }
    holt_write_sized(out, holt_item_key(item));
    holt_write_sized(out, holt_item_value(item));
    holt_write_u64(out, item->revision);
  }
  return true;
}

bool holt_open_run_read(struct holt_reader *in, struct holt_run_entry *out) {
  out->key = holt_read_sized(in);
  out->value = holt_read_sized(in);
  out->revision = holt_read_u64(in);
  return !in->failed;
}

/* jobs/operations/work.c describes the bytes of a leased job. */
bool holt_leased_run_find(struct holt_collections *c, const char *queue, const struct holt_result *result,
                          struct holt_leased_run *out) {
  struct holt_reader in = holt_reader(result->value);
  uint64_t number = holt_read_u64(&in);
  out->fence = holt_read_u64(&in);
  holt_read_bytes(&in, ATTEMPTS_AND_FLAGS_BYTES);
  holt_read_bytes(&in, holt_read_u16(&in)); /* The key comes before the id. */
  out->id = holt_read_bytes(&in, holt_read_u16(&in));
  if (in.failed || !holt__workflow_name_ends(queue, ".jobs")) return false;
  if (!holt_queue_has_lease(holt_collections_find(c, queue), number, out->fence)) return false;
  char name[256];
  size_t len = strlen(queue);
  memcpy(name, queue, len + 1);
  memcpy(name + len - strlen("jobs"), "runs", sizeof "runs");
  out->map = holt_collections_find(c, name);
  return out->map != NULL;
}
