/* cxx.c - lets the archive's own C++ runtime work on glibc 2.34; scripts/packaging/archive/cxx links it.
 *
 * GCC's unwinder calls _dl_find_object, which came with glibc 2.35. The library gets this private one
 * instead. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <link.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef DLFO_EH_SEGMENT_TYPE

struct search {
  uintptr_t address;
  struct dl_find_object *result;
};

static int visit_object(struct dl_phdr_info *object, size_t size, void *arg) {
  (void)size;
  struct search *search = arg;
  struct dl_find_object found = {0};
  bool has_address = false;
  for (int i = 0; i < object->dlpi_phnum; i++) {
    const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
    uintptr_t start = object->dlpi_addr + segment->p_vaddr;
    if (segment->p_type == PT_LOAD && search->address - start < segment->p_memsz) has_address = true;
    if (segment->p_type == DLFO_EH_SEGMENT_TYPE) found.dlfo_eh_frame = (void *)start;
  }
  if (has_address) *search->result = found;
  return has_address;
}

/* Gives only the unwind tables of the object that has `address`, which is all that the unwinder reads. */
__attribute__((visibility("hidden"))) int _dl_find_object(void *address, struct dl_find_object *result) {
  struct search search = {(uintptr_t)address, result};
  return dl_iterate_phdr(visit_object, &search) ? 0 : -1;
}

#endif

/* The static libgcc hides its functions. This exports one with the version that it has in libgcc_s. */
#define EXPORT(name, version)                                                                                \
  extern void hidden_##name(void) __asm__(#name);                                                            \
  static void (*resolve_##name(void))(void) {                                                                \
    return hidden_##name;                                                                                    \
  }                                                                                                          \
  void exported_##name(void) __attribute__((ifunc("resolve_" #name)));                                       \
  __asm__(".symver exported_" #name ", " #name "@" version);

#include "exports.h"
