/* load.c - loads holt_schema.so when a schema is first needed. */
#include <dlfcn.h>
#include <string.h>

#include "base/part.h"
#include "scripting/schema/schema.h"

#define NEED "schemas need " HOLT_SCHEMA_LIBRARY_FILE

const struct holt_schema_library *holt_schema_library(struct holt_err *err) {
  static const struct holt_schema_library *library; /* loaded once, for the whole process */
  struct holt_part part;
  if (library != NULL) return library;
  if (!holt_part_find(HOLT_SCHEMA_LIBRARY_FILE, &part)) {
    if (part.advice[0] != '\0')
      holt_err_set(err, HOLT_EUNSUPPORTED, "no schemas: %s", part.advice);
    else
      holt_err_set(err, HOLT_EUNSUPPORTED, NEED ", a part of holt, which was not found as: %s", part.tried);
    return NULL;
  }
  void *handle = dlopen(part.path, RTLD_NOW | RTLD_LOCAL);
  const char *why = handle == NULL ? dlerror() : NULL;
  const struct holt_schema_library *found = handle == NULL ? NULL : dlsym(handle, HOLT_SCHEMA_LIBRARY_SYMBOL);
  if (why != NULL && strstr(why, "libprotobuf") != NULL)
    holt_err_set(err, HOLT_EUNSUPPORTED, "schemas need libprotobuf: apt-get install libprotobuf32 (%s)", why);
  else if (why != NULL)
    holt_err_set(err, HOLT_EUNSUPPORTED, NEED ", which cannot be loaded: %s", why);
  else if (found == NULL || found->version != HOLT_SCHEMA_VERSION)
    holt_err_set(err, HOLT_EUNSUPPORTED,
                 NEED ", which cannot be loaded: %s belongs to another version of holt", part.path);
  else
    library = found;
  return library;
}
