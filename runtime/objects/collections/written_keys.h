/* written_keys.h - which entries of a map a command may change. Pure. */
#ifndef HOLT_COLLECTIONS_WRITTEN_KEYS_H
#define HOLT_COLLECTIONS_WRITTEN_KEYS_H

#include "objects/collections/collections.h"

/* Append for each such operation on the map `name`: whether it concerns all entries u8, key u16 + bytes. */
void holt_written_keys(const struct holt_data_model *model, struct holt_buf command, const char *name,
                       struct holt_writer *out);

#endif /* HOLT_COLLECTIONS_WRITTEN_KEYS_H */
