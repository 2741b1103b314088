/* redo.c - reads the redo log of an old store: four slots for heads, then two halves of records.
 *
 *   head    "hlt.redo", version (4), CRC-32C of the rest (4), id (16), salt, generation, number of the first
 * record (8 each), its half, bytes of a page (4 each), 0 (8), LMDB's root page (512) record  magic, bytes of
 * the body (4 each), number (8), CRC-32C of salt and body, and of salt and these 20 bytes (4 each), 0 (8),
 * body, zeros up to a multiple of 8
 *
 * Both root pages of data.mdb have the id and generation of their log. A file without them is whole by
 * itself. */
#include "journal/legacy/redo.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/crc32c.h"

enum {
  SLOT = 4096,
  SLOTS = 4,
  HALF = 512 * 1024,
  IMAGE = 512,
  ID = 16,
  OWNER_AT = 1024,
  RECORD = 0x63e5a9d1,
  HEADER = 32
};
enum {
  ID_AT = 16,
  SALT_AT = 32,
  GENERATION_AT = 40,
  FIRST_AT = 48,
  HALF_AT = 56,
  PAGE_AT = 60,
  IMAGE_AT = 72
};

static uint8_t file[SLOTS * SLOT + 2 * HALF];
static uint8_t *head; /* NULL: no record counts */

static int read_log(void) {
  int fd = open("redo", O_RDONLY);
  if (fd < 0 || read(fd, file, sizeof file) < 0) return errno == ENOENT ? 0 : errno;
  close(fd);
  for (uint8_t *slot = file; slot < file + (size_t)SLOTS * SLOT; slot += SLOT) {
    uint32_t sum = holt_crc32c(holt_crc32c(0, slot, 12), slot + ID_AT, IMAGE_AT + IMAGE - ID_AT);
    if (memcmp(slot, "hlt.redo\1\0\0\0", 12) != 0 || holt_get_u32(slot + 12) != sum) continue;
    if (head == NULL || holt_get_u64(slot + GENERATION_AT) > holt_get_u64(head + GENERATION_AT)) head = slot;
  }
  return 0;
}

static int restore(int fd) {
  static const uint8_t nobody[ID];
  off_t page = head != NULL ? holt_get_u32(head + PAGE_AT) : sysconf(_SC_PAGESIZE);
  bool has_owner = false, is_ours = false;
  for (off_t i = 0; i < 2; i++) {
    uint8_t owner[ID + 8] = {0};
    if (pread(fd, owner, sizeof owner, i * page + OWNER_AT) < 0) return errno;
    has_owner |= memcmp(owner, nobody, ID) != 0;
    /* The file's note is synced with the next checkpoint, so it may be one behind. */
    is_ours |= head != NULL && memcmp(owner, head + ID_AT, ID) == 0 &&
               holt_get_u64(head + GENERATION_AT) - holt_get_u64(owner + ID) <= 1;
  }
  if (!is_ours) {
    head = NULL;
    return has_owner ? EILSEQ : 0;
  }
  for (off_t i = 0; i < 2; i++) {
    holt_put_u64(head + IMAGE_AT, (uint64_t)i);
    if (pwrite(fd, head + IMAGE_AT, IMAGE, i * page) < 0) return errno;
  }
  return 0;
}

int holt_redo_restore(void) {
  int error = read_log();
  if (error != 0) return error;
  int fd = open("data.mdb", O_RDWR);
  if (fd < 0) return errno == ENOENT ? 0 : errno;
  error = lseek(fd, 0, SEEK_END) == 0 ? 0 : restore(fd);
  close(fd);
  return error;
}

static uint32_t salted(const uint8_t *data, size_t len) {
  return holt_crc32c(holt_crc32c(0, head + SALT_AT, 8), data, len);
}

/* What an earlier use of a half left has lower numbers. A gap in the numbers is damage; a torn end leaves
 * none. */
bool holt_redo_each(void (*each)(struct holt_buf changes)) {
  if (head == NULL) return true;
  uint64_t next = holt_get_u64(head + FIRST_AT);
  bool is_whole = true;
  for (size_t i = 0; i < 2; i++) {
    const uint8_t *half = file + (size_t)SLOTS * SLOT + ((head[HALF_AT] ^ i) & 1) * HALF;
    for (size_t at = 0; at + HEADER <= HALF; at += 8) {
      const uint8_t *record = half + at;
      uint64_t len = holt_get_u32(record + 4), number = holt_get_u64(record + 8);
      if (holt_get_u32(record) != RECORD || holt_get_u32(record + 20) != salted(record, 20) ||
          number < next || len > HALF - at - HEADER ||
          holt_get_u32(record + 16) != salted(record + HEADER, len))
        continue;
      is_whole &= number == next;
      next = number + 1;
      each(holt_buf(record + HEADER, len));
    }
  }
  return is_whole;
}
