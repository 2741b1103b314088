#include "base/buf.h"

#include <stdlib.h>

#include "base/mem.h"

/* The C library copies large blocks with `rep movsb`, which AMD's Zen 3 runs ten times slower if source and
 * target have slightly different offsets in their pages. It copies small steps in another way. On Intel's
 * processors, those steps take twice as long for a target that is not in the cache. */
void holt_copy_large(void *to, const void *from, size_t len) {
  size_t step_max = len;
#if defined(__x86_64__) || defined(__i386__)
  if (__builtin_cpu_is("amd")) step_max = HOLT_COPY_STEP_BYTES;
#endif
  void *(*volatile copy)(void *, const void *, size_t) = memcpy; /* The compiler must not inline it. */
  for (size_t at = 0; at < len; at += step_max) {
    size_t step = len - at < step_max ? len - at : step_max;
    copy((uint8_t *)to + at, (const uint8_t *)from + at, step);
  }
}

void holt_writer_free(struct holt_writer *w) {
  free(w->data);
  *w = (struct holt_writer){0};
}

void holt_writer_enlarge(struct holt_writer *w, size_t len) {
  size_t cap = w->cap < 64 ? 64 : w->cap;
  while (cap - w->len < len && cap < PTRDIFF_MAX) cap = cap <= PTRDIFF_MAX / 2 ? 2 * cap : PTRDIFF_MAX;
  w->data = holt_realloc(w->data, cap);
  w->cap = cap;
}

void holt_write_text8(struct holt_writer *w, const char *text) {
  size_t len = strlen(text);
  if (len > 255) len = 255;
  holt_write_u8(w, (uint8_t)len);
  holt_write_bytes(w, text, len);
}

void holt_read_text8(struct holt_reader *r, char out[256]) {
  size_t len = holt_read_u8(r);
  struct holt_buf text = holt_read_bytes(r, len);
  if (text.len > 0) memcpy(out, text.data, text.len);
  out[text.len] = '\0';
  if (text.len > 0 && memchr(text.data, '\0', text.len) != NULL) r->failed = true;
}
