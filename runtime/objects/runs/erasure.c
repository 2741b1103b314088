/* erasure.c - see erasure.h. The last write of a delete is the mark "deleted:" ID, which expires at once.
 *
 * Retained changes are no part of the state, so this needs no version of the cluster. They keep their keys
 * and their order, so no watch loses its place. */
#include "objects/runs/erasure.h"

#include <string.h>

#include "objects/runs/names.h"

static const char MARK[] = "deleted:", OPEN[] = "open:";
static const uint8_t EMPTY_MAP = 0x80; /* In MessagePack. */

static bool is_of_run(const void *arg, struct holt_buf key) {
  const struct holt_buf *id = arg;
  struct holt_buf found = holt__ended_id(key);
  size_t end = strlen(OPEN) + id->len;
  if (holt__key_begins(key, OPEN) && key.len > end && key.data[end] == 0)
    found = holt_buf(key.data + strlen(OPEN), id->len);
  return found.len > 0 && found.len == id->len && memcmp(found.data, id->data, id->len) == 0;
}

void holt__erasure_heed(struct holt_collections *c, const struct holt_object *map, struct holt_buf key) {
  if (!holt__key_begins(key, MARK) || key.len == strlen(MARK)) return;
  struct holt_buf id = holt_buf(key.data + strlen(MARK), key.len - strlen(MARK));
  holt__past_redact(c, map, holt_buf(&EMPTY_MAP, 1), is_of_run, &id);
}
