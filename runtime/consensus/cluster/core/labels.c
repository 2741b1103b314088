/* labels.c - the names and addresses of members, also before the state machine has them. */
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/core/core.h"

/* The labels in the log at the start. They may not be committed, but they serve to find and name members. */
struct holt__labels {
  struct holt__label hints[HOLT_RAFT_MEMBERS_MAX];
  uint32_t hint_count;
};

void holt__labels_init(struct holt_cluster *c) {
  c->labels = holt_alloc(sizeof *c->labels);
}

void holt__labels_free(struct holt_cluster *c) {
  free(c->labels);
}

const struct holt__label *holt__label_of_founder(const struct holt_cluster *c, uint64_t id) {
  const struct holt__identity *identity = &c->identity;
  for (uint32_t i = 0; i < identity->founder_count; i++)
    if (identity->founders[i].id == id) return &identity->founders[i];
  return NULL;
}

static void hint(struct holt_cluster *c, const struct holt__label *label) {
  struct holt__labels *labels = c->labels;
  uint32_t at = 0;
  while (at < labels->hint_count && labels->hints[at].id != label->id) at++;
  if (at == HOLT_RAFT_MEMBERS_MAX) { /* The oldest hint makes room. */
    at--;
    memmove(labels->hints, labels->hints + 1, at * sizeof *labels->hints);
  }
  labels->hints[at] = *label;
  if (at == labels->hint_count) labels->hint_count++;
}

void holt__labels_read_log(struct holt_cluster *c, const struct holt_raft_entry *entries, size_t count) {
  for (size_t i = 0; i < count; i++) {
    const struct holt_raft_entry *entry = &entries[i];
    struct holt__label label;
    if (entry->type != HOLT_RAFT_COMMAND || entry->len == 0 || entry->data[0] != HOLT__ENTRY_LABEL) continue;
    struct holt_reader in = holt_reader(holt_buf(entry->data + 1, entry->len - 1));
    if (holt__label_read(&label, &in)) hint(c, &label);
  }
}

const struct holt__label *holt__label_of(const struct holt_cluster *c, uint64_t id) {
  const struct holt__label *label = holt__machine_label(&c->machine, id);
  if (!label) label = holt__label_of_founder(c, id);
  for (uint32_t i = 0; !label && i < c->labels->hint_count; i++)
    if (c->labels->hints[i].id == id) label = &c->labels->hints[i];
  return label;
}

void holt__label_propose(struct holt_cluster *c, uint64_t id, const char *name, const char *address) {
  struct holt_writer entry = {0};
  holt__label_write(&entry, id, name, address);
  holt__cluster_propose(c, entry.data, (uint32_t)entry.len);
  holt_writer_free(&entry);
}
