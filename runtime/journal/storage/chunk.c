/* chunk.c - one chunk of entries, before its commit or in the tail. */
#include <stdlib.h>

#include "journal/storage/storage.h"

struct holt_logstore_entry holt__chunk_entry(const struct holt__chunk *chunk, uint32_t index) {
  uint32_t place = chunk->skip + index;
  return (struct holt_logstore_entry){
      .chain = chunk->chain,
      .number = chunk->first + index,
      .bytes = holt_dag_run_entry(&chunk->run, place),
      .hash = chunk->run.items[place].hash,
      .signature = place + 1 == chunk->run.count ? chunk->run.signature : NULL,
      .is_kept = chunk->first + index == 1}; /* openings: who comes later needs the certificate */
}

void holt__chunk_free(struct holt__chunk *chunk) {
  holt_dag_run_free(&chunk->run);
  free(chunk);
}
