/* ended_run.c - see ended_run.h. It finds the borders of fields, and decodes no value of a user. */
#include "objects/runs/ended_run.h"

#include <string.h>

#include "base/assert.h"
#include "base/size.h"

/* The first bytes of MessagePack values. */
enum { FIXMAP = 0x80, FIXARRAY = 0x90, FIXSTR = 0xa0, NIL = 0xc0, MAP16 = 0xde, NEGATIVE = 0xe0 };
enum { BIN8 = 0xc4, BIN32 = 0xc6, FLOAT32 = 0xca, FLOAT64, UINT8, UINT64 = 0xcf, STR8 = 0xd9, STR32 = 0xdb };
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
  if (form->values_each == 0) holt_read_bytes(in, holt_size(length + form->fixed_bytes));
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

static bool is_map(struct holt_buf value) {
  return value.len > 0 && ((value.data[0] & 0xf0) == FIXMAP || value.data[0] == MAP16);
}

/* --- Reading ------------------------------------------------------------------------------------------- */

static struct holt_buf after(struct holt_buf bytes, size_t count) {
  return holt_buf(bytes.data + count, bytes.len - count);
}

/* The value of a field whose name is a short string. */
static struct holt_buf value_of(struct holt_buf field) {
  return after(field, 1U + field.data[0] - FIXSTR);
}

static struct holt_buf text_of(struct holt_buf value) {
  uint8_t first = value.data[0];
  if (first >= FIXSTR && first < NIL) return after(value, 1);
  bool is_text = (first >= STR8 && first <= STR32) || (first >= BIN8 && first <= BIN32);
  return is_text ? after(value, 1U + FORMS[first - NIL].length_bytes) : holt_buf(NULL, 0);
}

/* A negative integer gives 0. */
static double number_of(struct holt_buf value) {
  uint8_t first = value.data[0];
  if (first < FIXMAP) return first;
  if (first < FLOAT32 || first > UINT64) return 0;
  uint64_t bits = 0;
  for (size_t i = 1; i < value.len; i++) bits = bits << 8 | value.data[i];
  if (first >= UINT8) return (double)bits;
  float narrow;
  double wide;
  memcpy(&narrow, &(uint32_t){(uint32_t)bits}, sizeof narrow);
  memcpy(&wide, &bits, sizeof wide);
  return first == FLOAT32 ? (double)narrow : wide;
}

static void read_parent(struct holt_buf value, struct holt__ended_run *run) {
  if (!is_map(value)) return;
  struct holt_reader in = holt_reader(value);
  for (uint64_t fields = skip_token(&in) / 2; fields > 0; fields--) {
    struct holt_buf field = read_field(&in);
    HOLT_ASSERT(!in.failed);
    if (is_named(field, "workflow")) run->parent_workflow = text_of(value_of(field));
    if (is_named(field, "id")) run->parent_id = text_of(value_of(field));
  }
}

struct holt__ended_run holt__ended_run_read(struct holt_buf value) {
  struct holt__ended_run run = {0};
  if (!is_map(value)) return run;
  struct holt_reader in = holt_reader(value);
  for (uint64_t fields = skip_token(&in) / 2; fields > 0; fields--) {
    struct holt_buf field = read_field(&in);
    if (in.failed) return (struct holt__ended_run){0};
    if (is_named(field, "state")) run.state = text_of(value_of(field));
    if (is_named(field, "tenant")) run.tenant = text_of(value_of(field));
    if (is_named(field, "ended")) run.ended = number_of(value_of(field));
    if (is_named(field, "parent")) read_parent(value_of(field), &run);
  }
  return run;
}

/* --- Trimming ------------------------------------------------------------------------------------------ */

bool holt__ended_run_is_whole(struct holt_buf value) {
  if (!is_map(value)) return false;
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
