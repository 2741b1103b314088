#include "net/wire/direct.h"

#include <stdlib.h>
#include <string.h>

#define PREFIX     "_holt.admin."
#define PREFIX_LEN (sizeof PREFIX - 1)
#define BOOT_LEN   16

uint64_t holt_direct_boot(struct holt_buf subject) {
  static const char DIGITS[] = "0123456789abcdef";
  if (subject.len != PREFIX_LEN + BOOT_LEN || memcmp(subject.data, PREFIX, PREFIX_LEN) != 0) return 0;
  uint64_t boot = 0;
  for (size_t i = PREFIX_LEN; i < subject.len; i++) {
    const char *digit = memchr(DIGITS, subject.data[i], sizeof DIGITS - 1);
    if (digit == NULL) return 0;
    boot = boot << 4 | (uint64_t)(digit - DIGITS);
  }
  return boot;
}

uint64_t holt_emitter_subject_id(struct holt_buf subject) {
  static const char EMITTERS[] = "_holt.emitter.";
  char digits[17] = "";
  if (subject.len != strlen(EMITTERS) + 16 || memcmp(subject.data, EMITTERS, strlen(EMITTERS)) != 0) return 0;
  return strtoull(memcpy(digits, subject.data + strlen(EMITTERS), 16), NULL, 16);
}

bool holt_is_emitter_send_subject(struct holt_buf subject) {
  static const char SEND[] = "_holt.emitter.send";
  return subject.len == strlen(SEND) && memcmp(subject.data, SEND, subject.len) == 0;
}

bool holt_is_offered(struct holt_buf subject) {
  return holt_direct_boot(subject) == 0 && !holt_is_emitter_send_subject(subject);
}
