/* size.h - 64-bit lengths and limits on a machine whose size_t may have 32 bits. */
#ifndef HOLT_BASE_SIZE_H
#define HOLT_BASE_SIZE_H

#include <stddef.h>
#include <stdint.h>

/* The number, or SIZE_MAX if it does not fit. No buffer is that large, so a limit stays out of reach and a
 * length stays too long, whereas a cast turns 4 GiB into 0. */
static inline size_t holt_size(uint64_t number) {
  return number < SIZE_MAX ? (size_t)number : SIZE_MAX;
}

#endif /* HOLT_BASE_SIZE_H */
