/* ended_run.c - see ended_run.h. It finds the borders of fields, and decodes no value. */
#include "runs/ended_run.h"

#include <string.h>

#include "base/assert.h"

/* The first bytes of MessagePack values. */
enum { FIXMAP = 0x80, FIXARRAY = 0x90, FIXSTR = 0xa0, NIL = 0xc0, MAP16 = 0xde, NEGATIVE = 0xe0 };
enum { FIELDS_MAX = 250 };

/* The field `steps` with a packed empty list, and `trimmed` with true. */
static const char ADDED[] = "\xa5steps\xa1\x90\xa7trimmed\xc3";
enum { ADDED_FIELDS = 2 };

/* What follows each first byte from NIL on. A length counts bytes, unless the form has `values_each`. */
static const struct form {
  uint8_t length_bytes, fixed_bytes, values_each;
} FORMS[NEGATIVE - NIL] = {
    {0, 0, 0}, {0, 0, 0}, {0, 0, 0}, {0, 0, 0},             /* nil, unused, false, true */
    {1, 0, 0}, {2, 0, 0}, {4, 0, 0},                        /* bin */
    {1, 1, 0}, {2, 1, 0}, {4, 1, 0},                        /* ext */
    {0, 4, 0}, {0, 8, 0},                                   /* float */
    {0, 1, 0}, {0, 2, 0}, {0, 4, 0}, {0, 8, 0},             /* uint */
    {0, 1, 0}, {0, 2, 0}, {0, 4, 0}, {0, 8, 0},             /* int */
    {0, 2, 0}, {0, 3, 0}, {0, 5, 0}, {0, 9, 0}, {0, 17, 0}, /* fixext */
    {1, 0, 0}, {2, 0, 0}, {4, 0, 0},                        /* str */
    {2, 0, 1}, {4, 0, 1},                                   /* array */
    {2, 0, 2}, {4, 0, 2},                                   /* map */
};

/* Pass over a scalar, or the header of an array or map. Returns the number of values inside it. */
static uint64_t skip_token(struct holt_reader *in) {
  uint64_t first = holt_read_u8(in);
  if (first < FIXMAP || first >= NEGATIVE) return 0;
  if (first < FIXARRAY) return 2 * (first - FIXMAP);
  if (first < FIXSTR) return first - FIXARRAY;
  if (first < NIL) {
    holt_read_bytes(in, first - FIXSTR);
    return 0;
  }
  const struct form *form = &FORMS[first - NIL];
  uint64_t length = 0;
  for (int i = 0; i < form->length_bytes; i++) length = length << 8 | holt_read_u8(in);
  if (form->values_each == 0) holt_read_bytes(in, length + form->fixed_bytes);
  return length * form->values_each;
}

/* The bytes of the next key and its value. */
static struct holt_buf read_field(struct holt_reader *in) {
  const uint8_t *begin = in->at;
  for (uint64_t left = 2; left > 0 && !in->failed; left--) left += skip_token(in);
  return holt_buf(begin, (size_t)(in->at - begin));
}

static bool is_named(struct holt_buf field, const char *name) {
  size_t len = strlen(name);
  if (field.len <= len || field.data[0] != FIXSTR + len) return false;
  return memcmp(field.data + 1, name, len) == 0;
}

bool holt__ended_run_is_whole(struct holt_buf value) {
  if (value.len == 0) return false;
  if ((value.data[0] & 0xf0) != FIXMAP && value.data[0] != MAP16) return false;
  struct holt_reader in = holt_reader(value);
  uint64_t fields = skip_token(&in) / 2;
  if (fields > FIELDS_MAX) return false;
  bool has_steps = false;
  for (; fields > 0; fields--) {
    struct holt_buf field = read_field(&in);
    if (in.failed || is_named(field, "trimmed")) return false;
    if (is_named(field, "steps")) has_steps = true;
  }
  return has_steps && holt_reader_left(&in) == 0;
}

void holt__ended_run_trim(struct holt_buf value, struct holt_writer *out) {
  struct holt_reader in = holt_reader(value);
  const uint8_t header[] = {MAP16, 0, ADDED_FIELDS};
  holt_write_bytes(out, header, sizeof header);
  size_t count_at = out->len - 1;
  for (uint64_t fields = skip_token(&in) / 2; fields > 0; fields--) {
    struct holt_buf field = read_field(&in);
    HOLT_ASSERT(!in.failed);
    if (is_named(field, "input") || is_named(field, "steps")) continue;
    holt_write_bytes(out, field.data, field.len);
    out->data[count_at]++;
  }
  holt_write_bytes(out, ADDED, strlen(ADDED));
}
