/* plain.c - the data model with only the kinds of this folder. */
#include "objects/collections/model.h"

const struct holt_data_model holt_plain_model = {.kinds = {HOLT__PLAIN_KINDS}};
