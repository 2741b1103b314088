/* A file of keys, as a node and `holt keys show` read it: what is accepted has names and dates. */
/* Inputs: 1000 */
#include "base/assert.h"
#include "net/access/certificate.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct holt_certificates found = {0};
  struct holt_err err = {0};
  if (holt_certificates_read(holt_buf(data, size), &found, &err) != 0) {
    HOLT_ASSERT(err.code != 0 && err.message[0] != '\0');
    return 0;
  }
  for (size_t i = 0; i < found.count; i++) {
    const struct holt_certificate *item = &found.items[i];
    HOLT_ASSERT(item->name != NULL && item->issuer != NULL && item->serial != NULL);
    HOLT_ASSERT(!item->has_key || found.has_key);
  }
  holt_certificates_free(&found);
  return 0;
}
